/* protocol/registry/schema_finding.h: records why two schemas are incompatible. */
#pragma once

#include "protocol/registry/schema_format.h"

enum { SCHEMA_DESCRIPTION_BYTES_MAX = 1024 };

/* Adds a finding, unless the comparison has SCHEMA_FINDINGS_MAX already. `finding` gives the kind, a constant, and the path.
 * The path and the formatted description are copied to `scratch`; a longer description is cut between two characters.
 * The finding counts even if the arena is exhausted, with empty texts, so compare() checks scratch->exhausted only once. */
void schema_finding_add(struct schema_comparison *c, struct arena *scratch,
                        struct schema_finding finding, const char *format, ...) PRINTF_LIKE(4, 5);
