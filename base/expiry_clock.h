/* base/expiry_clock.h: the wall clock by which records, tombstones, offsets and producers expire, with a guard against steps.
 *
 * WHY      Wall-clock stamps mean the same on every node, survive a crash and count the time a machine is switched off. But a
 *          clock can be wrong by years for a moment, and what is deleted does not come back.
 * GUARD    A step of more than EXPIRY_STEP_MS against the monotonic clock is accepted only after it has held: a forward step
 *          for EXPIRY_FORWARD_HOLD_MS, a backward step for EXPIRY_BACKWARD_HOLD_MS. Until then there are two candidates for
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
    /* Longer, because waiting only delays deletion, and accepting a wrong time makes all data look old after the correction. */
    EXPIRY_BACKWARD_HOLD_MS = 24 * 60 * 60 * 1000,
};

/* September 2001. A smaller stamp is missing, comes from a clock that was not set, or is an age counter (see below). */
#define EXPIRY_STAMP_MIN_MS INT64_C(1000000000000)

/* Milliseconds since 1970. Both are equal unless a step waits to be accepted. */
struct expiry_time {
    int64_t earliest_ms, latest_ms;
    bool steady; /* no step waits, and the accepted time has held for EXPIRY_FORWARD_HOLD_MS */
};

/* A zeroed struct accepts its first reading. */
struct expiry_clock {
    bool started;
    bool logs;         /* writes a log line for each step; one clock of a node does */
    bool stepped;      /* a step waits to be accepted */
    int64_t offset_ms; /* accepted wall time minus monotonic time */
    int64_t stepped_offset_ms;
    int64_t since_ms, stepped_since_ms; /* monotonic: when each offset was first seen */
};

/* Continues from a time that was accepted before a restart: the time since then is a step like any other. */
void expiry_clock_resume(struct expiry_clock *c, uint64_t now_us, int64_t accepted_ms);
struct expiry_time expiry_clock_read(struct expiry_clock *c, uint64_t now_us, int64_t wall_ms);
/* The time to save for expiry_clock_resume(). */
int64_t expiry_clock_accepted_ms(const struct expiry_clock *c, uint64_t now_us);

/* The stamp, or the present time if the stamp comes from a wrong clock: far in the future, or below EXPIRY_STAMP_MIN_MS. The
 * caller keeps the result, so that the data ages from now on. */
int64_t expiry_stamp_checked(struct expiry_time now, int64_t stamp_ms);

/* Stored formats 2 and 3 stamp data with an age counter: the milliseconds that a node had run. This is where it stopped. */
struct expiry_upgrade {
    int64_t age_ms;  /* the counter's last saved value; 0 if there was none */
    int64_t wall_ms; /* the time of the first start without the counter */
};

/* The stamp that leaves data the time it had left at the upgrade. -1: the counter was never saved with so high a value. */
int64_t expiry_stamp_of_age(struct expiry_upgrade upgrade, int64_t age_ms);
