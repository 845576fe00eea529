/* protocol/registry/json_schema/mismatch.h: why a value does not match a schema. */
#pragma once

#include "protocol/registry/json_schema/subschema.h"

/* Describes a failed check. It must be cheap to record, because most mismatches only rule out one alternative. */
struct mismatch {
    const struct rule *rule; /* NULL for the schema `false` */
    const struct json_node *value;
    int32_t depth;     /* nesting depth of the value in the payload */
    struct bytes name; /* the property that is missing or has an invalid name */
    int64_t found;     /* a length, or a number of items, properties or matching alternatives */
};

/* Returns ERR_MALFORMED with a reason that gives the value's path in `root`. It quotes names from the payload, but no values. */
enum err json_schema_explain(const struct mismatch *m, const struct json_node *root);
