/* protocol/registry/protobuf/compare.h: the compatibility of two files, with Confluent's verdicts, kinds and paths. */
#pragma once

#include "protocol/registry/protobuf/tree.h"

/* Sets the findings and the steps of `c`. Returns ERR_LIMIT if the files are too costly to compare. Can also fail
 * with ERR_NOMEM. */
enum err protobuf_compare(struct schema_comparison *c, struct arena *scratch);
