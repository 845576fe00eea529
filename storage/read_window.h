/* storage/read_window.h: decides how many bytes of background reads may be at a disk at once, while the node writes to it.
 *
 * The window is as large as it can be without making journal writes much slower than they are without such reads. This file only
 * computes; background.c measures and locks. Times are in microseconds.
 */
#pragma once

#include "base/base.h"

enum {
    READ_PIECE_BYTES_MIN = 64 << 10,
    READ_PIECE_BYTES_MAX = 1 << 20,
    READ_DEPTH_MAX = 64,
    READ_WINDOW_SAMPLES = 32,
};

struct read_window {
    size_t bytes;
    size_t used_bytes; /* sum of the read sizes of the running jobs */
    uint32_t depth;    /* running jobs */
    bool is_starting;  /* reads do not seem to delay writes, so the window grows fast */
    bool was_limiting; /* the window has held back a job since the last decision */
    uint32_t calm;     /* rises while writes are as fast as usual, and falls otherwise */
    uint32_t delays;   /* decisions in a row that found the writes delayed */
    uint32_t ignored;  /* delays in a row that the disk's queue cannot have caused */
    bool was_unqueued; /* a read has met no queue since the last decision */

    uint64_t read_us, read_us_min; /* recent and shortest duration of a read; 0 if unknown */
    uint64_t job_ended_us;
    uint64_t overfull_us; /* when more than the window was last in use */
    uint64_t written_us;  /* end of the last write; 0: none */
    uint64_t
        busy_until_us; /* more writes are expected until then; afterwards the window does not apply */

    uint64_t usual_us[READ_WINDOW_SAMPLES]; /* a ring: durations of writes that no read delayed */
    uint64_t usual_count;
    uint64_t decided_us;
    /* Total duration and number of the writes that overlapped reads since the window was last adjusted. */
    uint64_t write_us_sum, write_count;
};

/* The durations of a job's direct reads of any size; 0: it made none. */
struct read_times {
    uint64_t shortest_us, longest_us;
};

void read_window_init(struct read_window *w);
/* Admits a job, and returns the size of its reads. Returns 0 if the job must wait until another one has ended. */
size_t read_window_take(struct read_window *w, uint64_t now_us);
/* Call when a job has ended. Releases the job's share of the window. */
void read_window_return(struct read_window *w, size_t piece_bytes, struct read_times times,
                        uint64_t now_us);
/* Reports a write and sync of the journal that has just ended. */
void read_window_note_write(struct read_window *w, uint64_t took_us, uint64_t now_us);
