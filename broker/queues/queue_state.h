/* broker/queues/queue_state.h: the durable state of a partition's share groups, as the partition's leader sees it.
 *
 * The state is a map from (group name, 64-bit key) to opaque bytes. It is stored in a partition of __share_group_state
 * (broker/queues/state_store.h), on this node or another. README.md says why it is not in the partition's own log.
 *
 *     queue_state_open() -> entry() for every key -> loaded() -> put, remove, drop ... committed() ... -> queue_state_close()
 *                                                                                      lost() ----------> queue_state_close()
 *
 * FENCED    Opening fences every earlier opening: none of its changes is committed afterwards. So entry() reports every change
 *           that an earlier leader saw committed, and perhaps later ones.
 * ATOMIC    Changes are committed in order. All changes that one callback of the core makes are committed together or not at all.
 * DURABLE   Committed means synced, on a majority if there are replicas, whatever weir.durability says. A change is also not
 *           written before the records that were readable when it was made are synced, so the state is never ahead of the log.
 * WAITING   While the state topic is missing, has no leader or cannot write, loading and commits wait and are retried. The user
 *           times its own requests out.
 * OWNER     The partition's core. No callback runs inside a call of this header, and a callback may close the state.
 */
#pragma once

#include "broker/partition/partition.h"

enum {
    QUEUE_STATE_GROUP_BYTES_MAX = 32767,
    QUEUE_STATE_VALUE_BYTES_MAX = 32767,
    QUEUE_STATE_UNSENT_BYTES_SOFT = 256 << 10, /* queue_state_has_room() */
    QUEUE_STATE_UNSENT_BYTES_MAX = 4 << 20,    /* beyond it the state is lost() */
};

struct queue_state;

struct queue_state_user {
    /* One committed entry. Those of a group come one after another, in no order of keys. The bytes are views. An error ends the
     * load with lost(). */
    enum err (*entry)(void *context, struct bytes group, uint64_t key, struct bytes value);
    /* All entries were reported, and changes may be made. `valid_end` is INT64_MAX unless the log has lost records since the
     * last change (forced recovery, disk damage): then whatever the state says about offsets from there on is void, and the
     * user must correct it with its first changes. */
    void (*loaded)(void *context, int64_t valid_end);
    /* All changes up to this mark are committed. */
    void (*committed)(void *context, uint64_t mark);
    /* Another opening has fenced this one, or memory ran out. Uncommitted changes may or may not be stored. The user forgets
     * what it knows, closes the state, and opens it again when it is needed. */
    void (*lost)(void *context);
};

/* Begins to load. The replica must serve, and the state must be closed when it stops serving or its epoch changes. The caller
 * has checked FEATURE_LEVEL_1. One state per partition. ERR_NOMEM. */
enum err queue_state_open(struct partition *p, const struct queue_state_user *user, void *context,
                          struct queue_state **out);
/* No callback runs afterwards. Uncommitted changes may or may not be stored. NULL is allowed. */
void queue_state_close(struct queue_state *s);

/* Only after loaded(). These copy their arguments and cannot fail: lost() follows if memory runs out. The changes are sent
 * later in this turn, or as soon as the previous ones are committed. */
void queue_state_put(struct queue_state *s, struct bytes group, uint64_t key, struct bytes value);
void queue_state_remove(struct queue_state *s, struct bytes group, uint64_t key);
/* Removes all keys of the group, at a cost that does not depend on their number. */
void queue_state_drop(struct queue_state *s, struct bytes group);

/* Covers all changes made so far. Marks rise; 0 is always committed. */
uint64_t queue_state_mark(const struct queue_state *s);
bool queue_state_is_committed(const struct queue_state *s, uint64_t mark);
/* False: many changes wait to be sent. Put off what can wait (handing out records, timers) until committed(). */
bool queue_state_has_room(const struct queue_state *s);

/* Between two turns of the core: the invariant that does not hold, or NULL. */
const char *queue_state_check(const struct queue_state *s);

/* ---- for broker/node_life.c ---- */

/* A request to a node that has died is sent again at once. */
void queue_states_peer_changed(struct core *on, int32_t node, bool alive);
/* After partitions_close(): frees the closed states whose messages were under way. */
void queue_states_free(struct core *c);
