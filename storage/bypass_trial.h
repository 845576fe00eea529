/* storage/bypass_trial.h: measures whether the disk takes a busy node's writes faster with or without the journal.
 *
 * Internal to storage; no I/O. The result affects only speed. All stores of a data directory share one trial, because they share the
 * disk: a store that measured alone would prefer the journal, which takes bandwidth from the others. It belongs to the first store's
 * core, and the other stores report to it (bypass_report.h).
 */
#pragma once

#include "base/base.h"

enum { BYPASS_WINDOW_US = 100 * 1000 }; /* rates are measured over at least this time */

/* The state of the comparison between the two ways of writing. Initially zeroed, which prefers the journal. Rates are in bytes per
 * second, and a window is one measuring period of at least BYPASS_WINDOW_US. */
struct bypass_trial {
    /* The choice for logs with moderate traffic: the last trial's winner, or the other way while a trial runs. */
    bool prefers_bypass;

    /* Windows to wait between two trials, and windows waited since the last trial. */
    uint32_t pause, waited;

    uint32_t steady; /* consecutive windows in which the conditions for starting a trial held */
    uint32_t step;   /* number of the current window within the trial, from 1; 0 outside a trial */
    uint32_t delays; /* windows that were not counted because logs were still switching */
    uint64_t window_rate; /* rate of the last trial's winner in its last window */
    uint64_t rate;        /* rate of the last trial's winner over its last two windows */
    uint64_t trial_rate;  /* rate of the other way of writing, in the current or the last trial */

    /* The current window. */
    uint64_t began_us, bytes;
    bool is_disk_limit;
    uint64_t switching_us; /* when a store last had logs that were still switching */
};

/* One store's part of the current window. */
struct bypass_window {
    uint64_t began_us, waited_us;
};

/* What one store has written since its last sample. */
struct bypass_sample {
    /* The average of the bytes that became durable and the bytes that reached their segment files. With this measure the journal gets
     * no credit for a growing backlog of flushes. */
    uint64_t bytes;
    /* Time spent waiting for journal groups that consist mostly of moderate traffic. */
    uint64_t waited_us;

    bool is_switching; /* a log still flushes its backlog before it can bypass the journal */
};

/* Adds one store's sample to the current window. `w` is that store's part of the window. May begin or end a trial. */
void bypass_trial_add(struct bypass_trial *t, struct bypass_window *w, struct bypass_sample sample,
                      uint64_t now_us);
