/* protocol/registry/json_schema/shape.h: a subschema as Confluent's comparison sees it.
 *
 * Confluent gives every subschema exactly one kind. One with keywords of several kinds, such as `type` and `enum`, counts as an allOf
 * of one part per kind, and a list of types counts as an anyOf. Its verdicts depend on this view, so the comparison uses it too.
 */
#pragma once

#include "base/hash_map.h"
#include "protocol/registry/json_schema/subschema.h"

enum shape_kind {
    SHAPE_NULL = JSON_KIND_NULL,
    SHAPE_BOOLEAN = JSON_KIND_BOOLEAN,
    SHAPE_NUMBER = JSON_KIND_NUMBER,
    SHAPE_STRING = JSON_KIND_STRING,
    SHAPE_ARRAY = JSON_KIND_ARRAY,
    SHAPE_OBJECT = JSON_KIND_OBJECT,
    SHAPE_ANYTHING,
    SHAPE_NOTHING,
    SHAPE_CONST,
    SHAPE_ENUM,
    SHAPE_NOT,
    SHAPE_CONDITION,
    SHAPE_UNRESOLVED, /* a reference without a target */
    SHAPE_ALL_OF,     /* from here on, shapes are combinations of parts */
    SHAPE_ANY_OF,
    SHAPE_ONE_OF,
};

struct shape {
    struct map_link link;
    enum shape_kind kind;
    const struct subschema *source;
    /* The keyword behind a combination or an unresolved reference; NULL in the allOf of a subschema's kinds. */
    const struct rule *rule;
    bool is_integer;
    struct shape **parts; /* set by shape_expand() */
    int32_t part_count;
};

/* The shapes made so far. Begin with only `arena` set, and call map_deinit() at the end. */
struct shapes {
    struct arena *arena;
    struct map by_source;
};

/* Follows references. A subschema always gets the same shape. NULL if the arena is exhausted. */
struct shape *shape_of(struct shapes *shapes, const struct subschema *s);
/* Makes the parts of a combination, without duplicates and in an order that does not depend on the schema's.
 * Returns false if the arena is exhausted. */
bool shape_expand(struct shapes *shapes, struct shape *shape);
/* For messages: "a string", "an enum". */
const char *shape_name(const struct shape *shape);
