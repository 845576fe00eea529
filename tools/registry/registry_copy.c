/* tools/registry/registry_copy.c: carries out a copy plan.
 *
 * Versions of one depth are independent of each other, so each depth is one batch. Settings come after deletions, because
 * deleting the last version of a subject also deletes its settings.
 */
#include "tools/registry/registry_copy.h"

#include "protocol/registry/client/registry_read.h"
#include "protocol/registry/schema_id_range.h"
#include "tools/registry/registry_client.h"

#define IMPORT_MODE BYTES("IMPORT")

enum { ALREADY_DELETED = 40406 };

struct run {
    struct registry_copy *copy;
    struct copy_plan plan;
    const struct copy_step *steps;  /* steps of the current batch */
    bool is_complete;               /* nothing has stopped the copy */
    struct registry_progress whole; /* reports a batch's progress as part of the whole stage */
    size_t done_before, total;
};

static bool report_whole(struct registry_progress *progress, const char *stage, size_t done,
                         size_t total)
{
    const struct run *run = CONTAINER_OF(progress, struct run, whole);
    struct registry_progress *outer = run->copy->progress;

    (void)total;
    return outer == NULL || outer->report(outer, stage, run->done_before + done, run->total);
}

/* Notes the refusal of one item. A failure that the next items would share is returned instead. */
static enum err note_refusal(struct run *run, const struct registry_call *call,
                             struct bytes subject, int32_t version)
{
    struct registry_copy *copy = run->copy;

    if (call->status == REGISTRY_UNAUTHORIZED || call->status == REGISTRY_FORBIDDEN ||
        call->status >= REGISTRY_SERVER_ERROR) {
        return registry_expect_ok(copy->to, call, subject);
    }
    if (version > 0) {
        copy_problems_add(&copy->problems, copy->arena, "version %d of %.*s: %.*s", version,
                          BYTES_ARG(subject), BYTES_ARG(call->message));
    } else {
        copy_problems_add(&copy->problems, copy->arena, "%.*s: %.*s", BYTES_ARG(call->target),
                          BYTES_ARG(call->message));
    }
    return OK;
}

/* Marks a write as part of an import, if the destination takes that instead of IMPORT mode. */
static void mark_as_import(const struct run *run, struct arena *arena, struct registry_call *call)
{
    if (run->plan.keeps_modes && call->target.at != NULL) {
        call->target =
            arena_format(arena, "%.*s%cweirImport=true&renumber=true", BYTES_ARG(call->target),
                         bytes_find(call->target, '?') < 0 ? '?' : '&');
    }
}

/* ---- versions ---- */

static enum err prepare_addition(void *context, size_t index, struct arena *arena,
                                 struct registry_call *call)
{
    const struct run *run = context;
    struct registry_version v = *run->steps[index].v;

    call->method = "POST";
    call->target = registry_target(arena, "/subjects/", v.subject,
                                   run->copy->supplies_missing ? "/versions?weirSupplyMissing=true"
                                                               : "/versions");
    v.subject = BYTES_NULL;
    v.is_deleted = false;
    call->body = registry_version_json(arena, &v);
    mark_as_import(run, arena, call);
    return OK;
}

static enum err take_addition(void *context, size_t index, const struct registry_call *call)
{
    struct run *run = context;
    const struct registry_version *v = run->steps[index].v;
    struct bytes guid = json_tree_string(json_tree_get(call->json, "guid"));
    int32_t id = -1;

    if (call->status != REGISTRY_OK) {
        /* If this version number still has another schema in the destination, the copy must not reference or
         * delete that version. */
        return registry_contents_find(run->plan.to, v->subject, v->version) != NULL
                   ? registry_expect_ok(run->copy->to, call, v->subject)
                   : note_refusal(run, call, v->subject, v->version);
    }
    if (!registry_json_number(json_tree_get(call->json, "id"), 0, &id) || id != v->id) {
        return fail(ERR_UNSUPPORTED,
                    "it does not keep imported ids: version %d of %.*s got id %d instead of %d",
                    v->version, BYTES_ARG(v->subject), id, v->id);
    }
    run->copy->added++;
    run->copy->changed_guids +=
        guid.len > 0 && v->guid.len > 0 && !bytes_equal_ignoring_case(guid, v->guid);
    return OK;
}

static enum err prepare_deletion(void *context, size_t index, struct arena *arena,
                                 struct registry_call *call)
{
    const struct run *run = context;

    call->method = "DELETE";
    call->target = registry_version_target(arena, run->steps[index].v->subject,
                                           run->steps[index].v->version, "");
    mark_as_import(run, arena, call);
    return OK;
}

