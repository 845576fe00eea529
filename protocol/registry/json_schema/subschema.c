/* protocol/registry/json_schema/subschema.c: the table of keywords, and look-ups in a compiled subschema.
 *
 * `dependencies` is honoured in the drafts that replaced it, as their specifications permit.
 */
#include "protocol/registry/json_schema/subschema.h"

#include <stdlib.h>

enum {
    NUMBERS = 1 << JSON_KIND_NUMBER,
    STRINGS = 1 << JSON_KIND_STRING,
    ARRAYS = 1 << JSON_KIND_ARRAY,
    OBJECTS = 1 << JSON_KIND_OBJECT,
    EXCERPT_BYTES_MAX = 80,
};

static_assert(KEYWORD_COUNT <= 64, "a subschema has one bit per keyword");

#define ROW(keyword, name, operand, types, first) \
    [KEYWORD_##keyword] = {name, OPERAND_##operand, types, DRAFT_##first, DRAFT_2020}

static const struct keyword_info keywords[KEYWORD_COUNT] = {
    ROW(TYPE, "type", TYPES, TYPES_ALL, 4),
    ROW(CONST, "const", VALUE, TYPES_ALL, 6),
    ROW(ENUM, "enum", VALUES, TYPES_ALL, 4),
    ROW(MINIMUM, "minimum", NUMBER, NUMBERS, 4),
    ROW(MAXIMUM, "maximum", NUMBER, NUMBERS, 4),
    ROW(EXCLUSIVE_MINIMUM, "exclusiveMinimum", NUMBER, NUMBERS, 4),
    ROW(EXCLUSIVE_MAXIMUM, "exclusiveMaximum", NUMBER, NUMBERS, 4),
    ROW(MULTIPLE_OF, "multipleOf", DIVISOR, NUMBERS, 4),
    ROW(MIN_LENGTH, "minLength", COUNT, STRINGS, 4),
    ROW(MAX_LENGTH, "maxLength", COUNT, STRINGS, 4),
    ROW(PATTERN, "pattern", PATTERN, STRINGS, 4),
    ROW(FORMAT, "format", FORMAT, STRINGS, 4),
    ROW(MIN_ITEMS, "minItems", COUNT, ARRAYS, 4),
    ROW(MAX_ITEMS, "maxItems", COUNT, ARRAYS, 4),
    ROW(UNIQUE_ITEMS, "uniqueItems", BOOLEAN, ARRAYS, 4),
    ROW(PREFIX_ITEMS, "prefixItems", SCHEMA_LIST, ARRAYS, 2020),
    ROW(ITEMS, "items", SCHEMA, ARRAYS, 4),
    [KEYWORD_ADDITIONAL_ITEMS] = {"additionalItems", OPERAND_SCHEMA, ARRAYS, DRAFT_4, DRAFT_2019},
    ROW(CONTAINS, "contains", SCHEMA, ARRAYS, 6),
    ROW(MIN_CONTAINS, "minContains", COUNT, ARRAYS, 2019),
    ROW(MAX_CONTAINS, "maxContains", COUNT, ARRAYS, 2019),
    ROW(MIN_PROPERTIES, "minProperties", COUNT, OBJECTS, 4),
    ROW(MAX_PROPERTIES, "maxProperties", COUNT, OBJECTS, 4),
    ROW(PROPERTIES, "properties", SCHEMA_MAP, OBJECTS, 4),
    ROW(REQUIRED, "required", NAMES, OBJECTS, 4),
    ROW(PATTERN_PROPERTIES, "patternProperties", PATTERN_MAP, OBJECTS, 4),
    ROW(ADDITIONAL_PROPERTIES, "additionalProperties", SCHEMA, OBJECTS, 4),
    ROW(PROPERTY_NAMES, "propertyNames", SCHEMA, OBJECTS, 6),
    ROW(DEPENDENCIES, "dependencies", DEPENDENCIES, OBJECTS, 4),
    ROW(DEPENDENT_REQUIRED, "dependentRequired", DEPENDENCIES, OBJECTS, 2019),
    ROW(DEPENDENT_SCHEMAS, "dependentSchemas", SCHEMA_MAP, OBJECTS, 2019),
    ROW(REF, "$ref", REFERENCE, TYPES_ALL, 4),
    [KEYWORD_RECURSIVE_REF] = {"$recursiveRef", OPERAND_REFERENCE, TYPES_ALL, DRAFT_2019,
                               DRAFT_2019},
    ROW(DYNAMIC_REF, "$dynamicRef", REFERENCE, TYPES_ALL, 2020),
    ROW(ALL_OF, "allOf", SCHEMA_LIST, TYPES_ALL, 4),
    ROW(ANY_OF, "anyOf", SCHEMA_LIST, TYPES_ALL, 4),
    ROW(ONE_OF, "oneOf", SCHEMA_LIST, TYPES_ALL, 4),
    ROW(NOT, "not", SCHEMA, TYPES_ALL, 4),
    ROW(IF, "if", SCHEMA, TYPES_ALL, 7),
    ROW(THEN, "then", SCHEMA, TYPES_ALL, 7),
    ROW(ELSE, "else", SCHEMA, TYPES_ALL, 7),
    ROW(UNEVALUATED_ITEMS, "unevaluatedItems", SCHEMA, ARRAYS, 2019),
    ROW(UNEVALUATED_PROPERTIES, "unevaluatedProperties", SCHEMA, OBJECTS, 2019),
    ROW(DEFS, "$defs", SCHEMA_MAP, 0, 2019),
    /* The range of drafts is empty on purpose. As in Confluent, a definition is compiled only if a reference uses it. */
    [KEYWORD_DEFINITIONS] = {"definitions", OPERAND_SCHEMA_MAP, 0, DRAFT_2020, DRAFT_4},
    ROW(TITLE, "title", TEXT, 0, 4),
    ROW(DESCRIPTION, "description", TEXT, 0, 4),
};

const struct keyword_info *json_schema_keyword(enum keyword keyword)
{
    return &keywords[keyword];
}

enum keyword json_schema_keyword_named(struct bytes name)
{
    for (int k = 0; k < KEYWORD_COUNT && name.len > 0; k++) {
        if (keywords[k].name[0] == (char)name.at[0] &&
            bytes_equal(name, bytes_of(keywords[k].name))) {
            return (enum keyword)k;
        }
    }
    return KEYWORD_COUNT;
}

const char *json_schema_type_name(int type)
{
    static const char *const names[TYPE_COUNT] = {
        [JSON_KIND_NULL] = "null",     [JSON_KIND_BOOLEAN] = "boolean",
        [JSON_KIND_NUMBER] = "number", [JSON_KIND_STRING] = "string",
        [JSON_KIND_ARRAY] = "array",   [JSON_KIND_OBJECT] = "object",
        [TYPE_INTEGER] = "integer"};

    return names[type];
}

const struct subschema *json_schema_child(const struct subschema *s, enum keyword keyword)
{
    const struct rule *rule = json_schema_rule(s, keyword);

    return rule == NULL ? NULL : rule->children[0];
}

const struct subschema *json_schema_member(const struct rule *rule, struct bytes name)
{
    const struct json_node *value = rule == NULL ? NULL : json_tree_find(rule->value, name);

    if (value == NULL) {
        return NULL;
    }
    const struct json_member *member = CONTAINER_OF(value, const struct json_member, value);
    return rule->children[member - rule->value->members];
}

static int by_value(const void *a, const void *b)
{
    return json_tree_compare(*(const struct json_node *const *)a,
                             *(const struct json_node *const *)b);
}

bool json_schema_lists(const struct rule *rule, const struct json_node *value)
{
    return rule != NULL && bsearch(&value, rule->sorted, (size_t)rule->sorted_count,
                                   sizeof(const struct json_node *), by_value) != NULL;
}

bool json_schema_is_false(const struct subschema *s)
{
    return s->json->kind == JSON_KIND_BOOLEAN && !s->json->is_true;
}

void json_schema_sort(const struct json_node **values, int32_t count)
{
    qsort(values, (size_t)count, sizeof(const struct json_node *), by_value);
}

int64_t json_schema_weight(const struct json_node *value)
{
    bool has_text = value->kind == JSON_KIND_NUMBER || value->kind == JSON_KIND_STRING;
    int64_t weight = 1 + (has_text ? (int64_t)value->text.len / JSON_SCHEMA_STEP_BYTES : 0);

    for (int32_t i = 0; i < value->count; i++) {
        if (value->kind == JSON_KIND_ARRAY) {
            weight += json_schema_weight(&value->items[i]);
        } else {
            weight += json_schema_weight(&value->members[i].value) +
                      (int64_t)value->members[i].name.len / JSON_SCHEMA_STEP_BYTES;
        }
    }
    return weight;
}

struct bytes json_schema_excerpt(struct bytes text)
{
    size_t len = MIN(text.len, (size_t)EXCERPT_BYTES_MAX);

    while (len > 0 && len < text.len && (text.at[len] & 0xc0) == 0x80) {
        len--;
    }
    return (struct bytes){text.at, len};
}
