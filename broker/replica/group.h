/* broker/replica/group.h: one replica among others: the Raft core (raft/raft.h), its log, and the messages between them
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

struct group;
struct replica_sync;
struct replica_confirmation;
struct replica_pace;

struct group_config {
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
                  enum err e); /* group_committed() moved, or what was not committed is gone */
    void (*role_changed)(void *context);
    bool (*may_begin)(void *context, int64_t log_start,
                      int32_t node);                     /* broker/replica/replica.h */
    bool (*pace)(void *context, struct replica_pace *p); /* likewise */
    bool paced;
    void *context;
};

/* ERR_NOMEM, or what the log said. */
enum err group_new(const struct group_config *config, struct group **out);
/* As replica_found(). */
enum err group_found(struct group *g, const uint64_t *members, int count);
/* NULL is allowed. The log is the caller's. */
void group_free(struct group *g);

struct group_role {
    int32_t leader; /* node; -1: not known */
    int32_t term;
    bool serving; /* this replica leads and may answer */
    bool wants_new_name;
};
struct group_role group_role(const struct group *g);
/* A leader's; broker/replica/replica.h. */
void group_in_sync(const struct group *g, uint64_t lag_ms, struct replica_sync *out);
/* broker/replica/replica.h */
void group_confirm(struct group *g, struct replica_confirmation *c);
uint64_t group_confirm_mark(struct group *g);
bool group_is_confirmed(const struct group *g, uint64_t mark);
/* All below this offset is committed. */
int64_t group_committed(const struct group *g);

/* ERR_NOT_LEADER; else as plog_append(). On error nothing happened. */
enum err group_append(struct group *g, struct bytes batches, struct plog_appended *out);
/* The log begins at `offset`, not past what is committed, whichever replica leads from now on. Errors as group_append(). */
enum err group_start_set(struct group *g, int64_t offset, uint64_t *mark);
/* Is that decided, and done here? */
bool group_start_holds(const struct group *g, int64_t offset, uint64_t mark);
/* This replica's log has lost its first records: if it leads the others follow. */
void group_start_tell(struct group *g);
/* From the log's on_durable(). */
void group_log_moved(struct group *g, enum err e);
/* From the log's on_damage(). */
void group_log_damaged(struct group *g, enum err e);

/* Members change: as replica_change(), replica_members() and replica_hand_over(). */
enum err group_change(struct group *g, const struct raft_configuration *wanted);
/* To be asked for when it serves first; taken over. */
void group_wish(struct group *g, struct raft_configuration *wanted);
void group_members(const struct group *g, struct raft_configuration *out, bool *settled);
void group_hand_over(struct group *g, uint64_t to);
bool group_is_handing_over(const struct group *g);
/* broker/replica/replica.h */
bool group_lead_is_open(const struct group *g);
void group_pace_set(struct group *g, bool paced);

/* ---- for the tables in broker/node_life.c ---- */

/* No core runs any more, and nothing is told to this one. */
void replicas_free(struct core *c);

void groups_take(struct core *on, const struct peer_message *m);
void groups_rest_take(struct core *on, const struct peer_message *m);
/* Another replica has lost bytes, and wants them from this one. */
void groups_asked(struct core *on, const struct peer_message *m, struct peer_question *q);
void groups_peer_changed(struct core *on, int32_t node, bool alive);
/* Logs of this core take no appends now: other replicas are to lead. */
void groups_disk_refuses(struct core *c);
