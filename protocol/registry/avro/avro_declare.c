/* protocol/registry/avro/avro_declare.c: turns JSON declarations into types.
 *
 * It accepts what Apache Avro's Java parser accepts. In particular, a `doc`, `namespace` or enum `default` that is not a string
 * is ignored, and so is an invalid logical type. The depth of the JSON tree bounds the recursion.
 */
#include "protocol/registry/avro/avro_logical.h"
#include "protocol/registry/avro/avro_parser.h"
#include "protocol/registry/avro/avro_path.h"

enum { FIXED_BYTES_MAX = INT32_MAX - 8 }; /* the largest array in Java */

#define INVALID(p, json, ...) AVRO_PARSER_FAIL((p), ERR_MALFORMED, (json), __VA_ARGS__)

static enum err check_length(struct avro_parser *p, const struct json_node *json, size_t len)
{
    if (len > AVRO_NAME_BYTES_MAX) {
        return AVRO_PARSER_FAIL(p, ERR_LIMIT, json, "a name is longer than %d bytes",
                                AVRO_NAME_BYTES_MAX);
    }
    return OK;
}

/* Older registries accepted the letters of all scripts, so stored schemas may have them. */
static enum err check_name(struct avro_parser *p, const struct json_node *json, const char *what,
                           struct bytes name)
{
    bool is_valid = name.len > 0;

    TRY(check_length(p, json, name.len));
    for (size_t i = 0; i < name.len && is_valid; i++) {
        uint8_t c = name.at[i];

        is_valid = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_' ||
                   (i > 0 && c >= '0' && c <= '9') || (c >= 0x80 && !p->is_strict);
    }
    if (!is_valid) {
        return INVALID(
            p, json,
            "`%.*s` is not a valid %s: use A-Z, a-z, 0-9 and _, and begin with a letter or _",
            BYTES_ARG(avro_excerpt(name)), what);
    }
    return OK;
}

static enum err check_namespace(struct avro_parser *p, const struct json_node *json,
                                struct bytes space)
{
    size_t start = 0;

    for (size_t i = 0; space.len > 0 && i <= space.len; i++) {
        if (i == space.len || space.at[i] == '.') {
            TRY(check_name(p, json, "part of a namespace", bytes_slice(space, start, i - start)));
            start = i + 1;
        }
    }
    return OK;
}

static enum err require(struct avro_parser *p, const struct json_node *object, const char *name,
                        enum json_kind kind, const struct json_node **out)
{
    *out = json_tree_get(object, name);
    if (*out == NULL) {
        return INVALID(p, object, "\"%s\" is missing", name);
    }
    if ((*out)->kind != kind) {
        return INVALID(p, *out, "\"%s\" must be %s, not %s", name, json_tree_kind_name(kind),
                       json_tree_kind_name((*out)->kind));
    }
    return OK;
}

static bool is_deeper(const struct json_node *json, int32_t levels)
{
    for (int32_t i = 0; i < json->count; i++) {
        const struct json_node *child =
            json->kind == JSON_KIND_ARRAY ? &json->items[i] : &json->members[i].value;

        if (levels == 0 || is_deeper(child, levels - 1)) {
            return true;
        }
    }
    return false;
}

/* The stored form can move a definition to a deeper place, so its properties and defaults have their own limit. */
static enum err check_properties(struct avro_parser *p, const struct avro_type *t,
                                 const struct json_node *json)
{
    for (int32_t i = 0; i < json->count; i++) {
        const struct json_member *m = &json->members[i];

        if (m->value.count > 0 &&
            (avro_is_property(t, m->name) || bytes_equal(m->name, BYTES("default"))) &&
            is_deeper(&m->value, SCHEMA_NESTING_MAX)) {
            return AVRO_PARSER_FAIL(p, ERR_LIMIT, &m->value, "\"%.*s\" is nested more than %d deep",
                                    BYTES_ARG(avro_excerpt(m->name)), SCHEMA_NESTING_MAX);
        }
    }
    return OK;
}

/* The full name for the string `json`. A name with a dot ignores `space`. */
static enum err qualify(struct avro_parser *p, const struct json_node *json, struct bytes space,
                        struct bytes *out)
{
    struct bytes name = avro_short_name(json->text);

