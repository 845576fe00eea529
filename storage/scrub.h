/* storage/scrub.h: reads all segment files slowly in the background, to find corruption before a consumer does.
 *
 * A pass checks every batch of every log of the store: checksum, offset and leader epoch. It reads past the page cache, at
 * config.scrub_bytes_per_second. What it finds is repaired like corruption that a read finds (storage/recovery/plog_repair.c).
 * The position (scrub_position.h) and the corrupt segments (corrupt_marks.h) are remembered across restarts.
 *
 * All functions run on the store's core.
 */
#pragma once

#include "storage/corrupt_marks.h"
#include "storage/segment.h"
#include "storage/store.h"

/* True if corruption was found in the log and is not repaired yet. Takes time in proportion to the number of segments. */
bool plog_has_corruption(const struct plog *l);

/* Returns the base offset of the first corrupt segment, or -1 if there is none. A repaired range counts until its rescan has finished
 * (storage/recovery/rescan.h). Takes time in proportion to the number of segments. */
int64_t plog_corrupt_offset(const struct plog *l);
/* Marks the segment with this offset as corrupt until it has been verified. Returns false if there is no such segment. */
bool plog_presume_corrupt(struct plog *l, int64_t offset);
/* If no repair is under way, verifies the first corrupt segment soon: it is then repaired, or no longer counts as corrupt. Does
 * nothing while the store verifies another segment that way, so call it repeatedly. */
void plog_locate_corruption(struct plog *l);

struct scrub_stats {
    uint64_t bytes;        /* verified since startup */
    uint64_t passes;       /* completed since startup */
    uint64_t corrupt_logs; /* logs for which plog_has_corruption() is true now */
};
void store_scrub_stats(const struct store *s, struct scrub_stats *out);

/* -- internal to storage -- */

/* The next batch to verify. */
struct scrub_cursor {
    struct plog_key key;
    struct segment_name segment;
    uint64_t position; /* 0: at the start of the segment */
    int64_t offset;    /* expected base offset of the batch */
    uint32_t
        cut_count; /* the log's truncation count; after a truncation `position` may be inside a batch */
    bool is_resumed; /* the start of the segment was verified before the last restart */
};

struct scrub {
    struct scrub_cursor pass, suspect;
    size_t logs_left; /* logs left in this pass, from the head of store.logs; 0: between passes */
    uint64_t pass_began_us; /* start of the latest pass */
    uint64_t due_us;        /* next step of the pass; UINT64_MAX: never */
    /* When to verify the segment given to scrub_suspect(); UINT64_MAX if there is none. */
    uint64_t suspect_due_us;

    uint64_t save_us; /* when the position is next saved */
    struct corrupt_marks marks;
    bool busy;
    uint64_t bytes, passes;
};

/* Blocks. Reads the saved position. */
void scrub_init(struct store *s);
/* Blocks. Saves the position and the corrupt segments at shutdown, after all jobs have ended. */
void scrub_close(struct store *s);
/* Calls scrub_suspect() unless another request is pending. Returns false if the segment cannot be verified. */
bool scrub_verify_when_idle(struct segment *g);
/* Verifies this segment soon and without throttling, also when scrubbing is off. If another one is being verified that way, this one
 * waits as `unverified`. */
void scrub_suspect(struct segment *g);
/* Call once per turn of the event loop. */
void scrub_run(struct store *s);
/* Returns when scrub_run() next has work, or UINT64_MAX for never. */
uint64_t scrub_deadline_us(const struct store *s);
