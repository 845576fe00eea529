/* broker/handlers/create_partitions.c: CreatePartitions (KIP-195): a topic grows to `count` partitions.
 *
 * Every topic of the request gets an answer. The count is the new total; manual assignments have one row for
 * each partition that is added.
 */
#include "schema/create_partitions.h"
#include "broker/handlers/handler.h"

#include "broker/controller/names.h"
#include "broker/controller/pins.h"
#include "broker/controller/reassignment.h"
#include "broker/controller/topic_plan.h"
#include "broker/image/await_leaders.h"
#include "broker/image/cluster_links.h"
#include "broker/security/audit_change.h"
#include "broker/security/quota.h"

struct growth {
    struct metadata_change change;
    struct request *rq;
    const struct create_partitions_request *in;
    struct create_partitions_response *out;
};

static void refuse_create_partitions(struct create_partitions_response_result *out,
                                     enum kafka_error error, struct bytes message)
{
    out->error_code = error;
    out->error_message = message;
}

/* The rows of a manual assignment; NULL without one. */
static const struct int32_array *rows_of(const struct create_partitions_request_topic *in,
                                         struct arena *arena)
{
    struct int32_array *rows = ARENA_ARRAY(arena, struct int32_array, MAX(in->assignments.len, 0));

    for (int32_t i = 0; rows != NULL && i < in->assignments.len; i++) {
        rows[i] = in->assignments.at[i].broker_ids;
    }
    return in->assignments.len < 0 ? NULL : rows;
}

static bool count_ok(const struct image_topic *topic,
                     const struct create_partitions_request_topic *in,
                     struct create_partitions_response_result *out, struct arena *arena)
{
    if (in->count <= topic->partition_count) {
        refuse_create_partitions(out, KAFKA_INVALID_PARTITIONS,
                                 arena_format(arena,
                                              "The topic already has %d partition(s); the "
                                              "requested count of %d is not an increase.",
                                              topic->partition_count, in->count));
    } else if (in->count - topic->partition_count > TOPIC_PARTITIONS_MAX) {
        refuse_create_partitions(out, KAFKA_INVALID_PARTITIONS,
                                 arena_format(arena,
                                              "One request can create at most %d partitions.",
                                              TOPIC_PARTITIONS_MAX));
    } else if (in->assignments.len >= 0 &&
               in->assignments.len != in->count - topic->partition_count) {
        refuse_create_partitions(
            out, KAFKA_INVALID_REPLICA_ASSIGNMENT,
            arena_format(arena, "The request adds %d partition(s), but has assignments for %d.",
                         in->count - topic->partition_count, in->assignments.len));
    }
    return out->error_code == KAFKA_NONE;
}

static void grow_one(struct metadata *m, struct growth *g, int32_t at)
{
    struct create_partitions_response_result *out = &g->out->results.at[at];
    const struct create_partitions_request_topic *in = &g->in->topics.at[at];
    const struct image_topic *topic = access_checked_topic(metadata_draft(m), in->name);
    struct topic_plan plan = {.error = KAFKA_NONE};

    if (out->error_code != KAFKA_NONE) {
        return;
    }
    if (topic == NULL) {
        refuse_create_partitions(out, KAFKA_UNKNOWN_TOPIC_OR_PARTITION,
                                 BYTES("The topic does not exist."));
        return;
    }
    if (!mirror_is_writable(image_mirror(metadata_draft(m), topic->id))) {
        refuse_create_partitions(out, KAFKA_POLICY_VIOLATION,
                                 BYTES("The topic is a mirror. Add the partitions on its source."));
        return;
    }
    if (!count_ok(topic, in, out, g->rq->arena)) {
        return;
    }
    topic_plan_partitions(&plan, topic_context_of(m),
                          &(struct partition_plan){.topic = topic,
                                                   .count = in->count,
                                                   .replication_factor = reassignment_target_count(
                                                       &topic->partitions[0]),
                                                   .assignments = rows_of(in, g->rq->arena)},
                          g->rq->arena);
    topic_plan_check_memory(&plan, m, g->rq->arena);
    if (plan.error == KAFKA_NONE &&
        !quota_admits_mutation(metadata_core(m), g->rq, plan.topic.partition_count)) {
        plan.error = KAFKA_THROTTLING_QUOTA_EXCEEDED;
        plan.message = QUOTA_MUTATION_MESSAGE;
    }
    refuse_create_partitions(out, plan.error, plan.message);
    if (plan.error == KAFKA_NONE && !g->in->validate_only) {
        metadata_put_partitions(m, topic, plan.topic.partitions, plan.topic.partition_count);
        if (in->assignments.len > 0) {
            pins_put_from(m, topic->id, topic->partition_count, in->count);
        }
    }
}

static void decide_create_partitions(struct metadata *m, struct metadata_change *change)
{
    struct growth *g = CONTAINER_OF(change, struct growth, change);

    for (int32_t i = 0; i < g->out->results.len; i++) {
        grow_one(m, g, i);
    }
}

static void wait_for_leaders(struct growth *g)
{
    struct bytes *names = ARENA_ARRAY(g->rq->arena, struct bytes, g->out->results.len);
    int32_t count = 0;

    for (int32_t i = 0; names != NULL && !g->in->validate_only && i < g->out->results.len; i++) {
        if (g->out->results.at[i].error_code == KAFKA_NONE) {
            names[count++] = g->out->results.at[i].name;
        }
    }
    await_leaders(g->rq, &(struct leaders_wanted){
                             .topics = names, .count = count, .timeout_ms = g->in->timeout_ms});
}

static void grown(struct metadata_change *change)
{
    struct growth *g = CONTAINER_OF(change, struct growth, change);

    for (int32_t i = 0; change->err != OK && i < g->out->results.len; i++) {
        if (g->out->results.at[i].error_code == KAFKA_NONE) {
            refuse_create_partitions(&g->out->results.at[i], metadata_error_of(change->err),
                                     BYTES("The change could not be written to the metadata log."));
        }
    }
    wait_for_leaders(g);
}

static bool answers_new(struct growth *g)
{
    int32_t count = g->in->topics.len;
    struct name_at *names = ARENA_ARRAY(g->rq->arena, struct name_at, count);

    g->out->results = create_partitions_response_results_new(g->rq->arena, count);
    if (g->rq->arena->exhausted) {
        return false;
    }
    for (int32_t i = 0; i < count; i++) {
        names[i] = (struct name_at){.name = g->in->topics.at[i].name, .at = i};
    }
    names_find_doubles(names, count);
    for (int32_t i = 0; i < count; i++) {
        g->out->results.at[i].name = names[i].name;
        if (names[i].twice) {
            refuse_create_partitions(&g->out->results.at[i], KAFKA_INVALID_REQUEST,
                                     BYTES("The topic appears more than once in the request."));
        } else if (!access_allowed(g->rq, ACL_ALTER, ACL_TOPIC, names[i].name)) {
            refuse_create_partitions(&g->out->results.at[i], KAFKA_TOPIC_AUTHORIZATION_FAILED,
                                     BYTES_NULL);
        }
    }
    return true;
}

void handle_create_partitions(struct request *rq, const struct create_partitions_request *in,
                              struct create_partitions_response *out)
{
    struct growth *g = ARENA_NEW(rq->arena, struct growth);

    if (g == NULL) {
        return;
    }
    *g = (struct growth){.change = {.decide = decide_create_partitions, .done = grown},
                         .rq = rq,
                         .in = in,
                         .out = out};
    if (!answers_new(g)) {
        return;
    }
    request_hold(rq);
    audit_change_submit(rq, &g->change);
}
