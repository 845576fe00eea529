/* protocol/registry/json_schema/shape.c: sorts the keywords of a subschema into kinds.
 *
 * A facet is the keyword that stands for one kind. Parts are made only on demand, because references can form cycles.
 */
#include "protocol/registry/json_schema/shape.h"

#include <stdlib.h>

enum { REFERENCE_HOPS_MAX = 64 };

#define BIT(keyword) (UINT64_C(1) << (keyword))

/* The facet of the keywords for each type, when `type` does not name that type. */
static const enum keyword type_facets[] = {[JSON_KIND_NUMBER] = KEYWORD_MINIMUM,
                                           [JSON_KIND_STRING] = KEYWORD_MIN_LENGTH,
                                           [JSON_KIND_ARRAY] = KEYWORD_MIN_ITEMS,
                                           [JSON_KIND_OBJECT] = KEYWORD_MIN_PROPERTIES};

static enum keyword first_of(uint64_t facets)
{
    return (enum keyword)__builtin_ctzll(facets);
}

static uint64_t facets_of(const struct subschema *s)
{
    const struct rule *type = json_schema_rule(s, KEYWORD_TYPE);
    uint32_t types = type == NULL ? 0 : type->types;
    uint64_t facets = 0;

    types |= (types & 1U << TYPE_INTEGER) != 0 ? 1U << JSON_KIND_NUMBER : 0;
    for (uint64_t left = s->keywords; left != 0; left &= left - 1) {
        enum keyword keyword = first_of(left);
        uint32_t applies_to = json_schema_keyword(keyword)->applies_to;

        if (keyword == KEYWORD_FORMAT && s->resource->draft > DRAFT_7) {
            continue;
        }
        if (keyword == KEYWORD_THEN || keyword == KEYWORD_ELSE) {
            facets |= s->resource->draft > DRAFT_7 ? 0 : BIT(KEYWORD_IF);
        } else if (applies_to == TYPES_ALL) {
            facets |= BIT(keyword);
        } else if ((applies_to & ~types) != 0) {
            facets |= BIT(type_facets[__builtin_ctz(applies_to)]);
        }
    }
    return facets;
}

static struct shape *new_shape(struct shapes *shapes, const struct subschema *s,
                               enum shape_kind kind, const struct rule *rule)
{
    struct shape *shape = ARENA_NEW(shapes->arena, struct shape);

    if (shape != NULL) {
        *shape = (struct shape){.kind = kind, .source = s, .rule = rule};
    }
    return shape;
}

static struct shape *typed_shape(struct shapes *shapes, const struct subschema *s, int type)
{
    struct shape *shape =
        new_shape(shapes, s, type == TYPE_INTEGER ? SHAPE_NUMBER : (enum shape_kind)type, NULL);

    if (shape != NULL) {
        shape->is_integer = type == TYPE_INTEGER;
    }
    return shape;
}

/* A reference gets the kind SHAPE_UNRESOLVED: the callers follow those that have a target. */
static struct shape *facet_shape(struct shapes *shapes, const struct subschema *s,
                                 enum keyword facet)
{
    static const enum shape_kind kinds[KEYWORD_COUNT] = {[KEYWORD_TYPE] = SHAPE_ANY_OF,
                                                         [KEYWORD_CONST] = SHAPE_CONST,
                                                         [KEYWORD_ENUM] = SHAPE_ENUM,
                                                         [KEYWORD_MINIMUM] = SHAPE_NUMBER,
                                                         [KEYWORD_MIN_LENGTH] = SHAPE_STRING,
                                                         [KEYWORD_MIN_ITEMS] = SHAPE_ARRAY,
                                                         [KEYWORD_MIN_PROPERTIES] = SHAPE_OBJECT,
                                                         [KEYWORD_REF] = SHAPE_UNRESOLVED,
                                                         [KEYWORD_RECURSIVE_REF] = SHAPE_UNRESOLVED,
                                                         [KEYWORD_DYNAMIC_REF] = SHAPE_UNRESOLVED,
                                                         [KEYWORD_ALL_OF] = SHAPE_ALL_OF,
                                                         [KEYWORD_ANY_OF] = SHAPE_ANY_OF,
                                                         [KEYWORD_ONE_OF] = SHAPE_ONE_OF,
                                                         [KEYWORD_NOT] = SHAPE_NOT,
                                                         [KEYWORD_IF] = SHAPE_CONDITION};
    const struct rule *rule = json_schema_rule(s, facet);

    if (facet == KEYWORD_TYPE && rule != NULL && rule->value->kind == JSON_KIND_STRING &&
        rule->types != 0) {
        return typed_shape(shapes, s, __builtin_ctz(rule->types));
    }
    return new_shape(shapes, s, kinds[facet], rule);
}

