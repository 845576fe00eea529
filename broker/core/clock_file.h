/* broker/core/clock_file.h: what the expiry clock (base/expiry_clock.h) keeps across restarts, in <data>/clock.
 *
 * The file holds the last accepted time, so that a clock that is wrong at startup is noticed as a step, and the point at which
 * the age counter of formats 2 and 3 stopped. Without the file the time at startup is accepted at once.
 * Each core's store has a copy of the clock: read the time with store_now().
 */
#pragma once

#include "base/expiry_clock.h"
#include "base/timer_wheel.h"
#include "broker/core/core.h"

enum { CLOCK_SAVE_MS = 10 * 60 * 1000 };

/* In struct node. The first two fields do not change while cores run; the others belong to core 0. */
struct clock_file {
    struct expiry_clock at_start;
    struct expiry_upgrade upgrade;
    struct timer timer;
    struct core_job job; /* while `saving`: writes accepted_ms, sets err */
    bool saving;
    int64_t accepted_ms;
    enum err err;
};

/* B. At startup, on core 0, before the stores are made: reads the file, and saves it every CLOCK_SAVE_MS from now on. A damaged
 * file is a warning; other errors are the disk's. */
enum err clock_file_open(struct core *core_0);
/* B. Saves it at shutdown: no core runs any more, and the stores are still open. A failure is a warning. */
void clock_file_close(struct core *core_0);
