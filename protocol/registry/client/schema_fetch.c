/* protocol/registry/client/schema_fetch.c: reads that work with every Confluent-compatible registry.
 *
 * Lists are sorted here, because the API promises no order.
 */
#include "protocol/registry/client/schema_fetch.h"

#include "base/array.h"
#include "base/sort.h"

#include <stdlib.h>

enum { SUBJECTS_MAX = 10 * 1000 * 1000, PAGE_BYTES_MAX = 1 << 30 };

bool schema_fetch_is_absent(const struct registry_call *call)
{
    return call->status == REGISTRY_NOT_FOUND && call->error_code != REGISTRY_NOT_FOUND;
}

enum err schema_fetch_take(struct registry_client *r, struct arena *arena,
                           const struct registry_call *call, struct bytes subject,
                           struct registry_version *out)
{
    TRY(registry_expect_ok(r, call, subject));
    TRY(registry_version_read(arena, call->json, out));
    out->subject = subject;
    return out->version > 0 && out->id >= 0
               ? OK
               : fail(ERR_MALFORMED, "%.*s: the reply has no version or no id", BYTES_ARG(subject));
}

enum err schema_fetch_version(struct registry_client *r, struct arena *arena,
                              const struct schema_link *wanted, bool with_deleted,
                              struct registry_version *out)
{
    struct registry_call call = {
        .method = "GET",
        .target = registry_version_target(arena, wanted->subject, wanted->version,
                                          with_deleted ? "?deleted=true" : "")};

    TRY(registry_send(r, arena, &call));
    return schema_fetch_take(r, arena, &call, wanted->subject, out);
}

enum err schema_fetch_reference(void *state, struct bytes context, const struct schema_link *link,
                                struct schema_text *out)
{
    struct schema_fetcher *f = state;
    const struct schema_link wanted = {
        link->name, registry_qualify(f->arena, context, link->subject), link->version};
    struct registry_version v;
    enum err e = schema_fetch_version(f->registry, f->arena, &wanted, link->version > 0, &v);

    f->failure = e == ERR_NOT_FOUND ? OK : e;
    return e == OK ? registry_version_text(&v, out) : e;
}

enum err schema_fetch_parse(struct registry_client *r, struct arena *arena,
                            const struct registry_version *v, const struct schema **out)
{
    struct schema_fetcher fetcher = {.registry = r, .arena = arena};
    struct schema_text text;
    enum err e = registry_version_text(v, &text);

    e = e == OK ? schema_resolve(arena, &text,
                                 &(struct schema_finder){schema_fetch_reference, &fetcher}, out)
                : e;
    return e == OK || e == ERR_NOMEM || fetcher.failure != OK
               ? e
               : fail(ERR_CORRUPT, "%s", err_reason());
}

/* ---- subjects ---- */

/* Appends a page to `names`. Sets *is_last if the page is empty, or if it repeats the first one, as in
 * registries that ignore `offset`. */
static enum err take_names(struct arena *arena, const struct json_node *page,
                           struct subject_list *names, bool *is_last)
{
    if (page->kind != JSON_KIND_ARRAY) {
        return fail(ERR_MALFORMED,
                    "the list of subjects is not an array; check that this is a schema registry");
    }
    *is_last = page->count == 0 ||
               (names->count > 0 && bytes_equal(json_tree_string(&page->items[0]), names->at[0]));
    for (int32_t i = 0; !*is_last && i < page->count; i++) {
        struct bytes name = arena_copy(arena, json_tree_string(&page->items[i]));

        if (name.len == 0) {
            return arena->exhausted ? ERR_NOMEM
                                    : fail(ERR_MALFORMED,
                                           "the list of subjects has an entry that is not a name");
        }
        if (!ARRAY_RESERVE(arena, names->at, names->capacity, names->count + 1, SUBJECTS_MAX)) {
            return fail(ERR_LIMIT, "there are more than %d subjects", SUBJECTS_MAX);
        }
        names->at[names->count++] = name;
    }
    return OK;
}

