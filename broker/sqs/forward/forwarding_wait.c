/* broker/sqs/forward/forwarding_wait.c: sends AwaitForwarding to the leader of each partition in turn.
 *
 * The requests are made as the node. forwarders.c serves them.
 */
#include "broker/sqs/forward/forwarding_wait.h"

#include "schema/apis.h"
#include "schema/await_forwarding.h"

enum {
    RETRY_US_MIN = 2 * US_PER_MS,
    RETRY_DIVISOR = 8, /* the pause before a retry is the time spent so far, divided by this */
    RESPONSE_US = 200 * US_PER_MS, /* added to the leader's own timeout */
};

struct wait_task {
    struct sqs_task base;
    struct forwarding_wait *wait;
    int32_t partition;
    struct await_forwarding_response out;
};

static void call_leader(struct task *t);
static void leader_responded(struct task *t);

void forwarding_await(struct sqs_call *call, struct forwarding_wait *wait, sqs_step *then)
{
    struct wait_task *w = sqs_task_new(call, sizeof(*w), then);

    if (w != NULL) {
        wait->is_started = true;
        wait->paused = BYTES("");
        w->wait = wait;
        w->partition = MAX(wait->partition, 0);
        w->base.task.caller = NULL;
        task_set_timeout(&w->base.task, wait->timeout_us);
        call_leader(&w->base.task);
    }
}

static void call_leader(struct task *t)
{
    struct wait_task *w = CONTAINER_OF(t, struct wait_task, base.task);
    struct forwarding_wait *wait = w->wait;
    const struct image_topic *topic = image_topic_by_id(t->core->image, wait->topic_id);
    const uint64_t left_us = MAX(task_time_left_us(t), (uint64_t)US_PER_MS);
    const struct await_forwarding_request in = {.topic_id = wait->topic_id,
                                                .partition = w->partition,
                                                .metadata_version = image_version(t->core->image),
                                                .offset = wait->offset,
                                                .forwarding_id = wait->forwarding_id,
                                                .timeout_ms = (int32_t)(left_us / US_PER_MS)};

    if (topic == NULL ||
        w->partition >= (wait->partition < 0 ? topic->partition_count : wait->partition + 1)) {
        wait->is_started = wait->is_started && topic != NULL;
        sqs_task_finish(t);
        return;
    }
    task_call(t,
              (struct task_call){.to = task_leader(wait->topic_id, w->partition),
                                 .api = API_AWAIT_FORWARDING,
                                 .in = &in,
                                 .out = &w->out,
                                 .timeout_us = left_us + RESPONSE_US},
              leader_responded);
}

static void leader_responded(struct task *t)
{
    struct wait_task *w = CONTAINER_OF(t, struct wait_task, base.task);
    struct forwarding_wait *wait = w->wait;
    const uint64_t spent_us = wait->timeout_us - task_time_left_us(t);

    if (t->err == OK && w->out.error_code == KAFKA_NONE) {
        wait->is_started = wait->is_started && w->out.is_started;
        wait->paused = wait->paused.len > 0 ? wait->paused : w->out.paused;
        w->partition++;
        call_leader(t);
    } else if (!task_retry(t, MAX(spent_us / RETRY_DIVISOR, (uint64_t)RETRY_US_MIN), call_leader)) {
        wait->is_started = false;
        sqs_task_finish(t);
    }
}
