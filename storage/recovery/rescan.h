/* storage/recovery/rescan.h: restores the state of a corrupt range that startup has skipped, once its bytes are repaired.
 *
 * WHY      The range may hold any producer's batches and transaction markers, and a repair restores only bytes. As leader, the replica
 *          would store a retry twice, show aborted records or hold back the last stable offset.
 * WHEN     The log is read again in the background when no segment is corrupt any more. Until then its checkpoints say that a rescan is
 *          needed, and it counts as corrupt in elections (plog_corrupt_offset()).
 * WAITING  Meanwhile a replicated log is not compacted, and lookups of its producers and aborted transactions must be retried. An
 *          unreplicated log uses what it knows, and so does a replicated one after plog_stop_awaiting_repair().
 * DOUBT    The outcome is unknown for the range's own records, which an index may still lead to, and for a transaction that is open at its
 *          start. Until the rescan, lookups for those offsets fail with ERR_CORRUPT, and the log is not compacted.
 *
 * All functions run on the store's core, except while the log is being opened.
 */
#pragma once

#include "storage/plog.h"

/* True if the log's producers and transactions must not be used now. */
bool rescan_is_awaited(const struct plog *l);
/* True if the log needs a rescan, and cannot read its files for it. */
bool plog_awaits_repair(const struct plog *l);
/* Lets a log that awaits a repair answer from its incomplete state. The rescan still follows a later repair. Returns false if it
 * already answers. */
bool plog_stop_awaiting_repair(struct plog *l);

/* -- internal to storage -- */

struct log_rescan {
    int64_t from, end; /* offsets that include all skipped ranges; end 0: no rescan is needed */
    int64_t doubt_from,
        doubt_end;     /* include all records of unknown outcome; end 0: there are none */
    bool is_reading;   /* the rescan is making progress */
    bool has_given_up; /* plog_stop_awaiting_repair() */
    int32_t failures;  /* failed reads */
    uint64_t retry_us; /* no read starts before this time; a repair sets it to 0 */
    struct rescan *work;
};

/* Records that the state of these offsets is unknown. */
void rescan_add_range(struct plog *l, int64_t from, int64_t end);
/* Call during the startup scan, before it skips a range that ends at the offset `end` and may have a transaction marker. */
void rescan_doubt_transactions(struct plog *l, int64_t end);
bool rescan_is_needed(const struct plog *l);
/* True if compaction must wait, because it depends on the aborted transactions. */
bool rescan_holds_compaction(const struct plog *l);
/* Starts or continues a needed rescan. Returns in how many microseconds to call it again, or UINT64_MAX for never. */
uint64_t rescan_run(struct plog *l);
/* Call when the log is reset or freed. */
void rescan_forget(struct plog *l);
