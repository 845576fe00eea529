/* broker/replica/raft_group.h: one replica among others: the Raft core (raft/raft.h), its log, and the messages between them
 * and the replicas on other nodes. Only broker/replica/replica.c uses it.
 *
 * WHAT IS TOLD   The user hears of news in a turn of its own, never inside a function of this header.
 * OWNER          The core of the partition; core->groups finds it when a message arrives.
 * FAILURE        A log that fails, or memory that is missing at the wrong moment, silences the replica: the others go on
 *                without it. It begins anew when its log takes appends again.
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
    /* The first members of a new group, the same on all of them; the first of these leads first. NULL: the log knows them,
     * or a leader will tell. */
    const uint64_t *members;
    int member_count;
    int node_count; /* broker/replica/replica.h */
    /* What it calls committed is committed at its next start, too: for a state that acts upon it at once (metadata).
     * Costs a sync more. */
    bool remembers;
    /* It was alone in this epoch: all that its log has, and its disk has all, is committed. */
    bool was_alone;
    int32_t epoch;

    void (*moved)(void *context,
                  enum err e); /* raft_group_committed() moved, or what was not committed is gone */
    void (*role_changed)(void *context);
    bool (*may_begin)(void *context, int64_t log_start,
                      int32_t node);                             /* broker/replica/replica.h */
    bool (*throttle)(void *context, struct replica_throttle *p); /* likewise */
    bool throttled;
    void *context;
};

/* ERR_NOMEM, or what the log said. */
enum err raft_group_new(const struct raft_group_config *config, struct raft_group **out);
/* As replica_found(). */
enum err raft_group_found(struct raft_group *g, const uint64_t *members, int count);
/* NULL is allowed. The log is the caller's. */
void raft_group_free(struct raft_group *g);

struct raft_group_role {
    int32_t leader; /* node; -1: not known */
    int32_t term;
    bool serving; /* this replica leads and may answer */
    bool wants_new_name;
};
struct raft_group_role raft_group_role(const struct raft_group *g);
/* A leader's; broker/replica/replica.h. */
void raft_group_in_sync(const struct raft_group *g, const struct replica_lag *lag,
                        struct replica_sync *out);
/* broker/replica/replica.h */
void raft_group_confirm(struct raft_group *g, struct replica_confirmation *c);
void raft_group_confirm_cancel(struct raft_group *g, struct replica_confirmation *c);
/* All below this offset is committed and on the disks of at least `copies` voters; 0 unless this replica serves. While the
 * result is below raft_group_committed(), moved() is also called when only a follower's disk makes progress. */
int64_t raft_group_copied_end(struct raft_group *g, int copies);
/* All below this offset is committed. */
int64_t raft_group_committed(const struct raft_group *g);

/* ERR_NOT_LEADER; else as plog_append(). On error nothing happened. */
enum err raft_group_append(struct raft_group *g, struct bytes batches, struct plog_appended *out);
/* The log begins at `offset`, not past what is committed, whichever replica leads from now on. Errors as raft_group_append(). */
enum err raft_group_start_set(struct raft_group *g, int64_t offset, uint64_t *mark);
/* Is that decided, and done here? */
bool raft_group_start_holds(const struct raft_group *g, int64_t offset, uint64_t mark);
/* This replica's log has lost its first records: if it leads the others follow. */
void raft_group_start_tell(struct raft_group *g);
/* From the log's on_durable(). */
void raft_group_log_moved(struct raft_group *g, enum err e);
/* From the log's on_damage(). */
void raft_group_log_damaged(struct raft_group *g, enum err e);

/* Members change: as replica_change(), replica_members() and replica_transfer_leadership(). */
enum err raft_group_change(struct raft_group *g, const struct raft_configuration *wanted);
/* To be asked for when it serves first; taken over. */
void raft_group_wish(struct raft_group *g, struct raft_configuration *wanted);
void raft_group_members(const struct raft_group *g, struct raft_configuration *out, bool *settled);
void raft_group_transfer_leadership(struct raft_group *g, uint64_t to);
bool raft_group_is_handing_over(const struct raft_group *g);
/* broker/replica/replica.h */
bool raft_group_lead_is_open(const struct raft_group *g);
void raft_group_throttle_set(struct raft_group *g, bool throttled);

/* ---- for the tables in broker/node_life.c ---- */

/* No core runs any more, and nothing is told to this one. */
void replicas_free(struct core *c);

void raft_groups_take(struct core *on, const struct peer_message *m);
void raft_groups_quiesce_take(struct core *on, const struct peer_message *m);
/* Another replica has lost bytes, and wants them from this one. */
void raft_groups_asked(struct core *on, const struct peer_message *m, struct peer_request *q);
void raft_groups_peer_changed(struct core *on, int32_t node, bool alive);
/* Logs of this core take no appends now: other replicas are to lead. */
void raft_groups_disk_refuses(struct core *c);
