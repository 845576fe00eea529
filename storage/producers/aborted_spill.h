/* storage/producers/aborted_spill.h: moves a log's oldest aborted transactions into spill files, and finds them there.
 *
 * The files are in marker order, and the list in memory continues them. A file is written once, and never loaded back: each reader looks
 * up its own range of offsets. The ORDER rule of spill.h applies. Only aborted_files_read() does I/O.
 */
#pragma once

#include "storage/producers/spill.h"

/* The number of aborted transactions in memory, or 0 if they are too few for a file. */
size_t aborted_spill_count(const struct producers *p);
/* Selects the oldest ones. The arguments and errors are those of producers_spill_begin(). */
enum err aborted_spill_begin(struct producers *p, uint64_t random, struct producers_spill *out);
/* Call after spill_file_append() has succeeded. Frees the selected transactions, and returns their number. */
size_t aborted_spill_end(struct producers *p, const struct producers_spill *spill);
/* Drops the files whose markers are all below `end`, because the records of their transactions are gone. */
void aborted_spill_drop(struct producers *p, int64_t end);
/* Call when compaction has removed the aborted records below `end`. It also invalidates a running spill, which would bring back
 * transactions that the log has just forgotten. */
void aborted_spill_compacted(struct producers *p, int64_t end);
/* The log's files of aborted transactions. Valid until the state changes. */
const struct spill_files *aborted_spill_files(const struct producers *p);

/* The functions below skip files of producers. */

/* True if the file may have a transaction that begins below `end` and whose marker is at `from` or later. */
bool aborted_file_overlaps(const struct spill_file *f, int64_t from, int64_t end);
/* The end of the first file with markers from this offset on, or INT64_MAX. A range that ends there has a bounded number of markers. */
int64_t aborted_files_step(const struct spill_files *files, int64_t from);
/* Like transactions_aborted(). Blocks. Returns ERR_CORRUPT if a file is corrupt or missing. A corrupt file is removed, so that the next
 * startup notices the loss and rebuilds the list from the log. */
enum err aborted_files_read(struct env *env, const char *dir, const struct spill_files *files,
                            int64_t from, int64_t end, struct buf *out);
/* Blocks. Moves all spilled transactions back into memory. Returns ERR_LIMIT if all aborted ones take more than `bytes_max`. */
enum err aborted_spill_load(struct producers *p, struct env *env, const char *dir,
                            size_t bytes_max);
