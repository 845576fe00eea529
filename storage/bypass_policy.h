/* storage/bypass_policy.h: decides when a log bypasses the journal, and when the next round of writes starts.
 * Internal to storage; runs on the store's core. These decisions affect only speed: bypass.c is safe whatever they are.
 */
#pragma once

#include "storage/storage_internal.h"

/* True if a log with this many bytes in one journal group or bypass round should bypass the journal. */
bool bypass_is_heavy(const struct store *s, uint64_t bytes);
/* True if, for this many bytes, the choice between journal and bypass depends on the disk's measured speed (bypass_trial.h). */
bool bypass_is_moderate(const struct store *s, uint64_t bytes);
/* True if the journal has recently refused a large append for lack of room. */
bool bypass_is_crowded(const struct store *s);
/* True if an append of this size should begin a huge chunk (chunk.c): it is large, and there is memory for all bypassing logs to do so. */
bool bypass_wants_huge_chunk(const struct plog *l, size_t bytes);
/* Call once per turn of the event loop, before the next two functions. */
void bypass_policy_update(struct store *s);
/* True if the next round of direct writes to the bypassing logs' segments may start now. */
bool bypass_round_is_due(struct store *s);
/* True if this log should skip the round to collect more appends. An event or bypass_deadline_us() then wakes the event loop again. */
bool bypass_lingers(struct plog *l);

enum {
    BYPASS_ROUND_BYTES = 16 << 20, /* once a round has this many bytes, no further log joins it */
    BYPASS_LIGHT_ROUNDS = 16,      /* small rounds in a row that end a bypass */
};
