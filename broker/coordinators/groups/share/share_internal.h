/* broker/coordinators/groups/share/share_internal.h: declarations shared by the files of share groups. */
#pragma once

#include "broker/coordinators/groups/share/share.h"
#include "broker/coordinators/groups/share/share_work.h"

enum { SHARE_FIRST_EPOCH = 1 };

struct share_assigned_topic {
    struct uuid id;
    struct int32_array partitions; /* ascending */
};

struct share_assignment {
    struct share_assigned_topic *at;
    int32_t len;
};

/* A member of a share group. It owns its strings and arrays. Each array is one allocation. */
struct share_group_member {
    struct list_link link;
    struct group *group;
    struct bytes id, rack, client_id,
        client_host; /* client_id is null until the member's metadata record is applied */
    struct string_array topics; /* the subscription, sorted */
    int32_t epoch, previous_epoch;
    struct share_assignment target, assigned;
    struct coordinator_timer session;
};

/* A topic whose partitions may hold state of the group. */
struct share_topic {
    struct uuid id;
    struct bytes name;
    int32_t
        partition_count; /* number of assignable partitions; 0 while the state is being deleted */
};

struct share_topics {
    struct share_topic *at; /* sorted by id */
    int32_t len;
};

struct share_group {
    struct list
        members; /* struct share_group_member; at most group.share.max.size, so a search walks the list */
    int32_t epoch, target_epoch;
    int64_t metadata_hash;
    int64_t
        target_ms; /* wall-clock time of the last assignment, or 0 if the next may start at once */
    struct share_topics topics; /* owned, including the names */

    /* In memory only. */
    bool is_stale; /* subscriptions or topics have changed since the hash was computed */
    int64_t hashed_image_version;
    bool
        needs_work; /* a subscribed topic has partitions that need initializing before they are assigned */
    uint64_t work_token; /* identifies the share_work in progress; 0 if none */
    uint64_t
        work_until_us; /* deadline of the work in progress, or else the earliest time to plan new work */
    bool work_holds_assignment;
    uint64_t probed_layout,
        probe_retry_us; /* layout hash at the last probe, and time of the next retry or 0 (share_probes.c) */
};

/* ---- share.c ---- */

/* Makes `group`, which must have no type, an empty share group. May return ERR_NOMEM. */
enum err share_new(struct groups *g, struct group *group);
/* Creates a share group; the caller writes its records. Returns NULL if out of memory. */
struct group *share_add(struct groups *g, struct bytes id);
/* Returns NULL if there is no such member. */
struct share_group_member *share_member_find(const struct group *group, struct bytes id);
/* Adds a member in memory, without writing a record. Returns NULL if out of memory. */
struct share_group_member *share_member_add(struct groups *g, struct group *group, struct bytes id);
void share_member_free(struct groups *g, struct share_group_member *m);
bool share_member_subscribes(const struct share_group_member *m, struct bytes topic);
void share_topics_free(struct share_topics *topics);
/* Sorts names and removes duplicates. */
void share_names_sort(struct string_array *names);
/* Returns the GROUP_ID_NOT_FOUND message for a group that is missing (NULL) or is not a share group. */
struct bytes share_why_not_found(struct arena *a, const struct group *group, struct bytes id);

/* ---- share_record.c: a put function writes records and applies them ---- */

struct share_group_member_metadata_value;

void share_put_member(struct groups *g, struct group *group, struct bytes id,
                      const struct share_group_member_metadata_value *value);
/* Writes the member's tombstones, which frees the member. */
void share_put_member_tombstones(struct groups *g, struct share_group_member *m);
void share_put_epoch(struct groups *g, struct group *group, int32_t epoch, int64_t metadata_hash);
void share_put_next_epoch(struct groups *g, struct group *group, int64_t metadata_hash);
void share_put_target(struct groups *g, struct share_group_member *m,
                      struct share_assignment target);
/* Records that the target assignment is up to date for the current group epoch. */
void share_put_target_epoch(struct groups *g, struct group *group, int64_t target_ms);
void share_put_assigned(struct groups *g, struct share_group_member *m, int32_t epoch,
                        struct share_assignment assigned);
/* Writes the group's list of topics. `topics` may be in any order, and may point into the group's current list. */
void share_put_topics(struct groups *g, struct group *group, struct share_topics topics);
void share_put_tombstones(struct groups *g, struct group *group);

/* Binary search in topics that are sorted by id. Returns NULL if not found. */
struct share_topic *share_topic_find(struct share_topics topics, struct uuid id);

/* ---- share_heartbeat.c ---- */

void share_session_start(struct groups *g, struct share_group_member *m);

/* ---- share_topics.c ---- */

/* The subscribed topics that can be assigned, sorted by name, in the operation's scratch memory. */
struct share_topics share_topics_assignable(struct groups *g, const struct group *group);
/* Records the subscribed topics that are new to the group. Returns the hash of the assignable topics. */
int64_t share_topics_refresh(struct groups *g, struct group *group);
/* Plans the work that a subscribed topic needs before it can be fully assigned: initializing or deleting the state of its partitions.
 * Does nothing while other work is running or has failed recently. `call` is the member's heartbeat. */
void share_topics_prepare(struct groups *g, const struct share_group_member *member,
                          const struct coordinator_call *call);
bool share_is_working(const struct groups *g, const struct group *group);

/* ---- share_assignor.c ---- */

/* Computes and writes the target assignment of the group's epoch. */
void share_assign(struct groups *g, struct group *group);
bool share_assignment_equal(struct share_assignment a, struct share_assignment b);
