/* broker/links/step.c: requests to the source as steps of a task, and the texts of failed requests.
 *
 * link_steps.c has the functions of step.h that need the state of all steps.
 */
#include "broker/links/step.h"

#include "base/sort.h"
#include "protocol/frame.h"

#include <stdarg.h>
#include <stdio.h>

static void request_failed(struct task *t, task_step *next)
{
    (void)next;
    if (t->api != TASK_NO_API) {
        task_fail(t, "%s failed on this cluster: %s.", api_find(t->api)->name,
                  t->err == ERR_AGAIN ? "it timed out" : err_text(t->err));
    } else if (t->err == ERR_NOMEM) {
        task_fail(t, STEP_NO_MEMORY);
    }
    step_task_of(t)->failed(t);
}

void step_task_init(struct step_task *s, struct step_context *context, task_step *failed)
{
    *s = (struct step_task){.context = context, .failed = failed};
    task_init(&s->task, context->core, context->arena->bytes_max);
    s->task.caller = &context->owner;
    s->task.on_error = request_failed;
}

static void source_responded(struct outbound_call *source, enum err e)
{
    struct step_task *s = CONTAINER_OF(source, struct step_task, source);

    s->was_unanswered = e == ERR_CLOSED || e == ERR_NOT_FOUND;
    if (e == ERR_UNSUPPORTED) {
        message_init(api_find(source->api)->response, source->out);
        source->version = -1;
        e = OK;
    } else if (e != OK) {
        task_fail(&s->task, "%s failed on the source: %s", api_find(source->api)->name,
                  source->reason);
    }
    task_end_step(&s->task, e);
}

static void cancel_source_call(struct task *t)
{
    outbound_cancel(&step_task_of(t)->source);
}

void step_call_source(struct task *t, int32_t broker, struct outbound_call how, task_step *next)
{
    struct step_task *s = step_task_of(t);

    if (task_begin_step(t, cancel_source_call, next)) {
        s->source = how;
        s->source.arena = t->arena;
        s->source.done = source_responded;
        outbound_start(s->context->source, broker, &s->source);
    }
}

bool step_was_unsupported(struct task *t)
{
    return step_task_of(t)->source.version < 0;
}

void step_error(struct task *t, enum kafka_error error, struct bytes message, const char *format,
                ...)
{
    const struct kafka_error_info *info = kafka_error_info(error);
    struct bytes why = message.len > 0 ? message : bytes_of(info->text);
    char what[TASK_FAILURE_BYTES];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(what, sizeof(what), format, arguments);
    va_end(arguments);
    if (info->retriable || error == KAFKA_UNKNOWN_SERVER_ERROR) {
        task_fail(t, "%s: %.*s (%s)", what, SOURCE_TEXT(why), info->name);
    } else {
        step_note(context_of(t), "%s: %.*s (%s)", what, SOURCE_TEXT(why), info->name);
    }
}

const struct link_topic *step_find_topic(const struct step_context *context, struct bytes name)
{
    const struct link_topic *all = context->topics;
    const int32_t at = LOWER_BOUND(i, context->topic_count, bytes_compare(all[i].name, name) < 0);

    return at < context->topic_count && bytes_equal(all[at].name, name) ? &all[at] : NULL;
}

const struct link_topic *step_find_mirror(const struct step_context *context, struct bytes name)
{
    const struct link_topic *topic = step_find_topic(context, name);

    if (topic == NULL || context->is_dry_run) {
        return topic;
    }
    const struct mirror_record *m = image_mirror(context->core->image, topic->local->id);

    return !mirror_is_writable(m) && uuid_equal(m->link_id, context->link->link_id) ? topic : NULL;
}
