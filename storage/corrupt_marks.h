/* storage/corrupt_marks.h: remembers across restarts which segments are corrupt.
 *
 * A corrupt segment gets an empty marker file, named like the segment with the suffix ".corrupt". After a restart it counts as corrupt
 * at once, and the scrubber verifies it again. So the marker goes away if the file was restored from a backup meanwhile.
 *
 * Internal to storage. All functions run on the store's core.
 */
#pragma once

#include "storage/store.h"

struct plog;
struct segment;

struct corrupt_marks {
    uint64_t due_us; /* when to compare the segments with their markers; 0: not needed */
    uint32_t jobs;   /* jobs in flight; each creates or removes one marker file */
};

/* Blocks. Reads the markers of a log that was just opened, and removes those without a segment. A failure logs a warning. */
void corrupt_marks_load(struct plog *l);
/* Call after segment.reported has changed. */
void corrupt_marks_changed(struct store *s);
/* Call when a read error has made a segment count as corrupt. There may be no other replica to repair it, so the segment is verified
 * again, at growing intervals, until it is repaired or the error has passed. */
void corrupt_marks_unreadable(struct segment *g);
/* Reviews all logs after this time at the latest. A review also continues their rescans (storage/recovery/rescan.h). */
void corrupt_marks_review_in(struct store *s, uint64_t wait_us);
/* Call once per turn of the event loop. */
void corrupt_marks_run(struct store *s);
/* Returns when corrupt_marks_run() next has work, or UINT64_MAX for never. */
uint64_t corrupt_marks_deadline_us(const struct store *s);
/* Blocks. Updates the remaining markers at shutdown. */
void corrupt_marks_close(struct store *s);
