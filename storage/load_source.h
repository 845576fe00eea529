/* storage/load_source.h: the choice between the page cache and direct I/O for reads of segment files. It affects only speed.
 * Internal to storage; everything runs on the log's core.
 */
#pragma once

#include "storage/load_fill.h"

/* Chooses the source of a reader's load, whose position and size are set. */
enum load_source load_source_of(const struct load *d);
/* Call when a direct load has ended, as one of `depth` jobs that shared the disk. It influences later choices. */
void load_note_direct(struct store *s, const struct load *d, uint32_t depth);

/* True if a load of this offset should use direct I/O when the page cache does not have the bytes. */
bool load_prefers_direct(const struct segment *g, int64_t offset);
/* True if the page cache is known to have `len` bytes at log position `at`. */
bool load_is_cached(const struct segment *g, uint64_t at, uint64_t len);
/* True if recent direct reads were slow. */
bool load_is_disk_slow(const struct store *s);
