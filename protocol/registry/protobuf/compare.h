/* protocol/registry/protobuf/compare.h: the compatibility of two files, with Confluent's verdicts, kinds and paths. */
#pragma once

#include "protocol/registry/protobuf/tree.h"

/* Fills in the findings. The caller checks `scratch`. */
void protobuf_compare(struct schema_comparison *c, struct arena *scratch);
