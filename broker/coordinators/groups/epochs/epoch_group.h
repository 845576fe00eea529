/* broker/coordinators/groups/epochs/epoch_group.h: what consumer groups (KIP-848) and streams groups (KIP-1071) have in common.
 *
 * Such a group has three epochs. The group epoch rises when the members or their topics change. The coordinator then computes a target
 * assignment for that epoch. Each member moves to the target in its own heartbeats, and takes the target's epoch as its member epoch.
 *
 * A part is a partition or a task. A member holds a part while the part is in its assignment or while it still has to revoke it. A
 * part that another member holds is not assigned, so it never has two owners.
 *
 * A type of group embeds these structs as its `base`, and provides its records and its assignor through struct epoch_protocol.
 * Everything runs on the coordinator's core. Functions that run out of memory call groups_break().
 */
#pragma once

#include "broker/coordinators/groups/epochs/parts.h"

enum {
    EPOCH_MEMBERS_MAX = 100000, /* members per group; the configured limit applies too */
    EPOCH_FIRST = 1,            /* the epoch of a group that never had a member */
    /* Member epochs with a special meaning in requests. */
    EPOCH_JOIN = 0,
    EPOCH_LEAVE = -1,
    EPOCH_LEAVE_STATIC = -2,
};

enum member_state {
    MEMBER_STABLE,     /* the member has its whole target assignment */
    MEMBER_UNREVOKED,  /* the member keeps its epoch until it confirms a revocation */
    MEMBER_UNRELEASED, /* the member waits for parts that other members hold */
};

/* A member of a group. The first record that names the member creates this struct. */
struct epoch_member {
    struct map_link by_id, by_instance;
    struct list_link link; /* in home->members */
    struct epoch_group *home;
    struct group *group;
    bool named;    /* the member's metadata record was applied */
    bool targeted; /* the member has a target assignment record */
    bool classic;  /* the member uses the classic protocol, with its own session_timeout_ms */
    bool instance_linked;
    struct bytes id;                   /* owned, like the other strings */
    struct bytes instance_id, rack_id; /* each is null if the member has none */
    struct bytes client_id, client_host;
    int32_t rebalance_timeout_ms, session_timeout_ms;

    int32_t epoch, previous_epoch;
    enum member_state state;
    struct group_parts assigned, revoking, target;

    struct coordinator_timer session;
    /* Runs while the member must revoke parts, or while a classic member must rejoin or fetch its assignment. */
    struct coordinator_timer rebalance;
};

struct epoch_group {
    struct group *group;
    const struct epoch_protocol *protocol;
    int32_t epoch, target_epoch;
    int64_t metadata_hash; /* hash of the group's topics, as stored with the group epoch */
    /* wall-clock time when the target was computed, or 0 if it was not computed yet. */
    int64_t target_ms;
    /* Like target_ms, on the monotonic clock; 0 if not computed since loading. */
    uint64_t target_us;
    bool topics_changed; /* the metadata has changed since the hash was computed */
    struct map by_id, by_instance, holders;
    struct list members; /* in the order of joining */
    size_t ids_bytes;    /* see GROUP_IDS_BYTES_MAX */
    struct coordinator_timer target_timer;
};

/* The content of a member's current-assignment record. */
struct epoch_current {
    int32_t epoch, previous_epoch;
    enum member_state state;
    struct group_parts assigned, revoking;
};

struct epoch_protocol {
    const char *name; /* the group type's name, for error messages */
    enum config_key max_size;
    enum group_config_key session_timeout, assignment_interval;

    /* Returns the member with this id, and creates it if necessary. Returns NULL if out of
     * memory. */
    struct epoch_member *(*member_get)(struct groups *g, struct group *group, struct bytes id);
    /* Writes the records that give a static member a new id, with epoch 0. Returns the new member,
     * or NULL if out of memory. */
    struct epoch_member *(*take_over)(struct groups *g, struct epoch_member *old, struct bytes id);
    /* Writes the records that remove a member whose timeout has expired. */
    void (*remove)(struct groups *g, struct epoch_member *m, struct bytes reason);
    void (*put_current)(struct groups *g, struct epoch_member *m, const struct epoch_current *c);
    /* Runs the assignor and writes the targets and their epoch. */
    void (*put_targets)(struct groups *g, struct group *group);
    /* Returns true if `m` must wait for other members before it gets the part. */
    bool (*is_blocked)(const struct epoch_member *m, struct group_part part);

    /* Optional. Returns those of the parts that the member subscribes to, in the scratch arena. */
    struct group_parts (*subscribed)(struct groups *g, const struct epoch_member *m,
                                     struct group_parts parts);
    /* Optional. If `part` is a standby task, sets *active to the corresponding active task and returns true. A member switches
     * between the two roles in one step, so that it keeps its local state. */
    bool (*active_of)(struct group_part part, struct group_part *active);
};

/* ---- epoch_group.c: groups, members and the parts that they hold ---- */

void epoch_group_init(struct epoch_group *eg, struct group *group, const struct epoch_protocol *p);
/* The caller must have removed all members. */
void epoch_group_deinit(struct groups *g, struct epoch_group *eg);
/* "Empty", "Assigning", "Reconciling" or "Stable". */
struct bytes epoch_group_state(const struct epoch_group *eg);

static inline struct epoch_member *epoch_member_of(const struct list_link *link)
{
    return CONTAINER_OF((struct list_link *)(uintptr_t)link, struct epoch_member, link);
}
/* Both return NULL if there is no such member. */
struct epoch_member *epoch_find(const struct groups *g, const struct epoch_group *eg,
                                struct bytes id);