/* "Not found" means that the destination refused to add the version, which is already listed as a problem. */
static enum err take_deletion(void *context, size_t index, const struct registry_call *call)
{
    struct run *run = context;

    run->copy->deleted += call->status == REGISTRY_OK || call->error_code == ALREADY_DELETED;
    return call->status == REGISTRY_OK || call->status == REGISTRY_NOT_FOUND
               ? OK
               : note_refusal(run, call, run->steps[index].v->subject,
                              run->steps[index].v->version);
}

/* Sends the steps, with one batch per reference depth. The caller sets batch.count to the total number of steps. */
static enum err run_by_depth(struct run *run, const struct copy_step *steps,
                             struct registry_batch batch)
{
    run->total = batch.count;
    batch.context = run;
    batch.progress = &run->whole;
    for (run->done_before = 0; run->done_before < run->total; run->done_before += batch.count) {
        run->steps = steps + run->done_before;
        batch.count = 1;
        while (run->done_before + batch.count < run->total &&
               run->steps[batch.count].depth == run->steps[0].depth) {
            batch.count++;
        }
        TRY(registry_send_batch(run->copy->to, &batch));
    }
    return OK;
}

/* ---- the highest id ---- */

static enum err remove_placeholder(struct run *run, struct bytes subject)
{
    static const char *const queries[] = {"", "?permanent=true"};
    struct arena *arena = run->copy->arena;

    for (size_t i = 0; i < COUNT_OF(queries); i++) {
        struct registry_call call = {.method = "DELETE",
                                     .target =
                                         registry_target(arena, "/subjects/", subject, queries[i])};

        mark_as_import(run, arena, &call);
        TRY(registry_send(run->copy->to, arena, &call));
        TRY(call.status == REGISTRY_OK || call.status == REGISTRY_NOT_FOUND
                ? OK
                : note_refusal(run, &call, subject, 0));
    }
    return OK;
}

static enum err reserve_in_weir(struct run *run, struct bytes body)
{
    struct registry_call call = {.method = "POST", .target = COPY_IMPORT_ROUTE, .body = body};

    TRY(registry_send(run->copy->to, run->copy->arena, &call));
    return registry_expect_ok(run->copy->to, &call, BYTES("cannot reserve the ids"));
}

static enum err reserve_id(struct run *run, const struct copy_scope *s)
{
    struct arena *arena = run->copy->arena;
    struct registry_version v = copy_placeholder(arena, s);
    struct bytes subject = v.subject;

    v.subject = BYTES_NULL;
    struct registry_call call = {.method = "POST",
                                 .target =
                                     registry_target(arena, "/subjects/", subject, "/versions"),
                                 .body = registry_version_json(arena, &v)};

    TRY(s->has_placeholder ? remove_placeholder(run, subject) : OK);
    if (s->reserved_id == 0) {
        return OK;
    }
    if (run->plan.keeps_modes) {
        return reserve_in_weir(run, copy_reservation(arena, s));
    }
    TRY(registry_send(run->copy->to, arena, &call));
    return call.status == REGISTRY_OK ? remove_placeholder(run, subject)
                                      : note_refusal(run, &call, subject, 0);
}

/* ---- settings ---- */

/* Builds the request that sets a scope's mode, or removes it if `mode` is null. `force` keeps Confluent from
 * erasing soft-deleted versions when it enters IMPORT mode. */
static void set_mode(struct arena *arena, struct bytes scope, struct bytes mode,
                     struct registry_call *call)
{
    call->method = mode.at == NULL ? "DELETE" : "PUT";
    call->target = registry_target(arena, "/mode/", scope, mode.at == NULL ? "" : "?force=true");
    if (mode.at != NULL) {
        call->body = registry_json_object(arena, "mode", mode);
    }
}

static enum err prepare_unlock(void *context, size_t index, struct arena *arena,
                               struct registry_call *call)
{
    const struct run *run = context;
    const struct copy_scope *s = &run->plan.scopes[index];

    if (s->is_unlocked && !bytes_equal(s->old_mode, IMPORT_MODE)) {
        set_mode(arena, s->name, IMPORT_MODE, call);
    }
    return OK;
}

static enum err take_unlock(void *context, size_t index, const struct registry_call *call)
{
    const struct run *run = context;

    (void)index;
    return registry_expect_ok(run->copy->to, call, BYTES("cannot enter IMPORT mode"));
}

static enum err prepare_config(void *context, size_t index, struct arena *arena,
                               struct registry_call *call)
{
    const struct run *run = context;
    const struct copy_scope *s = &run->plan.scopes[index];

    if (s->config.at != NULL) {
        *call = (struct registry_call){.method = "PUT",
                                       .target = registry_target(arena, "/config/", s->name, ""),
                                       .body = s->config};
        mark_as_import(run, arena, call);
    }
    return OK;
}

