/* protocol/registry/schema_fields.h: the fields that a schema declares, in any format. */
#pragma once

#include "protocol/registry/schema_format.h"

/* Is `name` a field of the Avro record, a property of the JSON object, or a field of a top-level Protobuf message? */
bool schema_has_top_level_field(const struct schema *s, struct bytes name);
