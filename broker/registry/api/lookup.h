/* broker/registry/api/lookup.h: recognizes a parsed candidate among the stored schemas. These functions return true for a match. */
#pragma once

#include "broker/registry/api/candidate.h"

/* Is this the same schema, with the same references, metadata and rules? The texts may differ in notation. */
bool rest_is_same_schema(struct rest_call *x, const struct rest_candidate *c,
                         const struct stored_schema *s);
/* Finds the id that exactly this schema has in the candidate's context. Its GUID must be set. */
bool rest_find_id(struct rest_call *x, const struct rest_candidate *c, int32_t *out);

enum rest_search { REST_SEARCH_LATEST, REST_SEARCH_LIVE, REST_SEARCH_ALL };

/* Finds the newest version of the candidate's subject that a client would take for the same schema. */
bool rest_find_match(struct rest_call *x, const struct rest_candidate *c, enum rest_search search,
                     struct stored_version *out);
