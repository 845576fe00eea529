/* broker/links/sync_schemas.c: the step that copies the source's schemas with their ids and version numbers.
 *
 * PLAN   If the link names a registry, a job reads it and plans the writes (registry_job.h). That can take minutes, so the job outlives the
 *        step, and a later round makes the writes. Until then the step repeats its last outcome. A promotion and a dry run wait for the job.
 * PROBE  Between two jobs, each round asks for the next schema id. If the source has it, the pause ends.
 * AUDIT  Without a named registry, the step looks for conflicting and missing ids (schema_audit.h).
 * RETRY  In both cases it ends with the schemas that records lack (missing_schemas.h).
 *
 * The writes are marked as copied instead of switching the registry to IMPORT mode, which a crash would leave on.
 */
#include "broker/links/link_steps.h"

#include "base/mem.h"
#include "broker/image/schema_missing.h"
#include "broker/image/schema_reservation.h"
#include "broker/links/missing_schemas.h"
#include "broker/links/registry_job.h"
#include "broker/links/schema_audit.h"
#include "broker/links/schema_copy.h"
#include "protocol/registry/client/registry_call.h"
#include "schema/apis.h"
#include "schema/registry_write.h"

#include <stdio.h>

enum {
    WRITES_AT_ONCE = 32,
    JOB_WAIT_US = 1000 * US_PER_MS,
    PAUSE_FACTOR = 5, /* the pause after a job is this many times as long as the job */
    PAUSE_MAX_US = 300 * 1000 * US_PER_MS,
    SETTINGS_EVERY = 6, /* every sixth job also compares the settings */
    ALREADY_DELETED = 40406,
};

/* What the step keeps between rounds. */
struct kept_plan {
    struct core *core;
    struct registry_job *job;   /* NULL: none */
    struct registry_job *probe; /* NULL: none */
    int64_t next_id, found_id;  /* the id to probe for, or 0; the last one that a probe found */
    int64_t probed_id;
    bool is_probing;
    bool has_plan; /* the job is done */
    int64_t connection_epoch;
    uint64_t job_count, began_us, next_job_us;
    struct schema_sync *waiting; /* the step that waits for the job, or NULL */
    struct schema_audit_progress audit;
    int64_t count;
    int64_t began_ms, read_ms; /* when the newest job began, and the last one that was written */
    char failure[TASK_FAILURE_BYTES]; /* of the last job that was written */
};

struct schema_sync {
    struct step_task step;
    enum { SCHEMAS_AUDITING, SCHEMAS_PLANNING, SCHEMAS_WRITING, SCHEMAS_RETRYING } state;
    struct kept_plan *kept; /* NULL during the retry */
    struct missing_schemas_retry retry;
    struct schema_audit audit;
    size_t next; /* an index into job->writes */
    int busy;    /* how many of `writers` are pending */
    struct writer {
        struct step_task step;
        const struct schema_write *write;
        struct registry_write_response response;
    } writers[WRITES_AT_ONCE];
};

static void drop_job(struct kept_plan *kept)
{
    registry_job_free(kept->job);
    kept->job = NULL;
    kept->has_plan = false;
}

static void free_kept(void *kept)
{
    registry_job_free(((struct kept_plan *)kept)->probe);
    drop_job(kept);
    mem_free(kept);
}

static struct kept_plan *kept_plan_of(struct step_context *context)
{
    struct kept_plan *kept = context->kept != NULL ? context->kept : mem_zalloc(1, sizeof(*kept));

    if (kept != NULL && kept != context->kept) {
        kept->core = context->core;
        (void)snprintf(kept->failure, sizeof(kept->failure),
                       "The source's schema registry is still being read.");
        context->kept = context->is_dry_run ? NULL : kept;
    }
    return kept;
}

static task_step written, repeat_outcome, audited;
static void planned(struct registry_job *job);
static void write_stage(struct schema_sync *s);

/* ---- planning ---- */

static void begin_job(struct schema_sync *s)
{
    struct kept_plan *kept = s->kept;
    const struct step_context *context = s->step.context;
    bool with_settings = context->is_final || kept->job_count++ % SETTINGS_EVERY == 0;

    drop_job(kept);
    kept->connection_epoch = context->link->connection_epoch;
    kept->began_ms = context->core->wall_ms;
    kept->began_us = context->core->now_us;
    if (registry_job_plan(context->core, context->link, with_settings, &kept->job) != OK) {
        (void)snprintf(kept->failure, sizeof(kept->failure),
                       "Cannot read the source's schema registry: %s", err_reason());
        return;
    }
    kept->job->done = planned;
    kept->job->owner = kept;
}

static void probed(struct registry_job *probe)
{
    struct kept_plan *kept = probe->owner;

    kept->is_probing = false;
    if (probe->failure[0] == '\0' && probe->status == REGISTRY_OK) {
        kept->found_id = kept->probed_id;
        kept->next_job_us = 0;
    }
}

