/* broker/controller/registration.h: the brokers of a cluster register with the controller.
 *
 * A registration says where clients and other nodes reach a broker, its rack, its process and the disk it has. Each process
 * registers once, as soon as it hears of a controller. A broker that comes back with another disk is given new replicas in
 * place of those that it has lost: what it had acknowledged and voted for is gone with them.
 *
 * A node alone has no others (broker/peers/peers.h) and does nothing of this.
 */
#pragma once

#include "broker/metadata/metadata.h"
#include "schema/errors.h"

/* One that is to be decided. Embedded in what lives until change.done() is called. */
struct registration {
    struct metadata_change change; /* done is set */
    struct bytes cluster_id;
    struct image_broker broker; /* its epoch is the answer */
    enum kafka_error error;
};
/* On any core of the controller. */
void registration_submit(struct core *from, struct registration *r);
/* Within a decision: the broker's replica of this partition is lost, and one of another name joins in its place. */
void registration_renew_replica(struct metadata *m, const struct image_topic *topic,
                                int32_t partition, int32_t broker);

/* ---- parts of the life of core 0: broker/node_life.c ---- */

/* Any core: does its image have this process? */
bool registration_is_known(const struct core *c);
/* ... and may clients be sent to it? */
bool registration_stands(const struct core *c);
/* Any core: true until a node of a cluster has the metadata up to its own registration. It may lack what was changed while it was
 * down. False on a single node. */
bool registration_is_awaited(const struct core *c);
void registration_image_changed(struct core *c, const struct image *old);
void registration_free(struct core *c);
