/* protocol/registry/json_schema/compile.h: turns the JSON of a schema into subschemas. */
#pragma once

#include "protocol/registry/json_schema/subschema.h"

/* Fills in the rest of a schema whose `json` and `references` are set. Can fail with ERR_MALFORMED, ERR_LIMIT or
 * ERR_NOMEM. With `is_stored`, and in referenced documents, an invalid keyword is left out and only sets
 * `unsupported`. */
enum err json_schema_compile(struct arena *arena, struct json_schema *schema, bool is_stored);
