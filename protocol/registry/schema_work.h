/* protocol/registry/schema_work.h: the work of operations that can take much longer than the size of their input suggests.
 *
 * Each operation has its own limit. A caller that runs many of them adds up their steps, and limits the sum. A step takes about as
 * long as parsing one byte.
 */
#pragma once

#include "protocol/registry/schema_format.h"

/* The steps that it took to resolve this schema's names. Those of its references are not included. */
int64_t schema_link_steps(const struct schema *s);

/* The format's compare(). Adds its steps to `*steps`, also after an error. */
enum err schema_compare_counted(struct schema_comparison *c, struct arena *scratch, int64_t *steps);
