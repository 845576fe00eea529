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

/* Embedded in struct node. The first two fields are constant while the cores run; the others belong to core 0. */
struct clock_file {
    struct expiry_clock at_start;
    struct expiry_upgrade upgrade;
    struct timer timer;
    /* Runs while `saving` is set: writes accepted_ms to the file and stores the result in `err`. */
    struct core_job job;

    bool saving;
    int64_t accepted_ms;
    enum err err;
};

/* Blocks. Reads the last saved time of a stopped node, or 0 if the file is missing or corrupt. Returns disk errors. */
enum err clock_file_read(struct env *env, const char *data_dir, int64_t *accepted_ms);
/* Blocks. Reads the file, and then saves it every CLOCK_SAVE_MS. Call it at startup, on core 0, before the stores are created. A
 * corrupt file only logs a warning; disk errors are returned. */
enum err clock_file_open(struct core *core_0);
/* Blocks. Saves the file at shutdown, after the cores have stopped and before the stores are closed. A failure logs a warning. */
void clock_file_close(struct core *core_0);