static enum err take_config(void *context, size_t index, const struct registry_call *call)
{
    struct run *run = context;

    run->copy->settings += call->status == REGISTRY_OK;
    return call->status == REGISTRY_OK ? OK
                                       : note_refusal(run, call, run->plan.scopes[index].name, 0);
}

static enum err prepare_mode(void *context, size_t index, struct arena *arena,
                             struct registry_call *call)
{
    const struct run *run = context;
    const struct copy_scope *s = &run->plan.scopes[index];
    struct bytes mode = run->is_complete ? s->new_mode : s->old_mode;

    if (s->is_unlocked || !bytes_equal(mode, s->old_mode)) {
        set_mode(arena, s->name, mode, call);
    }
    return OK;
}

/* An error reply does not stop this batch, so that the modes of the other scopes are still restored. */
static enum err take_mode(void *context, size_t index, const struct registry_call *call)
{
    struct run *run = context;
    struct copy_scope *s = &run->plan.scopes[index];

    if (call->status == REGISTRY_OK || call->status == REGISTRY_NOT_FOUND) {
        run->copy->settings += run->is_complete && !bytes_equal(s->old_mode, s->new_mode);
        s->is_unlocked = false;
    } else if (call->status == REGISTRY_FORBIDDEN && !run->is_complete) {
        s->is_unlocked = false; /* this user could not have set IMPORT mode either */
    } else {
        copy_problems_add(&run->copy->problems, run->copy->arena, "%.*s: %.*s",
                          BYTES_ARG(call->target), BYTES_ARG(call->message));
    }
    return OK;
}

/* ---- planning and running ---- */

/* Weir can import without IMPORT mode, which a killed command would leave on. Other registries do not have this route. */
static enum err ask_about_modes(struct run *run)
{
    struct registry_call call = {.method = "GET", .target = COPY_IMPORT_ROUTE};
    const enum err e = registry_send(run->copy->to, run->copy->arena, &call);

    TRY(e == ERR_MALFORMED ? OK : e);
    run->plan.keeps_modes =
        e == OK && call.status == REGISTRY_OK && json_tree_get(call.json, "weirImport") != NULL;
    run->plan.renumbering =
        run->plan.keeps_modes ? COPY_RENUMBERS_RANGE_IDS : COPY_RENUMBERS_NOTHING;
    return OK;
}

/* The added version with which consumers would decode the records of `subject` that have this id, or NULL. */
static const struct registry_version *find_supplier(const struct copy_plan *plan,
                                                    struct bytes subject, int32_t id)
{
    for (size_t i = 0; i < plan->addition_count; i++) {
        const struct registry_version *v = plan->additions[i].v;

        if (v->id != id) {
            continue;
        }
        const size_t context_len = registry_context_of(v->subject).len;

        if (context_len == 0 ||
            bytes_equal(bytes_slice(v->subject, context_len, SIZE_MAX), subject)) {
            return v;
        }
    }
    return NULL;
}

/* Weir's controller would refuse these versions too, but only after others were written. Other registries do not have the route. */
static enum err check_missing_ids(struct run *run)
{
    struct registry_copy *copy = run->copy;
    struct registry_call call = {.method = "GET", .target = BYTES("/weir/missing")};
    const enum err e = registry_send(copy->to, copy->arena, &call);

    if (e != OK || call.status != REGISTRY_OK || call.json->kind != JSON_KIND_ARRAY) {
        return e == ERR_MALFORMED ? OK : e;
    }
    for (int32_t i = 0; i < call.json->count; i++) {
        const struct json_node *entry = &call.json->items[i];
        const struct bytes subject = json_tree_string(json_tree_get(entry, "subject"));
        int32_t id = 0;
        const struct registry_version *v = registry_json_number(json_tree_get(entry, "id"), 1, &id)
                                               ? find_supplier(&run->plan, subject, id)
                                               : NULL;

        copy->missing_ids += v != NULL;
        if (v != NULL && !copy->supplies_missing) {
            copy_problems_add(&copy->problems, copy->arena,
                              "records of %.*s with id %d would be decoded with version %d of %.*s",
                              BYTES_ARG(subject), id, v->version, BYTES_ARG(v->subject));
        }
    }
    return copy->problems.count == 0 ? OK : fail(ERR_EXISTS, "records use ids of the source");
}

static enum err check_reserved_ids(struct run *run)
{
    struct registry_copy *copy = run->copy;
    bool is_reserved = false;

