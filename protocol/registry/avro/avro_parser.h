/* protocol/registry/avro/avro_parser.h: the state and the phases of avro_parse(). */
#pragma once

#include "protocol/registry/avro/avro_schema.h"

/* Where the parser is, for error messages. Each part may be null. */
struct avro_place {
    struct bytes reference; /* the name of the reference whose text this is */
    struct bytes type, field;
};

/* A type that is used by name. It may be defined later in the text. */
struct avro_use {
    struct avro_type **slot;
    struct bytes name, space; /* the name as written, and the enclosing namespace */
    const struct json_node *json;
    struct avro_place place;
    struct avro_use *next;
};

struct avro_parser {
    struct arena *arena;
    struct avro_schema *schema;
    bool is_strict; /* the current text is that of a new schema */
    struct avro_place place;
    struct avro_type *primitives[AVRO_STRING + 1]; /* shared by all uses without properties */
    struct avro_type *types, **types_end;          /* all other types */
    struct avro_use *uses, **uses_end;
    int32_t definition_count;
    int32_t first_own_id; /* definitions with lower ids come from references */
};

/* Sets the error's reason: the line of `json`, the place, and the text. */
void avro_parser_explain(const struct avro_parser *p, enum err e, const struct json_node *json,
                         const char *format, ...) PRINTF_LIKE(4, 5) COLD;
/* avro_parser_explain() as an expression whose value is `e`. */
#define AVRO_PARSER_FAIL(p, e, json, ...) (avro_parser_explain((p), (e), (json), __VA_ARGS__), (e))
#define AVRO_PARSER_NOMEM()               fail(ERR_NOMEM, "no memory for the schema")

/* avro_declare.c: creates the types of a JSON value. A slot that names a type stays NULL until avro_link(). */
enum err avro_declare(struct avro_parser *p, const struct json_node *json, struct bytes space,
                      struct avro_type **slot);
/* avro_link.c: resolves names, indexes unions, and checks repeated definitions. */
enum err avro_link(struct avro_parser *p);
/* avro_link.c: checks that the stored form of the linked schema can be parsed again. */
enum err avro_check_printable(struct avro_parser *p);
/* avro_default.c: Java also reads the default of a float or double field from a string. Replaces it with the number. */
enum err avro_convert_default(struct avro_parser *p, struct avro_field *f);
/* avro_default.c: checks the defaults in the schema's own text. */
enum err avro_check_defaults(struct avro_parser *p);
/* avro_validate.c: sets `steps` and `is_empty` of a record, and of the records in its fields. */
enum err avro_plan_record(struct arena *arena, struct avro_type *record, int32_t depth);
