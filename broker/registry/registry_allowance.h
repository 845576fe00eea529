/* broker/registry/registry_allowance.h: the right to use much working memory, which one request of a node holds at a time.
 *
 * OWNER    The core of the request. Core 0 also keeps the order in which the cores get the allowance.
 */
#pragma once

#include "broker/core/core.h"

/* The state of one core. */
struct registry_allowance {
    struct list waits;      /* of this core */
    struct message request; /* goes to core 0, and comes back as the grant */
    struct message handback;
    struct list_link link; /* in core 0's `cores` */
    bool is_requested;     /* until this core returns the allowance */
    struct list cores;     /* core 0 only; the first core holds the allowance */
};

struct registry_allowance_wait {
    /* Never called inside registry_allowance_request(). */
    void (*granted)(struct registry_allowance_wait *wait);
    struct list_link link;
    bool is_held;
};

void registry_allowance_request(struct registry_core *r, struct registry_allowance_wait *wait);
/* Prevents the call of granted(). An allowance that is already held stays held. */
void registry_allowance_cancel(struct registry_core *r, struct registry_allowance_wait *wait);
/* Does nothing unless `wait` holds the allowance. */
void registry_allowance_return(struct registry_core *r, struct registry_allowance_wait *wait);
