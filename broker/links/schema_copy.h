/* broker/links/schema_copy.h: copies one schema, and those that it refers to, or lists it as missing (missing_schemas.h).
 *
 * A copy reads the registry that the link names. Without one, the source must be Weir, and is read over the Kafka connection. It writes as
 * the link's owner. It may be repeated, and may run on many cores at once.
 * OWNER: the core that started it.
 */
#pragma once

#include "broker/outbound/outbound.h"
#include "protocol/registry/wire_format.h"
#include "schema/api_versions.h"

enum schema_copy_result {
    SCHEMA_COPIED,     /* the schema is committed here, or was here already */
    SCHEMA_UNKNOWN,    /* the source has no such schema */
    SCHEMA_REFUSED,    /* the schema is listed as missing, unless its id resolves here */
    SCHEMA_CONFLICT,   /* the schema's id belongs to another schema in this cluster */
    SCHEMA_UNANSWERED, /* the schema is not listed; another attempt may succeed */
};

struct schema_copy_options {
    struct core *core;
    struct uuid link_id;
    struct outbound *source; /* must outlive the copy */
    int32_t broker;          /* a broker of the source cluster */
    struct bytes subject;    /* TOPIC-key or TOPIC-value, which selects the context; copied */
    struct wire_field field; /* only its id or GUID is read */
    bool gives_up;           /* ask no registry, and end as after a refusal */
    /* Only reserve the free ids for the link's source (broker/image/schema_reservation.h). SCHEMA_UNANSWERED means that this failed. */
    bool only_reserves;
    /* Called once, never inside schema_copy_start(). The copy is freed after it returns. */
    void (*done)(void *owner, enum schema_copy_result result, const char *reason);
    void *owner;
};

struct schema_copy;

/* A request whose response tells whether the source is Weir. Kafka would close the connection at a request of Weir's own. */
struct outbound_call schema_source_probe(struct api_versions_request *in,
                                         struct api_versions_response *out);
bool schema_source_is_weir(const struct api_versions_response *response);

/* Would a consumer get some schema for this identifier from the default context here? */
bool schema_copy_resolves(const struct core *c, const struct wire_field *field);

/* NULL if out of memory. */
struct schema_copy *schema_copy_start(const struct schema_copy_options *options);
/* Frees a copy whose done() has not been called. `copy` may be NULL. */
void schema_copy_cancel(struct schema_copy *copy);
