/* broker/registry/api/candidate.h: the schema in the body of a registration, a look-up or a compatibility test. */
#pragma once

#include "broker/registry/api/config.h"
#include "protocol/registry/schema_format.h"

enum { REST_NO_ID = -1 };

struct rest_candidate {
    struct bytes subject;
    struct rest_config config; /* in force for the subject */
    bool is_import;            /* the subject is in IMPORT mode */

    /* After rest_candidate_parse(), the text is in the form that would be stored. The GUID is not set. */
    struct stored_schema schema;
    int32_t version;           /* 0 for none, or REST_LATEST for the next */
    struct bytes claimed_guid; /* the GUID that the schema has in another registry */
    struct bytes unknown_type; /* empty if `schemaType` is valid */

    const struct schema *parsed; /* NULL before parsing */
    /* why the schema may not be registered, although it parses; null if it may */
    struct bytes defect;
};

/* Reads the body as a schema for `subject`. schema.text is empty if the body has no schema, and schema.id may be REST_NO_ID. */
bool rest_candidate_read(struct rest_call *x, const struct json_node *body, struct bytes subject,
                         struct rest_candidate *out);
/* Requires that the caller may read the referenced versions, and parses the schema. An invalid schema does not end the call:
 * `parsed` stays NULL and `defect` says why. */
bool rest_candidate_parse(struct rest_call *x, struct rest_candidate *c);
/* Refuses the call with the candidate's defect. */
bool rest_candidate_refuse(struct rest_call *x, const struct rest_candidate *c);
/* Merges the metadata and the rules: defaults first, then the candidate's own or else those of `previous`, then overrides.
 * `previous` is all zero for a first version. */
bool rest_candidate_inherit(struct rest_call *x, struct rest_candidate *c,
                            const struct stored_schema *previous);