    if (name.len < json->text.len) {
        *out = avro_namespace(json->text).len == 0 ? name : json->text;
        return check_length(p, json, out->len);
    }
    if (space.len == 0) {
        *out = name;
        return check_length(p, json, out->len);
    }
    size_t len = space.len + 1 + name.len;

    TRY(check_length(p, json, len));
    uint8_t *full = arena_alloc(p->arena, len);

    if (full == NULL) {
        return AVRO_PARSER_NOMEM();
    }
    memcpy(full, space.at, space.len);
    full[space.len] = '.';
    memcpy(full + space.len + 1, name.at, name.len);
    *out = (struct bytes){full, len};
    return OK;
}

static enum err read_type_alias(struct avro_parser *p, const struct avro_type *t,
                                const struct json_node *json, struct bytes *out)
{
    struct bytes space = avro_namespace(t->full_name);

    TRY(p->is_strict ? check_name(p, json, "alias", avro_short_name(json->text)) : OK);
    TRY(qualify(p, json, space, out));
    if (space.len > 0 && avro_namespace(*out).len == 0) {
        *out = json->text;
    }
    return OK;
}

/* `t` is NULL for a field, whose aliases may be any strings. */
static enum err read_aliases(struct avro_parser *p, const struct avro_type *t,
                             const struct json_node *json, struct avro_names *out)
{
    const struct json_node *list;

    if (json_tree_get(json, "aliases") == NULL) {
        return OK;
    }
    TRY(require(p, json, "aliases", JSON_KIND_ARRAY, &list));
    TRY(avro_names_init(out, p->arena, list->count));
    for (int32_t i = 0; i < list->count; i++) {
        const struct json_node *alias = &list->items[i];

        if (alias->kind != JSON_KIND_STRING) {
            return INVALID(p, alias, "an alias must be a string, not %s",
                           json_tree_kind_name(alias->kind));
        }
        out->list[i] = alias->text;
        TRY(t == NULL ? check_length(p, alias, alias->text.len)
                      : read_type_alias(p, t, alias, &out->list[i]));
    }
    avro_names_sort(out);
    return OK;
}

static enum err read_name(struct avro_parser *p, struct avro_type *t, struct bytes space)
{
    struct bytes own_space = json_tree_string(json_tree_get(t->json, "namespace"));
    const struct json_node *name;
    enum avro_kind kind;

    TRY(require(p, t->json, "name", JSON_KIND_STRING, &name));
    TRY(check_name(p, name, "name", avro_short_name(name->text)));
    TRY(qualify(p, name, own_space.at != NULL ? own_space : space, &t->full_name));
    TRY(p->is_strict ? check_namespace(p, name, avro_namespace(t->full_name)) : OK);
    if (avro_kind_of(t->full_name, &kind) && kind <= AVRO_STRING) {
        return INVALID(p, name,
                       "`%.*s` is a primitive type; choose another name or add a namespace",
                       BYTES_ARG(t->full_name));
    }
    t->id = p->definition_count++;
    p->place.type = t->full_name;
    p->place.field = BYTES_NULL;
    return read_aliases(p, t, t->json, &t->aliases);
}

static enum err declare_member(struct avro_parser *p, const struct json_node *object,
                               const char *name, struct bytes space, struct avro_type **slot)
{
    const struct json_node *json = json_tree_get(object, name);

    if (json == NULL) {
        return INVALID(p, object, "\"%s\" is missing", name);
    }
    return avro_declare(p, json, space, slot);
}

static enum err read_order(struct avro_parser *p, struct avro_field *f)
{
    const struct json_node *json = json_tree_get(f->json, "order");

    if (json == NULL) {
        return OK;
    }
    for (enum avro_order order = AVRO_ASCENDING; order <= AVRO_IGNORE; order++) {
        if (bytes_equal_ignoring_case(json_tree_string(json), avro_order_name(order))) {
            f->order = order;
            return OK;
        }
    }
    return INVALID(p, json, "\"order\" must be \"ascending\", \"descending\" or \"ignore\"");
}