static void begin_probe(struct schema_sync *s)
{
    struct kept_plan *kept = s->kept;
    const struct bytes target =
        arena_format(s->step.task.arena, "/schemas/ids/%" PRId64, kept->next_id);

    registry_job_free(kept->probe);
    kept->probe = NULL;
    if (target.at != NULL &&
        registry_job_get(kept->core, s->step.context->link, target, &kept->probe) == OK) {
        kept->probe->done = probed;
        kept->probe->owner = kept;
        kept->probed_id = kept->next_id;
        kept->is_probing = true;
    }
}

static void start(struct task *t)
{
    struct step_context *context = context_of(t);
    struct schema_sync *s = context->state;
    struct kept_plan *kept = s->kept = kept_plan_of(context);

    if (kept == NULL) {
        task_fail(t, STEP_NO_MEMORY);
        step_finish(t);
        return;
    }
    if (context->link->registry_url.len == 0) {
        s->state = SCHEMAS_AUDITING;
        step_task_init(&s->audit.step, context, audited);
        schema_audit_start(&s->audit, &kept->audit, audited);
        return;
    }
    for (int i = 0; i < WRITES_AT_ONCE; i++) {
        step_task_init(&s->writers[i].step, context, written);
    }
    if (context->is_final || kept->connection_epoch != context->link->connection_epoch ||
        (kept->job == NULL && t->core->now_us >= kept->next_job_us)) {
        begin_job(s);
    } else if (kept->job == NULL && !kept->is_probing && kept->next_id > kept->found_id) {
        begin_probe(s);
    }
    s->state = SCHEMAS_PLANNING;
    kept->waiting = s;
    if (kept->job == NULL) {
        repeat_outcome(t);
    } else if (kept->has_plan) {
        write_stage(s);
    } else if (!context->is_final && !context->is_dry_run) {
        task_sleep(t, JOB_WAIT_US, repeat_outcome);
    }
}

static void planned(struct registry_job *job)
{
    struct kept_plan *kept = job->owner;
    const uint64_t now_us = kept->core->now_us;

    kept->has_plan = true;
    kept->next_id = job->failure[0] == '\0' ? (int64_t)job->highest_id + 1 : 0;
    kept->next_job_us =
        now_us + MIN((now_us - kept->began_us) * PAUSE_FACTOR, (uint64_t)PAUSE_MAX_US);
    if (kept->waiting != NULL) {
        ASSERT(kept->waiting->state == SCHEMAS_PLANNING);
        task_cancel(&kept->waiting->step.task);
        write_stage(kept->waiting);
    }
}

/* ---- writing ---- */

/* Records with an id that means another schema here would be decoded wrongly, so a conflict also stops a promotion. */
static void conclude(struct schema_sync *s)
{
    const struct registry_job *job = s->kept->job;
    size_t renumbered = 0;

    task_fail(&s->step.task, "%s", job->failure);
    for (size_t i = 0; i < MIN(job->conflicts.count, (size_t)COPY_PROBLEMS_KEPT); i++) {
        step_note(s->step.context, "A schema cannot be copied: %.*s.",
                  SOURCE_TEXT(job->conflicts.texts[i]));
    }
    for (size_t i = 0; i < job->write_count; i++) {
        renumbered += job->writes[i].renumbers;
    }
    if (renumbered > 0) {
        step_note(s->step.context,
                  "%zu schema versions here give their numbers to the source's. They keep their "
                  "ids, and may be soft-deleted.",
                  renumbered);
    }
    if (job->conflicts.count > 0 && !s->step.context->is_dry_run) {
        task_fail(
            &s->step.task,
            "%zu schema versions cannot keep their ids. For example, %.*s. Use a cluster without "
            "those "
            "schemas, or skip this step and let the mirrors' consumers use the source's registry.",
            job->conflicts.count, SOURCE_TEXT(job->conflicts.texts[0]));
    }
    s->kept->read_ms = s->kept->began_ms;
    s->kept->count = job->version_count;
    memcpy(s->kept->failure, s->step.task.failure, sizeof(s->kept->failure));
    repeat_outcome(&s->step.task);
}

