/* protocol/registry/client/registry_read.c: from a registry's routes to struct registry_contents.
 *
 * Each subject's lists of versions decide what exists. GET /schemas only saves requests: Redpanda lacks it, Karapace ignores its
 * paging, and its pages shift when a schema is deleted. Whatever it does not deliver is fetched version by version.
 *
 * The list of live versions is read last, so a version that was registered meanwhile is never taken for a deleted one.
 */
#include "protocol/registry/client/registry_read.h"

#include "base/array.h"
#include "base/mem.h"
#include "protocol/registry/client/schema_fetch.h"

/* A registry walks past `offset` versions for each page, so pages are large. Confluent cuts them to its own limit. */
enum { PAGE_VERSIONS = 10000, SCRATCH_BYTES_MAX = 2000 << 20, MISSING_MAX = 20 * 1000 * 1000 };

struct reading {
    struct registry_reader *reader;
    struct registry_contents *contents;
    struct arena scratch;
    /* the current batch reads the list that includes deleted versions */
    bool with_deleted;
    struct version_list *live;            /* by the scope's index */
    ARRAY_OF(struct schema_link) missing; /* versions that GET /schemas did not return */
};

/* Does the reply mean that the registry lacks an optional route? Registries use different statuses for that. */
static bool is_unsupported(const struct registry_call *call)
{
    enum { STORE_ERROR = 50001 };

    return call->status != REGISTRY_OK && call->status != REGISTRY_UNAUTHORIZED &&
           call->status != REGISTRY_FORBIDDEN && call->error_code != STORE_ERROR;
}

static enum err run_batch(struct reading *g, struct registry_batch batch)
{
    batch.context = g;
    batch.progress = g->reader->progress;
    batch.stage = g->reader->stage;
    return registry_send_batch(g->reader->registry, &batch);
}

/* ---- subjects and contexts ---- */

static enum err add_subjects(struct reading *g, struct bytes prefix)
{
    struct subject_list list;
    struct registry_scope *scope;

    TRY(schema_fetch_subjects(g->reader->registry, &g->scratch, prefix, true, &list));
    for (size_t i = 0; i < list.count; i++) {
        TRY(registry_contents_add_scope(g->contents, list.at[i], &scope));
    }
    return OK;
}

static enum err read_subjects(struct reading *g)
{
    struct registry_call call = {.method = "GET", .target = BYTES("/contexts")};
    struct registry_scope *scope;

    TRY(registry_contents_add_scope(g->contents, BYTES(""), &scope));
    TRY(add_subjects(g, BYTES("")));
    TRY(registry_send(g->reader->registry, &g->scratch, &call));
    if (is_unsupported(&call)) {
        return OK;
    }
    TRY(registry_expect_ok(g->reader->registry, &call, BYTES("cannot list the contexts")));
    for (int32_t i = 0; call.json->kind == JSON_KIND_ARRAY && i < call.json->count; i++) {
        struct bytes name = json_tree_string(&call.json->items[i]);
        struct bytes context =
            registry_context_of(arena_format(&g->scratch, ":%.*s:", BYTES_ARG(name)));

        if (registry_contents_find_scope(g->contents, context) == NULL) {
            TRY(registry_contents_add_scope(g->contents, context, &scope));
            TRY(add_subjects(g, context));
        }
    }
    return OK;
}

/* ---- GET /schemas ---- */

/* Entries that are unusable or known already are skipped. */
static enum err take_page(struct reading *g, const struct json_node *page)
{
    for (int32_t i = 0; i < page->count; i++) {
        struct bytes subject = json_tree_string(json_tree_get(&page->items[i], "subject"));
        struct registry_version v = {0};

        if (subject.len == 0 ||
            !registry_json_number(json_tree_get(&page->items[i], "version"), 1, &v.version) ||
            registry_contents_find(g->contents, subject, v.version) != NULL) {
            continue;
        }
        enum err e = registry_version_read(&g->contents->arena, &page->items[i], &v);
        e = e == OK ? registry_contents_add(g->contents, &v) : e;
        TRY(e == ERR_MALFORMED ? OK : e);
    }
    return OK;
}

static enum err read_pages(struct reading *g, struct bytes context)
{
    struct registry_progress *progress = g->reader->progress;
    size_t offset = 0, before;

