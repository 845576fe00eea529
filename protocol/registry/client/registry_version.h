/* protocol/registry/client/registry_version.h: one schema version in the JSON form of the REST API, and the names of contexts. No I/O. */
#pragma once

#include "base/json/json_out.h"
#include "base/json/json_tree.h"
#include "protocol/registry/schema_resolve.h"

struct registry_version {
    struct bytes subject; /* null if unknown */
    int32_t version, id;  /* 0 and -1 if unknown */
    struct bytes guid;    /* null if unknown */
    struct bytes type;    /* AVRO, PROTOBUF, JSON, or another that the registry knows */
    struct bytes text;
    const struct schema_link *links;
    int32_t link_count;
    struct bytes metadata, rule_set; /* JSON objects; null if there is none */
    bool is_deleted;
};

/* Parses a version, and copies its fields into `arena`. Only `schema` is required. Can fail with ERR_MALFORMED or ERR_NOMEM. */
enum err registry_version_read(struct arena *arena, const struct json_node *json,
                               struct registry_version *out);
/* A JSON object with everything that is known. It is also the body of a registration. Null if the arena is exhausted. */
struct bytes registry_version_json(struct arena *arena, const struct registry_version *v);
/* The references as a JSON array. */
struct bytes registry_links_json(struct arena *arena, const struct registry_version *v);
/* Converts a version to the input of schema_resolve(). Returns ERR_MALFORMED if the schema type is unknown. */
enum err registry_version_text(const struct registry_version *v, struct schema_text *out);

/* Returns the subject's context prefix, such as ":.name:", or an empty text for the default context. `subject` may
 * be just a prefix. */
struct bytes registry_context_of(struct bytes subject);
/* The full name of a subject that a schema in `context` references. */
struct bytes registry_qualify(struct arena *arena, struct bytes context, struct bytes subject);

/* Builds a JSON text: write to the result of registry_json_begin(), then call registry_json_end(). */
struct registry_json {
    struct buf text;
    struct json_out out;
};

struct json_out *registry_json_begin(struct registry_json *json);
/* Moves the text into the arena. After any error, the result is null and the arena is exhausted. */
struct bytes registry_json_end(struct registry_json *json, struct arena *arena);
/* registry_json_object() prints an object with one string member, and registry_json_print() prints a tree. Both
 * return null if the arena is exhausted. */
struct bytes registry_json_object(struct arena *arena, const char *name, struct bytes value);
struct bytes registry_json_print(struct arena *arena, const struct json_node *node);
/* Reads a number from `least` to INT32_MAX. Returns false for anything else, or if `node` is NULL. */
bool registry_json_number(const struct json_node *node, int32_t least, int32_t *out);
/* A copy of the buffer in the arena, or null and an exhausted arena if `e` is an error. Frees the buffer. */
struct bytes registry_keep(struct arena *arena, struct buf *text, enum err e);
