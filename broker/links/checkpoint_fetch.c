/* broker/links/checkpoint_fetch.c: the requests for a checkpoint, and the dry run of the step `checkpoint`.
 *
 * Kafka and older versions of Weir close the connection at an unknown request, so the source's feature level is read first.
 */
#include "broker/links/checkpoint_fetch.h"

#include "broker/image/features.h"
#include "broker/links/link_access.h"
#include "broker/links/link_steps.h"
#include "broker/links/schema_copy.h"
#include "schema/apis.h"

#include <stdio.h>

enum { DENIED_INTERVALS = 6, CAPTURE_MS = 10000 };

#define WITHOUT_CHECKPOINTS                                                                       \
    "SQS queues, SNS subscriptions, users, access keys and the state of unfinished jobs are not " \
    "copied, and no consistent failover is possible. "
#define TOO_NEW WITHOUT_CHECKPOINTS "Upgrade this cluster to the source's feature level."

PRINTF_LIKE(3, 4)
static void finish(struct checkpoint_fetch *f, enum fetch_outcome outcome, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(f->reason, sizeof(f->reason), format, arguments);
    va_end(arguments);
    f->outcome = outcome;
    task_end_step(f->task, OK);
}

static void decode(struct checkpoint_fetch *f)
{
    struct cluster_checkpoint cp = {0};
    enum err e = checkpoint_decode(f->task->core, f->response.checkpoint, &f->newest, &cp);

    if (e != OK || checkpoint_missing(&cp) != NULL) {
        cluster_checkpoint_deinit(&cp);
        finish(f, FETCH_FAILED, "Cannot read the source's checkpoint: %s.",
               e != OK ? err_text(e) : "it is incomplete");
        return;
    }
    if (cp.feature_level > image_feature_level(f->task->core->image)) {
        cluster_checkpoint_deinit(&cp);
        finish(f, FETCH_TOO_NEW, TOO_NEW);
        return;
    }
    cluster_checkpoint_deinit(&f->newest);
    f->newest = cp;
    f->has_secrets = f->request.with_secrets;
    finish(f, FETCH_DONE, "%s", "");
}

static void request(struct checkpoint_fetch *f);

static void responded(struct outbound_call *call, enum err e)
{
    struct checkpoint_fetch *f = CONTAINER_OF(call, struct checkpoint_fetch, call);
    const struct core *c = f->task->core;
    const enum kafka_error error = f->response.error_code;

    if (e != OK) {
        finish(f, FETCH_FAILED, "Cannot get a checkpoint from the source: %s", call->reason);
    } else if (error == KAFKA_CLUSTER_AUTHORIZATION_FAILED && f->request.with_secrets) {
        f->request.with_secrets = false;
        f->secrets_denied_until_us = c->now_us + DENIED_INTERVALS * link_interval_us(c);
        request(f);
    } else if (error == KAFKA_CLUSTER_AUTHORIZATION_FAILED) {
        finish(f, FETCH_DENIED,
               WITHOUT_CHECKPOINTS
               "Grant the link's login ClusterAction and Alter on the source cluster.");
    } else if (error != KAFKA_NONE) {
        finish(f, FETCH_FAILED, "The source cannot take a checkpoint: %.*s (%s)",
               SOURCE_TEXT(f->response.error_message), kafka_error_info(error)->name);
    } else {
        decode(f);
    }
}

static void request(struct checkpoint_fetch *f)
{
    f->call = (struct outbound_call){.api = API_TAKE_CHECKPOINT,
                                     .wait_ms = CAPTURE_MS,
                                     .in = &f->request,
                                     .out = &f->response,
                                     .arena = f->task->arena,
                                     .done = responded};
    outbound_start(f->source, OUTBOUND_ANY_BROKER, &f->call);
}

static int level_of(const struct api_versions_response *r)
{
    for (int32_t i = 0; i < r->finalized_features.len; i++) {
        if (bytes_equal(r->finalized_features.at[i].name, WEIR_FEATURE_LEVEL)) {
            return r->finalized_features.at[i].max_version_level;
        }
    }
    return FEATURE_LEVEL_0;
}

