/* storage/plog_aborted.h: lists the aborted transactions of a range of offsets, whether they are in memory or in spill files.
 *
 * The result is that of transactions_aborted() at the start of the lookup. Everything runs on the log's core.
 */
#pragma once

#include "storage/plog.h"

/* The caller sets all but the last two fields, which start zeroed. */
struct aborted_lookup {
    int64_t from, end;
    size_t count_max; /* unless 0, `end` is lowered so that the range has about this many markers */
    struct buf *out;  /* must be empty */
    void (*done)(struct aborted_lookup *k); /* may be NULL */

    /* ERR_IO if a file cannot be read, ERR_LIMIT if the log has changed or awaits a rescan or if `out` is full, or ERR_NOMEM.
     * ERR_CORRUPT if corruption hides a transaction's outcome (storage/recovery/rescan.h). */
    enum err err;
    struct aborted_task *task; /* not NULL while files are being read */
};

/* Returns true if the lookup has finished, and false if done() will be called later. */
bool plog_aborted_start(struct plog *l, struct aborted_lookup *k);
/* Does nothing unless the lookup is running. */
void plog_aborted_cancel(struct aborted_lookup *k);

/* For a caller that keeps no state: returns ERR_AGAIN until a call with the same range finds the result. A log runs one such lookup at a
 * time. */
enum err plog_aborted_poll(struct plog *l, int64_t from, int64_t end, struct buf *out);

/* For a caller that cannot wait and asks again much later. Returns the aborted transactions of a short range below the last stable offset,
 * or NULL while they are unknown. The log remembers a few ranges. The result is valid until the next call. */
const struct buf *plog_aborted_peek(struct plog *l, int64_t from, int64_t end);

/* ---- internal to storage ---- */

struct aborted_poll;

/* Frees a list of lookups. */
void aborted_polls_drop(struct aborted_poll **first);
/* Blocks. Returns ERR_NOT_FOUND if a file with markers from `start` on is missing. */
enum err aborted_files_check(const struct plog *l, int64_t start);
