/* protocol/registry/avro/avro_print.c: prints a schema in each form.
 *
 * The stored form is, byte for byte, what Java's Schema.toString() prints, because GUIDs are hashes of it. So the order of the
 * attributes is fixed, and a named type is defined at its first use. The other forms are variations of it.
 */
#include "base/json/json_number.h"
#include "base/json/json_out.h"
#include "protocol/registry/avro/avro_schema.h"

#include <math.h>

enum { FLOAT_TEXT_BYTES_MAX = 64 };

struct printer {
    const struct avro_schema *schema;
    struct json_out *out;
    bool is_normalized, is_resolved, is_indented;
    bool *is_printed; /* indexed by avro_type.first_id */
    int32_t depth, indent;
};

static void add_json(struct printer *p, const struct json_node *json)
{
    struct json_tree_style style = {.numbers = JSON_NUMBERS_JAVA_DOUBLE,
                                    .sorts_names = p->is_normalized};

    if (p->out->err == OK) {
        p->out->err = json_tree_print(json, style, p->out->buf);
    }
}

static void begin_line(struct printer *p)
{
    if (p->is_indented && p->out->err == OK) {
        p->out->err = buf_add_format(p->out->buf, "\n%*s", 2 * p->indent, "");
    }
}

/* begin_list(), begin_item() and end_list() print an array that has one item per line in the indented form. */
static void begin_list(struct printer *p)
{
    json_out_text(p->out, "[");
    p->indent++;
}

static void begin_item(struct printer *p, int32_t position)
{
    json_out_text(p->out, position > 0 ? "," : "");
    begin_line(p);
}

static void end_list(struct printer *p, int32_t count)
{
    p->indent--;
    if (count > 0) {
        begin_line(p);
    }
    json_out_text(p->out, "]");
}

/* A name as it is written inside the namespace `space`. */
static struct bytes relative_name(struct bytes full_name, struct bytes space)
{
    struct bytes own_space = avro_namespace(full_name), name = avro_short_name(full_name);
    enum avro_kind kind;

    if (own_space.len == 0 || (bytes_equal(own_space, space) && !avro_kind_of(name, &kind))) {
        return name;
    }
    return full_name;
}

/* `t` is NULL for a field. */
static void add_aliases(struct printer *p, const struct avro_type *t,
                        const struct avro_names *aliases)
{
    if (aliases->count == 0) {
        return;
    }
    json_out_open(p->out, "aliases", '[');
    for (int32_t i = 0; i < aliases->count; i++) {
        const struct bytes *alias = p->is_normalized ? aliases->sorted[i] : &aliases->list[i];

        if (avro_names_find(aliases, *alias) != alias - aliases->list) {
            continue;
        }
        json_out_next(p->out);
        json_out_string(p->out,
                        t == NULL ? *alias : relative_name(*alias, avro_namespace(t->full_name)));
    }
    json_out_text(p->out, "]");
}

/* The normalized form puts the attributes of a valid logical type first. Returns how many of logicalType, precision and scale come first. */
static size_t count_leading(const struct printer *p, const struct avro_type *t)
{
    if (!p->is_normalized || t == NULL || t->logical == AVRO_LOGICAL_NONE) {
        return 0;
    }
    return t->logical != AVRO_LOGICAL_DECIMAL ? 1 : t->scale == 0 ? 2 : 3;
}

/* `t` is NULL for a field. */
static void add_properties(struct printer *p, const struct avro_type *t,
                           const struct json_node *json)
{
    static const char *const leading[] = {"logicalType", "precision", "scale"};
    size_t leading_count = count_leading(p, t);

    for (size_t i = 0; i < leading_count; i++) {
        json_out_key(p->out, leading[i]);
        add_json(p, json_tree_get(json, leading[i]));
    }
    for (int32_t i = 0; i < json->count; i++) {
        const struct json_member *m = p->is_normalized ? json->sorted[i] : &json->members[i];
        bool is_wanted = avro_is_property(t, m->name);

        for (size_t k = 0; k < leading_count; k++) {
            is_wanted = is_wanted && !bytes_equal(m->name, bytes_of(leading[k]));
        }
        if (is_wanted) {
            json_out_escaped_key(p->out, m->name);
            add_json(p, &m->value);
        }
    }
}