static void probed(struct outbound_call *call, enum err e)
{
    struct checkpoint_fetch *f = CONTAINER_OF(call, struct checkpoint_fetch, call);
    const struct task *t = f->task;

    if (e != OK && e != ERR_UNSUPPORTED) {
        finish(f, FETCH_UNREACHABLE, "Cannot get a checkpoint from the source: %s", call->reason);
    } else if (e != OK || !schema_source_is_weir(&f->probed)) {
        finish(f, FETCH_NOT_WEIR, "The source does not report Weir's feature level.");
    } else if (level_of(&f->probed) < FEATURE_LEVEL_7 ||
               !image_allows(t->core->image, FEATURE_LEVEL_7)) {
        finish(f, FETCH_TOO_OLD, WITHOUT_CHECKPOINTS "Upgrade both clusters to feature level 7.");
    } else if (level_of(&f->probed) > (int)image_feature_level(t->core->image)) {
        finish(f, FETCH_TOO_NEW, TOO_NEW);
    } else if (!caller_allowed(t->caller, t->core->image, ACL_ALTER_CONFIGS, ACL_CLUSTER,
                               ACL_CLUSTER_NAME)) {
        finish(f, FETCH_DENIED,
               WITHOUT_CHECKPOINTS "Grant the link's owner AlterConfigs on this cluster.");
    } else {
        request(f);
    }
}

void checkpoint_fetch_start(struct checkpoint_fetch *f, struct outbound *source,
                            const struct link_record *link, struct task *t, task_step *next)
{
    f->task = t;
    f->source = source;
    f->outcome = FETCH_UNREACHABLE;
    (void)snprintf(f->reason, sizeof(f->reason), STEP_NO_MEMORY);
    f->request.with_secrets = !link_skips_step(link, &link_sync_users) &&
                              !link_skips_step(link, &link_secrets) &&
                              t->core->now_us >= f->secrets_denied_until_us;
    f->request.known.at = checkpoint_hashes(&f->newest, t->arena, &f->request.known.len);
    if (task_begin_step(t, NULL, next)) {
        f->call = schema_source_probe(&f->probe, &f->probed);
        f->call.arena = t->arena;
        f->call.done = probed;
        outbound_start(source, OUTBOUND_ANY_BROKER, &f->call);
    }
}

void checkpoint_fetch_cancel(struct checkpoint_fetch *f)
{
    outbound_cancel(&f->call);
}

void checkpoint_fetch_deinit(struct checkpoint_fetch *f)
{
    checkpoint_fetch_cancel(f);
    cluster_checkpoint_deinit(&f->newest);
}

const char *checkpoint_why_no_secrets(const struct link_record *link)
{
    return link_skips_step(link, &link_secrets)
               ? "Passwords and access keys are not copied, because the link skips 'secrets'. To "
                 "copy them, run 'weir link alter --copy-secrets'."
               : "Passwords and access keys are not copied. Grant the link's login Alter on the "
                 "source cluster.";
}

/* ---- the dry run ---- */

struct dry_run {
    struct step_task step;
    struct checkpoint_fetch fetch;
};

static void tried(struct task *t)
{
    struct step_context *context = context_of(t);
    struct link_steps *steps = CONTAINER_OF(context, struct link_steps, context);
    const struct checkpoint_fetch *f = &((struct dry_run *)context->state)->fetch;
    struct step_report *users = &link_steps_state(steps, &link_sync_users)->report;

    link_steps_state(steps, &link_checkpoint)->is_hidden = f->outcome == FETCH_NOT_WEIR;
    if (f->outcome == FETCH_DONE) {
        context->count = context->topic_count;
    } else if (f->outcome == FETCH_TOO_OLD || f->outcome == FETCH_TOO_NEW ||
               f->outcome == FETCH_DENIED) {
        step_note(context, "%s", f->reason);
    } else if (f->outcome != FETCH_NOT_WEIR) {
        task_fail(t, "%s", f->reason);
    }
    if (f->has_secrets) {
        users->note_count = users->notes_omitted = 0; /* the users that they name are copied */
    } else if (f->outcome == FETCH_DONE && !link_skips_step(context->link, &link_sync_users)) {
        step_note(context, "%s", checkpoint_why_no_secrets(context->link));
    }
    step_finish(t);
}

static void try_fetch(struct task *t)
{
    struct dry_run *d = context_of(t)->state;

    checkpoint_fetch_start(&d->fetch, context_of(t)->source, context_of(t)->link, t, tried);
}

static void release(struct task *t)
{
    checkpoint_fetch_deinit(&((struct dry_run *)context_of(t)->state)->fetch);
}

const struct link_step link_checkpoint = {.name = "checkpoint",
                                          .is_cluster_wide = true,
                                          .state_bytes = sizeof(struct dry_run),
                                          .start = try_fetch,
                                          .release = release};
