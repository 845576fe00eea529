/* tests/sim/invariants.h: what holds of one core at the end of each turn, whatever other nodes know.
 *
 * CHECKED  A replica lives on the core that owns its partition. A leader serves only when an entry of its term is committed, and
 *          has at most one configuration that is not. Log start <= last stable offset <= high watermark <= log end, and the
 *          last stable offset of a leader never goes back. No mark of a log lies behind its end, no durable ticket behind the
 *          last one given out. The journal and the jobs of a store keep their bounds. A violation ends the seed.
 */
#pragma once

#include "broker/replica/group_internal.h"

/* What the newest leader of a partition has shown. Zeroes: nothing yet. */
struct shown {
    uint32_t term;
    int64_t last_stable;
};

void invariants_of_replica(const struct group *g, struct shown *shown);
void invariants_of_store(const struct store *s);
