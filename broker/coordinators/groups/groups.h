/* broker/coordinators/groups/groups.h: the group coordinator of one partition of __consumer_offsets: a state machine.
 *
 * A coordinator (broker/coordinators/coordinator.h says how calls and records go) that knows groups, their members and
 * what they have committed. Its memory of last resort is the partition's log, in Kafka's own record formats; a change of
 * leader is groups_free() here and a new one, loaded from the log, there.
 *
 *     groups_new -> groups_load, groups_load_end (each piece of the log) -> groups_loaded -> groups_run (each request)
 *     -> groups_free
 */
#pragma once

#include "broker/coordinators/coordinator.h"

struct groups;

/* ERR_NOMEM. `host` is copied. partition: its number in __consumer_offsets, for log lines. */
enum err groups_new(const struct coordinator_host *host, int32_t partition, struct groups **out);
/* Requests that wait are refused with NOT_COORDINATOR. NULL is allowed. */
void groups_free(struct groups *g);
/* The requests are gone already (the node is being taken apart): none is answered. */
void groups_forget_calls(struct groups *g);

/* One whole batch of the log, uncompressed, in the order of the log. It must stay where it is until groups_load_end().
 * ERR_CORRUPT, ERR_NOMEM: of no use. */
enum err groups_load(struct groups *g, struct bytes batch);
/* All batches given so far take effect. The more there are, the fewer commits are looked at: only the last of each
 * partition. Errors likewise. */
enum err groups_load_end(struct groups *g);
/* The end of the log was reached at this offset: sessions begin, calls are served. */
void groups_loaded(struct groups *g, int64_t end_offset);

/* All below this offset is durable. */
void groups_durable(struct groups *g, int64_t end_offset);
/* What was appended and is not durable is gone. */
void groups_append_lost(struct groups *g);
/* The marker of a producer's transaction is durable in this partition: its offsets are committed, or gone. */
void groups_transaction_ended(struct groups *g, int64_t producer_id, bool commit);
/* New metadata: topics may have gone or grown. Called once per image, after the host's image() gives it. */
void groups_image_changed(struct groups *g, const struct image *old);

/* Serves a call by one of the operations. */
typedef void group_operation(struct groups *g, struct coordinator_call *c);
void groups_run(struct groups *g, struct coordinator_call *c, group_operation *operation);

bool groups_is_loading(const struct groups *g);
size_t groups_count(const struct groups *g);

/* GROUP_OPERATIONS. Each is for calls whose in and out are of that API. Those marked with * serve the one group
 * at c->at of a request that names several. */
group_operation group_join;              /* JoinGroup */
group_operation group_sync;              /* SyncGroup */
group_operation group_heartbeat;         /* Heartbeat */
group_operation group_leave;             /* LeaveGroup */
group_operation group_offset_commit;     /* OffsetCommit */
group_operation group_txn_offset_commit; /* TxnOffsetCommit */
group_operation
    group_offset_fetch; /* OffsetFetch *: out->groups.at[at], or out itself before version 8 */
group_operation group_offset_delete;      /* OffsetDelete */
group_operation group_describe;           /* DescribeGroups *: out->groups.at[at] */
group_operation group_delete;             /* DeleteGroups *: out->results.at[at] */
group_operation group_consumer_heartbeat; /* ConsumerGroupHeartbeat */
group_operation group_consumer_describe;  /* ConsumerGroupDescribe *: out->groups.at[at] */
group_operation group_share_heartbeat;    /* ShareGroupHeartbeat; see also share_work.h */
group_operation group_share_describe;     /* ShareGroupDescribe *: out->groups.at[at] */
group_operation group_streams_heartbeat;  /* StreamsGroupHeartbeat; sets c->missing_topics */
group_operation group_streams_describe;   /* StreamsGroupDescribe *: out->groups.at[at] */

/* What group_delete() answers for an empty share group that has state on partitions. The caller goes on with
 * group_share_delete(); a client never gets this code from DeleteGroups. */
#define GROUP_DELETE_HAS_SHARE_STATE KAFKA_GROUP_SUBSCRIBED_TO_TOPIC

/* One group as ListGroups shows it. */
struct group_listing {
    struct bytes id, protocol_type, state, type; /* valid until the host's turn ends */
};

/* Calls fn for every group that is not dead. */
void groups_list(const struct groups *g, void (*fn)(void *context, const struct group_listing *l),
                 void *context);

struct group_streams_numbers {
    bool
        is_known; /* false unless it is a streams group with members, whose topics were checked since it was loaded */
    const char *not_ready; /* the reason, as a literal; NULL if it is ready */
    int32_t active, standby;
    int32_t
        unassigned; /* tasks that are active on no member; -1 if the number of tasks is unknown */
};

/* What is measured of a group. Strings are valid during the call. */
struct group_numbers {
    struct bytes id;
    size_t member_count;
    int32_t generation; /* of the classic protocol; the epoch of the consumer protocol */
    int32_t position_count;
    struct group_streams_numbers streams;
};

/* One committed offset. Those of a topic come one after the other: number `at` of `of`. */
struct group_position {
    struct bytes topic;
    struct uuid topic_id; /* it was committed for; zero: not known */
    size_t at, of;
    int32_t partition;
    int64_t offset;
};

struct groups_visitor {
    void (*group)(void *context, const struct group_numbers *n);
    /* After its group. */
    void (*position)(void *context, const struct group_position *p);
    void *context;
};

/* Every group with its committed offsets, in no order; some may be not durable yet. */
void groups_measure(const struct groups *g, const struct groups_visitor *v);
