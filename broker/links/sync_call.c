/* broker/links/sync_call.c: what the steps of broker/links/link_sync.h have in common.
 *
 * A note does not stop a promotion, and a failure does. So only what a later attempt can cure is a failure.
 */
#include "broker/links/sync_call.h"

#include "protocol/frame.h"

#include <stdarg.h>
#include <stdio.h>

void sync_fail(struct sync_call *call, const char *format, ...)
{
    va_list arguments;

    if (call->failure[0] == 0) {
        va_start(arguments, format);
        (void)vsnprintf(call->failure, sizeof(call->failure), format, arguments);
        va_end(arguments);
    }
}

void sync_report(struct sync_call *call, enum kafka_error error, struct bytes message,
                 const char *format, ...)
{
    const struct kafka_error_info *info = kafka_error_info(error);
    struct bytes why = message.len > 0 ? message : bytes_of(info->text);
    char what[SYNC_FAILURE_BYTES];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(what, sizeof(what), format, arguments);
    va_end(arguments);
    if (info->retriable || error == KAFKA_UNKNOWN_SERVER_ERROR) {
        sync_fail(call, "%s: %.*s (%s)", what, SYNC_NAME(why), info->name);
    } else {
        link_run_note(call->run, "%s: %.*s (%s)", what, SYNC_NAME(why), info->name);
    }
}

/* ---- requests ---- */

static void source_responded(struct outbound_call *source, enum err e)
{
    struct sync_call *call = CONTAINER_OF(source, struct sync_call, source);

    call->was_unanswered = e == ERR_CLOSED || e == ERR_NOT_FOUND;
    if (e == ERR_UNSUPPORTED) {
        message_init(api_find(source->api)->response, source->out);
        source->version = -1;
    } else if (e != OK) {
        sync_fail(call, "%s failed on the source: %s", api_find(source->api)->name, source->reason);
        call->failed(call);
        return;
    }
    call->next(call);
}

bool sync_was_unsupported(const struct sync_call *call)
{
    return call->source.version < 0;
}

static void waited(struct timer *t)
{
    struct sync_call *call = CONTAINER_OF(t, struct sync_call, timer);

    call->next(call);
}

void sync_wait(struct sync_call *call, uint64_t delay_us, sync_next *next)
{
    call->next = next;
    core_timer(call->run->core, &call->timer, delay_us);
}

/* A request that was built in an exhausted arena is incomplete, and must not be sent. */
static bool has_memory(struct sync_call *call)
{
    if (call->arena.exhausted) {
        sync_fail(call, "The broker has too little memory for this step.");
        sync_wait(call, 0, call->failed);
    }
    return !call->arena.exhausted;
}

void sync_ask_source(struct sync_call *call, int32_t broker, struct outbound_call how,
                     sync_next *next)
{
    if (has_memory(call)) {
        call->next = next;
        call->source = how;
        call->source.arena = &call->arena;
        call->source.done = source_responded;
        outbound_start(call->run->source, broker, &call->source);
    }
}

static void local_responded(struct broker_call *local, enum err e)
{
    struct sync_call *call = CONTAINER_OF(local, struct sync_call, local);

    if (e != OK) {
        sync_fail(call, "%s failed on this cluster: %s.", api_find(local->api)->name,
                  e == ERR_AGAIN ? "it timed out" : err_text(e));
        call->failed(call);
        return;
    }
    call->next(call);
}

void sync_ask_local(struct sync_call *call, int32_t node, struct broker_call how, sync_next *next)
{
    if (has_memory(call)) {
        call->next = next;
        call->local = how;
        call->local.caller = &call->run->owner;
        call->local.arena = &call->arena;
        call->local.done = local_responded;
        broker_call_start(call->run->core, node, &call->local);
    }
}

/* ---- life ---- */

void sync_call_init(struct sync_call *call, struct link_run *run)
{
    *call = (struct sync_call){.run = run, .failed = sync_finish, .timer.fire = waited};
    arena_init(&call->arena, run->arena->bytes_max);
}

void sync_call_deinit(struct sync_call *call)
{
    outbound_cancel(&call->source);
    broker_call_cancel(&call->local);
    timer_wheel_cancel(&call->run->core->timers, &call->timer);
    arena_deinit(&call->arena);
}

void *sync_begin(struct link_run *run, size_t bytes)
{
    run->current = arena_alloc(run->arena, bytes);
    if (run->current == NULL) {
        link_run_finish(run, "The broker has too little memory for this step.");
        return NULL;
    }
    sync_call_init(run->current, run);
    return run->current;
}

void sync_cancel(struct link_run *run)
{
    sync_call_deinit(run->current);
}

void sync_finish(struct sync_call *call)
{
    (void)has_memory(call);
    sync_call_deinit(call);
    link_run_finish(call->run, call->failure[0] == 0 ? NULL : call->failure);
}

/* ---- settings ---- */

void sync_plan_setting(struct incremental_alter_configs_request_configs *configs, struct bytes name,
                       struct bytes now, struct bytes wanted)
{
    enum { OPERATION_SET = 0, OPERATION_DELETE = 1 };

    if ((wanted.at == NULL) != (now.at == NULL) || !bytes_equal(wanted, now)) {
        configs->at[configs->len++] = (struct incremental_alter_configs_request_config){
            .name = name,
            .config_operation = wanted.at == NULL ? OPERATION_DELETE : OPERATION_SET,
            .value = wanted};
    }
}

void sync_report_settings(struct sync_call *call,
                          const struct incremental_alter_configs_response *response,
                          const char *kind)
{
    for (int32_t i = 0; i < response->responses.len; i++) {
        const struct incremental_alter_configs_response_resource *r = &response->responses.at[i];

        if (r->error_code != KAFKA_NONE) {
            sync_report(call, r->error_code, r->error_message,
                        "Cannot change the settings of %s %.*s", kind, SYNC_NAME(r->resource_name));
        }
    }
}

/* ---- topics ---- */

bool sync_is_mirror(const struct link_run *run, const struct link_topic *topic)
{
    if (run->is_dry_run) {
        return true;
    }
    const struct mirror_record *m = image_mirror(run->core->image, topic->local->id);
    return !mirror_is_writable(m) && uuid_equal(m->link_id, run->link->link_id);
}

const struct link_topic *sync_find_topic(const struct link_run *run, struct bytes name)
{
    for (int32_t low = 0, high = run->topic_count; low < high;) {
        int32_t middle = low + (high - low) / 2;
        int order = bytes_compare(run->topics[middle].name, name);

        if (order == 0) {
            return &run->topics[middle];
        }
        low = order < 0 ? middle + 1 : low;
        high = order < 0 ? high : middle;
    }
    return NULL;
}
