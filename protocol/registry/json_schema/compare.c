/* protocol/registry/json_schema/compare.c: walks two schemas side by side.
 *
 * A pair of shapes that is reached again while it is being compared is assumed to be compatible. If it then turns out not to be,
 * verdicts may rest on a wrong assumption, and the walk is repeated with what is now known. Incompatibility never rests on an
 * assumption, so each pass knows more than the last.
 *
 * A walk through many definitions that refer to each other can be as deep as they are many. So a pair that is reached deep in the
 * walk is assumed to be compatible too, and is compared afterwards with an empty stack.
 */
#include "protocol/registry/json_schema/compare.h"

#include "protocol/registry/json_schema/comparer.h"

enum {
    STEPS_PER_COMPARISON = 4 << 20,
    STEPS_PER_SUBSCHEMA = 32,
    DEFERRING_NESTING = 48,
    NESTING_MAX = DEFERRING_NESTING + 2 * SCHEMA_NESTING_MAX,
};

struct pair {
    struct map_link link;
    struct shape *writer, *reader;
    struct pair *next_deferred;
    /* each field is the number of a comparison pass */
    int32_t compared_in, reported_in, needs_report_in;
    bool is_open, is_assumed, is_incompatible, is_deferred;
};

/* Kafka Connect has written its bytes both as strings and as numbers. */
static bool is_connect_bytes(const struct shape *shape)
{
    return bytes_equal(json_tree_string(json_tree_get(shape->source->json, "connect.type")),
                       BYTES("bytes"));
}

bool compare_kinds(struct comparer *k, const struct sides *at)
{
    return (is_connect_bytes(at->writer) && is_connect_bytes(at->reader)) ||
           comparer_report(k, "TYPE_CHANGED", at->path, "is %s in %s, but %s in %s",
                           shape_name(at->writer), k->writer, shape_name(at->reader), k->reader);
}

/* Compares the keyword `not`: the reader may exclude only values that the writer excludes. */
static bool compare_negations(struct comparer *k, const struct sides *at)
{
    const struct schema_path path = {.outer = at->path, .keyword = "not"};

    return compare_as_trial(k, shape_of(&k->shapes, at->reader->rule->children[0]),
                            shape_of(&k->shapes, at->writer->rule->children[0])) ||
           comparer_report(k, "NOT_TYPE_EXTENDED", &path,
                           "has a `not` that excludes more in %s than in %s", k->reader, k->writer);
}

static bool compare_unresolved(struct comparer *k, const struct sides *at)
{
    const struct json_node *writer = at->writer->rule->value, *reader = at->reader->rule->value;

    return (comparer_continues(k, true, json_schema_weight(writer)) &&
            json_tree_equal(writer, reader)) ||
           comparer_report(k, "TYPE_CHANGED", at->path,
                           "refers to `%.*s` in %s, but to `%.*s` in %s",
                           BYTES_ARG(json_schema_excerpt(writer->text)), k->writer,
                           BYTES_ARG(json_schema_excerpt(reader->text)), k->reader);
}

static bool compare_by_kind(struct comparer *k, const struct sides *at)
{
    /* Kinds that are missing from this table have nothing that Confluent compares. */
    static bool (*const functions[SHAPE_ALL_OF])(struct comparer *, const struct sides *) = {
        [SHAPE_NUMBER] = compare_numbers, [SHAPE_STRING] = compare_strings,
        [SHAPE_ARRAY] = compare_arrays,   [SHAPE_OBJECT] = compare_objects,
        [SHAPE_CONST] = compare_listed,   [SHAPE_ENUM] = compare_listed,
        [SHAPE_NOT] = compare_negations,  [SHAPE_UNRESOLVED] = compare_unresolved};
    enum shape_kind kind = at->writer->kind;

    if (kind == SHAPE_NOTHING || at->reader->kind == SHAPE_ANYTHING) {
        return true;
    }
    if (kind >= SHAPE_ALL_OF || at->reader->kind >= SHAPE_ALL_OF) {
        return compare_combined(k, at);
    }
    if (kind != at->reader->kind) {
        return compare_kinds(k, at);
    }
    return functions[kind] == NULL || functions[kind](k, at);
}

static bool is_same_pair(const struct map_link *link, const void *key)
{
    const struct pair *pair = CONTAINER_OF(link, const struct pair, link);
    const struct sides *at = key;

    return pair->writer == at->writer && pair->reader == at->reader;
}

static struct pair *pair_of(struct comparer *k, const struct sides *at)
{
    uint64_t hash = map_hash_u64((uintptr_t)at->writer, (uintptr_t)at->reader);
    struct map_link *link = map_find(&k->pairs, hash, is_same_pair, at);

    if (link != NULL) {
        return CONTAINER_OF(link, struct pair, link);
    }
    struct pair *pair = ARENA_NEW(k->scratch, struct pair);
    if (pair != NULL) {
        *pair = (struct pair){.writer = at->writer, .reader = at->reader};
        map_add(&k->pairs, hash, &pair->link);
    }
    return pair;
}

