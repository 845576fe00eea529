/* protocol/registry/avro/avro_parse.c: runs the phases of parsing over a schema and its references.
 *
 * As in Confluent's registry, all references share one table of names, and only the first reference with a given name counts,
 * at any depth. Two references may have been registered with different versions of a third, so their types are declared again
 * from their JSON trees instead of being shared.
 */
#include "base/array.h"
#include "base/sort.h"
#include "protocol/registry/avro/avro.h"
#include "protocol/registry/avro/avro_parser.h"
#include "protocol/registry/avro/avro_path.h"

#include <stdarg.h>
#include <stdio.h>

enum {
    /* A record in a union takes four levels. The innermost type may have properties and a default. */
    JSON_DEPTH_MAX = 4 * (SCHEMA_NESTING_MAX + 1) + SCHEMA_NESTING_MAX,
    /* counts both direct and indirect references */
    REFERENCES_MAX = 4096,
    REFERENCED_BYTES_MAX = 4 * SCHEMA_TEXT_BYTES_MAX, /* total size of the referenced texts */
    CAUSE_BYTES_MAX = 256,
};

struct included {
    struct bytes name;
    struct avro_type *root;
};

/* The references that have been included, sorted by name. */
struct closure {
    struct included **entries;
    int32_t count, capacity;
    size_t text_bytes;
};

void avro_parser_explain(const struct avro_parser *p, enum err e, const struct json_node *json,
                         const char *format, ...)
{
    const struct avro_place *place = &p->place;
    char cause[CAUSE_BYTES_MAX], reference[CAUSE_BYTES_MAX] = "", owner[CAUSE_BYTES_MAX] = "";
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(cause, sizeof(cause), format, arguments);
    va_end(arguments);
    if (place->reference.at != NULL) {
        (void)snprintf(reference, sizeof(reference), "reference `%.*s`, ",
                       BYTES_ARG(avro_excerpt(place->reference)));
    }
    if (place->type.at != NULL && place->field.at != NULL) {
        (void)snprintf(owner, sizeof(owner), ", field `%.*s.%.*s`",
                       BYTES_ARG(avro_excerpt(avro_short_name(place->type))),
                       BYTES_ARG(avro_excerpt(place->field)));
    } else if (place->type.at != NULL) {
        (void)snprintf(owner, sizeof(owner), ", type `%.*s`",
                       BYTES_ARG(avro_excerpt(avro_short_name(place->type))));
    }
    (void)fail(e, "%sline %d%s: %s", reference, json->line, owner, cause);
}

/* Adds a reference to the closure. `*out` is NULL if its name is there already. */
static enum err add_reference(struct arena *arena, struct closure *c, struct bytes name,
                              struct included **out)
{
    const int32_t at = LOWER_BOUND(i, c->count, bytes_compare(c->entries[i]->name, name) < 0);

    *out = NULL;
    if (at < c->count && bytes_equal(c->entries[at]->name, name)) {
        return OK;
    }
    if (c->count == REFERENCES_MAX) {
        return fail(ERR_LIMIT, "the schema has more than %d direct and indirect references",
                    REFERENCES_MAX);
    }
    struct included *entry = ARENA_NEW(arena, struct included);

    if (entry == NULL ||
        !ARRAY_RESERVE(arena, c->entries, c->capacity, c->count + 1, REFERENCES_MAX)) {
        return AVRO_PARSER_NOMEM();
    }
    memmove(c->entries + at + 1, c->entries + at, (size_t)(c->count - at) * sizeof(c->entries[0]));
    entry->name = name;
    c->entries[at] = entry;
    c->count++;
    *out = entry;
    return OK;
}

static enum err include_references(struct avro_parser *p, struct closure *c,
                                   const struct avro_schema *s, int32_t depth)
{
    if (depth > SCHEMA_NESTING_MAX) {
        return fail(ERR_LIMIT, "references are nested more than %d deep", SCHEMA_NESTING_MAX);
    }
    for (int32_t i = 0; i < s->reference_count; i++) {
        const struct avro_schema *referenced = avro_schema_of(s->references[i].schema);
        struct included *entry;

        TRY(add_reference(p->arena, c, s->references[i].name, &entry));
        if (entry == NULL) {
            continue;
        }
        c->text_bytes += referenced->text_bytes;
        if (c->text_bytes > REFERENCED_BYTES_MAX) {
            return fail(ERR_LIMIT, "the referenced schemas have more than %d bytes together",
                        REFERENCED_BYTES_MAX);
        }
        TRY(include_references(p, c, referenced, depth + 1));
        p->place = (struct avro_place){.reference = entry->name};
        TRY(avro_declare(p, referenced->json, BYTES(""), &entry->root));
    }
    return OK;
}

static enum err read_source(struct arena *arena, const struct schema_source *source,
                            struct avro_schema *s)
{
    struct json_tree_options options = {
        .bytes_max = SCHEMA_TEXT_BYTES_MAX, .depth_max = JSON_DEPTH_MAX, .allows_comments = true};
    struct schema_reference *references =
        ARENA_ARRAY(arena, struct schema_reference, source->reference_count);

    if (references == NULL) {
        return AVRO_PARSER_NOMEM();
    }
    for (int32_t i = 0; i < source->reference_count; i++) {
        const struct schema_reference *r = &source->references[i];

        if (r->schema->format != &avro_format) {
            return fail(ERR_MALFORMED, "reference `%.*s` is not an Avro schema",
                        BYTES_ARG(avro_excerpt(r->name)));
        }
        references[i] = (struct schema_reference){arena_copy(arena, r->name), r->schema};
    }
    if (arena->exhausted) {
        return AVRO_PARSER_NOMEM();
    }
    s->base.format = &avro_format;
    s->references = references;
    s->reference_count = source->reference_count;
    s->text_bytes = source->text.len;
    return json_tree_parse(arena, source->text, &options, &s->json);
}

enum err avro_parse(struct arena *arena, const struct schema_source *source,
                    const struct schema **out)
{
    struct avro_schema *s = ARENA_NEW(arena, struct avro_schema);
    struct avro_parser p = {.arena = arena, .schema = s};
    struct closure closure = {0};

    if (s == NULL) {
        return AVRO_PARSER_NOMEM();
    }
    p.types_end = &p.types;
    p.uses_end = &p.uses;
    TRY(read_source(arena, source, s));
    TRY(include_references(&p, &closure, s, 0));

    p.place = (struct avro_place){0};
    p.is_strict = !source->is_stored;
    p.first_own_id = p.definition_count;
    TRY(avro_declare(&p, s->json, BYTES(""), &s->root));
    TRY(avro_link(&p));
    for (int32_t i = 0; i < closure.count; i++) {
        if (avro_is_named(closure.entries[i]->root)) {
            s->definitions[closure.entries[i]->root->first_id]->is_reference = true;
        }
    }
    if (avro_is_named(s->root)) {
        s->root = s->definitions[s->root->first_id];
    }
    TRY(avro_check_printable(&p));
    TRY(p.is_strict ? avro_check_defaults(&p) : OK);
    for (struct avro_type *t = p.types; t != NULL; t = t->next) {
        TRY(t->kind == AVRO_RECORD ? avro_plan_record(arena, t, 0) : OK);
    }
    *out = &s->base;
    return OK;
}
