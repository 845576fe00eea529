/* protocol/registry/json_schema/compare_containers.c: compares the properties of objects and the items of arrays.
 *
 * What matters for a property or item that only one side declares is the other side's content model. An open model allows anything
 * there, a closed one nothing, and a partially open one what a subschema allows.
 */
#include "protocol/registry/json_schema/comparer.h"

#include <stdio.h>

/* The keywords for what a subschema does not declare. Both may be NULL. */
struct remainder {
    const struct subschema *additional, *unevaluated;
};

/* What differs between objects and arrays. */
struct container {
    const char *elements, *additional, *unevaluated;
    const char *additional_removed, *additional_narrowed;
    const char *unevaluated_removed, *unevaluated_narrowed;
    const char *removed_from_closed, *removed_not_covered, *added_not_covered;
    bool can_be_lenient;
};

static const struct container objects = {
    .elements = "properties",
    .additional = "additionalProperties",
    .unevaluated = "unevaluatedProperties",
    .additional_removed = "ADDITIONAL_PROPERTIES_REMOVED",
    .additional_narrowed = "ADDITIONAL_PROPERTIES_NARROWED",
    .unevaluated_removed = "UNEVALUATED_PROPERTIES_REMOVED",
    .unevaluated_narrowed = "UNEVALUATED_PROPERTIES_NARROWED",
    .removed_from_closed = "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
    .removed_not_covered = "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
    .added_not_covered = "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
    .can_be_lenient = true};

static const struct container arrays = {
    .elements = "items",
    .additional = "additionalItems",
    .unevaluated = "unevaluatedItems",
    .additional_removed = "ADDITIONAL_ITEMS_REMOVED",
    .additional_narrowed = "ADDITIONAL_ITEMS_NARROWED",
    .unevaluated_removed = "UNEVALUATED_ITEMS_REMOVED",
    .unevaluated_narrowed = "UNEVALUATED_ITEMS_NARROWED",
    .removed_from_closed = "ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL",
    .removed_not_covered = "ITEM_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL",
    .added_not_covered = "ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL"};

/* How one side treats a property or item that it does not declare. */
struct content_model {
    bool is_open;
    const struct subschema *cover; /* set only if the content model is partially open */
};

static const struct container *container_of(const struct sides *at)
{
    return at->writer->kind == SHAPE_OBJECT ? &objects : &arrays;
}

static bool is_lenient(const struct comparer *k, const struct sides *at)
{
    return k->result->is_lenient && container_of(at)->can_be_lenient;
}

static bool is_anything(struct comparer *k, const struct subschema *s)
{
    const struct shape *shape = shape_of(&k->shapes, s);

    return shape != NULL && shape->kind == SHAPE_ANYTHING;
}

/* From 2019-09 on, Confluent reads a boolean `items` as additionalItems. */
static bool is_boolean_items(const struct subschema *items)
{
    return items != NULL && items->json->kind == JSON_KIND_BOOLEAN &&
           items->resource->draft > DRAFT_7;
}

static struct remainder remainder_of(const struct shape *shape)
{
    const struct subschema *s = shape->source, *items = json_schema_child(s, KEYWORD_ITEMS);
    struct remainder r = {json_schema_child(s, KEYWORD_ADDITIONAL_PROPERTIES),
                          json_schema_child(s, KEYWORD_UNEVALUATED_PROPERTIES)};

    if (shape->kind == SHAPE_ARRAY) {
        r.additional =
            is_boolean_items(items) ? items : json_schema_child(s, KEYWORD_ADDITIONAL_ITEMS);
        r.unevaluated = json_schema_child(s, KEYWORD_UNEVALUATED_ITEMS);
    }
    r.additional = r.additional != NULL && r.additional->json->is_true ? NULL : r.additional;
    return r;
}

static struct content_model content_model_of(struct comparer *k, const struct shape *shape,
                                             struct bytes name)
{
    const struct rule *patterns = json_schema_rule(shape->source, KEYWORD_PATTERN_PROPERTIES);
    int32_t count = patterns != NULL && shape->kind == SHAPE_OBJECT ? patterns->value->count : 0;
    struct remainder r = remainder_of(shape);
    bool found = false;

    for (int32_t i = 0; i < count && comparer_continues(k, true, 1); i++) {
        if (patterns->patterns[i] != NULL) {
            k->err = schema_pattern_search(patterns->patterns[i], name, &k->search, &found);
        }
        if (found) {
            return (struct content_model){.cover = patterns->children[i]};
        }
    }
    if (r.additional == NULL && (r.unevaluated == NULL || is_anything(k, r.unevaluated))) {
        return (struct content_model){.is_open = count == 0};
    }
    const struct subschema *cover = r.additional != NULL ? r.additional : r.unevaluated;
    return (struct content_model){.cover = json_schema_is_false(cover) ? NULL : cover};
}

