/* protocol/registry/avro/avro_link.c: resolves the names in a schema, after all of its types are declared.
 *
 * Avro 1.12 lets a name be used before its definition, and lets a definition be repeated if only documentation and aliases differ.
 * A name without a dot means the type in the enclosing namespace or, if there is none, the type without a namespace.
 */
#include "protocol/registry/avro/avro_parser.h"
#include "protocol/registry/avro/avro_path.h"

/* The id of the first definition of `space`.`name`, or -1. */
static int32_t find_in_namespace(const struct avro_schema *s, struct bytes space, struct bytes name)
{
    uint8_t full[AVRO_NAME_BYTES_MAX];
    size_t len = space.len + 1 + name.len;

    if (space.len == 0 || len > sizeof(full) || bytes_find(name, '.') >= 0) {
        return -1;
    }
    memcpy(full, space.at, space.len);
    full[space.len] = '.';
    memcpy(full + space.len + 1, name.at, name.len);
    return avro_names_find(&s->defined, (struct bytes){full, len});
}

static enum err index_definitions(struct avro_parser *p)
{
    struct avro_schema *s = p->schema;

    TRY(avro_names_init(&s->defined, p->arena, p->definition_count));
    s->definitions = ARENA_ARRAY(p->arena, struct avro_type *, p->definition_count);
    if (s->definitions == NULL) {
        return AVRO_PARSER_NOMEM();
    }
    for (struct avro_type *t = p->types; t != NULL; t = t->next) {
        if (avro_is_named(t)) {
            s->definitions[t->id] = t;
            s->defined.list[t->id] = t->full_name;
        }
    }
    avro_names_sort(&s->defined);
    for (struct avro_type *t = p->types; t != NULL; t = t->next) {
        t->first_id = avro_is_named(t) ? avro_names_find(&s->defined, t->full_name) : 0;
    }
    return OK;
}

static enum err resolve(struct avro_parser *p, const struct avro_use *use)
{
    int32_t id = find_in_namespace(p->schema, use->space, use->name);
    enum avro_kind kind;

    id = id >= 0 ? id : avro_names_find(&p->schema->defined, use->name);
    if (id >= 0) {
        *use->slot = p->schema->definitions[id];
        return OK;
    }
    p->place = use->place;
    if (avro_kind_of(use->name, &kind)) {
        return AVRO_PARSER_FAIL(p, ERR_MALFORMED, use->json, "`%.*s` is not a type by itself; %s",
                                BYTES_ARG(use->name),
                                kind == AVRO_UNION ? "write a union as an array of types"
                                                   : "declare it in an object of its own");
    }
    struct bytes space = bytes_find(use->name, '.') >= 0 ? BYTES("") : use->space;

    return AVRO_PARSER_FAIL(p, ERR_MALFORMED, use->json,
                            "unknown type `%.*s%s%.*s`; define it or add a reference to it",
                            BYTES_ARG(avro_excerpt(space)), space.len > 0 ? "." : "",
                            BYTES_ARG(avro_excerpt(use->name)));
}

/* Indexes the union, if any, that is the type `t` or the element of its arrays and maps. */
static enum err index_unions(struct avro_parser *p, struct avro_type *t)
{
    unsigned json_kinds = 0;

    while (t->kind == AVRO_ARRAY || t->kind == AVRO_MAP) {
        t = t->element;
    }
    if (t->kind != AVRO_UNION) {
        return OK;
    }
    for (int32_t i = 0; i < t->names.count; i++) {
        unsigned bit = 1U << avro_json_kind(t->branches[i]);

        t->shared_json_kinds |= (uint8_t)(json_kinds & bit);
        json_kinds |= bit;
        t->names.list[i] = t->branches[i]->full_name;
        t->short_names.list[i] = avro_short_name(t->branches[i]->full_name);
        TRY(index_unions(p, t->branches[i]));
    }
    avro_names_sort(&t->names);
    avro_names_sort(&t->short_names);

    struct bytes duplicate = avro_names_duplicate(&t->names);

    if (duplicate.at != NULL) {
        return AVRO_PARSER_FAIL(p, ERR_MALFORMED, t->json, "the union contains `%.*s` twice",
                                BYTES_ARG(avro_excerpt(duplicate)));
    }
    return OK;
}

/* Does `b` have every property of `a`, with an equal value? `t` is NULL for fields. */
static bool has_properties_of(const struct avro_type *t, const struct json_node *a,
                              const struct json_node *b)
{
    for (int32_t i = 0; a != NULL && i < a->count; i++) {
        const struct json_member *m = &a->members[i];
        const struct json_node *other = json_tree_find(b, m->name);

        if (avro_is_property(t, m->name) && (other == NULL || !json_tree_equal(&m->value, other))) {
            return false;
        }
    }
    return true;
}

static bool is_same_definition(const struct avro_type *a, const struct avro_type *b);