/* Prints the float that is nearest to a number, in Java's notation for doubles. */
static enum err add_as_float(struct buf *out, const struct json_node *json)
{
    float value = (float)json_tree_to_double(json);
    struct buf digits;

    if (!isfinite(value)) {
        return json_number_add_java_double(out, json->text);
    }
    buf_init(&digits, FLOAT_TEXT_BYTES_MAX);

    enum err e = json_text_add_float(&digits, value);

    e = e == OK ? json_number_add_java_double(out, buf_view(&digits)) : e;
    buf_deinit(&digits);
    return e;
}

static void add_normalized_default(struct printer *p, const struct avro_type *t,
                                   const struct json_node *json);

static void add_normalized_members(struct printer *p, const struct avro_type *t,
                                   const struct json_node *json)
{
    json_out_text(p->out, "{");
    for (int32_t i = 0; i < json->count; i++) {
        const struct json_member *m = json->sorted[i];
        int32_t position = t->kind == AVRO_RECORD ? avro_names_find(&t->names, m->name) : -1;

        json_out_escaped_key(p->out, m->name);
        if (t->kind == AVRO_MAP || position >= 0) {
            add_normalized_default(p, position >= 0 ? t->fields[position].type : t->element,
                                   &m->value);
        } else {
            add_json(p, &m->value);
        }
    }
    json_out_text(p->out, "}");
}

/* Numbers get the notation of their type. Confluent takes a union's first branch for that. */
static void add_normalized_default(struct printer *p, const struct avro_type *t,
                                   const struct json_node *json)
{
    t = t->kind == AVRO_UNION && t->names.count > 0 ? t->branches[0] : t;
    if (p->out->err != OK) {
        return;
    }
    if (json->kind == JSON_KIND_NUMBER && t->kind == AVRO_FLOAT) {
        p->out->err = add_as_float(p->out->buf, json);
    } else if (json->kind == JSON_KIND_NUMBER && t->kind == AVRO_DOUBLE) {
        p->out->err = json_number_add_java_double(p->out->buf, json->text);
    } else if (json->kind == JSON_KIND_OBJECT && (t->kind == AVRO_RECORD || t->kind == AVRO_MAP)) {
        add_normalized_members(p, t, json);
    } else if (json->kind == JSON_KIND_ARRAY && t->kind == AVRO_ARRAY) {
        json_out_text(p->out, "[");
        for (int32_t i = 0; i < json->count; i++) {
            json_out_next(p->out);
            add_normalized_default(p, t->element, &json->items[i]);
        }
        json_out_text(p->out, "]");
    } else {
        add_json(p, json);
    }
}

static void add_type(struct printer *p, const struct avro_type *t, struct bytes space);

static void add_field(struct printer *p, const struct avro_type *t, int32_t position)
{
    const struct avro_field *f = &t->fields[position];
    struct bytes doc = json_tree_string(json_tree_get(f->json, "doc"));

    json_out_text(p->out, "{");
    json_out_string_member(p->out, "name", t->names.list[position]);
    json_out_key(p->out, "type");
    add_type(p, f->type, avro_namespace(t->full_name));
    if (doc.at != NULL) {
        json_out_string_member(p->out, "doc", doc);
    }
    if (f->default_value != NULL) {
        json_out_key(p->out, "default");
        if (p->is_normalized) {
            add_normalized_default(p, f->type, f->default_value);
        } else {
            add_json(p, f->default_value);
        }
    }
    if (f->order != AVRO_ASCENDING) {
        json_out_string_member(p->out, "order", avro_order_name(f->order));
    }
    add_aliases(p, NULL, &f->aliases);
    add_properties(p, NULL, f->json);
    json_out_text(p->out, "}");
}

