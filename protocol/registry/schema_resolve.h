/* protocol/registry/schema_resolve.h: parses a schema together with the schemas that it references.
 *
 * The caller supplies the texts through a callback, so they can come from the metadata image or from another registry. Any thread.
 */
#pragma once

#include "protocol/registry/schema_format.h"

enum {
    SCHEMA_REFERENCE_DEPTH_MAX = 100,
    SCHEMA_REFERENCED_MAX = 1000, /* distinct versions, direct and indirect */
    /* references in a schema and in all schemas that it references */
    SCHEMA_LINKS_MAX = 20000,
    SCHEMA_REFERENCED_BYTES_MAX = 16 << 20 /* the total size of the referenced texts */
};

/* The format for AVRO, PROTOBUF or JSON. An empty or null name means AVRO, as in the REST API. NULL for any other name. */
const struct schema_format *schema_format_named(struct bytes name);

/* A reference as the registry stores it. */
struct schema_link {
    struct bytes name; /* as in struct schema_reference */
    struct bytes subject;
    int32_t version;
};

/* A schema that is not parsed yet. What it points to must stay valid until schema_resolve() returns. */
struct schema_text {
    const struct schema_format *format;
    struct bytes text;
    const struct schema_link *links;
    int32_t link_count;
    /* The registry context in which the subjects of `links` are looked up. It is only compared and passed to find(). */
    struct bytes context;
    bool is_stored; /* as in struct schema_source; referenced schemas always count as stored */
};

struct schema_finder {
    /* Fills in `out` with the version that `link` names. `context` is that of the schema that has the link. Returns ERR_NOT_FOUND
     * if there is no such version; any other error is passed on with its reason. Called once per (context, subject, version). */
    enum err (*find)(void *state, struct bytes context, const struct schema_link *link,
                     struct schema_text *out);
    void *state;
};

/* Parses `root` and everything that it references into `arena`. `finder` may be NULL if `root` has no links.
 * Returns ERR_NOT_FOUND for a missing reference; ERR_MALFORMED for an invalid schema, a cycle or a reference of
 * another format. Can also fail with ERR_LIMIT or ERR_NOMEM. err_reason() names the reference that is at fault. */
enum err schema_resolve(struct arena *arena, const struct schema_text *root,
                        const struct schema_finder *finder, const struct schema **out);
/* Like schema_resolve(), and adds the link_steps of all parsed schemas to `*steps`, also after an error. */
enum err schema_resolve_counted(struct arena *arena, const struct schema_text *root,
                                const struct schema_finder *finder, int64_t *steps,
                                const struct schema **out);
