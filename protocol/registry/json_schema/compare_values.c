/* protocol/registry/json_schema/compare_values.c: compares the keywords that have no subschemas.
 *
 * Each keyword is compared only with itself, as in Confluent: replacing `maximum` by a larger `exclusiveMaximum` is incompatible.
 */
#include "base/json/json_number.h"
#include "protocol/registry/json_schema/comparer.h"

static const struct bound {
    enum keyword keyword;
    int looser; /* 1 if a larger value allows more, else -1 */
    const char *added, *tightened;
} bounds[] = {
    {KEYWORD_MAXIMUM, 1, "MAXIMUM_ADDED", "MAXIMUM_DECREASED"},
    {KEYWORD_MINIMUM, -1, "MINIMUM_ADDED", "MINIMUM_INCREASED"},
    {KEYWORD_EXCLUSIVE_MAXIMUM, 1, "EXCLUSIVE_MAXIMUM_ADDED", "EXCLUSIVE_MAXIMUM_DECREASED"},
    {KEYWORD_EXCLUSIVE_MINIMUM, -1, "EXCLUSIVE_MINIMUM_ADDED", "EXCLUSIVE_MINIMUM_INCREASED"},
    {KEYWORD_MAX_LENGTH, 1, "MAX_LENGTH_ADDED", "MAX_LENGTH_DECREASED"},
    {KEYWORD_MIN_LENGTH, -1, "MIN_LENGTH_ADDED", "MIN_LENGTH_INCREASED"},
    {KEYWORD_MAX_ITEMS, 1, "MAX_ITEMS_ADDED", "MAX_ITEMS_DECREASED"},
    {KEYWORD_MIN_ITEMS, -1, "MIN_ITEMS_ADDED", "MIN_ITEMS_INCREASED"},
    {KEYWORD_MAX_CONTAINS, 1, "MAX_CONTAINS_ADDED", "MAX_CONTAINS_DECREASED"},
    {KEYWORD_MIN_CONTAINS, -1, "MIN_CONTAINS_ADDED", "MIN_CONTAINS_INCREASED"},
    {KEYWORD_MAX_PROPERTIES, 1, "MAX_PROPERTIES_ADDED", "MAX_PROPERTIES_DECREASED"},
    {KEYWORD_MIN_PROPERTIES, -1, "MIN_PROPERTIES_ADDED", "MIN_PROPERTIES_INCREASED"},
};

/* The keyword's number or string; null if it has no effect. */
static struct bytes operand_of(const struct shape *shape, enum keyword keyword)
{
    const struct subschema *s = shape->source;
    const struct rule *rule = json_schema_rule(s, keyword);

    if (keyword == KEYWORD_MIN_CONTAINS || keyword == KEYWORD_MAX_CONTAINS) {
        if (json_schema_rule(s, KEYWORD_CONTAINS) == NULL || s->resource->draft <= DRAFT_7) {
            return BYTES_NULL;
        }
        if (rule == NULL && keyword == KEYWORD_MIN_CONTAINS) {
            return BYTES("1");
        }
    }
    return rule == NULL || rule->value->kind == JSON_KIND_BOOLEAN ? BYTES_NULL : rule->value->text;
}

static bool report_operand(struct comparer *k, const struct sides *at, enum keyword keyword,
                           const char *kind)
{
    const struct schema_path path = {at->path, json_schema_keyword(keyword)->name, BYTES_NULL};
    struct bytes writer = operand_of(at->writer, keyword), reader = operand_of(at->reader, keyword);

    return comparer_report(
        k, kind, &path, "has %s %.*s in %s and %.*s in %s, so %s may reject it", path.keyword,
        BYTES_ARG(json_schema_excerpt(reader)), k->reader,
        BYTES_ARG(writer.at == NULL ? BYTES("none") : json_schema_excerpt(writer)), k->writer,
        k->reader);
}

static bool spend_on(struct comparer *k, struct bytes a, struct bytes b)
{
    return comparer_continues(k, true, (int64_t)(a.len + b.len) / JSON_SCHEMA_STEP_BYTES);
}