static void add_named_attributes(struct printer *p, const struct avro_type *t, struct bytes space)
{
    struct bytes own_space = avro_namespace(t->full_name);
    struct bytes doc = json_tree_string(json_tree_get(t->json, "doc"));

    json_out_string_member(p->out, "name", avro_short_name(t->full_name));
    if (!bytes_equal(own_space, space)) {
        json_out_string_member(p->out, "namespace", own_space);
    }
    if (doc.at != NULL && (doc.len > 0 || !p->is_normalized)) {
        json_out_string_member(p->out, "doc", doc);
    }
    if (t->kind == AVRO_FIXED) {
        json_out_key(p->out, "size");
        add_json(p, json_tree_get(t->json, "size"));
        return;
    }
    json_out_key(p->out, t->kind == AVRO_RECORD ? "fields" : "symbols");
    begin_list(p);
    for (int32_t i = 0; i < t->names.count && p->out->err == OK; i++) {
        begin_item(p, i);
        if (t->kind == AVRO_RECORD) {
            add_field(p, t, i);
        } else {
            json_out_string(p->out, t->names.list[i]);
        }
    }
    end_list(p, t->names.count);
    if (t->kind == AVRO_ENUM && t->default_symbol.at != NULL) {
        json_out_string_member(p->out, "default", t->default_symbol);
    }
}

static void add_union(struct printer *p, const struct avro_type *t, struct bytes space)
{
    if (t == p->schema->root) {
        begin_list(p);
        for (int32_t i = 0; i < t->names.count; i++) {
            begin_item(p, i);
            add_type(p, t->branches[i], space);
        }
        end_list(p, t->names.count);
        return;
    }
    json_out_text(p->out, "[");
    for (int32_t i = 0; i < t->names.count; i++) {
        json_out_next(p->out);
        add_type(p, t->branches[i], space);
    }
    json_out_text(p->out, "]");
}

static void add_definition(struct printer *p, const struct avro_type *t, struct bytes space)
{
    json_out_text(p->out, "{");
    json_out_string_member(p->out, "type",
                           t->is_error && !p->is_normalized ? BYTES("error")
                                                            : avro_kind_name(t->kind));
    if (avro_is_named(t)) {
        p->is_printed[t->first_id] = true;
        add_named_attributes(p, t, space);
    } else if (t->kind == AVRO_ARRAY || t->kind == AVRO_MAP) {
        json_out_key(p->out, t->kind == AVRO_ARRAY ? "items" : "values");
        add_type(p, t->element, space);
    }
    add_properties(p, t, t->json);
    add_aliases(p, t, &t->aliases);
    json_out_text(p->out, "}");
}

static bool is_known(const struct printer *p, const struct avro_type *t)
{
    return avro_is_named(t) &&
           (p->is_printed[t->first_id] ||
            (!p->is_resolved && p->schema->definitions[t->first_id]->is_reference));
}

static void add_type(struct printer *p, const struct avro_type *t, struct bytes space)
{
    if (p->out->err != OK) {
        return;
    }
    if (t->json == NULL) {
        json_out_string(p->out, t->full_name);
    } else if (is_known(p, t)) {
        json_out_string(p->out, relative_name(t->full_name, space));
    } else if (t->kind == AVRO_UNION) {
        add_union(p, t, space);
    } else if (p->depth == AVRO_DEPTH_MAX) {
        p->out->err = fail(ERR_LIMIT, "with its references, the schema is nested more than %d deep",
                           AVRO_DEPTH_MAX);
    } else {
        p->depth++;
        add_definition(p, t, space);
        p->depth--;
    }
}

enum err avro_print(const struct schema *s, enum schema_form form, struct arena *scratch,
                    struct buf *out)
{
    const struct avro_schema *schema = avro_schema_of(s);
    struct json_out json = {
        .buf = out, .style = JSON_TEXT_JACKSON, .is_spaced = form == SCHEMA_FORM_INDENTED};
    struct printer p = {.schema = schema,
                        .out = &json,
                        .is_normalized = form == SCHEMA_FORM_NORMALIZED,
                        .is_resolved = form == SCHEMA_FORM_RESOLVED,
                        .is_indented = form == SCHEMA_FORM_INDENTED,
                        .is_printed = ARENA_ARRAY(scratch, bool, schema->defined.count)};

    if (p.is_printed == NULL) {
        return fail(ERR_NOMEM, "no memory to print the schema");
    }
    add_type(&p, schema->root, BYTES(""));
    return json.err;
}
