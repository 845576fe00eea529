/* broker/balancer/balancer.h: the controller's loop that moves replicas until the intents are reached. See README.md.
 *
 * OWNER  Core 0, except for balancer_ask().
 */
#pragma once

#include "broker/balancer/snapshot.h"
#include "schema/alter_balancer.h"
#include "schema/describe_balancer.h"

/* A handler's question. It lends the arena and the response to core 0 until done() is called. */
struct balancer_query {
    struct arena *arena;
    /* Set either `status`, or `preview` and `proposal`. */
    struct describe_balancer_response *status;
    struct alter_balancer_response *preview;
    const struct proposal *proposal;
    /* Called on the core that asked, unless the node is being torn down. A failure is in the response's error_code. */
    void (*done)(struct balancer_query *q);
    /* Private. */
    struct message message;
    struct list_link link;
    int home;
};

/* May be called on any core. A preview waits for new reports and a plan. The status waits only briefly for them. */
void balancer_ask(struct core *from, struct balancer_query *q);

/* Returns the latest round's figures, or NULL if this node does not run the balancer. */
const struct balancer_status *balancer_status(const struct core *zero);

/* ---- hooks for broker/node_modules.c ---- */

enum err balancer_open(struct core *c);
void balancer_image_changed(struct core *c, const struct image *old);
void balancer_stop(struct core *c);
void balancer_release(struct core *c);
void balancer_free(struct core *c);
