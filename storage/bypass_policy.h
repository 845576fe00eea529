/* storage/bypass_policy.h: decides when a log bypasses the journal, and when the next round of writes starts.
 * Internal to storage; runs on the store's core. These decisions affect only speed: bypass.c is safe whatever they are.
 */
#pragma once

#include "storage/storage_internal.h"

/* Should a log with this many bytes in one journal group or round bypass the journal? */
bool bypass_is_heavy(const struct store *s, uint64_t bytes);
/* Does the answer for so many bytes depend on the disk (bypass_trial.h)? */
bool bypass_is_moderate(const struct store *s, uint64_t bytes);
/* Has the journal recently refused a large append for lack of room? */
bool bypass_is_crowded(const struct store *s);
/* Call once per turn of the event loop, before the next two functions. */
void bypass_policy_update(struct store *s);
/* May a round start now? */
bool bypass_round_is_due(const struct store *s);
/* Should this log skip the round to collect more appends? If so, an event or bypass_deadline_us() wakes the loop again. */
bool bypass_lingers(struct plog *l);

enum {
    BYPASS_ROUND_BYTES = 16 << 20, /* no further log joins a round of this size */
    BYPASS_LIGHT_ROUNDS = 16,      /* small rounds in a row that end a bypass */
};