static enum err read_field(struct avro_parser *p, struct avro_type *t, int32_t position,
                           const struct json_node *json)
{
    struct avro_field *f = &t->fields[position];
    const struct json_node *name;

    if (json->kind != JSON_KIND_OBJECT) {
        return INVALID(p, json, "a field must be an object, not %s",
                       json_tree_kind_name(json->kind));
    }
    TRY(require(p, json, "name", JSON_KIND_STRING, &name));
    TRY(check_name(p, name, "field name", name->text));
    t->names.list[position] = name->text;
    p->place.field = name->text;
    f->json = json;
    f->default_value = json_tree_get(json, "default");
    TRY(declare_member(p, json, "type", avro_namespace(t->full_name), &f->type));
    TRY(read_order(p, f));
    TRY(read_aliases(p, NULL, json, &f->aliases));
    TRY(check_properties(p, NULL, json));
    TRY(avro_convert_default(p, f));
    p->place.field = BYTES_NULL;
    return OK;
}

static enum err index_names(struct avro_parser *p, struct avro_type *t, const char *what)
{
    avro_names_sort(&t->names);

    struct bytes duplicate = avro_names_duplicate(&t->names);

    if (duplicate.at != NULL) {
        return INVALID(p, t->json, "the %s `%.*s` is declared twice", what,
                       BYTES_ARG(avro_excerpt(duplicate)));
    }
    return OK;
}

static enum err read_record(struct avro_parser *p, struct avro_type *t)
{
    const struct json_node *list;

    TRY(require(p, t->json, "fields", JSON_KIND_ARRAY, &list));
    TRY(avro_names_init(&t->names, p->arena, list->count));
    t->fields = ARENA_ARRAY(p->arena, struct avro_field, list->count);
    if (t->fields == NULL) {
        return AVRO_PARSER_NOMEM();
    }
    for (int32_t i = 0; i < list->count; i++) {
        TRY(read_field(p, t, i, &list->items[i]));
    }
    return index_names(p, t, "field");
}

static enum err read_enum(struct avro_parser *p, struct avro_type *t)
{
    const struct json_node *list;

    TRY(require(p, t->json, "symbols", JSON_KIND_ARRAY, &list));
    TRY(avro_names_init(&t->names, p->arena, list->count));
    for (int32_t i = 0; i < list->count; i++) {
        const struct json_node *symbol = &list->items[i];

        if (symbol->kind != JSON_KIND_STRING) {
            return INVALID(p, symbol, "a symbol must be a string, not %s",
                           json_tree_kind_name(symbol->kind));
        }
        TRY(check_name(p, symbol, "symbol", symbol->text));
        t->names.list[i] = symbol->text;
    }
    TRY(index_names(p, t, "symbol"));
    t->default_symbol = json_tree_string(json_tree_get(t->json, "default"));
    if (t->default_symbol.at != NULL && avro_names_find(&t->names, t->default_symbol) < 0) {
        return INVALID(p, t->json, "the default `%.*s` is not one of the symbols",
                       BYTES_ARG(avro_excerpt(t->default_symbol)));
    }
    return OK;
}

static enum err read_fixed(struct avro_parser *p, struct avro_type *t)
{
    const struct json_node *json;
    int64_t size;

    TRY(require(p, t->json, "size", JSON_KIND_NUMBER, &json));
    if (!json->is_integer || !json_tree_to_i64(json, &size) || size < 0 || size > FIXED_BYTES_MAX) {
        return INVALID(p, json, "\"size\" must be an integer from 0 to %d", FIXED_BYTES_MAX);
    }
    t->size = (int32_t)size;
    t->is_empty = size == 0;
    return OK;
}

/* Allocates a type. If `json` is not NULL, also adds the type to the parser's list. */
static enum err create_type(struct avro_parser *p, enum avro_kind kind,
                            const struct json_node *json, struct avro_type **out)
{
    struct avro_type *t = ARENA_NEW(p->arena, struct avro_type);

    if (t == NULL) {
        return AVRO_PARSER_NOMEM();
    }
    t->kind = kind;
    t->full_name = avro_kind_name(kind);
    t->is_empty = kind == AVRO_NULL;
    t->json = json;
    if (json != NULL) {
        *p->types_end = t;
        p->types_end = &t->next;
    }
    *out = t;
    return OK;
}

