/* storage/background.h: a disk's queue for the jobs that yield to writes: reads of a backlog, and steps of compaction. It also paces
 * the scrubbers. Internal to storage.
 *
 * All stores of the disk share it, so the cores that have work get all of it. Functions run on the core of the given store.
 */
#pragma once

#include "base/env.h"
#include "base/list.h"
#include "base/mutex.h"
#include "storage/read_window.h"

struct store;
struct store_job;

struct background {
    struct mutex lock; /* taken twice per job, and for a sample of the writes */
    struct read_window window;
    struct list queue; /* struct background_job, oldest first */
    struct env_lane *lane,
        /* yielding_lane has a low CPU priority. Both lanes are NULL after background_stop(). */
        *yielding_lane;
    uint64_t scrub_due_us;
};

/* A store's copy of the shared state, so that the store seldom needs the lock. */
struct background_view {
    uint64_t sampled_us;
    uint64_t written_us, busy_until_us; /* as in struct read_window */
};

struct background_job {
    struct list_link link;
    struct env_job *job;
    bool yields_cpu;    /* set by the caller: run with a low priority while the window is small */
    size_t piece_bytes; /* read size for the job to use; 0 if the queue has stopped */
    struct read_times times; /* set by the job's work */
};

/* Can fail with ERR_NOMEM. background_stop() is needed in either case. */
enum err background_init(struct background *b, struct env *env);
/* Blocks until all jobs have run. Call when no core runs, before any store drops its jobs. May be repeated. */
void background_stop(struct background *b, struct env *env);

/* As store_submit(), but the job starts when the window has room. Its done() must call background_done(). */
void background_submit(struct store *s, struct store_job *j, struct background_job *place);
/* Returns how many jobs were running, including this one. */
uint32_t background_done(struct store *s, const struct background_job *place);

/* Call when a write and sync of the journal has ended. */
void background_note_write(struct store *s, uint64_t took_us);
/* Updates s->background with the writes of the other cores. */
void background_refresh(struct store *s);
/* Returns true if any core was writing at the last background_refresh(). */
bool background_is_busy(const struct store *s);

/* Charges a scrub step to the disk's rate. Returns when the store may take its next step. */
uint64_t background_pace_scrub(struct store *s, uint64_t cost_us);