    do {
        arena_reset(&g->scratch);
        struct bytes prefix = registry_escape(&g->scratch, context);
        struct registry_call call = {
            .method = "GET",
            .target = arena_format(&g->scratch, "/schemas?deleted=true&offset=%zu&limit=%d%s%.*s",
                                   offset, PAGE_VERSIONS, prefix.len > 0 ? "&subjectPrefix=" : "",
                                   BYTES_ARG(prefix))};

        before = g->contents->count;
        if (registry_send(g->reader->registry, &g->scratch, &call) != OK ||
            call.status != REGISTRY_OK || call.json->kind != JSON_KIND_ARRAY) {
            return OK;
        }
        TRY(take_page(g, call.json));
        if (progress != NULL &&
            !progress->report(progress, g->reader->stage, g->contents->count, 0)) {
            return fail(ERR_CLOSED, "interrupted");
        }
        if (call.json->count > PAGE_VERSIONS) {
            return OK;
        }
        offset += (size_t)call.json->count;
    } while (g->contents->count > before);
    return OK;
}

/* ---- versions ---- */

static enum err prepare_list(void *context, size_t index, struct arena *arena,
                             struct registry_call *call)
{
    const struct reading *g = context;
    const struct registry_scope *scope = registry_contents_scope_at(g->contents, index);

    if (!registry_scope_is_context(scope)) {
        schema_fetch_numbers_call(arena, scope->name, g->with_deleted, call);
    }
    return OK;
}

static enum err take_list(void *context, size_t index, const struct registry_call *call)
{
    struct reading *g = context;
    const struct registry_scope *scope = registry_contents_scope_at(g->contents, index);
    struct version_list list;

    TRY(schema_fetch_numbers_take(g->reader->registry, &g->scratch, call, &list));
    g->live[index] = list;
    for (int32_t i = 0; g->with_deleted && i < list.count; i++) {
        if (registry_contents_find(g->contents, scope->name, list.at[i]) != NULL) {
            continue;
        }
        struct schema_link *wanted = ARRAY_ADD(ARRAY_HEAP, &g->missing);

        if (wanted == NULL) {
            return fail(ERR_NOMEM, "out of memory for the lists of versions");
        }
        *wanted = (struct schema_link){.subject = scope->name, .version = list.at[i]};
    }
    return OK;
}

static enum err prepare_version(void *context, size_t index, struct arena *arena,
                                struct registry_call *call)
{
    const struct schema_link wanted = ((const struct reading *)context)->missing.at[index];

    call->method = "GET";
    call->target = registry_version_target(arena, wanted.subject, wanted.version, "?deleted=true");
    return OK;
}

static enum err take_version(void *context, size_t index, const struct registry_call *call)
{
    struct reading *g = context;
    const struct schema_link wanted = g->missing.at[index];
    struct registry_version v;

    if (schema_fetch_is_absent(call)) {
        g->reader->skipped++;
        return OK;
    }
    TRY(schema_fetch_take(g->reader->registry, &g->contents->arena, call, wanted.subject, &v));
    v.version = wanted.version;
    return registry_contents_add(g->contents, &v);
}

static enum err read_versions(struct reading *g)
{
    struct registry_contents *c = g->contents;
    const struct registry_batch lists = {
        .count = c->scope_count, .prepare = prepare_list, .take = take_list};

    arena_reset(&g->scratch);
    g->live = ARENA_ARRAY(&g->scratch, struct version_list, c->scope_count);
    if (g->live == NULL) {
        return fail(ERR_NOMEM, "out of memory for the lists of versions");
    }
    g->with_deleted = true;
    TRY(run_batch(g, lists));
    TRY(run_batch(g, (struct registry_batch){.count = (size_t)g->missing.len,
                                             .prepare = prepare_version,
                                             .take = take_version}));
    g->with_deleted = false;
    TRY(run_batch(g, lists));
    for (size_t i = 0; i < c->count; i++) {
        struct registry_version *v = &registry_contents_at(c, i)->v;

        v->is_deleted = !version_list_has(
            &g->live[registry_contents_find_scope(c, v->subject)->index], v->version);
    }
    return OK;
}

/* ---- the highest id ---- */

static enum err prepare_highest(void *context, size_t index, struct arena *arena,
                                struct registry_call *call)
{
    const struct reading *g = context;
    const struct registry_scope *scope = registry_contents_scope_at(g->contents, index);

    if (scope->any_id >= 0) {
        struct bytes subject = registry_escape(arena, scope->name);
        call->method = "GET";
        call->target = arena_format(arena, "/schemas/ids/%d?fetchMaxId=true%s%.*s", scope->any_id,
                                    subject.len > 0 ? "&subject=" : "", BYTES_ARG(subject));
    }
    return OK;
}

static enum err take_highest(void *context, size_t index, const struct registry_call *call)
{
    const struct reading *g = context;
    struct registry_scope *scope = registry_contents_scope_at(g->contents, index);

