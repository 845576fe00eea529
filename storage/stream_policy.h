/* storage/stream_policy.h: when a log streams, and when its next round starts. Storage's own; on the core.
 * These decisions affect only speed. stream.c is safe whatever they are.
 */
#pragma once

#include "storage/storage_internal.h"

/* Is a log with so many bytes in a group or round better served by a stream than by the journal? */
bool stream_is_heavy(const struct store *s, uint64_t bytes);
/* Has the journal just turned away a heavy append? */
bool stream_is_crowded(const struct store *s);
/* Once per turn, before the next two. */
void stream_policy_update(struct store *s);
/* May a round start now? */
bool stream_round_is_due(const struct store *s);
/* Should this stream stay out of the round that starts? If so, an event or stream_deadline_us() brings another turn. */
bool stream_lingers(struct plog *l);

enum { STREAM_ROUND_BYTES = 16 << 20 }; /* a round takes no further log beyond this */
