/* broker/replica/raft_group.h: one replica of a replicated log. It connects the Raft core (raft/raft.h) to the local log and to
 * the replicas on other nodes. Only broker/replica/replica.c uses it.
 *
 * CALLBACKS  moved() and role_changed() run later in the event loop, never inside a function of this header.
 * OWNER      The partition's core. Incoming messages find the group through core->raft.groups.
 * FAILURE    If the log fails, or memory runs out during a Raft step, the replica stops and the others continue without it.
 *            It restarts when its log accepts appends again.
 */
#pragma once

#include "broker/core/core.h"
#include "broker/peers/peers.h"
#include "raft/raft.h"
#include "storage/plog.h"

struct raft_group;
struct replica_lag;
struct replica_sync;
struct replica_confirmation;
struct replica_throttle;

struct raft_group_config {
    struct core *core;
    struct plog *log; /* outlives the group */
    struct plog_key key;
    uint64_t replica_id; /* broker/replica/replica_id.h */
    /* The initial members of a new group, the same on all replicas. The first one is the first leader. NULL: the members come from
     * the log or from a leader. */
    const uint64_t *members;
    int member_count;
    int node_count;    /* see replica_config in replica.h */
    bool is_from_disk; /* the log was opened at startup */
    /* Persist the commit index before reporting it, so that it never goes back after a restart. For the metadata log, whose
     * entries take effect at once. Costs one more fsync. */
    bool persists_commit;
    /* The log was unreplicated until now, in `epoch`. All of its entries are durable and committed. */
    bool was_alone;
    int32_t epoch; /* the terms of a new group start above this leader epoch */

    void (*moved)(void *context,
                  enum err e); /* the high watermark moved, or uncommitted entries were lost */
    void (*role_changed)(void *context);
    bool (*may_begin)(void *context, int64_t log_start,
                      int32_t node); /* see replica_config in replica.h */
    bool (*throttle)(void *context,
                     struct replica_throttle *p); /* see replica_config in replica.h */
    bool throttled;
    void *context;
};

/* Creates the group. Returns ERR_CORRUPT if the saved term and vote are invalid or belong to another replica, or ERR_NOMEM. */
enum err raft_group_new(const struct raft_group_config *config, struct raft_group **out);
/* Sets the initial members of a new group that was created without them. See replica_found() in replica.h. */
enum err raft_group_found(struct raft_group *g, const uint64_t *members, int count);
/* Frees the group, but not its log. `g` may be NULL. */
void raft_group_free(struct raft_group *g);

struct raft_group_role {
    int32_t leader; /* node id, or -1 if unknown */
    int32_t term;
    bool serving; /* this replica is the leader and may serve requests */
    bool wants_new_id;
};
struct raft_group_role raft_group_role(const struct raft_group *g);
/* Fills `out` with the in-sync replicas. Call it only on a leader. See replica_sync() in replica.h. */
void raft_group_in_sync(const struct raft_group *g, const struct replica_lag *lag,
                        struct replica_sync *out);
/* Checks with a majority that this replica is still the leader. See replica_confirm() in replica.h. */
void raft_group_confirm(struct raft_group *g, struct replica_confirmation *c);
void raft_group_confirm_cancel(struct raft_group *g, struct replica_confirmation *c);
/* Returns the offset below which all records are committed and on the disks of at least `copies` voters. Returns 0 unless this replica
 * is the serving leader. While the result is below raft_group_committed(), progress of a follower's disk also triggers moved(). */
int64_t raft_group_copied_end(struct raft_group *g, int copies);
/* The high watermark: all records below this offset are committed. */
int64_t raft_group_committed(const struct raft_group *g);

/* Appends batches on the leader. Returns ERR_NOT_LEADER or an error of plog_append(). On error nothing was appended. */
enum err raft_group_append(struct raft_group *g, struct bytes batches, struct plog_appended *out);
/* The two halves of raft_group_append(), for a caller that appends to the log itself, in the
 * group's term. raft_group_may_append() can fail with ERR_NOT_LEADER or ERR_NOSPACE.
 * raft_group_propose() takes the result of the append, and returns it. */
enum err raft_group_may_append(const struct raft_group *g, bool has_records);
enum err raft_group_propose(struct raft_group *g, enum err appended, size_t bytes);
/* Replicates a new log start offset, which must not exceed the high watermark. Returns the same errors as raft_group_append(). */
enum err raft_group_start_set(struct raft_group *g, int64_t offset, uint64_t *mark);
/* True once the new log start `offset` is committed and applied on this replica. `mark` comes from raft_group_start_set(). */
bool raft_group_start_holds(const struct raft_group *g, int64_t offset, uint64_t mark);
/* See replica_start_confirm(). */
enum err raft_group_start_confirm(struct raft_group *g, int64_t offset, uint64_t *mark);
/* Call after retention has moved the log start. A leader replicates the new start to its followers. */
void raft_group_start_replicate(struct raft_group *g);
/* Call from the log's on_durable() callback. */
void raft_group_log_moved(struct raft_group *g, enum err e);
/* Call from the log's on_damage() callback. */
void raft_group_log_damaged(struct raft_group *g, enum err e);

/* Membership and leadership changes: see replica_change(), replica_members() and replica_transfer_leadership(). */
enum err raft_group_change(struct raft_group *g, const struct raft_configuration *wanted);
/* Sets the members to change to once this replica serves as leader. Takes ownership of `wanted`. */
void raft_group_target_set(struct raft_group *g, struct raft_configuration *wanted);
void raft_group_members(const struct raft_group *g, struct raft_configuration *out, bool *settled);
void raft_group_transfer_leadership(struct raft_group *g, uint64_t to);
bool raft_group_is_handing_over(const struct raft_group *g);
/* See replica_leadership_is_pending() in replica.h. */
bool raft_group_leadership_is_pending(const struct raft_group *g);
void raft_group_throttle_set(struct raft_group *g, bool throttled);

/* ---- for the tables in broker/node_modules.c ---- */

/* Continues the appends that wait for room in a log or in a follower's window. */
bool replicas_turn_end(struct core *c);
/* Frees what the groups of this core left behind. Call it after all cores have stopped. */
void replicas_free(struct core *c);

void raft_groups_take(struct core *on, const struct peer_message *m);
void raft_groups_quiesce_take(struct core *on, const struct peer_message *m);
/* Handler of PEER_REPAIR: another replica requests entries to repair its corrupt copy. */
void raft_groups_repair_requested(struct core *on, const struct peer_message *m,
                                  struct peer_request *q);
void raft_groups_peer_changed(struct core *on, int32_t node, bool alive);
/* Call when logs of this core refuse appends. Their leaders then try to transfer leadership. */
void raft_groups_disk_refuses(struct core *c);
