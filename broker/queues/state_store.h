/* broker/queues/state_store.h: the leader of a partition of __share_group_state stores the queue state of other partitions.
 *
 * It does not interpret the state. It lets one opening at a time write, and answers when the write is committed. It removes the
 * state of deleted topics by itself. Everything runs on the core of the state topic's partition.
 */
#pragma once

#include "broker/partition/machine.h"
#include "broker/peers/peers.h"

extern const struct machine_kind state_store_machine;

struct state_reply {
    /* Called once, perhaps inside state_store_serve(), but not while the node is taken apart. `answer` is a view. */
    void (*send)(struct core *on, void *context, struct bytes answer);
    void *context;
};

/* `request` (broker/queues/state_wire.h) is not used after the call. `p` is NULL if the partition is not on this core. */
void state_store_serve(struct core *on, struct partition *p, struct bytes request,
                       struct state_reply reply);
/* The same for PEER_QUEUE_STATE. */
void state_store_asked(struct core *on, const struct peer_message *m, struct peer_request *q);

/* Between two turns of the core, for an active machine of this kind: the invariant that does not hold, or NULL. */
const char *state_store_check(const struct machine *m);