    (void)registry_json_number(json_tree_get(call->json, "maxId"), scope->highest_id,
                               &scope->highest_id);
    return OK;
}

static enum err read_everything(struct reading *g)
{
    TRY(read_subjects(g));
    for (size_t i = 0; i < g->contents->scope_count; i++) {
        const struct registry_scope *scope = registry_contents_scope_at(g->contents, i);

        TRY(registry_scope_is_context(scope) ? read_pages(g, scope->name) : OK);
    }
    TRY(read_versions(g));
    return run_batch(g, (struct registry_batch){.count = g->contents->scope_count,
                                                .prepare = prepare_highest,
                                                .take = take_highest});
}

enum err registry_read_versions(struct registry_reader *reader)
{
    struct reading g = {.reader = reader, .contents = reader->contents};

    arena_init(&g.scratch, reader->bytes_max > 0 ? reader->bytes_max : SCRATCH_BYTES_MAX);
    g.missing.max = (int32_t)MIN(g.scratch.bytes_max / sizeof(*g.missing.at), (size_t)MISSING_MAX);
    enum err e = read_everything(&g);
    mem_free(g.missing.at);
    arena_deinit(&g.scratch);
    return e;
}

/* ---- settings: request 2i is the config of scope i, and request 2i + 1 its mode ---- */

static enum err prepare_setting(void *context, size_t index, struct arena *arena,
                                struct registry_call *call)
{
    const struct reading *g = context;
    const struct registry_scope *scope = registry_contents_scope_at(g->contents, index / 2);

    if (scope->wants_settings) {
        call->method = "GET";
        call->target =
            registry_target(arena, index % 2 == 0 ? "/config/" : "/mode/", scope->name, "");
    }
    return OK;
}

static enum err take_setting(void *context, size_t index, const struct registry_call *call)
{
    const struct reading *g = context;
    struct registry_scope *scope = registry_contents_scope_at(g->contents, index / 2);
    struct arena *arena = &g->contents->arena;
    bool is_mode = index % 2 == 1;

    if (call->status == REGISTRY_NOT_FOUND || (is_mode && is_unsupported(call))) {
        return OK;
    }
    TRY(registry_expect_ok(g->reader->registry, call, call->target));
    if (is_mode) {
        scope->mode = arena_copy(arena, json_tree_string(json_tree_get(call->json, "mode")));
    } else if (call->json->kind == JSON_KIND_OBJECT && call->json->count > 0) {
        scope->config = registry_json_print(arena, call->json);
    }
    return arena->exhausted ? fail(ERR_NOMEM, "out of memory for a setting") : OK;
}

enum err registry_read_settings(struct registry_reader *reader)
{
    struct reading g = {.reader = reader, .contents = reader->contents};

    return run_batch(&g, (struct registry_batch){.count = 2 * g.contents->scope_count,
                                                 .prepare = prepare_setting,
                                                 .take = take_setting});
}

static struct bytes *setting_of(struct registry_scope *scope, bool is_mode)
{
    return is_mode ? &scope->mode : &scope->config;
}

/* Some registries answer with the default for a subject that has no setting of its own. Copying that would detach every subject
 * from the default. Such a registry never says "not found" for a live subject. */
static void drop_inherited(struct registry_contents *c, bool is_mode)
{
    struct bytes global = *setting_of(registry_contents_find_scope(c, BYTES("")), is_mode);

    for (size_t i = 0; i < c->count; i++) {
        const struct registry_version *v = &registry_contents_at(c, i)->v;

        if (!v->is_deleted &&
            setting_of(registry_contents_find_scope(c, v->subject), is_mode)->at == NULL) {
            return;
        }
    }
    for (size_t i = 0; i < c->scope_count; i++) {
        struct registry_scope *scope = registry_contents_scope_at(c, i);

        if (scope->name.len > 0 && bytes_equal(*setting_of(scope, is_mode), global)) {
            *setting_of(scope, is_mode) = BYTES_NULL;
        }
    }
}

enum err registry_read_all(struct registry_reader *reader)
{
    struct registry_scope *fallback;

    TRY(registry_read_versions(reader));
    TRY(registry_contents_add_scope(reader->contents, REGISTRY_GLOBAL_CONTEXT, &fallback));
    for (size_t i = 0; i < reader->contents->scope_count; i++) {
        registry_contents_scope_at(reader->contents, i)->wants_settings = true;
    }
    TRY(registry_read_settings(reader));
    if (registry_has_url(reader->registry)) {
        drop_inherited(reader->contents, false);
        drop_inherited(reader->contents, true);
    }
    return OK;
}