/* Checks a property or item that only the writer declares. */
static bool compare_removed(struct comparer *k, const struct sides *at,
                            const struct subschema *declared, const struct schema_path *path)
{
    const struct container *c = container_of(at);
    struct content_model model = content_model_of(k, at->reader, path->name);

    if (model.cover == NULL) {
        return model.is_open || json_schema_is_false(declared) || is_lenient(k, at) ||
               comparer_report(k, c->removed_from_closed, path,
                               "is declared only in %s, and %s does not accept undeclared %s",
                               k->writer, k->reader, c->elements);
    }
    if (compare_subschemas(k, declared, model.cover, path)) {
        return true;
    }
    return !is_lenient(k, at) &&
           comparer_report(k, c->removed_not_covered, path,
                           "is declared only in %s, and the rule for undeclared %s in %s rejects "
                           "some of its values",
                           k->writer, c->elements, k->reader);
}

/* Checks a property or item that only the reader declares. The writer's content model is not open. */
static bool compare_added(struct comparer *k, const struct sides *at, struct content_model model,
                          const struct subschema *declared, const struct schema_path *path)
{
    const struct container *c = container_of(at);

    if (model.cover == NULL || compare_subschemas(k, model.cover, declared, path)) {
        return true;
    }
    return !is_lenient(k, at) &&
           comparer_report(k, c->added_not_covered, path,
                           "is declared only in %s, and rejects values that the rule for "
                           "undeclared %s in %s allows",
                           k->reader, c->elements, k->writer);
}

static bool report_remainder(struct comparer *k, const struct sides *at,
                             const struct schema_path *path, const char *kind, bool is_closed)
{
    return is_lenient(k, at) ||
           comparer_report(k, kind, path, "may have undeclared %s in %s, but `%s` %s them in %s",
                           container_of(at)->elements, k->writer, path->keyword,
                           is_closed ? "forbids" : "restricts", k->reader);
}

/* Compares the `additional` or the `unevaluated` keyword of both sides. */
static bool compare_remainder(struct comparer *k, const struct sides *at, bool is_additional)
{
    const struct container *c = container_of(at);
    const struct schema_path path = {at->path, is_additional ? c->additional : c->unevaluated,
                                     BYTES_NULL};
    const struct remainder w = remainder_of(at->writer), r = remainder_of(at->reader);
    const struct subschema *writer = is_additional ? w.additional : w.unevaluated;
    const struct subschema *reader = is_additional ? r.additional : r.unevaluated;

    if (reader == NULL || (writer != NULL && json_schema_is_false(writer))) {
        return true;
    }
    if (json_schema_is_false(reader)) {
        return report_remainder(
            k, at, &path, is_additional ? c->additional_removed : c->unevaluated_removed, true);
    }
    if (writer == NULL || (!is_additional && is_anything(k, writer) && !is_anything(k, reader))) {
        return report_remainder(
            k, at, &path, is_additional ? c->additional_narrowed : c->unevaluated_narrowed, false);
    }
    return compare_subschemas(k, writer, reader, &path);
}

/* ---- objects ---- */

static int32_t count_of(const struct rule *rule)
{
    return rule == NULL ? 0 : rule->value->count;
}

static int64_t steps_for(struct bytes name)
{
    return 1 + (int64_t)name.len / JSON_SCHEMA_STEP_BYTES;
}

static bool is_required(const struct shape *shape, struct bytes name)
{
    const struct json_node value = {.kind = JSON_KIND_STRING, .text = name};

    return json_schema_lists(json_schema_rule(shape->source, KEYWORD_REQUIRED), &value);
}

/* From 2019-09 on, Confluent does not count a default of null. */
static bool has_default(const struct subschema *s)
{
    const struct json_node *value = json_tree_get(s->json, "default");

    return value != NULL && (value->kind != JSON_KIND_NULL || s->resource->draft <= DRAFT_7);
}

static bool compare_added_property(struct comparer *k, const struct sides *at,
                                   const struct subschema *declared, const struct schema_path *path)
{
    struct content_model model = content_model_of(k, at->writer, path->name);
    bool required = is_required(at->reader, path->name);

    if (model.is_open && is_anything(k, declared)) {
        return true;
    }
    bool ok = model.is_open || compare_added(k, at, model, declared, path);
    if (required && !has_default(declared)) {
        return comparer_report(k,
                               model.is_open ? "REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL"
                                             : "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL",
                               path,
                               "is required without a default in %s, and %s does not declare it",
                               k->reader, k->writer);
    }
    if (!model.is_open || is_lenient(k, at)) {
        return ok;
    }
    return comparer_report(
        k,
        required ? "REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL"
                 : "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
        path,
        "is declared only in %s. Because %s allows undeclared properties, its "
        "records may have any value there. Use the LENIENT compatibility policy, "
        "or set additionalProperties to false from the first version on",
        k->reader, k->writer);
}

