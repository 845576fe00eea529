/* broker/sqs/forward/move_report.c: sends AlterMoveTask to the controller, as the node.
 *
 * A report has the total so far, not an increment, so it is safe to repeat.
 */
#include "broker/sqs/forward/move_report.h"

#include "schema/apis.h"

enum { REPORT_GAP_US = US_PER_S, REPORT_US = 5 * US_PER_S, REPORT_ARENA_BYTES = 64 << 10 };

bool move_report_is_due(const struct move_report *r, uint64_t now_us)
{
    return r->is_unsaved &&
           (r->progress.is_done || r->started_us == 0 || now_us - r->started_us >= REPORT_GAP_US);
}

static void reported(struct broker_call *call, enum err e)
{
    struct move_report *r = CONTAINER_OF(call, struct move_report, call);

    r->is_unsaved = e != OK || (r->response.error_code != KAFKA_NONE &&
                                r->response.error_code != KAFKA_RESOURCE_NOT_FOUND);
    r->done(r);
}

void move_report_start(struct core *c, struct move_report *r, struct uuid topic_id,
                       int32_t partition, struct uuid task_id)
{
    const struct alter_move_task_request request = {.action = BYTES(MOVE_ACTION_REPORT),
                                                    .source = BYTES(""),
                                                    .source_topic_id = topic_id,
                                                    .task_id = task_id,
                                                    .destination_arn = BYTES(""),
                                                    .partition = partition,
                                                    .end_offset = r->progress.end_offset,
                                                    .message_count = r->progress.moved,
                                                    .is_done = r->progress.is_done,
                                                    .failure = bytes_of(r->failure)};

    arena_deinit(&r->arena);
    arena_init(&r->arena, REPORT_ARENA_BYTES);
    r->started_us = c->now_us;
    r->call = (struct broker_call){.api = API_ALTER_MOVE_TASK,
                                   .in = &request,
                                   .out = &r->response,
                                   .arena = &r->arena,
                                   .timeout_us = REPORT_US,
                                   .done = reported};
    broker_call_start(c, BROKER_CALL_ANY, &r->call);
}

void move_report_deinit(struct move_report *r)
{
    broker_call_cancel(&r->call);
    arena_deinit(&r->arena);
}
