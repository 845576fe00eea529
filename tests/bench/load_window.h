/* tests/bench/load_window.h: the measured part of a run, and its figures.
 *
 * The window opens after the warm-up. It prints the lines "begin" and "end" at its edges, so that the calling script can read the
 * broker's counters at those moments. The figures follow as one line of JSON.
 */
#pragma once

#include "base/bytes.h"

enum load_phase { LOAD_WARM, LOAD_MEASURE, LOAD_DRAIN };

enum load_flow {
    LOAD_PRODUCED, /* latency until the acknowledgement */
    LOAD_FETCHED,  /* latency until a reader has the batch */
    /* Batches that a broker refused, for example a non-leader; no latency is recorded. */
    LOAD_REFUSED,
    LOAD_FLOWS
};

struct load_window {
    enum load_phase phase;
    uint64_t begin_us, end_us; /* planned until they have passed, then actual */
    uint64_t length_us;
    uint64_t produced_bytes, produced_bytes_max; /* including the warm-up */
    struct {
        uint64_t batches, bytes;
        struct buf latencies_us; /* uint32_t each */
    } flows[LOAD_FLOWS];
};

/* The warm-up ends early after a third of `produced_bytes_max`, and the window after all of it. */
void load_window_init(struct load_window *w, uint64_t begin_us, uint64_t length_us,
                      uint64_t produced_bytes_max);
void load_window_deinit(struct load_window *w);

/* Advances to the next phase when it is due, or immediately with `finish`. */
void load_window_advance(struct load_window *w, uint64_t now_us, bool finish);
/* Counts a batch if the window is open. */
void load_window_count(struct load_window *w, enum load_flow flow, size_t bytes);
/* Records a latency if it started inside the window, even if it ended later. */
void load_window_time(struct load_window *w, enum load_flow flow, uint64_t start_us,
                      uint64_t now_us);
void load_window_print(struct load_window *w);