static void defer(struct comparer *k, struct pair *pair)
{
    pair->is_assumed |= !pair->is_incompatible;
    pair->needs_report_in =
        pair->is_incompatible && k->trials == 0 ? k->pass : pair->needs_report_in;
    if (!pair->is_deferred) {
        pair->is_deferred = true;
        pair->next_deferred = k->deferred;
        k->deferred = pair;
    }
}

/* The findings of a pair are reported at the first path that leads to it. */
static bool compare_once(struct comparer *k, const struct sides *at)
{
    struct pair *pair = pair_of(k, at);

    if (pair == NULL) {
        return false;
    }
    if (pair->is_incompatible && (k->trials > 0 || pair->reported_in == k->pass)) {
        return false;
    }
    if (!pair->is_incompatible && pair->compared_in == k->pass) {
        pair->is_assumed |= pair->is_open;
        return true;
    }
    if (k->nesting > DEFERRING_NESTING) {
        defer(k, pair);
        return !pair->is_incompatible;
    }
    pair->compared_in = k->pass;
    pair->reported_in = k->trials == 0 ? k->pass : pair->reported_in;
    pair->is_open = true;
    pair->is_incompatible |= !compare_by_kind(k, at);
    pair->is_open = false;
    k->needs_another_pass |= pair->is_incompatible && pair->is_assumed;
    pair->is_assumed = false;
    return !pair->is_incompatible;
}

bool compare_shapes(struct comparer *k, const struct sides *at)
{
    if (k->nesting >= NESTING_MAX) {
        k->err = ERR_LIMIT;
    }
    if (!comparer_continues(k, true, 1) || at->writer == NULL || at->reader == NULL) {
        return false;
    }
    k->nesting++;
    bool ok = at->writer->source->is_target || at->reader->source->is_target
                  ? compare_once(k, at)
                  : compare_by_kind(k, at);
    k->nesting--;
    return ok;
}

bool compare_subschemas(struct comparer *k, const struct subschema *writer,
                        const struct subschema *reader, const struct schema_path *path)
{
    const struct sides at = {shape_of(&k->shapes, writer), shape_of(&k->shapes, reader), path};

    return compare_shapes(k, &at);
}

bool compare_as_trial(struct comparer *k, struct shape *writer, struct shape *reader)
{
    const struct sides at = {writer, reader, NULL};

    k->trials++;
    bool ok = compare_shapes(k, &at);
    k->trials--;
    return ok;
}

/* Returns the verdict. A deferred pair has lost its path, so it is reported only if there is no other finding. */
static bool run_pass(struct comparer *k, const struct subschema *writer,
                     const struct subschema *reader)
{
    const struct schema_path somewhere = {.keyword = "$ref"};

    k->pass++;
    k->needs_another_pass = false;
    k->result->finding_count = 0;
    bool ok = compare_subschemas(k, writer, reader, NULL);

    while (k->deferred != NULL && k->err == OK) {
        struct pair *pair = k->deferred;
        const struct sides at = {pair->writer, pair->reader, &somewhere};

        k->deferred = pair->next_deferred;
        pair->is_deferred = false;
        if (pair->needs_report_in == k->pass && k->result->finding_count == 0) {
            (void)compare_shapes(k, &at);
        } else {
            (void)compare_as_trial(k, pair->writer, pair->reader);
        }
    }
    return ok;
}

enum err json_schema_compare(struct schema_comparison *c, struct arena *scratch)
{
    const struct json_schema *writer = CONTAINER_OF(c->writer, const struct json_schema, schema);
    const struct json_schema *reader = CONTAINER_OF(c->reader, const struct json_schema, schema);
    struct comparer k = {.result = c,
                         .scratch = scratch,
                         .writer = c->reader_is_newer ? "the old schema" : "the new schema",
                         .reader = c->reader_is_newer ? "the new schema" : "the old schema",
                         .search.steps = STEPS_PER_COMPARISON +
                                         STEPS_PER_SUBSCHEMA *
                                             (writer->subschema_count + reader->subschema_count),
                         .shapes.arena = scratch};
    const int64_t budget = k.search.steps;
    bool ok;

    do {
        ok = run_pass(&k, writer->root, reader->root);
    } while (comparer_continues(&k, true, 0) && k.needs_another_pass);
    c->steps = budget - k.search.steps;
    map_deinit(&k.pairs);
    map_deinit(&k.shapes.by_source);
    schema_search_deinit(&k.search);

    if (k.err == ERR_NOMEM) {
        return fail(ERR_NOMEM, "not enough memory to compare the schemas");
    }
    if (k.err != OK) {
        return fail(ERR_LIMIT, "the schemas cannot be compared: %s",
                    k.search.steps < 0 ? "they have too many alternatives or costly patterns"
                                       : "they nest too deeply");
    }
    ASSERT(ok == (c->finding_count == 0));
    return OK;
}
