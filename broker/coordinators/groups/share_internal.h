/* broker/coordinators/groups/share_internal.h: what the files of share groups have in common. */
#pragma once

#include "broker/coordinators/groups/share.h"
#include "broker/coordinators/groups/share_work.h"

enum { SHARE_FIRST_EPOCH = 1 };

struct share_assigned_topic {
    struct uuid id;
    struct int32_array partitions; /* ascending */
};

struct share_assignment {
    struct share_assigned_topic *at;
    int32_t len;
};

/* Owns its strings and arrays; each array is one allocation. */
struct share_group_member {
    struct list_link link;
    struct group *group;
    struct bytes id, rack, client_id,
        client_host;            /* client_id is null until the member's own record is applied */
    struct string_array topics; /* the subscription, sorted */
    int32_t epoch, previous_epoch;
    struct share_assignment target, assigned;
    struct coordinator_timer session;
};

/* A topic whose partitions may hold state of the group. */
struct share_topic {
    struct uuid id;
    struct bytes name;
    int32_t partition_count; /* that may be assigned; 0 while the state is being deleted */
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
    int64_t target_ms; /* wall-clock time of the last assignment; 0: the next one need not wait */
    struct share_topics topics; /* owned, with the names */

    /* In memory only. */
    bool is_stale;       /* subscriptions or topics have changed since the hash was computed */
    bool needs_work;     /* a subscribed topic has partitions that may not be assigned yet */
    uint64_t work_token; /* of the change under way; 0: none */
    uint64_t
        work_until_us; /* it is given up then; without a token, heartbeats plan no work before then */
    bool work_holds_assignment;
    uint64_t visited_layout, revisit_us; /* share_visits.c */
};

/* ---- share.c ---- */

/* Makes `group`, which has no type, an empty share group. ERR_NOMEM. */
enum err share_new(struct groups *g, struct group *group);
/* A new share group, for which the caller writes the records. NULL: no memory. */
struct group *share_add(struct groups *g, struct bytes id);
/* NULL: there is none. */
struct share_group_member *share_member_find(const struct group *group, struct bytes id);
/* Memory only. NULL: no memory. */
struct share_group_member *share_member_add(struct groups *g, struct group *group, struct bytes id);
void share_member_free(struct groups *g, struct share_group_member *m);
bool share_member_subscribes(const struct share_group_member *m, struct bytes topic);
void share_topics_free(struct share_topics *topics);
/* Sorts names and removes duplicates. */
void share_names_sort(struct string_array *names);
/* Why `group`, which may be NULL, is not the share group with this id. */
struct bytes share_why_not_found(struct arena *a, const struct group *group, struct bytes id);

/* ---- share_record.c: a put function writes records and applies them ---- */

struct share_group_member_metadata_value;

void share_put_member(struct groups *g, struct group *group, struct bytes id,
                      const struct share_group_member_metadata_value *value);
/* The member is freed. */
void share_put_member_tombstones(struct groups *g, struct share_group_member *m);
void share_put_epoch(struct groups *g, struct group *group, int32_t epoch, int64_t metadata_hash);
void share_put_next_epoch(struct groups *g, struct group *group, int64_t metadata_hash);
void share_put_target(struct groups *g, struct share_group_member *m,
                      struct share_assignment target);
/* The targets are those of the group's epoch. */
void share_put_target_epoch(struct groups *g, struct group *group, int64_t target_ms);
void share_put_assigned(struct groups *g, struct share_group_member *m, int32_t epoch,
                        struct share_assignment assigned);
/* `topics` may be in any order, and point into the group's own. */
void share_put_topics(struct groups *g, struct group *group, struct share_topics topics);
void share_put_tombstones(struct groups *g, struct group *group);

/* Searches topics that are sorted by id. NULL: it is not among them. */
struct share_topic *share_topic_find(struct share_topics topics, struct uuid id);

/* ---- share_heartbeat.c ---- */

void share_session_start(struct groups *g, struct share_group_member *m);

/* ---- share_topics.c ---- */

/* The subscribed topics that can be assigned, sorted by name, in the operation's scratch memory. */
struct share_topics share_topics_assignable(struct groups *g, const struct group *group);
/* Records the subscribed topics that are new to the group. Returns the hash of the assignable topics. */
int64_t share_topics_refresh(struct groups *g, struct group *group);
/* Plans the work that a subscribed topic needs before all its partitions can be assigned, if it is time for that. `call` is the
 * member's heartbeat. */
void share_topics_prepare(struct groups *g, const struct share_group_member *member,
                          const struct coordinator_call *call);
/* Forgets deleted topics. */
void share_image_changed(struct groups *g, struct group *group, const struct image *old);
bool share_is_working(const struct groups *g, const struct group *group);

/* ---- share_assignor.c ---- */

/* Computes and writes the target assignment of the group's epoch. */
void share_assign(struct groups *g, struct group *group);
bool share_assignment_equal(struct share_assignment a, struct share_assignment b);
