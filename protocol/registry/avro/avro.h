/* protocol/registry/avro/avro.h: Apache Avro 1.12 as a schema language of the registry. README.md has the rules. */
#pragma once

#include "protocol/registry/schema_format.h"

extern const struct schema_format avro_format;
