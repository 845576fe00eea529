/* protocol/registry/json_schema/validate.h: checks a value against a compiled schema. */
#pragma once

#include "protocol/registry/json_schema/subschema.h"

/* The schema's `unsupported` must be null. `text_bytes`, the size of the value's text, sets how much work is
 * allowed. Returns ERR_MALFORMED with the path of the first value that does not match. Can also fail with
 * ERR_LIMIT or ERR_NOMEM. */
enum err json_schema_validate(const struct json_schema *schema, const struct json_node *value,
                              size_t text_bytes, struct arena *scratch);
