/* broker/links/link_steps.h: the table of a link's steps (broker/links/link_task.h), and a runner that runs them one after the other.
 *
 * OWNER  The core of the runner's `run`.
 */
#pragma once

#include "broker/links/link_filter.h"
#include "broker/links/link_report.h"
#include "broker/links/link_task.h"

enum { LINK_STEPS_MAX = 8 };

/* In the order in which they run. The first NULL ends the table. */
extern const struct link_step *const link_steps[LINK_STEPS_MAX + 1];
/* Not in the table, but skipped in the same way, from FEATURE_LEVEL_5 on. The leaders make this check (mirror_gaps.c). */
extern const struct link_step link_tombstone_check;
/* A part of the step `schemas` that can be skipped from the same level on (schema_audit.h). */
extern const struct link_step link_record_name_check;

/* NULL if there is no such step. */
const struct link_step *link_step_named(struct bytes name);
bool link_skips_step(const struct link_record *link, const struct link_step *step);
/* The ceiling for each arena of a link's task. */
size_t link_arena_bytes_max(const struct core *c);

struct link_runner {
    struct link_step_state {
        struct link_report report;
        uint64_t due_us; /* 0: in the next round */
        void *kept;
    } states[LINK_STEPS_MAX]; /* by row of link_steps[] */
    const struct link_step_state
        *failed; /* in done(): the first step that has just failed, or NULL */

    /* Private from here on. */
    struct link_run run;
    struct link_filter *filter;
    void (*done)(struct link_runner *r);
    struct link_report report; /* of the current run */
    struct arena arena;
    struct timer timer;
    int at;
    bool is_running; /* between a step's start() and its link_run_finish() */
    uint64_t round_us, began_us;
};

void link_runner_init(struct link_runner *r, struct core *c);
/* Also cancels. */
void link_runner_deinit(struct link_runner *r);
/* Runs the steps that are due, or all of them for a dry run or a final run. `run` has the fields that a step only reads, except the
 * arena. What it points to, and the filter, must stay valid until done(), which is called in a later turn. */
void link_runner_start(struct link_runner *r, const struct link_run *run,
                       struct link_filter *filter, void (*done)(struct link_runner *r));
/* done() is not called. Does nothing if the runner is idle. */
void link_runner_cancel(struct link_runner *r);
/* Makes every step due. */
void link_runner_hurry(struct link_runner *r);
