/* broker/coordinators/groups/consumer/consumer_internal.h: what the files of the consumer protocol share.
 *
 * BASE     Epochs, timers and reconciliation are those of epochs/epoch_group.h. Its parts are topic partitions.
 * MEMBER   Made by the first record that names it; `named` once its metadata came. Between the records of one
 *          operation, and while a compacted log is replayed, there are members without.
 */
#pragma once

#include "broker/coordinators/groups/assignor.h"
#include "broker/coordinators/groups/consumer/consumer.h"
#include "broker/coordinators/groups/epochs/epoch_group.h"
#include "broker/coordinators/groups/topic_pattern.h"
#include "schema/consumer_group_heartbeat.h"

enum { CONSUMER_REGEX_MAX = 1000 }; /* of one group */
/* Of one member. Kafka's limit is the size of a batch, 1 MiB by default. */
enum { CONSUMER_TOPICS_MAX = 250000, CONSUMER_SUBSCRIPTION_BYTES_MAX = 4 << 20 };

struct consumer_names {
    struct bytes *at; /* one allocation with the text; NULL when empty */
    int32_t len;
};

/* A protocol that a member of the classic protocol offers. */
struct consumer_offer {
    struct bytes name, metadata;
};

struct consumer_member {
    struct epoch_member base;
    struct bytes assignor;         /* owned; null: none */
    struct bytes regex;            /* owned; "" or null: none */
    struct consumer_names names;   /* sorted */
    struct consumer_offer *offers; /* not NULL: it speaks the classic protocol */
    int32_t offer_count;
};

/* A topic name somebody subscribes to. */
struct consumer_topic {
    struct map_link link;
    struct bytes name; /* owned */
    int32_t uses;
};

/* A regular expression somebody subscribes by, and the topics it stands for. */
struct consumer_regex {
    struct map_link link;
    struct bytes text; /* owned */
    int32_t uses;
    bool resolved; /* there is a record of it */
    struct consumer_names topics;
    int64_t version, timestamp;
    struct topic_pattern *pattern; /* NULL: not compiled yet */
};

struct consumer_group {
    struct epoch_group base;
    uint64_t regex_us; /* when the expressions were resolved last; 0: not yet */
    struct map topics, regexes;
    int32_t classic_count; /* members of the classic protocol */
    struct coordinator_timer regex_timer;
};

/* NULL stays NULL. */
static inline struct consumer_member *consumer_member_of(struct epoch_member *m)
{
    return m == NULL ? NULL : CONTAINER_OF(m, struct consumer_member, base);
}

/* ---- consumer.c: life, members, sets of names ---- */

enum err consumer_new(struct groups *g, struct group *group);
struct consumer_member *consumer_find(const struct groups *g, const struct group *group,
                                      struct bytes id);
struct consumer_member *consumer_find_instance(const struct groups *g, const struct group *group,
                                               struct bytes instance_id);
/* NULL: no memory. */
struct consumer_member *consumer_member_get(struct groups *g, struct group *group, struct bytes id);
void consumer_member_free(struct groups *g, struct consumer_member *m);
static inline bool consumer_member_is_classic(const struct consumer_member *m)
{
    return m->offers != NULL;
}

bool consumer_names_copy(struct groups *g, struct consumer_names *old, const struct bytes *at,
                         int32_t len);
void consumer_names_free(struct consumer_names *n);
/* Sorted, each once; views, in the arena. */
struct consumer_names consumer_names_unique(struct arena *a, const struct bytes *at, int32_t len);
bool consumer_names_has(struct consumer_names n, struct bytes name);

/* ---- consumer_put.c: records ---- */

void consumer_put_epoch(struct groups *g, struct group *group, int32_t epoch, int64_t hash,
                        struct bytes reason);
/* What a member says of itself; names need not be sorted. */
struct consumer_profile {
    struct bytes instance_id, rack_id, client_id, client_host, regex, assignor;
    const struct bytes *names;
    int32_t name_count;
    int32_t rebalance_timeout_ms;
    const struct consumer_offer *offers; /* NULL: not of the classic protocol */
    int32_t offer_count;
    int32_t session_timeout_ms;
};
struct consumer_profile consumer_profile_of(const struct consumer_member *m);
void consumer_put_member(struct groups *g, struct group *group, struct bytes member_id,
                         const struct consumer_profile *p);
void consumer_put_target_epoch(struct groups *g, struct group *group, int32_t epoch, int64_t ms);
void consumer_put_target(struct groups *g, struct group *group, struct bytes member_id,
                         struct group_parts target);
void consumer_put_current(struct groups *g, struct group *group, struct bytes member_id,
                          const struct epoch_current *c);
