/* broker/tiering/pending_deletions.h: tells the operator about deletions that the object store does not know yet.
 *
 * A node without a store reports them too, because they still hold up trims. Core 0 only.
 */
#pragma once

#include "base/arena.h"
#include "broker/core/core.h"

/* Call this when the core opens, and after each change of its image. */
void pending_deletions_follow(struct core *c);
/* Names one pending deletion and counts all of them, in `arena`. Null if none has waited for long, or the arena is exhausted. */
struct bytes pending_deletions_describe(const struct core *c, struct arena *arena);
