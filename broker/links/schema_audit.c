/* broker/links/schema_audit.c: reads the source's versions page by page, and lets schema_copy.h decide about those that may differ.
 *
 * The list may shift between two pages. A version that is missed then is seen in the next reading.
 */
#include "broker/links/schema_audit.h"

#include "broker/image/schema_reservation.h"
#include "broker/links/missing_schemas.h"
#include "broker/links/registry_job.h"
#include "broker/links/schema_copy.h"
#include "protocol/registry/client/registry_call.h"
#include "protocol/registry/schema_id_range.h"
#include "schema/apis.h"

enum { PAGE_VERSIONS = 50, ROUND_US_MAX = 2 * US_PER_S, PAUSE_US = 300 * US_PER_S };

static void reach_end(struct schema_audit *a)
{
    *a->progress = (struct schema_audit_progress){
        .due_us =
            a->step.context->core->now_us + (task_failure(&a->step.task) == NULL ? PAUSE_US : 0)};
    a->done(&a->step.task);
}

static void give_up(struct schema_audit *a, struct bytes cause)
{
    task_fail(&a->step.task,
              "Cannot compare the source's schema ids with this cluster's. Fix the cause, or do "
              "without schemas with --skip schemas. The cause: %.*s",
              SOURCE_TEXT(cause));
    a->done(&a->step.task);
}

/* Returns the subject under which a conflict of the current version is listed. Empty if no mirror can use the version. */
static struct bytes listed_subject(struct schema_audit *a)
{
    const struct bytes context = registry_context_of(a->version.subject);
    const struct bytes subject = bytes_slice(a->version.subject, context.len, SIZE_MAX);
    const struct bytes topic = missing_schema_topic(subject);

    if (topic.len == 0 && context.len == 0) {
        return missing_schema_link_subject(a->link_subject, a->step.context->link);
    }
    return step_find_topic(a->step.context, topic) != NULL ? subject : BYTES("");
}

/* A schema with references may differ even if its text is equal. */
static bool may_differ(const struct step_context *context, const struct registry_version *v,
                       const struct schema_copy_options *o)
{
    const struct schema_store *store = image_schemas(context->image);
    struct stored_schema here;

    return o->subject.len > 0 && !schema_id_is_from_range(v->id) &&
           !missing_schema_is_listed(store, o->subject, &o->field) &&
           schema_store_schema(store, SCHEMA_DEFAULT_CONTEXT, v->id, &here) &&
           (v->link_count > 0 || !bytes_equal(here.text, v->text));
}

static bool may_lack_schemas(const struct step_context *context)
{
    return schema_reservation_of_link(context->image, context->link) != SCHEMA_IDS_FREE &&
           link_is_only_schema_source(context->image, context->link);
}

/* A subject that names no topic is not copied, because it may be unrelated to the mirrors and clash with one of this cluster. */
static bool is_lacking(const struct step_context *context, const struct registry_version *v,
                       const struct schema_copy_options *o)
{
    const struct schema_store *store = image_schemas(context->image);
    struct stored_schema here;

    return missing_schema_topic(o->subject).len > 0 &&
           !missing_schema_is_listed(store, o->subject, &o->field) &&
           !schema_store_schema(store, schema_subject_context(v->subject), v->id, &here) &&
           may_lack_schemas(context);
}

/* Each round handles at least one version, however slow the source is. */
static bool ends_for_now(struct schema_audit *a)
{
    if (a->next == 0 || a->step.context->core->now_us < a->until_us) {
        return false;
    }
    if (a->progress->due_us == 0) {
        task_fail(&a->step.task, "The source's schema registry is still being read.");
    }
    a->done(&a->step.task);
    return true;
}

/* ---- the requests, in order ---- */

static task_step probed, page_read;
static void compare_next(struct schema_audit *a);

