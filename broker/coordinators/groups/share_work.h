/* broker/coordinators/groups/share_work.h: what a share group needs from the leaders of the partitions that it reads.
 *
 * The coordinator knows the group's topics, but its progress is with the partitions, and a coordinator does no I/O. So a request
 * that concerns both has three steps (broker/coordinators/share/share_job.h):
 *
 *   1. an operation of the coordinator plans the work,
 *   2. the request takes it to the leaders,
 *   3. group_share_finish() records the outcome.
 *
 * A group has at most one change between steps 1 and 3. If step 3 does not come within SHARE_WORK_US, the next change may start.
 * Step 2 can be repeated safely.
 */
#pragma once

#include "broker/coordinators/groups/groups.h"

enum { SHARE_WORK_US = 15 * 1000 * 1000 };

enum share_work_kind {
    SHARE_WORK_NONE,
    SHARE_WORK_GROW,  /* new partitions of a known topic start at offset 0 */
    SHARE_WORK_RESET, /* partitions start again at the given offsets */
    SHARE_WORK_DELETE,
    SHARE_WORK_DESCRIBE,
};

struct read_share_group_state_summary_response_partition;

/* One partition. The items of a topic are adjacent. */
struct share_work_item {
    struct uuid topic_id;
    struct bytes topic_name; /* for the response; may be null */
    int32_t partition;
    int64_t start_offset;  /* for GROW and RESET */
    struct bytes consumer; /* likewise (broker/queues/share_rights.h); null: the request's caller */
    bool is_added; /* DESCRIBE: the partition is newer than the group's record of its topic */
    /* An item that has an error before step 2 is skipped. */
    enum kafka_error error;
    const struct read_share_group_state_summary_response_partition *summary; /* from DESCRIBE */
};

/* Reaches an operation as coordinator_call.share_work. */
struct share_work {
    struct arena *arena; /* for the items and the message */
    struct bytes group;
    enum share_work_kind kind;
    struct share_work_item *items;
    int32_t count;
    int32_t state_epoch;    /* a partition with a higher one ignores a start offset or a deletion */
    int8_t scheduled;       /* of a reset: enum queue_reset */
    int32_t fenced_by;      /* after DELETE: the highest epoch that has refused it; else 0 */
    bool deletes_group;     /* after DELETE */
    uint64_t token;         /* identifies the change in step 3; 0: there is no step 3 */
    enum kafka_error error; /* for the whole group */
    struct bytes message;   /* may be null */
};

/* Operations for step 1. They set `kind` or `error`, and use neither call->in nor call->out. A heartbeat may also plan work. */

/* The caller gives the items. Creates the group if there is none. */
void group_share_reset(struct groups *g, struct coordinator_call *c);
/* The caller gives all partitions of the topics. Those that the group does not know get UNKNOWN_TOPIC_OR_PARTITION. */
void group_share_delete_topics(struct groups *g, struct coordinator_call *c);
void group_share_delete(struct groups *g, struct coordinator_call *c);
/* Fills the items with all partitions of the group's topics, or with none if there is no such share group. */
void group_share_partitions(struct groups *g, struct coordinator_call *c);

/* The caller gives added partitions, and those that need no start any more are taken out. COORDINATOR_LOAD_IN_PROGRESS: another
 * change is under way. */
void group_share_grow(struct groups *g, struct coordinator_call *c);

/* Step 3. COORDINATOR_LOAD_IN_PROGRESS: another change has started, or the coordinator has changed. */
void group_share_finish(struct groups *g, struct coordinator_call *c);

/* ---- for broker/coordinators/share/share_upkeep.h; these are no operations ---- */

size_t group_share_count(const struct groups *g);
/* Calls visit() for the share groups whose partitions or leaders have changed since their last visit, until it returns false. A
 * visit is repeated after a while, unless group_share_visited() reports its success. */
void group_share_visit_due(struct groups *g, bool (*visit)(void *context, struct bytes group),
                           void *context);
void group_share_visited(struct groups *g, struct bytes id);
