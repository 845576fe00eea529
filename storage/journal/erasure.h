/* storage/journal/erasure.h: removes deleted records from the files in the journal directory.
 *
 * Every record is written to a journal file first, and stays readable there until the file is overwritten. On a quiet broker
 * that never happens. So config.erase_delay_ms after a deletion the store replaces all of its journal files, removes journal
 * files that were kept because they are corrupt, and removes deleted logs from quarantine files. Each round also looks for
 * segments that were trimmed in part (storage/compaction/trimmed.c). Without a deletion no timer runs.
 *
 * Internal to storage. All functions run on the store's core.
 */
#pragma once

#include "base/bytes.h"
#include "storage/plog.h"

struct erasure {
    uint64_t due_us; /* when the next round starts; 0 if nothing was deleted since the last round */
    /* When to check next whether the retired journal files are gone; 0 once they are. */
    uint64_t poll_us;

    uint64_t trimmed_us; /* next call of trimmed_erase_due(); 0: never */
    /* All journal files are to be retired once the pending entries have been written. */
    bool retire_wanted;
    /* Value of journal_member.parts_durable by which the pending entries have been written. */
    uint64_t retire_after;
    bool busy;               /* a job is cleaning corrupt journal files and quarantine files */
    struct buf deleted_keys; /* struct plog_key of failed logs that were deleted */
};

void erasure_init(struct store *s);
void erasure_deinit(struct erasure *e);

/* Call when records were deleted. Schedules a round of erasure, unless one is already scheduled. */
void erasure_schedule(struct store *s);
/* Like erasure_schedule(), for a log that is deleted as a whole. */
void erasure_log_deleted(const struct plog *l);
/* Replaces all journal files now, to give their space back. */
void erasure_release_journal(struct store *s);

/* Call once per event loop iteration, after commit_start(). */
void erasure_run(struct store *s);
/* Returns when erasure_run() next has work, or UINT64_MAX for never. */
uint64_t erasure_deadline_us(const struct store *s);
