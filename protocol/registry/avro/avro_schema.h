/* protocol/registry/avro/avro_schema.h: a parsed Avro schema, for the files of this folder.
 *
 * A schema is a graph of types, which may have cycles. It has its own copy of every type that its references define. Documentation,
 * defaults and properties stay in the JSON trees, so a schema points into the trees of its references.
 */
#pragma once

#include "base/json/json_tree.h"
#include "protocol/registry/avro/avro_names.h"
#include "protocol/registry/schema_format.h"

enum {
    /* the longest full name, field name, symbol or alias */
    AVRO_NAME_BYTES_MAX = 1024,
    /* the depth limit of a walk that follows names and references */
    AVRO_DEPTH_MAX = 4 * SCHEMA_NESTING_MAX,
};

enum avro_kind {
    AVRO_NULL,
    AVRO_BOOLEAN,
    AVRO_INT,
    AVRO_LONG,
    AVRO_FLOAT,
    AVRO_DOUBLE,
    AVRO_BYTES,
    AVRO_STRING, /* the last primitive kind */
    AVRO_ARRAY,
    AVRO_MAP,
    AVRO_UNION,
    AVRO_RECORD, /* the first named kind */
    AVRO_ENUM,
    AVRO_FIXED,
};

/* Logical types that have their own JSON notation, and AVRO_LOGICAL_OTHER for the remaining valid ones. */
enum avro_logical {
    AVRO_LOGICAL_NONE,
    AVRO_LOGICAL_OTHER,
    AVRO_LOGICAL_DECIMAL,
    AVRO_LOGICAL_FIXED_UUID,
    AVRO_LOGICAL_DATE, /* the first of the kinds of time */
    AVRO_LOGICAL_TIME,
    AVRO_LOGICAL_TIMESTAMP,
    AVRO_LOGICAL_LOCAL_TIMESTAMP,
};

enum avro_order { AVRO_ASCENDING, AVRO_DESCENDING, AVRO_IGNORE };

/* The state of a recursive check during parsing. */
enum avro_visit { AVRO_UNVISITED, AVRO_VISITING, AVRO_VISITED };

struct avro_field {
    struct avro_type *type;
    const struct json_node *json;
    /* NULL if there is none; may be invalid in a stored schema */
    const struct json_node *default_value;
    struct avro_names aliases; /* may have duplicates */
    enum avro_order order;
    enum avro_visit default_visit;
};

/* A field that takes space in a payload. */
struct avro_step {
    const struct avro_type *type;
    int32_t position;
};

struct avro_type {
    enum avro_kind kind;
    int32_t size;            /* size of a fixed type, in bytes */
    struct avro_names names; /* field names, symbols, or the full names of a union's branches */
    union {
        struct avro_type *element; /* element type of an array or map */
        struct {
            struct avro_field *fields;
            struct avro_step *steps;
            int32_t step_count;
        };
        struct {
            struct avro_type **branches;
            struct avro_names short_names;
            /* Bit k is set if several union branches are shown as enum json_kind k. */
            uint8_t shared_json_kinds;
        };
        struct bytes default_symbol; /* an enum's default; null if there is none */
    };
    bool is_empty;     /* values of this type take no bytes */
    bool is_error;     /* a record that is declared as "error" */
    bool is_reference; /* the top-level type of a reference; set on the first definition */
    enum avro_visit plan_visit;

    enum avro_logical logical;
    int32_t precision; /* a decimal's precision */
    int32_t scale;     /* digits after the point, of a decimal or of the seconds in a time */

    struct bytes full_name; /* the kind's name if the type is not named */
    /* Full names, which may have duplicates. An alias without a namespace begins with a dot if the type has one. */
    struct avro_names aliases;
    /* A name may have several equal definitions. `id` numbers all definitions, and `first_id` is that of the name's first. */
    int32_t id, first_id;
    const struct json_node *json; /* NULL for a primitive type without properties */
    struct avro_type *next;       /* in the order of parsing */
};

struct avro_schema {
    struct schema base;
    struct avro_type *root;
    struct avro_type **definitions; /* the definitions of the named types, indexed by id */
    struct avro_names defined;      /* the full names of `definitions` */

    const struct json_node *json;
    size_t text_bytes;
    const struct schema_reference *references;
    int32_t reference_count;
};

static inline const struct avro_schema *avro_schema_of(const struct schema *s)
{
    return CONTAINER_OF(s, const struct avro_schema, base);
}

static inline bool avro_is_named(const struct avro_type *t)
{
    return t->kind >= AVRO_RECORD;
}

/* "int", "record" and so on. */
struct bytes avro_kind_name(enum avro_kind kind);
/* Returns false if `name` is not the name of a kind. */
bool avro_kind_of(struct bytes name, enum avro_kind *out);
/* "ascending", "descending" or "ignore". */
struct bytes avro_order_name(enum avro_order order);
/* Is this member of a type's JSON object a property, that is, not one of Avro's own attributes? `t` is NULL for a field. */
bool avro_is_property(const struct avro_type *t, struct bytes name);
/* The JSON kind in which avro_to_json() normally shows the values of a type that is not a union. */
enum json_kind avro_json_kind(const struct avro_type *t);
/* The position of the branch with this full name, or with this short name if only one has it; else -1. */
int32_t avro_find_branch(const struct avro_type *t, struct bytes name);

/* The operations of struct schema_format. */
enum err avro_parse(struct arena *arena, const struct schema_source *source,
                    const struct schema **out);
enum err avro_print(const struct schema *s, enum schema_form form, struct arena *scratch,
                    struct buf *out);
enum err avro_compare(struct schema_comparison *result, struct arena *scratch);
enum err avro_validate(const struct schema *s, struct bytes payload, struct arena *scratch);
enum err avro_to_json(const struct schema *s, struct bytes payload, struct arena *scratch,
                      struct buf *out);
enum err avro_from_json(const struct schema *s, struct bytes message, struct bytes json,
                        struct arena *scratch, struct buf *out);