void consumer_put_regex(struct groups *g, struct group *group, struct bytes text,
                        const struct bytes *topics, int32_t count);
/* Tombstones of the three records of a member, which is gone afterwards. */
void consumer_put_member_tombstones(struct groups *g, struct consumer_member *m);
/* The tombstone of an expression nobody subscribes by; `text` is not the copy of a member or of the group. */
void consumer_put_regex_if_unused(struct groups *g, struct group *group, struct bytes text);

/* ---- consumer_target.c: subscriptions and targets ---- */

/* The hash of all subscribed topics by the newest metadata. */
int64_t consumer_hash(struct groups *g, struct group *group);
/* If the member set or what it reads has changed, or topics did: a new group epoch. */
void consumer_bump_if_changed(struct groups *g, struct group *group, bool changed,
                              struct bytes reason);
/* The assignor that most members ask for, else the configured one. */
const struct assignor *consumer_assignor(const struct groups *g, const struct group *group);
/* Do the targets together have as many partitions as are read? */
bool consumer_target_is_whole(struct groups *g, struct group *group);
/* Runs the assignor and writes the targets. */
void consumer_target_compute(struct groups *g, struct group *group);
/* Does the member subscribe to it, by name or expression? False when the topic is gone. */
bool consumer_reads(const struct groups *g, const struct consumer_member *m, struct uuid topic_id);

/* ---- consumer_regex.c: expressions ---- */

/* For a heartbeat of a member with an expression. Resolves what the current metadata has not resolved yet, now or a moment later; may
 * raise the group epoch. `is_new` is true if this heartbeat has changed the member's expression. */
void consumer_regex_heartbeat(struct groups *g, const struct consumer_member *m, bool is_new,
                              const struct caller *caller);
/* Does somebody subscribe by it, and are its topics known? */
bool consumer_regex_is_resolved(const struct group *group, struct bytes text);
/* The names it stands for; none without an expression, or before it was resolved. */
struct consumer_names consumer_regex_topics(const struct consumer_member *m);
/* Does the text parse? INVALID_REGULAR_EXPRESSION with the message in *why. */
enum kafka_error consumer_regex_check(struct groups *g, struct arena *a, struct bytes text,
                                      struct bytes *why);

/* ---- consumer_leave.c: leaving ---- */

/* Out of the group, for this reason. The group may become a classic one again. */
void consumer_remove(struct groups *g, struct consumer_member *m, struct bytes reason);
/* The same for several, in one step. */
void consumer_remove_all(struct groups *g, struct group *group, struct consumer_member **members,
                         int32_t count, struct bytes reason);

/* ---- consumer_join.c: who comes in ---- */

/* An id for a member that has none: a uuid in text. */
struct bytes consumer_new_id(struct groups *g, struct arena *a);

/* See epoch_protocol.take_over. */
struct epoch_member *consumer_take_over(struct groups *g, struct epoch_member *previous,
                                        struct bytes member_id);
/* The member's metadata as given; true: a new epoch is needed. */
bool consumer_profile_set(struct groups *g, struct consumer_member *m,
                          const struct consumer_profile *p);

/* ---- consumer_migrate.c: between the protocols ---- */

/* The classic group becomes one of the consumer protocol, with its members. */
struct group_refusal consumer_upgrade(struct groups *g, struct group *group, struct arena *a);
/* May members of both protocols be in one group? Not if the policy closes both ways. */
bool consumer_may_mix(const struct groups *g);
/* Without these, are there members of the classic protocol only, and may the group become theirs? */
bool consumer_may_downgrade(const struct groups *g, const struct group *group,
                            struct consumer_member *const *leaving, int32_t count);
struct consumer_downgrade {
    struct consumer_member *const *leaving; /* members that are not in it any more */
    int32_t leaving_count;
    struct bytes reason; /* of the rebalance */
};
/* It becomes a classic group, whose members rebalance, unless all stay and each has its target already. */
void consumer_downgrade(struct groups *g, struct group *group, const struct consumer_downgrade *d);
/* What a member of the classic protocol says it owns, sorted, in the scratch arena. */
struct consumer_protocol_subscription;
struct group_parts consumer_parts_owned(struct groups *g,
                                        const struct consumer_protocol_subscription *s);
/* Partitions as a member of the classic protocol reads them, in the version of its subscription. */
struct bytes consumer_assignment_bytes(struct groups *g, struct arena *a, struct group_parts parts,
                                       struct bytes subscription);
/* An empty group changes its type; offsets stay. False: no memory. */
bool consumer_from_empty(struct groups *g, struct group *group);
