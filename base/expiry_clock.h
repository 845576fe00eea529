/* base/expiry_clock.h: the wall clock by which records, tombstones, offsets and producers expire, guarded against clock jumps.
 *
 * WHY      Wall-clock timestamps mean the same on every node, survive a crash and include the time a machine is switched off.
 *          But a clock can briefly be wrong by years, and deleted data cannot be restored.
 * GUARD    A step (jump) of more than EXPIRY_STEP_MS against the monotonic clock is accepted only after it has persisted: a forward
 *          step for EXPIRY_FORWARD_HOLD_MS, a backward step for EXPIRY_BACKWARD_HOLD_MS. Until then there are two candidates for
 *          the time. New data is stamped with the later one and expires by the earlier one, so nothing is deleted early
 *          whichever of them is right:
 *              stamp = now.latest_ms;    ...    due = now.earliest_ms - stamp >= retention_ms;
 * OWNER    One thread per struct. No I/O: the caller passes in the readings of both clocks.
 */
#pragma once

#include "base/base.h"

enum {
    EXPIRY_STEP_MS = 60 * 60 * 1000,
    EXPIRY_FORWARD_HOLD_MS = 5 * 60 * 1000,
    /* Longer than the forward hold: waiting only delays deletion, but data that is stamped with a wrong, early time would look
     * old once the clock is corrected. */
    EXPIRY_BACKWARD_HOLD_MS = 24 * 60 * 60 * 1000,
};

/* A time in September 2001. A smaller timestamp is missing, comes from an unset clock, or is an age counter (see
 * struct expiry_upgrade). */
#define EXPIRY_STAMP_MIN_MS INT64_C(1000000000000)

/* The two candidates for the current time, in ms since 1970. They are equal unless a clock step has not been accepted yet. */
struct expiry_time {
    int64_t earliest_ms, latest_ms;
    bool steady; /* no step is pending, and the time has been stable for EXPIRY_FORWARD_HOLD_MS */
};

/* A zeroed struct accepts its first reading. */
struct expiry_clock {
    bool started;
    bool logs;         /* log each step; set on one clock per node */
    bool stepped;      /* the clock has stepped, and the step is not accepted yet */
    int64_t offset_ms; /* accepted wall time minus monotonic time */
    int64_t stepped_offset_ms;
    int64_t since_ms, stepped_since_ms; /* monotonic time when each offset was first seen */
};

/* Resumes from a time that was accepted before a restart. The downtime is treated like any other clock step. */
void expiry_clock_resume(struct expiry_clock *c, uint64_t now_us, int64_t accepted_ms);
struct expiry_time expiry_clock_read(struct expiry_clock *c, uint64_t now_us, int64_t wall_ms);
/* The time to save for expiry_clock_resume(). */
int64_t expiry_clock_accepted_ms(const struct expiry_clock *c, uint64_t now_us);

/* Returns `stamp_ms` if it is plausible. Returns the current time if the stamp comes from a wrong clock, that is, if it is far in
 * the future or below EXPIRY_STAMP_MIN_MS. The caller must store the result, so that the data ages from now on. */
int64_t expiry_stamp_checked(struct expiry_time now, int64_t stamp_ms);

/* On-disk formats 2 and 3 stamped data with an age counter: the node's total uptime in ms. This maps it to wall-clock time. */
struct expiry_upgrade {
    int64_t age_ms;  /* the counter's last saved value; 0 if there was none */
    int64_t wall_ms; /* the time of the first startup without the counter */
};

/* Converts an age stamp to a timestamp that keeps the data's remaining lifetime. Returns -1 if `age_ms` is negative or above the
 * last saved counter. */
int64_t expiry_stamp_of_age(struct expiry_upgrade upgrade, int64_t age_ms);
