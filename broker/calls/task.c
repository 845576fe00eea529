/* broker/calls/task.c: starts, ends and cancels the steps of a task.
 *
 * A step is pending exactly while t->next is set. Only one step is pending, so the built-in kinds of step share their memory.
 */
#include "broker/calls/task.h"

#include "broker/image/group_partition.h"
#include "broker/image/internal_topics.h"
#include "broker/image/leaders.h"
#include "protocol/frame.h"

#include <stdarg.h>
#include <stdio.h>

void task_init_in(struct task *t, struct core *c, struct arena *arena)
{
    *t = (struct task){
        .core = c, .arena = arena, .deadline_us = TASK_NO_DEADLINE, .api = TASK_NO_API};
}

void task_init(struct task *t, struct core *c, size_t arena_bytes_max)
{
    task_init_in(t, c, &t->own_arena);
    arena_init(&t->own_arena, arena_bytes_max);
}

void task_cancel(struct task *t)
{
    task_step *cancel = t->cancel;

    t->next = t->cancel = NULL;
    if (cancel != NULL) {
        cancel(t);
    }
}

void task_deinit(struct task *t)
{
    task_cancel(t);
    arena_deinit(&t->own_arena);
}

void task_reset(struct task *t)
{
    task_cancel(t);
    arena_reset(&t->own_arena);
    t->deadline_us = TASK_NO_DEADLINE;
    t->err = OK;
    t->failure[0] = 0;
}

bool task_is_pending(const struct task *t)
{
    return t->next != NULL;
}

void task_fail(struct task *t, const char *format, ...)
{
    va_list arguments;

    if (t->failure[0] == 0) {
        va_start(arguments, format);
        (void)vsnprintf(t->failure, sizeof(t->failure), format, arguments);
        va_end(arguments);
    }
}

const char *task_failure(const struct task *t)
{
    return t->failure[0] == 0 ? NULL : t->failure;
}

/* ---- steps ---- */

static void set_pending(struct task *t, task_step *cancel, task_step *next)
{
    ASSERT_ON_CORE(t->core);
    ASSERT(!task_is_pending(t) && next != NULL);
    t->next = next;
    t->cancel = cancel;
    t->api = TASK_NO_API;
}

void task_end_step(struct task *t, enum err e)
{
    task_step *next = t->next;

    ASSERT(task_is_pending(t));
    t->next = t->cancel = NULL;
    t->err = e;
    if (e != OK && t->on_error != NULL) {
        t->on_error(t, next);
    } else {
        next(t);
    }
}

static void cancel_timer(struct task *t)
{
    timer_wheel_cancel(&t->core->timers, &t->timer);
}

static void timer_fired(struct timer *timer)
{
    struct task *t = CONTAINER_OF(timer, struct task, timer);

    task_end_step(t, t->err);
}

/* Makes the pending step end with `e` after the delay. */
static void end_after(struct task *t, uint64_t delay_us, enum err e)
{
    t->err = e;
    t->cancel = cancel_timer;
    t->timer = (struct timer){.fire = timer_fired};
    core_timer(t->core, &t->timer, delay_us);
}

bool task_begin_step(struct task *t, task_step *cancel, task_step *next)
{
    set_pending(t, cancel, next);
    if (t->arena->exhausted) {
        end_after(t, 0, ERR_NOMEM);
    }
    return !t->arena->exhausted;
}

/* ---- time ---- */

void task_set_timeout(struct task *t, uint64_t timeout_us)
{
    t->deadline_us = t->core->now_us + timeout_us;
}

uint64_t task_time_left_us(const struct task *t)
{
    return t->deadline_us - MIN(t->core->now_us, t->deadline_us);
}

void task_sleep(struct task *t, uint64_t delay_us, task_step *next)
{
    set_pending(t, NULL, next);
    end_after(t, delay_us, OK);
}