static bool compare_property(struct comparer *k, const struct sides *at,
                             const struct subschema *reader, struct bytes name)
{
    const struct subschema *writer =
        json_schema_member(json_schema_rule(at->writer->source, KEYWORD_PROPERTIES), name);
    struct schema_path path = {at->path, "properties", name};

    if (writer == NULL) {
        return compare_added_property(k, at, reader, &path);
    }
    bool ok = compare_subschemas(k, writer, reader, &path);
    if (is_required(at->reader, name) && !is_required(at->writer, name) && !has_default(reader)) {
        path.keyword = "required";
        return comparer_report(k, "REQUIRED_ATTRIBUTE_ADDED", &path,
                               "is required without a default in %s, but optional in %s", k->reader,
                               k->writer);
    }
    return ok;
}

static bool compare_properties(struct comparer *k, const struct sides *at)
{
    const struct rule *writer = json_schema_rule(at->writer->source, KEYWORD_PROPERTIES);
    const struct rule *reader = json_schema_rule(at->reader->source, KEYWORD_PROPERTIES);
    bool ok = true;

    for (int32_t i = 0; i < count_of(reader); i++) {
        struct bytes name = reader->value->members[i].name;

        if (!comparer_continues(k, ok, steps_for(name))) {
            return false;
        }
        ok &= compare_property(k, at, reader->children[i], name);
    }
    for (int32_t i = 0; i < count_of(writer); i++) {
        const struct schema_path path = {at->path, "properties", writer->value->members[i].name};

        if (!comparer_continues(k, ok, steps_for(path.name))) {
            return false;
        }
        if (json_schema_member(reader, path.name) == NULL) {
            ok &= compare_removed(k, at, writer->children[i], &path);
        }
    }
    return ok;
}

/* The first name in `from` that is not in `in`, which may be NULL. Null if there is none. */
static struct bytes first_missing(struct comparer *k, const struct json_node *from,
                                  const struct json_node *in)
{
    for (int32_t i = 0; i < from->count; i++) {
        struct bytes name = from->items[i].text;
        bool found = false;

        /* Starting at the same index makes an unchanged list take linear time. */
        for (int32_t n = 0; in != NULL && n < in->count && !found; n++) {
            found = !comparer_continues(k, true, steps_for(name)) ||
                    bytes_equal(name, in->items[(i + n) % in->count].text);
        }
        if (!found || k->err != OK) {
            return name;
        }
    }
    return BYTES_NULL;
}

static bool compare_dependent_names(struct comparer *k, const struct json_node *writer,
                                    const struct json_node *reader, const struct schema_path *path)
{
    struct bytes missing = first_missing(k, reader, writer);
    const char *kind = "DEPENDENCY_ARRAY_ADDED";

    if (missing.at == NULL) {
        return true;
    }
    if (writer != NULL && writer->count > 0) {
        kind = first_missing(k, writer, reader).at == NULL ? "DEPENDENCY_ARRAY_EXTENDED"
                                                           : "DEPENDENCY_ARRAY_CHANGED";
    }
    return comparer_report(k, kind, path,
                           "must have `%.*s` whenever it has `%.*s` in %s, but not in %s",
                           BYTES_ARG(json_schema_excerpt(missing)),
                           BYTES_ARG(json_schema_excerpt(path->name)), k->reader, k->writer);
}

/* The keyword that holds dependent schemas, or lists of names, in the shape's draft. */
static const struct rule *dependencies_of(const struct shape *shape, bool of_schemas)
{
    enum keyword modern = of_schemas ? KEYWORD_DEPENDENT_SCHEMAS : KEYWORD_DEPENDENT_REQUIRED;

    return json_schema_rule(
        shape->source, shape->source->resource->draft > DRAFT_7 ? modern : KEYWORD_DEPENDENCIES);
}

