/* broker/registry/validation/schema_access.h: what an error message may tell a client about a schema. Any thread.
 *
 * A topic can be pointed at any schema, through a record name or an alias, so a right on the topic is not enough.
 */
#pragma once

#include "broker/core/request.h"
#include "broker/image/schema_store.h"

enum { SCHEMA_ACCESS_CHECKS_MAX = 64 };

/* True for the topic's own subjects, T-key and T-value, and for those that the request's caller may read in the registry. Without
 * a request it is always true. */
bool schema_access_to_subject(const struct request *rq, struct bytes topic, struct bytes subject);

/* True if the caller has access to a subject with the schema. Only the topic's own and the first SCHEMA_ACCESS_CHECKS_MAX are considered.
 * It uses only the context and the id of `s`. `scratch` may be exhausted afterwards. */
bool schema_access_to_schema(const struct request *rq, struct bytes topic,
                             const struct schema_store *store, const struct stored_schema *s,
                             struct arena *scratch);
