/* broker/links/sync_schemas.c: copies the source's schemas with their ids and version numbers.
 *
 * Reading a large registry takes minutes, and must not delay the other steps. So a pass (schema_pass.h) outlives the run that started
 * it, and a later run makes its writes. Until then each run repeats the last outcome. A promotion and a dry run wait for a new pass.
 *
 * The writes are marked as copied instead of switching the registry to IMPORT mode, which a crash would leave on.
 */
#include "broker/links/link_sync.h"

#include "base/mem.h"
#include "broker/image/schema_missing.h"
#include "broker/links/missing_schemas.h"
#include "broker/links/schema_audit.h"
#include "broker/links/schema_copy.h"
#include "broker/links/schema_pass.h"
#include "broker/links/sync_call.h"
#include "protocol/registry/client/registry_call.h"
#include "schema/apis.h"
#include "schema/registry_write.h"

#include <stdio.h>

enum {
    WRITES_AT_ONCE = 32,
    PASS_WAIT_US = 1000 * US_PER_MS,
    REST_FACTOR = 5, /* the source's registry rests so many times as long as a pass has read */
    REST_MAX_US = 300 * 1000 * US_PER_MS,
    SETTINGS_EVERY = 6, /* passes */
    ALREADY_DELETED = 40406,
};

/* What the step keeps between runs. */
struct schema_state {
    struct core *core;
    struct schema_pass *pass; /* NULL: none */
    bool has_plan;            /* the pass is done */
    int64_t connection_epoch;
    uint64_t passes, began_us, rested_us;
    struct schema_sync *waiting; /* the run that waits for the pass, or NULL */
    struct schema_audit_progress audit;
    int64_t count;
    char failure[SYNC_FAILURE_BYTES]; /* of the last pass that was written */
};

struct schema_sync {
    struct sync_call call;
    struct schema_state *state; /* NULL during the retry, which ends the run */
    struct missing_schemas_retry retry;
    struct schema_audit audit;
    size_t next; /* in pass->writes */
    int busy;
    struct writer {
        struct sync_call call;
        const struct schema_write *write;
        struct registry_write_response response;
    } writers[WRITES_AT_ONCE];
};

static void drop_pass(struct schema_state *state)
{
    schema_pass_free(state->pass);
    state->pass = NULL;
    state->has_plan = false;
}

static void free_state(void *state)
{
    drop_pass(state);
    mem_free(state);
}

static void end_run(struct schema_sync *s)
{
    for (int i = 0; i < WRITES_AT_ONCE; i++) {
        sync_call_deinit(&s->writers[i].call);
    }
    schema_copy_cancel(s->audit.copy);
    sync_call_deinit(&s->audit.call);
    s->state->waiting = NULL;
    if (s->call.run->is_dry_run) {
        free_state(s->state);
    } else if (s->state->has_plan) {
        drop_pass(s->state);
    }
    s->state = NULL;
}

static void cancel(struct link_run *run)
{
    struct schema_sync *s = run->current;

    if (s->state != NULL) {
        end_run(s);
    }
    schema_copy_cancel(s->retry.copy);
    sync_cancel(run);
}

static void repeat_outcome(struct sync_call *call)
{
    struct schema_sync *s = CONTAINER_OF(call, struct schema_sync, call);

    call->run->count = s->state->count;
    sync_fail(call, "%s", s->state->failure);
    end_run(s);
    if (call->failure[0] == 0) {
        missing_schemas_retry(&s->retry, call);
    } else {
        sync_finish(call);
    }
}

static void audited(struct sync_call *call)
{
    struct schema_sync *s = call->run->current;

    sync_fail(&s->call, "%s", call->failure);
    end_run(s);
    missing_schemas_retry(&s->retry, &s->call);
}

/* ---- writing a plan ---- */

/* Records with an id that means another schema here would be decoded wrongly, so a conflict also stops a promotion. */
static void conclude(struct schema_sync *s)
{
    const struct schema_pass *pass = s->state->pass;
    size_t renumbered = 0;

    sync_fail(&s->call, "%s", pass->failure);
    for (size_t i = 0; i < MIN(pass->conflicts.count, (size_t)COPY_PROBLEMS_KEPT); i++) {
        link_run_note(s->call.run, "A schema cannot be copied: %.*s.",
                      SYNC_NAME(pass->conflicts.texts[i]));
    }
    for (size_t i = 0; i < pass->write_count; i++) {
        renumbered += pass->writes[i].renumbers;
    }
    if (renumbered > 0) {
        link_run_note(
            s->call.run,
            "%zu schema versions here give their numbers to the source's. They keep their "
            "ids, and may be soft-deleted.",
            renumbered);
    }
    if (pass->conflicts.count > 0 && !s->call.run->is_dry_run) {
        sync_fail(
            &s->call,
            "%zu schema versions cannot keep their ids. For example, %.*s. Use a cluster without "
            "those "
            "schemas, or skip this step and let the mirrors' consumers use the source's registry.",
            pass->conflicts.count, SYNC_NAME(pass->conflicts.texts[0]));
    }
    s->state->count = pass->version_count;
    memcpy(s->state->failure, s->call.failure, sizeof(s->state->failure));
    repeat_outcome(&s->call);
}

static void write_stage(struct schema_sync *s);