bool task_retry(struct task *t, uint64_t delay_us, task_step *attempt)
{
    if (t->core->stopping || delay_us >= task_time_left_us(t)) {
        return false;
    }
    task_sleep(t, delay_us, attempt);
    return true;
}

/* ---- requests to this cluster ---- */

struct task_target task_controller(void)
{
    return (struct task_target){.kind = TASK_TO_CONTROLLER};
}

struct task_target task_node(int32_t node)
{
    return (struct task_target){.kind = TASK_TO_NODE, .node = node};
}

struct task_target task_leader(struct uuid topic_id, int32_t partition)
{
    return (struct task_target){
        .kind = TASK_TO_LEADER, .topic_id = topic_id, .partition = partition};
}

struct task_target task_coordinator(struct bytes group)
{
    return (struct task_target){.kind = TASK_TO_COORDINATOR, .group = group};
}

/* Returns a node id, BROKER_CALL_ANY, or -1 if the node is unknown. */
static int32_t find_node(const struct image *image, const struct task_target *to)
{
    if (to->kind == TASK_TO_LEADER) {
        return leader_of(image_topic_by_id(image, to->topic_id), to->partition).broker;
    }
    if (to->kind == TASK_TO_COORDINATOR) {
        const struct image_topic *offsets = image_topic_by_name(image, OFFSETS_TOPIC);

        return offsets == NULL
                   ? -1
                   : leader_of(offsets, group_partition_of(to->group, offsets->partition_count))
                         .broker;
    }
    return to->kind == TASK_TO_NODE ? to->node : BROKER_CALL_ANY;
}

static void cancel_call(struct task *t)
{
    broker_call_cancel(&t->call);
}

static void call_ended(struct broker_call *call, enum err e)
{
    if (e == OK && call->of_client != NULL && call->out != NULL) {
        struct wire_reader reader = wire_reader_of(call->of_client->response);

        e = message_read(&reader, call->arena, api_find(call->api)->response,
                         call->of_client->version, call->out);
        e = e == OK || e == ERR_NOMEM ? e : ERR_CLOSED;
    }
    task_end_step(CONTAINER_OF(call, struct task, call), e);
}

void task_call(struct task *t, struct task_call call, task_step *next)
{
    if (!task_begin_step(t, cancel_call, next)) {
        return;
    }
    const int32_t node = find_node(t->core->image, &call.to);

    t->api = call.api;
    if (node == -1) {
        end_after(t, 0, ERR_NOT_FOUND);
        return;
    }
    if (call.timeout_us == 0 && t->deadline_us != TASK_NO_DEADLINE) {
        call.timeout_us = MAX(task_time_left_us(t), (uint64_t)US_PER_MS);
    }
    t->call = (struct broker_call){.caller = t->caller,
                                   .api = call.api,
                                   .in = call.in,
                                   .out = call.out,
                                   .of_client = call.of_client,
                                   .arena = call.arena != NULL ? call.arena : t->arena,
                                   .timeout_us = call.timeout_us,
                                   .topic_id = call.to.topic_id,
                                   .partition = call.to.partition,
                                   .done = call_ended};
    broker_call_start(t->core, node, &t->call);
}

/* ---- metadata ---- */

static void cancel_sync(struct task *t)
{
    metadata_sync_cancel(&t->sync);
}

static void sync_ended(struct metadata_sync *sync, enum err e)
{
    task_end_step(CONTAINER_OF(sync, struct task, sync), e);
}

void task_sync_metadata(struct task *t, uint64_t timeout_us, task_step *next)
{
    set_pending(t, cancel_sync, next);
    t->sync.done = sync_ended;
    metadata_sync_start(t->core, &t->sync, timeout_us);
}

void task_await_metadata(struct task *t, int64_t version, uint64_t timeout_us, task_step *next)
{
    set_pending(t, cancel_sync, next);
    t->sync.done = sync_ended;
    metadata_sync_await(t->core, &t->sync, version, timeout_us);
}