static bool compare_dependencies(struct comparer *k, const struct sides *at, bool of_schemas)
{
    const struct rule *writer = dependencies_of(at->writer, of_schemas);
    const struct rule *reader = dependencies_of(at->reader, of_schemas);
    bool ok = true;

    for (int32_t i = 0; i < count_of(reader); i++) {
        const struct json_member *m = &reader->value->members[i];
        const struct schema_path path = {at->path, "dependencies", m->name};
        const struct subschema *schema = json_schema_member(writer, m->name);

        if (!comparer_continues(k, ok, steps_for(m->name))) {
            return false;
        }
        if (of_schemas != (reader->children[i] != NULL)) {
            continue;
        }
        if (!of_schemas) {
            const struct json_node *names =
                writer == NULL || schema != NULL ? NULL : json_tree_find(writer->value, m->name);
            ok &= compare_dependent_names(k, names, &m->value, &path);
        } else if (schema != NULL) {
            ok &= compare_subschemas(k, schema, reader->children[i], &path);
        } else {
            ok = comparer_report(
                k, "DEPENDENCY_SCHEMA_ADDED", &path,
                "must match a further schema whenever it has `%.*s` in %s, but not in %s",
                BYTES_ARG(json_schema_excerpt(m->name)), k->reader, k->writer);
        }
    }
    return ok;
}

static bool compare_remainders(struct comparer *k, const struct sides *at)
{
    bool ok = compare_remainder(k, at, true);

    ok &= compare_remainder(k, at, false);
    return compare_bounds(k, at) && ok;
}

bool compare_objects(struct comparer *k, const struct sides *at)
{
    bool ok = compare_properties(k, at);

    if (!comparer_continues(k, ok, 0)) {
        return false;
    }
    ok &= compare_dependencies(k, at, false);
    ok &= compare_dependencies(k, at, true);
    return compare_remainders(k, at) && ok;
}

/* ---- arrays ---- */

static const struct subschema *items_of(const struct shape *shape)
{
    const struct subschema *items = json_schema_child(shape->source, KEYWORD_ITEMS);

    return is_boolean_items(items) ? NULL : items;
}

static bool compare_items(struct comparer *k, const struct sides *at)
{
    const struct subschema *writer = items_of(at->writer), *reader = items_of(at->reader);
    const struct schema_path path = {at->path, "items", BYTES_NULL};

    if (reader != NULL && writer == NULL) {
        return comparer_report(k, "SCHEMA_ADDED", &path,
                               "has a schema for all items in %s, but not in %s", k->reader,
                               k->writer);
    }
    return reader == NULL || compare_subschemas(k, writer, reader, &path);
}

static bool compare_position(struct comparer *k, const struct sides *at, int32_t i)
{
    const struct rule *writer = json_schema_rule(at->writer->source, KEYWORD_PREFIX_ITEMS);
    const struct rule *reader = json_schema_rule(at->reader->source, KEYWORD_PREFIX_ITEMS);
    const struct subschema *written = i < count_of(writer) ? writer->children[i] : NULL;
    const struct subschema *read = i < count_of(reader) ? reader->children[i] : NULL;
    char index[sizeof("-2147483648")];

    (void)snprintf(index, sizeof(index), "%d", i);
    const struct schema_path path = {at->path, "items", bytes_of(index)};
    if (written != NULL) {
        return read != NULL ? compare_subschemas(k, written, read, &path)
                            : compare_removed(k, at, written, &path);
    }
    struct content_model model = content_model_of(k, at->writer, path.name);
    if (!model.is_open) {
        return compare_added(k, at, model, read, &path);
    }
    return is_anything(k, read) ||
           comparer_report(
               k, "ITEM_ADDED_TO_OPEN_CONTENT_MODEL", &path,
               "is declared only in %s. Because %s allows undeclared items, its records "
               "may have any value there",
               k->reader, k->writer);
}

static bool needs_unique_items(const struct shape *shape)
{
    const struct rule *rule = json_schema_rule(shape->source, KEYWORD_UNIQUE_ITEMS);

    return rule != NULL && rule->value->is_true;
}

bool compare_arrays(struct comparer *k, const struct sides *at)
{
    int32_t positions = MAX(count_of(json_schema_rule(at->writer->source, KEYWORD_PREFIX_ITEMS)),
                            count_of(json_schema_rule(at->reader->source, KEYWORD_PREFIX_ITEMS)));
    const struct schema_path path = {at->path, "uniqueItems", BYTES_NULL};
    bool ok = compare_items(k, at);

    for (int32_t i = 0; i < positions && comparer_continues(k, ok, 1); i++) {
        ok &= compare_position(k, at, i);
    }
    if (needs_unique_items(at->reader) && !needs_unique_items(at->writer)) {
        ok = comparer_report(k, "UNIQUE_ITEMS_ADDED", &path,
                             "may have equal items in %s, but not in %s", k->writer, k->reader);
    }
    return comparer_continues(k, ok, 0) && compare_remainders(k, at) && ok;
}