/* Confluent cuts a list at a limit of its own, so every list is read until a page is empty. */
static enum err read_names(struct registry_client *r, struct arena *arena, struct bytes target,
                           struct subject_list *names)
{
    struct arena page;
    enum err e = OK;

    arena_init(&page, PAGE_BYTES_MAX);
    for (bool is_last = false; e == OK && !is_last; arena_reset(&page)) {
        struct registry_call call = {
            .method = "GET",
            .target = arena_format(&page, "%.*s&offset=%zu", BYTES_ARG(target), names->count)};

        e = registry_send(r, &page, &call);
        e = e == OK ? registry_expect_ok(r, &call, BYTES("cannot list the subjects")) : e;
        e = e == OK ? take_names(arena, call.json, names, &is_last) : e;
    }
    arena_deinit(&page);
    return e;
}

enum err schema_fetch_subjects(struct registry_client *r, struct arena *arena, struct bytes prefix,
                               bool with_deleted, struct subject_list *out)
{
    struct bytes encoded = registry_escape(arena, prefix);
    struct bytes target =
        arena_format(arena, "/subjects?deleted=%s%s%.*s", with_deleted ? "true" : "false",
                     prefix.len > 0 ? "&subjectPrefix=" : "", BYTES_ARG(encoded));
    struct subject_list all = {0};
    const enum err e = read_names(r, arena, target, &all);

    *out = (struct subject_list){.at = all.at, .capacity = all.capacity};
    if (e == OK && all.count > 0) {
        qsort(all.at, all.count, sizeof(*all.at), sort_compare_bytes);
        for (size_t i = 0; i < all.count; i++) {
            if (bytes_starts_with(all.at[i], prefix) &&
                (out->count == 0 || !bytes_equal(all.at[i], out->at[out->count - 1]))) {
                out->at[out->count++] = all.at[i];
            }
        }
    }
    return arena->exhausted ? fail(ERR_NOMEM, "out of memory for the subjects") : e;
}

/* ---- version numbers ---- */

void schema_fetch_numbers_call(struct arena *arena, struct bytes subject, bool with_deleted,
                               struct registry_call *call)
{
    *call = (struct registry_call){
        .method = "GET",
        .target = registry_target(arena, "/subjects/", subject,
                                  with_deleted ? "/versions?deleted=true" : "/versions")};
}

enum err schema_fetch_numbers_take(struct registry_client *r, struct arena *arena,
                                   const struct registry_call *call, struct version_list *out)
{
    *out = (struct version_list){0};
    if (schema_fetch_is_absent(call)) {
        return OK;
    }
    TRY(registry_expect_ok(r, call, call->target));
    bool ok = call->json->kind == JSON_KIND_ARRAY;
    int32_t count = call->json->count;

    out->at = ARENA_ARRAY(arena, int32_t, count);
    if (out->at == NULL) {
        return fail(ERR_NOMEM, "out of memory for a list of versions");
    }
    for (int32_t i = 0; ok && i < count; i++) {
        ok = registry_json_number(&call->json->items[i], 1, &out->at[i]);
    }
    if (!ok) {
        return fail(ERR_MALFORMED, "%.*s: the reply is not a list of versions",
                    BYTES_ARG(call->target));
    }
    qsort(out->at, (size_t)count, sizeof(*out->at), sort_compare_i32);
    for (int32_t i = 0; i < count; i++) {
        if (i == 0 || out->at[i] != out->at[out->count - 1]) {
            out->at[out->count++] = out->at[i];
        }
    }
    return OK;
}

enum err schema_fetch_numbers(struct registry_client *r, struct arena *arena, struct bytes subject,
                              bool with_deleted, struct version_list *out)
{
    struct registry_call call;

    schema_fetch_numbers_call(arena, subject, with_deleted, &call);
    TRY(registry_send(r, arena, &call));
    return schema_fetch_numbers_take(r, arena, &call, out);
}

bool version_list_has(const struct version_list *list, int32_t version)
{
    return list->count > 0 && bsearch(&version, list->at, (size_t)list->count, sizeof(version),
                                      sort_compare_i32) != NULL;
}
