/* protocol/registry/json_schema/compare.h: decides whether one schema can read the data of another, as Confluent does. */
#pragma once

#include "protocol/registry/json_schema/subschema.h"

/* Sets the findings and the steps of `c`. Returns ERR_LIMIT if the schemas are too costly to compare. Can also
 * fail with ERR_NOMEM. */
enum err json_schema_compare(struct schema_comparison *c, struct arena *scratch);