static enum err use_name(struct avro_parser *p, const struct json_node *json, struct bytes space,
                         struct avro_type **slot)
{
    enum avro_kind kind;

    if (avro_kind_of(json->text, &kind) && kind <= AVRO_STRING) {
        TRY(p->primitives[kind] == NULL ? create_type(p, kind, NULL, &p->primitives[kind]) : OK);
        *slot = p->primitives[kind];
        return OK;
    }
    struct avro_use *use = ARENA_NEW(p->arena, struct avro_use);

    if (use == NULL) {
        return AVRO_PARSER_NOMEM();
    }
    *use = (struct avro_use){slot, json->text, space, json, p->place, NULL};
    *p->uses_end = use;
    p->uses_end = &use->next;
    return OK;
}

static bool has_properties(enum avro_kind kind, const struct json_node *json)
{
    struct avro_type t = {.kind = kind};

    for (int32_t i = 0; i < json->count; i++) {
        if (avro_is_property(&t, json->members[i].name)) {
            return true;
        }
    }
    return false;
}

static enum err declare_object(struct avro_parser *p, const struct json_node *json,
                               struct bytes space, struct avro_type **slot)
{
    struct avro_place outer = p->place;
    enum avro_kind kind = AVRO_RECORD;
    const struct json_node *type;
    struct avro_type *t;

    TRY(require(p, json, "type", JSON_KIND_STRING, &type));

    bool is_error = bytes_equal(type->text, BYTES("error"));

    if ((!is_error && !avro_kind_of(type->text, &kind)) || kind == AVRO_UNION ||
        (kind <= AVRO_STRING && !has_properties(kind, json))) {
        return use_name(p, type, space, slot);
    }
    TRY(create_type(p, kind, json, &t));
    t->is_error = is_error;
    TRY(avro_is_named(t) ? read_name(p, t, space) : OK);
    if (kind == AVRO_RECORD) {
        TRY(read_record(p, t));
    } else if (kind == AVRO_ENUM) {
        TRY(read_enum(p, t));
    } else if (kind == AVRO_FIXED) {
        TRY(read_fixed(p, t));
    } else if (kind == AVRO_ARRAY || kind == AVRO_MAP) {
        TRY(declare_member(p, json, kind == AVRO_ARRAY ? "items" : "values", space, &t->element));
    }
    TRY(check_properties(p, t, json));
    avro_logical_recognize(t);
    p->place = outer;
    *slot = t;
    return OK;
}

static enum err declare_union(struct avro_parser *p, const struct json_node *json,
                              struct bytes space, struct avro_type **slot)
{
    struct avro_type *t;

    TRY(create_type(p, AVRO_UNION, json, &t));
    TRY(avro_names_init(&t->names, p->arena, json->count));
    TRY(avro_names_init(&t->short_names, p->arena, json->count));
    t->branches = ARENA_ARRAY(p->arena, struct avro_type *, json->count);
    if (t->branches == NULL) {
        return AVRO_PARSER_NOMEM();
    }
    for (int32_t i = 0; i < json->count; i++) {
        if (json->items[i].kind == JSON_KIND_ARRAY) {
            return INVALID(p, &json->items[i], "a union cannot contain another union");
        }
        TRY(avro_declare(p, &json->items[i], space, &t->branches[i]));
    }
    *slot = t;
    return OK;
}

enum err avro_declare(struct avro_parser *p, const struct json_node *json, struct bytes space,
                      struct avro_type **slot)
{
    if (json->kind == JSON_KIND_STRING) {
        return use_name(p, json, space, slot);
    }
    if (json->kind == JSON_KIND_OBJECT) {
        return declare_object(p, json, space, slot);
    }
    if (json->kind == JSON_KIND_ARRAY) {
        return declare_union(p, json, space, slot);
    }
    return INVALID(p, json, "a type must be a name in quotes, an object or an array, not %s",
                   json_tree_kind_name(json->kind));
}
