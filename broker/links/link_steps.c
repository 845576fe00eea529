/* broker/links/link_steps.c: runs the steps of a link.
 *
 * A failed step is repeated in the next round. If its failure took long, as a timeout does, it waits several times as long, so that an
 * unreachable registry does not keep the offsets from being copied.
 */
#include "broker/links/link_steps.h"

#include "broker/config/config.h"
#include "broker/core/memory_held.h"
#include "broker/links/link_sync.h"

enum { ARENA_BYTES_MAX = 256 << 20, FAILURE_PAUSE_FACTOR = 4 };

const struct link_step *const link_steps[LINK_STEPS_MAX + 1] = {
    &link_sync_settings, &link_sync_group_settings, &link_sync_offsets, &link_sync_acls,
    &link_sync_quotas,   &link_sync_users,          &link_sync_schemas};
const struct link_step link_tombstone_check = {.name = "tombstone-check"};
const struct link_step link_record_name_check = {.name = "record-name-check"};

const struct link_step *link_step_named(struct bytes name)
{
    for (int i = 0; link_steps[i] != NULL; i++) {
        if (bytes_equal(bytes_of(link_steps[i]->name), name)) {
            return link_steps[i];
        }
    }
    return NULL;
}

bool link_skips_step(const struct link_record *link, const struct link_step *step)
{
    for (int32_t i = 0; i < link->skipped_steps.len; i++) {
        if (bytes_equal(link->skipped_steps.at[i], bytes_of(step->name))) {
            return true;
        }
    }
    return false;
}

size_t link_arena_bytes_max(const struct core *c)
{
    return MIN(memory_shares_beside(c->node, 0).frame_bytes, (size_t)ARENA_BYTES_MAX);
}

/* ---- for the steps ---- */

void link_run_note(struct link_run *run, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    link_report_note_list(&CONTAINER_OF(run, struct link_runner, run)->report, format, arguments);
    va_end(arguments);
}

bool link_run_wants_group(struct link_run *run, struct bytes group)
{
    return link_filter_wants_group(CONTAINER_OF(run, struct link_runner, run)->filter, group);
}

void link_run_finish(struct link_run *run, const char *failure)
{
    struct link_runner *r = CONTAINER_OF(run, struct link_runner, run);
    struct link_step_state *state = &r->states[r->at];
    struct core *c = run->core;
    const uint64_t interval_us =
        (uint64_t)config_i64(c->config, CONFIG_WEIR_LINK_SYNC_INTERVAL_MS) * US_PER_MS;

    ASSERT(r->is_running);
    r->is_running = false;
    r->report.count = failure == NULL ? run->count : -1;
    link_report_finish(&state->report, &r->report, failure, c->wall_ms);
    state->kept = run->kept;
    if (failure == NULL) {
        state->due_us = r->round_us + interval_us * (uint64_t)link_steps[r->at]->every;
    } else {
        state->due_us = MAX(r->round_us + interval_us,
                            c->now_us + (c->now_us - r->began_us) * FAILURE_PAUSE_FACTOR);
        r->failed = r->failed != NULL ? r->failed : state;
        c->stats.link_steps_failed += !run->is_dry_run;
    }
    r->at++;
    core_timer(c, &r->timer, 0);
}

/* ---- running ---- */

static bool is_due(const struct link_runner *r)
{
    const struct link_step *step = link_steps[r->at];

    if (link_skips_step(r->run.link, step) || (r->run.topic_count == 0 && !step->is_cluster_wide)) {
        return false;
    }
    return r->run.is_dry_run || r->run.is_final || r->round_us >= r->states[r->at].due_us;
}

static void run_next(struct timer *t)
{
    struct link_runner *r = CONTAINER_OF(t, struct link_runner, timer);

    arena_reset(&r->arena);
    while (link_steps[r->at] != NULL && !is_due(r)) {
        r->at++;
    }
    if (link_steps[r->at] == NULL) {
        r->done(r);
        return;
    }
    r->run.count = 0;
    r->run.current = NULL;
    r->run.kept = r->states[r->at].kept;
    r->began_us = r->run.core->now_us;
    r->is_running = true;
    link_steps[r->at]->start(&r->run);
}

void link_runner_start(struct link_runner *r, const struct link_run *run,
                       struct link_filter *filter, void (*done)(struct link_runner *r))
{
    ASSERT(!r->is_running && run->core == r->run.core);
    r->run = *run;
    r->run.arena = &r->arena;
    r->filter = filter;
    r->done = done;
    r->failed = NULL;
    r->at = 0;
    r->round_us = run->core->now_us;
    core_timer(run->core, &r->timer, 0);
}

void link_runner_cancel(struct link_runner *r)
{
    timer_wheel_cancel(&r->run.core->timers, &r->timer);
    if (r->is_running) {
        r->is_running = false;
        link_steps[r->at]->cancel(&r->run);
        r->states[r->at].kept = r->run.kept;
        link_report_deinit(&r->report);
        link_report_init(&r->report);
    }
    arena_reset(&r->arena);
}

void link_runner_hurry(struct link_runner *r)
{
    for (int i = 0; i < LINK_STEPS_MAX; i++) {
        r->states[i].due_us = 0;
    }
}

void link_runner_init(struct link_runner *r, struct core *c)
{
    *r = (struct link_runner){.run.core = c, .timer.fire = run_next};
    arena_init(&r->arena, link_arena_bytes_max(c));
    link_report_init(&r->report);
    for (int i = 0; i < LINK_STEPS_MAX; i++) {
        link_report_init(&r->states[i].report);
    }
}

void link_runner_deinit(struct link_runner *r)
{
    link_runner_cancel(r);
    for (int i = 0; link_steps[i] != NULL; i++) {
        if (r->states[i].kept != NULL && link_steps[i]->free != NULL) {
            link_steps[i]->free(r->states[i].kept);
        }
        link_report_deinit(&r->states[i].report);
    }
    link_report_deinit(&r->report);
    arena_deinit(&r->arena);
}