static void written(struct sync_call *call)
{
    struct writer *w = CONTAINER_OF(call, struct writer, call);
    struct schema_sync *s = call->run->current;
    struct registry_call reply = {.status = w->response.status, .text = w->response.body};

    if (call->failure[0] == 0 && w->response.error_code != KAFKA_NONE) {
        sync_fail(call, "Cannot copy a schema: %s", kafka_error_info(w->response.error_code)->text);
    }
    if (call->failure[0] != 0) {
        s->next = s->state->pass->write_count;
    } else if (reply.status != REGISTRY_OK) {
        (void)registry_take_reply(&call->arena, &reply);
        bool is_gone = strcmp(w->write->method, "DELETE") == 0 &&
                       (reply.status == REGISTRY_NOT_FOUND || reply.error_code == ALREADY_DELETED);
        if (!is_gone) {
            sync_fail(call, "This cluster's registry refused %s %.*s: %.*s", w->write->method,
                      SYNC_NAME(w->write->target), SYNC_NAME(reply.message));
            /* The number still means another schema here, so nothing may refer to it or delete it. */
            s->next = w->write->renumbers ? s->state->pass->write_count : s->next;
        }
    }
    sync_fail(&s->call, "%s", call->failure);
    if (--s->busy == 0) {
        write_stage(s);
    }
}

/* Starts the next writes that may run together. */
static void write_stage(struct schema_sync *s)
{
    const struct schema_pass *pass = s->state->pass;

    if (s->next == pass->write_count || pass->failure[0] != 0 || s->call.run->is_dry_run) {
        conclude(s);
        return;
    }
    for (int32_t stage = pass->writes[s->next].stage; s->busy < WRITES_AT_ONCE &&
                                                      s->next < pass->write_count &&
                                                      pass->writes[s->next].stage == stage;) {
        struct writer *w = &s->writers[s->busy++];

        w->write = &pass->writes[s->next++];
        w->call.failure[0] = 0;
        arena_reset(&w->call.arena);
        if (missing_schemas_check_id(s->call.run->core->image, s->call.run->link, w->write->id) !=
            OK) {
            sync_fail(&w->call, "Cannot copy a schema, because %s", err_reason());
            sync_wait(&w->call, 0, written);
            continue;
        }
        const struct registry_write_request in = {
            .method = bytes_of(w->write->method),
            .target = schema_missing_link_target(&w->call.arena, w->write->target,
                                                 s->call.run->link->link_id),
            .body = w->write->body,
            .copied = true};
        sync_ask_local(
            &w->call, image_controller_id(s->call.run->core->image),
            (struct broker_call){.api = API_REGISTRY_WRITE, .in = &in, .out = &w->response},
            written);
    }
}

/* ---- passes ---- */

static void planned(struct schema_pass *pass)
{
    struct schema_state *state = pass->owner;
    uint64_t now_us = state->core->now_us;

    state->has_plan = true;
    state->rested_us =
        now_us + MIN((now_us - state->began_us) * REST_FACTOR, (uint64_t)REST_MAX_US);
    if (state->waiting != NULL) {
        timer_wheel_cancel(&state->core->timers, &state->waiting->call.timer);
        write_stage(state->waiting);
    }
}

static void begin_pass(struct schema_sync *s)
{
    struct schema_state *state = s->state;
    const struct link_run *run = s->call.run;
    bool with_settings = run->is_final || state->passes++ % SETTINGS_EVERY == 0;

    drop_pass(state);
    state->connection_epoch = run->link->connection_epoch;
    state->began_us = run->core->now_us;
    if (schema_pass_start(run->core, run->link, with_settings, &state->pass) != OK) {
        (void)snprintf(state->failure, sizeof(state->failure),
                       "Cannot read the source's schema registry: %s", err_reason());
        return;
    }
    state->pass->done = planned;
    state->pass->owner = state;
}

static struct schema_state *state_of(struct link_run *run)
{
    struct schema_state *state = run->kept != NULL ? run->kept : mem_zalloc(1, sizeof(*state));

    if (state != NULL && state != run->kept) {
        state->core = run->core;
        (void)snprintf(state->failure, sizeof(state->failure),
                       "The source's schema registry is still being read.");
        run->kept = run->is_dry_run ? NULL : state;
    }
    return state;
}

static void start(struct link_run *run)
{
    struct schema_sync *s = sync_begin(run, sizeof(*s));
    if (s == NULL) {
        return;
    }
    struct schema_state *state = s->state = state_of(run);
    if (state == NULL) {
        sync_fail(&s->call, "The broker has too little memory for this step.");
        sync_finish(&s->call);
        return;
    }
    for (int i = 0; i < WRITES_AT_ONCE; i++) {
        sync_call_init(&s->writers[i].call, run);
        s->writers[i].call.failed = written;
    }
    sync_call_init(&s->audit.call, run);
    if (run->link->registry_url.len == 0) {
        schema_audit_run(&s->audit, &state->audit, audited);
        return;
    }
    if (run->is_final || state->connection_epoch != run->link->connection_epoch ||
        (state->pass == NULL && run->core->now_us >= state->rested_us)) {
        begin_pass(s);
    }
    state->waiting = s;
    if (state->pass == NULL) {
        repeat_outcome(&s->call);
    } else if (state->has_plan) {
        write_stage(s);
    } else if (!run->is_final && !run->is_dry_run) {
        sync_wait(&s->call, PASS_WAIT_US, repeat_outcome);
    }
}

const struct link_step link_sync_schemas = {.name = "schemas",
                                            .every = 1,
                                            .is_cluster_wide = true,
                                            .start = start,
                                            .cancel = cancel,
                                            .free = free_state};