bool compare_bounds(struct comparer *k, const struct sides *at)
{
    bool ok = true;

    for (const struct bound *b = bounds; b < bounds + COUNT_OF(bounds); b++) {
        struct bytes reader = operand_of(at->reader, b->keyword);

        if (reader.at == NULL ||
            json_schema_keyword(b->keyword)->applies_to != 1U << at->reader->kind) {
            continue;
        }
        struct bytes writer = operand_of(at->writer, b->keyword);
        if (writer.at == NULL) {
            ok = report_operand(k, at, b->keyword, b->added);
        } else if (spend_on(k, writer, reader) &&
                   json_number_compare(reader, writer) * b->looser < 0) {
            ok = report_operand(k, at, b->keyword, b->tightened);
        }
    }
    return ok;
}

static bool is_multiple(struct bytes value, struct bytes divisor)
{
    return json_number_can_divide(divisor) ? json_number_is_multiple(value, divisor)
                                           : json_number_compare(value, divisor) == 0;
}

bool compare_numbers(struct comparer *k, const struct sides *at)
{
    struct bytes writer = operand_of(at->writer, KEYWORD_MULTIPLE_OF);
    struct bytes reader = operand_of(at->reader, KEYWORD_MULTIPLE_OF);
    bool ok = compare_bounds(k, at);

    if (reader.at != NULL && writer.at == NULL) {
        ok = report_operand(k, at, KEYWORD_MULTIPLE_OF, "MULTIPLE_OF_ADDED");
    } else if (reader.at != NULL && spend_on(k, writer, reader) && !is_multiple(writer, reader)) {
        ok = report_operand(k, at, KEYWORD_MULTIPLE_OF,
                            is_multiple(reader, writer) ? "MULTIPLE_OF_EXPANDED"
                                                        : "MULTIPLE_OF_CHANGED");
    }
    if (at->reader->is_integer && !at->writer->is_integer) {
        ok = comparer_report(k, "TYPE_NARROWED", at->path,
                             "is any number in %s, but an integer in %s", k->writer, k->reader);
    }
    return ok;
}

bool compare_strings(struct comparer *k, const struct sides *at)
{
    struct bytes writer = operand_of(at->writer, KEYWORD_PATTERN);
    struct bytes reader = operand_of(at->reader, KEYWORD_PATTERN);
    bool ok = compare_bounds(k, at);

    if (reader.at != NULL && writer.at == NULL) {
        return report_operand(k, at, KEYWORD_PATTERN, "PATTERN_ADDED");
    }
    if (reader.at != NULL && spend_on(k, writer, reader) && !bytes_equal(writer, reader)) {
        return report_operand(k, at, KEYWORD_PATTERN, "PATTERN_CHANGED");
    }
    return ok;
}

/* The first value of `from` that `in` does not list; NULL if there is none. */
static const struct json_node *first_missing(struct comparer *k, const struct rule *from,
                                             const struct rule *in)
{
    for (int32_t i = 0; i < from->sorted_count; i++) {
        if (!comparer_continues(k, true, json_schema_weight(from->sorted[i])) ||
            !json_schema_lists(in, from->sorted[i])) {
            return from->sorted[i];
        }
    }
    return NULL;
}

bool compare_listed(struct comparer *k, const struct sides *at)
{
    enum { VALUE_BYTES_MAX = 256 };
    const struct rule *writer = at->writer->rule, *reader = at->reader->rule;
    const struct schema_path path = {at->path, json_schema_keyword(writer->keyword)->name,
                                     BYTES_NULL};
    const struct json_node *missing = first_missing(k, writer, reader);
    struct buf text;

    if (missing == NULL || k->trials > 0) {
        return missing == NULL;
    }
    bool is_subset = writer->keyword == KEYWORD_ENUM && first_missing(k, reader, writer) == NULL;

    buf_init(&text, VALUE_BYTES_MAX);
    bool is_printed = json_tree_print(missing, (struct json_tree_style){0}, &text) == OK;
    (void)comparer_report(k, is_subset ? "ENUM_ARRAY_NARROWED" : "ENUM_ARRAY_CHANGED", &path,
                          "can be %.*s in %s, but not in %s",
                          BYTES_ARG(is_printed ? buf_view(&text) : BYTES("a certain long value")),
                          k->writer, k->reader);
    buf_deinit(&text);
    return false;
}
