/* broker/controller/registration.h: the brokers of a cluster register with the controller.
 *
 * A registration contains the broker's addresses, rack, incarnation id and directory id. Each process registers as soon as it learns
 * of a controller. A broker that returns with a different disk gets new replica ids, because its old replicas' acknowledgements and
 * votes were lost with the old disk.
 *
 * A single node has no peers (broker/peers/peers.h) and does not register.
 */
#pragma once

#include "broker/metadata/metadata.h"
#include "schema/errors.h"

/* A registration that the controller is processing. Must stay valid until change.done() is called. */
struct registration {
    struct metadata_change change; /* the caller sets change.done */
    struct bytes cluster_id;
    struct image_broker broker; /* the controller sets broker.epoch as the result */
    /* A node with several directories names the only directory id that it may replace, or zero for none. It is sent as the second of
     * log_dirs. Otherwise the result is LOG_DIR_NOT_FOUND: its disks may have failed to mount. */
    bool names_former;
    struct uuid former;
    enum kafka_error error;
};
/* Submits the registration as a metadata change. Call it on any core of the controller node. */
void registration_submit(struct core *from, struct registration *r);
/* Replaces the broker's lost replica of this partition with one that has a new replica id. Call it inside decide(). */
void registration_renew_replica(struct metadata *m, const struct image_topic *topic,
                                int32_t partition, int32_t broker);

/* ---- this node's own registration ---- */

/* Does this core's image contain the registration of this process? Any core. */
bool registration_is_known(const struct core *c);
/* Is this process registered and not fenced? Any core. */
bool registration_is_active(const struct core *c);
/* Returns true while a cluster node has not yet applied the metadata up to its own registration. Until then, the image may lack
 * changes that were made while the node was down. Always false on a single node. May be called on any core. */
bool registration_is_awaited(const struct core *c);
/* Is this core's image complete? It is not during a repair of the metadata, and until a cluster node has registered. Any core. */
bool registration_has_current_image(const struct core *c);
/* Has the controller refused this node because it knows it with other disks? Core 0. */
bool registration_refuses_disks(const struct core *zero);
enum err registration_open(struct core *c);
void registration_image_changed(struct core *c, const struct image *old);
void registration_free(struct core *c);
