/* broker/sqs/sns/sns_backlog.c: asks each partition's leader for its end, and then for the group's committed start offset.
 *
 * A message that is published after its partition was asked is concurrent with the change, so either version may apply to it.
 */
#include "broker/sqs/sns/sns_backlog.h"

#include "broker/sqs/route/offset_lookup.h"
#include "schema/apis.h"
#include "schema/read_share_group_state_summary.h"

enum { MEASURE_US = 5 * US_PER_S };

struct sns_backlog {
    struct sns_request *request;
    sqs_step *then;
    struct sqs_router *router;
    struct bytes group;
    bool must_drain;
    int64_t *starts, *ends;
    int32_t count;
    struct routed_call call;
    struct list_offsets_response listed;
    struct read_share_group_state_summary_response summary;
};

static void ask_end(struct sns_backlog *b);

static void refuse(struct sns_backlog *b, enum kafka_error error)
{
    sqs_fail(b->request->call, SQS_UNAVAILABLE, "%s",
             b->must_drain && error == KAFKA_OFFSET_NOT_AVAILABLE
                 ? "The subscription is behind, and below feature level 5 the change would "
                   "also apply to the messages that wait. Try again when it has caught up, "
                   "or unsubscribe to discard them."
                 : "A leader of the topic did not respond, so the subscription was not "
                   "changed. Try again.");
}

/* OFFSET_NOT_AVAILABLE makes the routed call retry, until the subscription has caught up. */
static enum kafka_error error_of_summary(const struct routed_call *call)
{
    const struct sns_backlog *b = CONTAINER_OF(call, const struct sns_backlog, call);

    if (b->summary.results.len != 1 || b->summary.results.at[0].partitions.len != 1) {
        return KAFKA_UNKNOWN_SERVER_ERROR;
    }
    const struct read_share_group_state_summary_response_partition *p =
        b->summary.results.at[0].partitions.at;

    return p->error_code == KAFKA_NONE && b->must_drain &&
                   MAX(p->start_offset, 0) < b->ends[call->partition]
               ? KAFKA_OFFSET_NOT_AVAILABLE
               : p->error_code;
}

static void start_known(struct routed_call *call, enum kafka_error error)
{
    struct sns_backlog *b = CONTAINER_OF(call, struct sns_backlog, call);

    if (error != KAFKA_NONE) {
        refuse(b, error);
        return;
    }
    b->starts[call->partition++] = b->summary.results.at[0].partitions.at[0].start_offset;
    if (call->partition < b->count) {
        ask_end(b);
        return;
    }
    if (!b->must_drain) {
        b->request->change.backlog_starts = (struct int64_array){b->starts, b->count};
        b->request->change.backlog_ends = (struct int64_array){b->ends, b->count};
    }
    b->then(b->request->call);
}

static void end_known(struct routed_call *call, enum kafka_error error)
{
    struct sns_backlog *b = CONTAINER_OF(call, struct sns_backlog, call);
    struct read_share_group_state_summary_request_partition partition = {
        .partition = call->partition, .leader_epoch = -1};
    struct read_share_group_state_summary_request_topic topic = {.topic_id = call->topic_id,
                                                                 .partitions = {&partition, 1}};
    const struct read_share_group_state_summary_request in = {
        .group_id = b->group, .topics = {&topic, 1}, .weir_records_max = -1};

    if (error != KAFKA_NONE) {
        refuse(b, error);
        return;
    }
    b->ends[call->partition] = offset_lookup_result(call);
    call->api = API_READ_SHARE_GROUP_STATE_SUMMARY;
    call->out = &b->summary;
    call->error_of = error_of_summary;
    call->done = start_known;
    routed_call_start(b->router, call, &in);
}

static void ask_end(struct sns_backlog *b)
{
    b->call.out = &b->listed;
    b->call.done = end_known;
    offset_lookup_start(b->router, &b->call, OFFSET_LOOKUP_END);
}

void sns_backlog_measure(struct sns_request *r, const struct forwarding_record *subscription,
                         sqs_step *then)
{
    struct core *c = r->call->core;
    struct arena *arena = r->call->arena;
    const int32_t count =
        image_topic_by_id(c->image, subscription->source_topic_id)->partition_count;
    struct sns_backlog *b = ARENA_NEW(arena, struct sns_backlog);

    if (b != NULL) {
        *b = (struct sns_backlog){.request = r,
                                  .then = then,
                                  .router = sqs_router_of(c),
                                  .group = arena_copy(arena, subscription->group),
                                  .must_drain = !image_allows(c->image, FEATURE_LEVEL_5),
                                  .starts = ARENA_ARRAY(arena, int64_t, count),
                                  .ends = ARENA_ARRAY(arena, int64_t, count),
                                  .count = count,
                                  .call = {.topic_id = subscription->source_topic_id,
                                           .arena = arena,
                                           .until_us = c->now_us + MEASURE_US}};
    }
    if (b == NULL || b->router == NULL || arena->exhausted) {
        sqs_fail_with(r->call, SQS_NO_MEMORY);
        return;
    }
    r->backlog = b;
    ask_end(b);
}

void sns_backlog_cancel(struct sns_backlog *b)
{
    if (b != NULL) {
        routed_call_cancel(&b->call);
    }
}
