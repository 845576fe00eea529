/* storage/bypass_trial.h: measures whether the disk takes a busy node's writes faster through the journal or past it.
 *
 * Internal to storage; no I/O. The result affects only speed. All stores of a data directory share one trial, because they share the
 * disk: a store that measured alone would prefer the journal, which takes bandwidth from the others. It belongs to the first store's
 * core, and the other stores report to it (bypass_report.h).
 */
#pragma once

#include "base/base.h"

enum { BYPASS_WINDOW_US = 100 * 1000 }; /* rates are measured over at least this time */

/* All zeroes at first, which prefers the journal. Rates are in bytes per second. */
struct bypass_trial {
    bool
        prefers_bypass; /* for logs with moderate traffic: the last winner, or the other way during a trial */
    uint32_t pause, waited; /* windows between two trials; since the last one */
    uint32_t steady;        /* windows in a row after which a trial could begin */
    uint32_t step;          /* window of the trial, from 1; 0: there is no trial */
    uint32_t delays;        /* windows that were not counted because of the last switch */
    uint64_t window_rate;   /* of the last winner, in its last window */
    uint64_t rate;          /* of the last winner, in its last two windows */
    uint64_t trial_rate;    /* of the other way, in the current or the last trial */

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
    /* Half of the bytes that became durable, and half of those that reached their segments. So the journal gets no credit for a
     * growing backlog of flushes. */
    uint64_t bytes;
    uint64_t waited_us; /* for journal groups that consist mostly of moderate traffic */
    bool is_switching;  /* a log still flushes its backlog before it can bypass the journal */
};

/* Counts a sample of the store that `w` stands for. May begin or end a trial. */
void bypass_trial_add(struct bypass_trial *t, struct bypass_window *w, struct bypass_sample sample,
                      uint64_t now_us);