    TRY(copy->supplies_missing ? OK
                               : registry_has_reservation(copy->to, copy->arena, &is_reserved));
    for (size_t i = 0; is_reserved && i < run->plan.addition_count; i++) {
        const struct registry_version *v = run->plan.additions[i].v;

        if (!schema_id_is_from_range(v->id) &&
            registry_contents_find_id(run->plan.to, registry_context_of(v->subject), v->id) ==
                NULL) {
            copy->missing_ids++;
            copy_problems_add(
                &copy->problems, copy->arena,
                "stored records may use id %d, and would be decoded with version %d of %.*s", v->id,
                v->version, BYTES_ARG(v->subject));
        }
    }
    return copy->problems.count == 0 ? OK : fail(ERR_EXISTS, "ids of the source are reserved");
}

static enum err write_all(struct run *run)
{
    const struct copy_plan *plan = &run->plan;
    struct registry_batch scopes = {.count = plan->from->scope_count,
                                    .context = run,
                                    .prepare = prepare_unlock,
                                    .take = take_unlock,
                                    .progress = run->copy->progress,
                                    .stage = "preparing subjects"};

    TRY(plan->keeps_modes && plan->addition_count > 0 ? reserve_in_weir(run, BYTES("{}")) : OK);
    TRY(registry_send_batch(run->copy->to, &scopes));
    TRY(run_by_depth(run, plan->additions,
                     (struct registry_batch){.count = plan->addition_count,
                                             .prepare = prepare_addition,
                                             .take = take_addition,
                                             .stage = "copying versions"}));
    TRY(run_by_depth(run, plan->deletions,
                     (struct registry_batch){.count = plan->deletion_count,
                                             .prepare = prepare_deletion,
                                             .take = take_deletion,
                                             .stage = "marking deleted versions"}));
    for (size_t i = 0; i < plan->from->scope_count; i++) {
        TRY(plan->scopes[i].reserved_id > 0 || plan->scopes[i].has_placeholder
                ? reserve_id(run, &plan->scopes[i])
                : OK);
    }
    scopes.prepare = prepare_config;
    scopes.take = take_config;
    scopes.stage = "copying settings";
    return registry_send_batch(run->copy->to, &scopes);
}

static enum err write_and_restore(struct run *run)
{
    const struct registry_batch modes = {.count = run->plan.from->scope_count,
                                         .context = run,
                                         .prepare = prepare_mode,
                                         .take = take_mode};
    enum err e = write_all(run);
    struct bytes why = arena_format(run->copy->arena, "%s", err_reason());

    run->is_complete = e == OK;
    enum err restored = registry_send_batch(run->copy->to, &modes);
    return e == OK ? restored : fail(e, "%.*s", BYTES_ARG(why));
}

static enum err make_plan(struct run *run)
{
    struct registry_copy *copy = run->copy;
    struct registry_reader reader = {.registry = copy->to,
                                     .contents = run->plan.to,
                                     .progress = copy->progress,
                                     .stage = "reading the destination"};

    TRY(registry_read_versions(&reader));
    TRY(ask_about_modes(run));
    TRY(copy_plan_versions(&run->plan));
    copy->problems = run->plan.conflicts;
    copy->present = run->plan.present_count;
    if (copy->problems.count > 0) {
        return fail(ERR_EXISTS, "ids or versions of the source are in use for other schemas");
    }
    TRY(check_missing_ids(run));
    TRY(check_reserved_ids(run));
    TRY(registry_read_settings(&reader));
    TRY(copy_plan_settings(&run->plan));
    copy->importing = ARENA_ARRAY(copy->arena, struct bytes, copy->from->scope_count);
    return copy->importing == NULL ? fail(ERR_NOMEM, "out of memory for the plan") : OK;
}

static void list_importing(const struct run *run)
{
    struct registry_copy *copy = run->copy;

    for (size_t i = 0; i < copy->from->scope_count; i++) {
        const struct copy_scope *s = &run->plan.scopes[i];

        if ((s->is_unlocked && !copy->is_dry_run) ||
            bytes_equal(run->is_complete ? s->new_mode : s->old_mode, IMPORT_MODE)) {
            copy->importing[copy->importing_count++] = s->name;
        }
    }
}

enum err registry_copy_run(struct registry_copy *copy)
{
    struct registry_contents existing;
    struct run run = {.copy = copy,
                      .plan = {.arena = copy->arena, .from = copy->from, .to = &existing},
                      .whole = {report_whole}};

    registry_contents_init(&existing, copy->from->seed);
    enum err e = make_plan(&run);
    if (e == OK && copy->is_dry_run) {
        copy->added = run.plan.addition_count;
        copy->deleted = run.plan.deletion_count;
        copy->settings = run.plan.settings_count;
        list_importing(&run);
    } else if (e == OK) {
        e = write_and_restore(&run);
        list_importing(&run);
    }
    registry_contents_deinit(&existing);
    return e;
}
