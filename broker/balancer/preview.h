/* broker/balancer/preview.h: what the balancer would do for an intent: the moves, each node's bytes, or why it does not fit. */
#pragma once

#include "broker/balancer/snapshot.h"
#include "schema/alter_balancer.h"

/* Plans on the helper thread. The result points into the arena and the observation's image. Returns NULL if out of memory. */
const struct alter_balancer_response *
preview_new(const struct observation *seen, const struct proposal *proposal, struct arena *arena);
/* Makes a copy that points only into `arena`. */
void preview_copy(const struct alter_balancer_response *from, struct arena *arena,
                  struct alter_balancer_response *out);