/* The target, if the only facet is a reference that has one. */
static const struct subschema *target_of(const struct subschema *s, uint64_t facets)
{
    return __builtin_popcountll(facets) == 1 &&
                   json_schema_keyword(first_of(facets))->operand == OPERAND_REFERENCE
               ? json_schema_child(s, first_of(facets))
               : NULL;
}

static bool is_shape_of(const struct map_link *link, const void *source)
{
    return CONTAINER_OF(link, const struct shape, link)->source == source;
}

struct shape *shape_of(struct shapes *shapes, const struct subschema *s)
{
    uint64_t facets = facets_of(s);
    const struct subschema *target;
    struct shape *shape;

    for (int hops = 0; hops < REFERENCE_HOPS_MAX && (target = target_of(s, facets)) != NULL;
         hops++) {
        s = target;
        facets = facets_of(s);
    }
    uint64_t hash = map_hash_u64((uintptr_t)s, 0);
    struct map_link *link = map_find(&shapes->by_source, hash, is_shape_of, s);
    if (link != NULL) {
        return CONTAINER_OF(link, struct shape, link);
    }
    if (facets == 0) {
        shape =
            new_shape(shapes, s, json_schema_is_false(s) ? SHAPE_NOTHING : SHAPE_ANYTHING, NULL);
    } else if (__builtin_popcountll(facets) == 1 && target_of(s, facets) == NULL) {
        shape = facet_shape(shapes, s, first_of(facets));
    } else { /* also the rest of a long chain of references, as a combination of one part */
        shape = new_shape(shapes, s, SHAPE_ALL_OF, NULL);
    }
    if (shape != NULL) {
        map_add(&shapes->by_source, hash, &shape->link);
    }
    return shape;
}

static int by_json(const void *a, const void *b)
{
    return json_tree_compare((*(const struct subschema *const *)a)->json,
                             (*(const struct subschema *const *)b)->json);
}

static void expand_list(struct shapes *shapes, struct shape *shape)
{
    size_t count = (size_t)shape->rule->value->count;
    const struct subschema **sorted = ARENA_ARRAY(shapes->arena, const struct subschema *, count);

    if (sorted == NULL) {
        return;
    }
    memcpy(sorted, shape->rule->children, count * sizeof(const struct subschema *));
    qsort(sorted, count, sizeof(const struct subschema *), by_json);
    for (size_t i = 0; i < count; i++) {
        if (i == 0 || by_json(&sorted[i - 1], &sorted[i]) != 0) {
            shape->parts[shape->part_count++] = shape_of(shapes, sorted[i]);
        }
    }
}

bool shape_expand(struct shapes *shapes, struct shape *shape)
{
    const struct subschema *s = shape->source;
    const struct rule *rule = shape->rule;

    if (shape->parts != NULL) {
        return !shapes->arena->exhausted;
    }
    uint64_t facets = facets_of(s);
    shape->parts = ARENA_ARRAY(shapes->arena, struct shape *,
                               rule == NULL ? __builtin_popcountll(facets) : rule->value->count);
    if (shape->parts == NULL) {
        return false;
    }
    if (rule == NULL) {
        for (; facets != 0; facets &= facets - 1) {
            const struct subschema *target = target_of(s, BIT(first_of(facets)));

            shape->parts[shape->part_count++] = target != NULL
                                                    ? shape_of(shapes, target)
                                                    : facet_shape(shapes, s, first_of(facets));
        }
    } else if (rule->keyword == KEYWORD_TYPE) {
        for (uint32_t types = rule->types; types != 0; types &= types - 1) {
            shape->parts[shape->part_count++] = typed_shape(shapes, s, __builtin_ctz(types));
        }
    } else {
        expand_list(shapes, shape);
    }
    return !shapes->arena->exhausted;
}

const char *shape_name(const struct shape *shape)
{
    static const char *const names[] = {[SHAPE_ANYTHING] = "any value",
                                        [SHAPE_NOTHING] = "forbidden",
                                        [SHAPE_CONST] = "a constant",
                                        [SHAPE_ENUM] = "an enum",
                                        [SHAPE_NOT] = "a `not`",
                                        [SHAPE_CONDITION] = "an `if`",
                                        [SHAPE_UNRESOLVED] = "a reference to an unknown schema",
                                        [SHAPE_ALL_OF] = "an `allOf`",
                                        [SHAPE_ANY_OF] = "an `anyOf`",
                                        [SHAPE_ONE_OF] = "a `oneOf`"};

    if (shape->kind <= SHAPE_OBJECT) {
        return shape->is_integer ? "an integer" : json_tree_kind_name((enum json_kind)shape->kind);
    }
    if (shape->kind == SHAPE_ALL_OF && shape->rule == NULL) {
        return json_schema_rule(shape->source, KEYWORD_ENUM) != NULL
                   ? "an enum with a type"
                   : "a combination of constraints";
    }
    return shape->kind == SHAPE_ANY_OF && shape->rule->keyword == KEYWORD_TYPE ? "a list of types"
                                                                               : names[shape->kind];
}
