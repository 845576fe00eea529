/* broker/controller/partition_plan.c: assigns brokers to new partitions, automatically or from a manual assignment.
 *
 * MANUAL   Each partition's brokers must be registered and distinct, and at least one of them must be alive. All partitions must have
 *          the same number of replicas.
 * FENCED   A topic can be created while one of its brokers is down; that broker gets its replica when it returns. So the replication
 *          factor is checked against all registered brokers, and the first live replica becomes the leader.
 */
#include "broker/controller/placement.h"
#include "broker/controller/topic_plan.h"
#include "broker/image/internal_topics.h"
#include "broker/replica/replica_id.h"
#include "raft/raft.h"

static bool refuse_partitions(struct topic_plan *plan, enum kafka_error error, struct bytes message)
{
    plan->error = error;
    plan->message = message;
    return false;
}

/* Returns the first live broker in `row`, which lists the replicas of one partition. Returns -1 if none is alive. */
static int32_t leader_among(const struct image *image, const struct int32_array *row)
{
    for (int32_t i = 0; i < row->len; i++) {
        const struct image_broker *b = image_broker_find(image, row->at[i]);
        if (b != NULL && image_broker_is_live(b)) {
            return b->id;
        }
    }
    return -1;
}

static bool is_twice(const struct int32_array *row, int32_t at)
{
    for (int32_t i = 0; i < at; i++) {
        if (row->at[i] == row->at[at]) {
            return true;
        }
    }
    return false;
}

static bool check_row(struct topic_plan *plan, const struct image *image,
                      const struct int32_array *row, struct arena *arena)
{
    if (row->len <= 0) {
        return refuse_partitions(plan, KAFKA_INVALID_REPLICA_ASSIGNMENT,
                                 BYTES("A manual assignment has a partition without replicas."));
    }
    for (int32_t i = 0; i < row->len; i++) {
        if (image_host_find(image, row->at[i]) == NULL) {
            return refuse_partitions(
                plan, KAFKA_INVALID_REPLICA_ASSIGNMENT,
                arena_format(arena, "A manual assignment names broker %d, which is not registered.",
                             row->at[i]));
        }
        if (is_twice(row, i)) {
            return refuse_partitions(
                plan, KAFKA_INVALID_REPLICA_ASSIGNMENT,
                arena_format(arena, "A manual assignment names broker %d twice.", row->at[i]));
        }
    }
    return true;
}

static void plan_given(struct topic_plan *plan, const struct image *image,
                       const struct partition_plan *in, struct image_partition *out,
                       struct arena *arena)
{
    for (int32_t i = 0; i < plan->topic.partition_count; i++) {
        const struct int32_array row = in->assignments[i];
        int32_t leader = leader_among(image, &row);
        if (!check_row(plan, image, &row, arena)) {
            return;
        }
        if (row.len != in->replication_factor) {
            (void)refuse_partitions(
                plan, KAFKA_INVALID_REPLICA_ASSIGNMENT,
                arena_format(arena,
                             "A manual assignment has a partition with %d replica(s), where others "
                             "have %d.",
                             row.len, in->replication_factor));
            return;
        }
        if (leader < 0) {
            (void)refuse_partitions(
                plan, KAFKA_INVALID_REPLICA_ASSIGNMENT,
                BYTES("A manual assignment has a partition whose brokers are all offline."));
            return;
        }
        out[i] = (struct image_partition){
            .leader = leader, .replicas = row.at, .replica_count = row.len};
    }
}

static void plan_chosen(struct topic_plan *plan, struct topic_context context,
                        const struct partition_plan *in, struct image_partition *out,
                        struct arena *arena)
{
    struct placement_brokers brokers = placement_brokers(context.image);
    int32_t added = plan->topic.partition_count;

    if (in->replication_factor > brokers.count) {
        (void)refuse_partitions(
            plan, KAFKA_INVALID_REPLICATION_FACTOR,
            arena_format(
                arena, "Replication factor %d is larger than the %d broker(s) in the cluster%s.",
                in->replication_factor, brokers.count,
                brokers.count < image_host_count(context.image) ? " that are not drained" : ""));
        return;
    }
    if (brokers.live == 0) {
        (void)refuse_partitions(plan, KAFKA_INVALID_REPLICATION_FACTOR,
                                BYTES("No broker that is eligible for new replicas is online."));
        return;
    }
    const struct int32_array *rows = placement_choose(
        &(struct placement){context, in->topic, added, in->replication_factor}, arena);

    for (int32_t i = 0; rows != NULL && i < added; i++) {
        const struct int32_array *row = &rows[in->count - added + i];

        ASSERT(row->len == in->replication_factor);
        out[i] = (struct image_partition){
            .leader = row->at[0], .replicas = row->at, .replica_count = row->len};
    }
}

static bool count_ok(struct topic_plan *plan, int32_t replicas, struct arena *arena)
{
    static_assert((int)PARTITION_REPLICA_COUNT_MAX <= (int)RAFT_MEMBER_MAX, "they all vote");
    return replicas <= PARTITION_REPLICA_COUNT_MAX ||
           refuse_partitions(plan, KAFKA_INVALID_REPLICATION_FACTOR,
                             arena_format(arena, "A partition has at most %d replicas.",
                                          PARTITION_REPLICA_COUNT_MAX));
}

void topic_plan_partitions(struct topic_plan *plan, struct topic_context context,
                           const struct partition_plan *in, struct arena *arena)
{
    int32_t added = in->count - (in->topic == NULL ? 0 : in->topic->partition_count);
    struct image_partition *partitions = ARENA_ARRAY(arena, struct image_partition, added);

    plan->topic.partitions = partitions;
    plan->topic.partition_count = partitions == NULL ? 0 : added;
    const struct internal_topic *internal = in->topic == NULL ? NULL : internal_topic_of(in->topic);
    if (internal != NULL && internal->no_more_partitions.at != NULL) {
        (void)refuse_partitions(plan, KAFKA_INVALID_PARTITIONS, internal->no_more_partitions);
        return;
    }
    if (!count_ok(plan, in->replication_factor, arena)) {
        return;
    }
    if (in->assignments != NULL) {
        plan_given(plan, context.image, in, partitions, arena);
    } else {
        plan_chosen(plan, context, in, partitions, arena);
    }
    if (plan->error == KAFKA_NONE && arena->exhausted) {
        (void)refuse_partitions(
            plan, KAFKA_UNKNOWN_SERVER_ERROR,
            BYTES("The broker does not have enough memory for a request of this size."));
    }
}