void schema_audit_start(struct schema_audit *a, struct schema_audit_progress *progress,
                        task_step *done)
{
    const struct step_context *context = a->step.context;

    a->done = a->step.failed = done;
    a->final = (struct schema_audit_progress){0};
    a->progress = context->is_final ? &a->final : progress;
    a->until_us = context->is_final ? UINT64_MAX : context->core->now_us + ROUND_US_MAX;
    if (context->is_dry_run || context->topic_count == 0 ||
        context->core->now_us < a->progress->due_us ||
        (schema_store_schema_count(image_schemas(context->image)) == 0 &&
         !may_lack_schemas(context))) {
        done(&a->step.task);
    } else {
        step_call_source(&a->step.task, OUTBOUND_ANY_BROKER,
                         schema_source_probe(&a->probe_request, &a->probe_response), probed);
    }
}

static void read_page(struct schema_audit *a)
{
    arena_reset(a->step.task.arena);
    a->request = (struct registry_request_request){
        .method = BYTES("GET"),
        .target = arena_format(a->step.task.arena,
                               "/schemas?subjectPrefix=:*:&deleted=true&limit=%d&offset=%" PRId64,
                               PAGE_VERSIONS, a->progress->offset),
        .body = BYTES("")};
    step_call_source(
        &a->step.task, OUTBOUND_ANY_BROKER,
        (struct outbound_call){.api = API_REGISTRY_REQUEST, .in = &a->request, .out = &a->response},
        page_read);
}

static void probed(struct task *t)
{
    struct schema_audit *a = CONTAINER_OF(t, struct schema_audit, step.task);

    if (schema_source_is_weir(&a->probe_response)) {
        read_page(a);
    } else {
        reach_end(a);
    }
}

static void page_read(struct task *t)
{
    struct schema_audit *a = CONTAINER_OF(t, struct schema_audit, step.task);
    struct registry_call reply = {.status = a->response.status, .text = a->response.body};

    (void)registry_take_reply(t->arena, &reply);
    if (reply.status != REGISTRY_OK || registry_parse_reply(t->arena, &reply) != OK ||
        reply.json->kind != JSON_KIND_ARRAY) {
        give_up(a, reply.message.len > 0 ? reply.message : BYTES("its list is unreadable"));
    } else if (reply.json->count == 0) {
        reach_end(a);
    } else {
        a->page = reply.json;
        a->next = 0;
        compare_next(a);
    }
}

static void copy_ended(void *owner, enum schema_copy_result result, const char *reason)
{
    struct schema_audit *a = owner;

    a->copy = NULL;
    if (result == SCHEMA_UNANSWERED || result == SCHEMA_REFUSED) {
        give_up(a, bytes_of(reason));
        return;
    }
    if (result == SCHEMA_CONFLICT) {
        missing_schemas_report_conflict(&a->step.task,
                                        missing_schema_topic(a->version.subject).len > 0
                                            ? a->version.subject
                                            : listed_subject(a),
                                        a->version.id);
    }
    a->next++;
    a->progress->offset++;
    compare_next(a);
}

static void compare_next(struct schema_audit *a)
{
    const struct step_context *context = a->step.context;
    struct registry_version *v = &a->version;
    struct schema_copy_options options = {.core = context->core,
                                          .link_id = context->link->link_id,
                                          .source = context->source,
                                          .broker = OUTBOUND_ANY_BROKER,
                                          .done = copy_ended,
                                          .owner = a};

    for (; a->next < (size_t)a->page->count; a->next++, a->progress->offset++) {
        if (registry_version_read(a->step.task.arena, &a->page->items[a->next], v) != OK ||
            v->subject.len == 0) {
            give_up(a, BYTES("its list is unreadable"));
            return;
        }
        options.subject = listed_subject(a);
        options.field.id = v->id;
        if (may_differ(context, v, &options) || is_lacking(context, v, &options)) {
            break;
        }
    }
    if (ends_for_now(a)) {
        return;
    }
    if (a->next == (size_t)a->page->count) {
        read_page(a);
    } else if ((a->copy = schema_copy_start(&options)) == NULL) {
        give_up(a, BYTES("the broker has too little memory"));
    }
}
