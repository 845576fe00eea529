/* protocol/registry/json_schema/resolver.h: finds the target of a `$ref` in a schema and the schemas that it references.
 *
 * A resolver exists only while one schema is compiled. The resources that it creates are in the schema's arena.
 */
#pragma once

#include "base/array.h"
#include "base/hash_map.h"
#include "protocol/registry/json_schema/subschema.h"

/* A value in a document that is, or may become, a subschema. */
struct schema_place {
    struct map_link link;
    const struct json_node *json;
    struct schema_resource *resource; /* the innermost resource that contains the value */
    struct subschema *subschema;      /* set by the compiler */
    struct schema_place *next;        /* next place in the compiler's queue */
};

/* A URI or an anchor by which a place can be reached. */
struct resolver_name {
    /* For an anchor, the resource's number; for a URI, the document's number, negated. */
    int32_t scope;
    int32_t order; /* the order in which the names were added */
    struct bytes text;
    struct schema_place *place;
};

struct resolver {
    struct arena *arena;
    struct arena temporary;
    struct map places;                    /* by the address of the value */
    ARRAY_OF(struct resolver_name) names; /* URIs and anchors, sorted */
    int32_t resource_count;
};

/* Indexes the ids and anchors of the schema and of all that it references, directly or not. Can fail with
 * ERR_LIMIT or ERR_NOMEM. Call resolver_deinit() whatever the result. */
enum err resolver_init(struct resolver *r, struct arena *arena, const struct json_schema *schema);
void resolver_deinit(struct resolver *r);

/* The place of a value. If it has none yet, it gets one in `resource`. NULL if memory is exhausted. */
struct schema_place *resolver_place(struct resolver *r, const struct json_node *json,
                                    struct schema_resource *resource);
/* Sets *out to the target, or to NULL if there is none. Can fail with ERR_LIMIT or ERR_NOMEM. */
enum err resolver_find(struct resolver *r, const struct schema_resource *from,
                       struct bytes reference, struct schema_place **out);
/* True if the URI names one of the specification's own schemas. */
bool resolver_is_meta_schema(struct bytes uri);