/* Starts the next writes that may run together. */
static void write_stage(struct schema_sync *s)
{
    const struct registry_job *job = s->kept->job;

    s->state = SCHEMAS_WRITING;
    if (s->next == job->write_count || job->failure[0] != 0 || s->step.context->is_dry_run) {
        conclude(s);
        return;
    }
    for (int32_t stage = job->writes[s->next].stage; s->busy < WRITES_AT_ONCE &&
                                                     s->next < job->write_count &&
                                                     job->writes[s->next].stage == stage;) {
        struct writer *w = &s->writers[s->busy++];

        w->write = &job->writes[s->next++];
        w->step.task.failure[0] = 0;
        arena_reset(w->step.task.arena);
        if (missing_schemas_check_id(s->step.context->core->image, s->step.context->link,
                                     w->write->id) != OK) {
            task_fail(&w->step.task, "Cannot copy a schema, because %s", err_reason());
            task_sleep(&w->step.task, 0, written);
            continue;
        }
        const struct registry_write_request in = {
            .method = bytes_of(w->write->method),
            .target = schema_missing_link_target(w->step.task.arena, w->write->target,
                                                 s->step.context->link->link_id),
            .body = w->write->body,
            .copied = true};
        task_call(&w->step.task,
                  (struct task_call){.to = task_node(image_controller_id(s->step.task.core->image)),
                                     .api = API_REGISTRY_WRITE,
                                     .in = &in,
                                     .out = &w->response},
                  written);
    }
}

static void written(struct task *t)
{
    struct writer *w = CONTAINER_OF(t, struct writer, step.task);
    struct schema_sync *s = context_of(t)->state;
    struct registry_call reply = {.status = w->response.status, .text = w->response.body};

    ASSERT(s->state == SCHEMAS_WRITING);
    if (task_failure(t) == NULL && w->response.error_code != KAFKA_NONE) {
        task_fail(t, "Cannot copy a schema: %s", kafka_error_info(w->response.error_code)->text);
    }
    if (task_failure(t) != NULL) {
        s->next = s->kept->job->write_count;
    } else if (reply.status != REGISTRY_OK) {
        (void)registry_take_reply(t->arena, &reply);
        bool is_gone = strcmp(w->write->method, "DELETE") == 0 &&
                       (reply.status == REGISTRY_NOT_FOUND || reply.error_code == ALREADY_DELETED);
        if (!is_gone) {
            task_fail(t, "This cluster's registry refused %s %.*s: %.*s", w->write->method,
                      SOURCE_TEXT(w->write->target), SOURCE_TEXT(reply.message));
            /* The number still means another schema here, so nothing may refer to it or delete it. */
            s->next = w->write->renumbers ? s->kept->job->write_count : s->next;
        }
    }
    task_fail(&s->step.task, "%s", t->failure);
    if (--s->busy == 0) {
        write_stage(s);
    }
}

/* ---- retrying ---- */

/* Drops a plan that this step has used. A job that is still running stays for a later round. */
static void leave_plan(struct schema_sync *s)
{
    s->kept->waiting = NULL;
    if (s->step.context->is_dry_run) {
        free_kept(s->kept);
    } else if (s->kept->has_plan) {
        drop_job(s->kept);
    }
    s->kept = NULL;
}

static void retry_missing(struct schema_sync *s)
{
    s->state = SCHEMAS_RETRYING;
    leave_plan(s);
    missing_schemas_retry(&s->retry, &s->step.task);
}

static void repeat_outcome(struct task *t)
{
    struct schema_sync *s = context_of(t)->state;

    ASSERT(s->state == SCHEMAS_PLANNING || s->state == SCHEMAS_WRITING);
    context_of(t)->read_ms = s->kept->read_ms;
    context_of(t)->count = s->kept->count;
    task_fail(t, "%s", s->kept->failure);
    if (task_failure(t) == NULL) {
        retry_missing(s);
    } else {
        step_finish(t);
    }
}

static void audited(struct task *t)
{
    struct schema_sync *s = context_of(t)->state;
    struct step_context *context = context_of(t);
    struct schema_name_room room;
    const struct bytes holder = schema_holder_of_link(&room, context->link);

    ASSERT(s->state == SCHEMAS_AUDITING);
    context->count = -1; /* the source's registry has not been listed */
    if (!context->is_dry_run &&
        schema_reservation_of_link(context->image, context->link) == SCHEMA_IDS_RESERVED) {
        step_note(context,
                  "Mirrored records may use schemas that are missing or differ here. Add "
                  "--source-registry to copy and compare all schemas. If all are correct, "
                  "run: " SCHEMA_RELEASE_COMMAND "%.*s",
                  BYTES_ARG(holder));
    }
    task_fail(&s->step.task, "%s", t->failure);
    retry_missing(s);
}

static void release(struct task *t)
{
    struct schema_sync *s = context_of(t)->state;

    for (int i = 0; i < WRITES_AT_ONCE; i++) {
        task_deinit(&s->writers[i].step.task);
    }
    schema_copy_cancel(s->audit.copy);
    task_deinit(&s->audit.step.task);
    schema_copy_cancel(s->retry.copy);
    if (s->kept != NULL) {
        leave_plan(s);
    }
}

const struct link_step link_sync_schemas = {.name = "schemas",
                                            .every = 1,
                                            .is_cluster_wide = true,
                                            .state_bytes = sizeof(struct schema_sync),
                                            .start = start,
                                            .release = release,
                                            .free = free_kept};