struct epoch_member *epoch_find_instance(const struct groups *g, const struct epoch_group *eg,
                                         struct bytes instance_id);

/* Adds the zeroed member to the group. Returns false, and adds nothing, if there is no memory. */
bool epoch_member_add(struct groups *g, struct epoch_group *eg, struct epoch_member *m,
                      struct bytes id);
/* Takes the member out of the group and frees what it owns, but not `m` itself. Writes nothing. */
void epoch_member_deinit(struct groups *g, struct epoch_member *m);

/* The fields that the member metadata records of consumer groups and streams groups share. */
struct epoch_profile {
    struct bytes instance_id, rack_id, client_id, client_host;
    int32_t rebalance_timeout_ms;
};
/* These functions apply a record to the member, and copy their input. They can fail with ERR_NOMEM. */
enum err epoch_member_set_profile(struct groups *g, struct epoch_member *m,
                                  const struct epoch_profile *p);
enum err epoch_member_set_current(struct groups *g, struct epoch_member *m,
                                  const struct epoch_current *c);

/* Returns true if a member other than `m` holds the part. If `counts` is not NULL, only the holders for which it returns true count. */
bool epoch_held_by_other(const struct epoch_member *m, struct group_part part,
                         bool (*counts)(const struct epoch_member *m,
                                        const struct epoch_member *holder));

/* Validates the member that commits offsets. If the request has an older epoch than the member, sets *out to the member, and the
 * caller must also check each partition with epoch_check_commit_of(). Otherwise sets *out to NULL. */
enum kafka_error epoch_check_commit(const struct groups *g, const struct epoch_group *eg,
                                    const struct group_committer *by,
                                    const struct epoch_member **out);
/* Accepts an older epoch if the member has held the part since that epoch (KIP-1251). `part` is NULL if the partition belongs to no
 * part. */
enum kafka_error epoch_check_commit_of(const struct epoch_member *m,
                                       const struct group_committer *by,
                                       const struct group_part *part);
/* Validates the member in OffsetFetch version 9 and later. Admin clients send a null member id and a negative epoch. */
enum kafka_error epoch_check_fetch(const struct groups *g, const struct epoch_group *eg,
                                   struct bytes member_id, int32_t member_epoch);

/* ---- epoch_reconcile.c: from the current assignment to the target ---- */

/* The parts that a member reports in a heartbeat. */
struct epoch_owned {
    bool given;
    struct group_parts parts; /* sorted */
};
/* Moves the member one step towards its target, and writes the assignment if it changes. Set `resubscribed` if the member has just
 * changed its subscription. The member then loses the parts of unsubscribed topics at once, even if its target still has them. */
void epoch_reconcile(struct groups *g, struct epoch_member *m, struct epoch_owned owned,
                     bool resubscribed);

/* ---- epoch_arrive.c: which member a request is from ---- */

struct group_refusal {
    enum kafka_error error; /* KAFKA_NONE if the request is not refused */
    struct bytes message;
};

struct epoch_arrival {
    struct bytes member_id, instance_id; /* instance_id is null for a dynamic member */
    int32_t epoch;
    struct epoch_owned owned;
    bool join;      /* the request has member epoch 0 */
    bool classic;   /* the request is a JoinGroup, which has no epoch to check */
    bool restarted; /* the member that has this instance id no longer runs */
};

/* Finds the sender by instance id, or by member id if the request has no instance id. Returns NULL if there is no such member. */
struct epoch_member *epoch_find_sender(const struct groups *g, const struct epoch_group *eg,
                                       const struct epoch_arrival *a);
/* Returns false if the join would take the group's ids beyond GROUP_IDS_BYTES_MAX. */
bool epoch_ids_fit(const struct groups *g, const struct epoch_group *eg,
                   const struct epoch_arrival *a);
/* Refuses a new member if the group is full or the broker has no memory for it. `eg` is NULL if the group does not exist yet. */
struct group_refusal epoch_check_room(struct groups *g, const struct epoch_group *eg,
                                      const struct epoch_arrival *a, struct arena *arena);
/* Returns the member that sent the request. A join creates it or takes over a static member. Returns NULL if the request is refused,
 * which writes nothing, or if there is no memory. Messages are allocated in `arena`. */
struct epoch_member *epoch_arrive(struct groups *g, struct epoch_group *eg,
                                  const struct epoch_arrival *a, struct arena *arena,
                                  struct group_refusal *why);
/* Handles a heartbeat with a negative epoch. */
struct group_refusal epoch_leave(struct groups *g, struct epoch_group *eg,
                                 const struct epoch_arrival *a, struct arena *arena);

/* ---- epoch_timers.c: sessions, rebalance timeouts and the assignment interval ---- */

/* Starts or restarts the member's session. */
void epoch_session_start(struct groups *g, struct epoch_member *m);
/* Starts the rebalance timeout unless it is running. */
void epoch_rebalance_start(struct groups *g, struct epoch_member *m);
/* Starts the rebalance timeout if the member must revoke parts. Otherwise stops the timeout, except for a classic member. */
void epoch_rebalance_watch(struct groups *g, struct epoch_member *m);
/* If the target is older than the group, computes it now, or starts target_timer for the end of the assignment interval. So a thousand
 * members that join at once cost one computation. */
void epoch_target_update(struct groups *g, struct epoch_group *eg);
/* Call when the last member has left, so that the next member gets its target without waiting. */
void epoch_target_reset(struct groups *g, struct epoch_group *eg);