/* Named types are compared by name, because each of their definitions is checked on its own. */
static bool is_same_type(const struct avro_type *a, const struct avro_type *b)
{
    if (avro_is_named(a) && avro_is_named(b)) {
        return a->first_id == b->first_id;
    }
    return is_same_definition(a, b);
}

static bool is_same_field(const struct avro_field *a, const struct avro_field *b)
{
    bool is_same_default = a->default_value == NULL || b->default_value == NULL
                               ? a->default_value == b->default_value
                               : json_tree_equal(a->default_value, b->default_value);

    return is_same_default && a->order == b->order && is_same_type(a->type, b->type) &&
           has_properties_of(NULL, a->json, b->json) && has_properties_of(NULL, b->json, a->json);
}

static bool is_same_definition(const struct avro_type *a, const struct avro_type *b)
{
    if (a->kind != b->kind || a->size != b->size || a->names.count != b->names.count) {
        return false;
    }
    for (int32_t i = 0; i < a->names.count; i++) {
        if (!bytes_equal(a->names.list[i], b->names.list[i]) ||
            (a->kind == AVRO_RECORD && !is_same_field(&a->fields[i], &b->fields[i])) ||
            (a->kind == AVRO_UNION && !is_same_type(a->branches[i], b->branches[i]))) {
            return false;
        }
    }
    if ((a->kind == AVRO_ARRAY || a->kind == AVRO_MAP) && !is_same_type(a->element, b->element)) {
        return false;
    }
    return a->kind == AVRO_UNION ||
           (has_properties_of(a, a->json, b->json) && has_properties_of(a, b->json, a->json));
}

static enum err check_repetition(struct avro_parser *p, const struct avro_type *t)
{
    if (t->id == t->first_id || is_same_definition(t, p->schema->definitions[t->first_id])) {
        return OK;
    }
    if (t->id < p->first_own_id) {
        return fail(ERR_MALFORMED, "two references define `%.*s` differently",
                    BYTES_ARG(avro_excerpt(t->full_name)));
    }
    p->place = (struct avro_place){0};
    return AVRO_PARSER_FAIL(p, ERR_MALFORMED, t->json,
                            "`%.*s` is already defined differently%s; rename it or use it by name",
                            BYTES_ARG(avro_excerpt(t->full_name)),
                            t->first_id < p->first_own_id ? " in a reference" : "");
}

enum err avro_link(struct avro_parser *p)
{
    TRY(index_definitions(p));
    for (const struct avro_use *use = p->uses; use != NULL; use = use->next) {
        TRY(resolve(p, use));
    }
    p->place = (struct avro_place){0};
    TRY(index_unions(p, p->schema->root));
    for (struct avro_type *t = p->types; t != NULL; t = t->next) {
        for (int32_t i = 0; t->kind == AVRO_RECORD && i < t->names.count; i++) {
            p->place = (struct avro_place){.type = t->full_name, .field = t->names.list[i]};
            TRY(index_unions(p, t->fields[i].type));
        }
    }
    for (const struct avro_type *t = p->types; t != NULL; t = t->next) {
        TRY(avro_is_named(t) ? check_repetition(p, t) : OK);
    }
    return OK;
}

/* Visits the types in the order in which the stored form prints them. It defines each named type at its first use. */
static enum err check_printed(const struct avro_schema *s, bool *is_printed,
                              const struct avro_type *t, struct bytes space, int32_t depth)
{
    if (avro_is_named(t)) {
        if (is_printed[t->first_id] || s->definitions[t->first_id]->is_reference) {
            return find_in_namespace(s, space, t->full_name) < 0
                       ? OK
                       : fail(ERR_MALFORMED,
                              "`%.*s` has no namespace and is hidden by a type with the same "
                              "name in `%.*s`; rename one of them",
                              BYTES_ARG(avro_excerpt(t->full_name)),
                              BYTES_ARG(avro_excerpt(space)));
        }
        is_printed[t->first_id] = true;
    }
    bool has_element = t->kind == AVRO_ARRAY || t->kind == AVRO_MAP;

    if ((has_element || t->kind == AVRO_RECORD) && depth == SCHEMA_NESTING_MAX) {
        return fail(ERR_LIMIT, "records, arrays and maps are nested more than %d deep",
                    SCHEMA_NESTING_MAX);
    }
    for (int32_t i = 0; t->kind == AVRO_RECORD && i < t->names.count; i++) {
        TRY(check_printed(s, is_printed, t->fields[i].type, avro_namespace(t->full_name),
                          depth + 1));
    }
    for (int32_t i = 0; t->kind == AVRO_UNION && i < t->names.count; i++) {
        TRY(check_printed(s, is_printed, t->branches[i], space, depth));
    }
    return has_element ? check_printed(s, is_printed, t->element, space, depth + 1) : OK;
}

enum err avro_check_printable(struct avro_parser *p)
{
    bool *is_printed = ARENA_ARRAY(p->arena, bool, p->definition_count);

    if (is_printed == NULL) {
        return AVRO_PARSER_NOMEM();
    }
    return check_printed(p->schema, is_printed, p->schema->root, BYTES(""), 0);
}
