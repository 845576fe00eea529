/* storage/scrub_position.h: keeps the scrubber's position across restarts, in <data>/scrub-<core>.
 *
 * The position is only a hint: the log may have been truncated, deleted or assigned to another core since.
 * Internal to storage. Both functions block, and may run on any thread.
 */
#pragma once

#include "storage/scrub.h"

/* A failure is ignored, because it only makes the next startup repeat some work. */
void scrub_position_save(const struct store *s, const struct scrub_cursor *at);
/* Returns false, and leaves *out unchanged, if the file is missing, unreadable or corrupt. */
bool scrub_position_load(const struct store *s, struct scrub_cursor *out);
