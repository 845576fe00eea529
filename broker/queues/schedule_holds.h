/* broker/queues/schedule_holds.h: finds the time until which earlier delayed records of a key hold back its later records.
 *
 * The delayed records are kept in a schedule_file, as a few runs that are sorted by key and offset, as in an LSM tree. Adding uses
 * sequential I/O. A lookup reads at most one page per run. About a third of a byte per record stays in memory.
 * A zeroed struct is empty. The functions are not thread-safe, and adding and finding block on disk I/O. After an error, the only
 * valid call is schedule_holds_deinit().
 */
#pragma once

#include "broker/queues/schedule_file.h"

enum { SCHEDULE_RUNS_MAX = 40 };

struct schedule_run {
    struct buf fences; /* for each page: its first entry, slot and Bloom filter */
    int64_t count, first_offset, due_max;
};

struct schedule_holds {
    struct schedule_run runs[SCHEDULE_RUNS_MAX]; /* oldest first */
    int run_count;
};

void schedule_holds_deinit(struct schedule_holds *h);
/* Returns the bytes of memory in use. */
size_t schedule_holds_memory(const struct schedule_holds *h);

/* Adds the entries that have a key and are due after `now_ms`. `now_ms` must never decrease between calls, and the offsets must be
 * higher than all offsets added before. Returns the errors of schedule_file.h. */
enum err schedule_holds_add(struct schedule_holds *h, struct schedule_file *f,
                            const struct schedule_entry *entries, size_t count, int64_t now_ms);
/* Sets *out_ms to the latest due time among the earlier records of this entry's key, or to `now_ms` if that is later. */
enum err schedule_holds_find(const struct schedule_holds *h, struct schedule_file *f,
                             const struct schedule_entry *entry, int64_t now_ms, int64_t *out_ms);
