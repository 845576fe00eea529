/* broker/links/link_steps.c: runs the steps of a link.
 *
 * A failed step is repeated in the next round. If two failures in a row took long, as timeouts do, it waits several times as long, so that an
 * unreachable registry does not keep the offsets from being copied.
 */
#include "broker/links/link_steps.h"

#include "base/log.h"
#include "broker/config/config.h"
#include "broker/core/memory_held.h"
#include "broker/links/failover_notes.h"

enum { ARENA_BYTES_MAX = 256 << 20, FAILURE_PAUSE_FACTOR = 4 };

const struct link_step *const link_step_table[LINK_STEPS_MAX + 1] = {
    &link_sync_settings, &link_sync_group_settings,
    &link_sync_offsets,  &link_sync_acls,
    &link_sync_quotas,   &link_sync_users,
    &link_sync_schemas,  &link_sync_holds,
    &link_checkpoint,    &link_sqs};
const struct link_step link_sqs = {.name = "sqs"};
const struct link_step link_tombstone_check = {.name = "tombstone-check"};
const struct link_step link_record_name_check = {.name = "record-name-check"};
const struct link_step link_output_check = {.name = "output-check"};
const struct link_step link_queue_check = {.name = "queue-check"};
const struct link_step link_secrets = {.name = "secrets"};

const struct link_step *link_step_named(struct bytes name)
{
    for (int i = 0; link_step_table[i] != NULL; i++) {
        if (bytes_equal(bytes_of(link_step_table[i]->name), name)) {
            return link_step_table[i];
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

enum err link_open_source(struct core *c, const struct link_record *link, struct outbound **out)
{
    const struct outbound_options options = {.bootstrap = link->bootstrap_servers,
                                             .properties = link->properties,
                                             .cluster_id = link->source_cluster_id,
                                             .client_id = LINK_CLIENT_ID};

    return outbound_new(c, &options, out);
}

uint64_t link_interval_us(const struct core *c)
{
    return (uint64_t)config_i64(c->config, CONFIG_WEIR_LINK_SYNC_INTERVAL_MS) * US_PER_MS;
}

size_t link_arena_bytes_max(const struct core *c)
{
    return MIN(memory_shares_beside(c->node, 0).frame_bytes, (size_t)ARENA_BYTES_MAX);
}

/* ---- for the steps ---- */

void step_note(struct step_context *context, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    step_report_note_list(&CONTAINER_OF(context, struct link_steps, context)->report, format,
                          arguments);
    va_end(arguments);
}

bool step_wants_group(struct step_context *context, struct bytes group)
{
    return link_filter_wants_group(CONTAINER_OF(context, struct link_steps, context)->filter,
                                   group);
}

bool step_wants_topic(struct step_context *context, struct bytes name)
{
    return link_filter_wants_topic(CONTAINER_OF(context, struct link_steps, context)->filter, name);
}

/* ---- running ---- */

static struct link_topics topics_of(const struct link_steps *r, const struct link_step *step)
{
    return step == &link_sync_offsets && r->with_idle.len > 0 ? r->with_idle : r->copying;
}

static bool is_due(const struct link_steps *r)
{
    const struct link_step *step = link_step_table[r->at];
    const bool runs_finally =
        r->states[r->at].runs_finally ||
        (r->lacks_checkpoint && step != &link_checkpoint && step != &link_sqs);

    if (link_skips_step(r->context.link, step) ||
        (r->states[r->at].is_replaced && !(r->context.is_final && runs_finally)) ||
        (topics_of(r, step).len == 0 && !step->is_cluster_wide)) {
        return false;
    }
    return r->context.is_dry_run || r->context.is_final || r->states[r->at].is_outdated ||
           r->round_us >= r->states[r->at].due_us;
}

static void start_next(struct task *t);

void link_steps_start(struct link_steps *r, const struct step_context *context,
                      struct link_filter *filter, void (*done)(struct link_steps *r))
{
    ASSERT(r->state == STEPS_IDLE && context->core == r->task.core);
    r->context = *context;
    r->copying = (struct link_topics){context->topics, context->topic_count};
    r->context.arena = r->task.arena;
    r->filter = filter;
    r->done = done;
    r->failed = NULL;
    r->at = 0;
    r->round_us = context->core->now_us;
    r->state = STEPS_BETWEEN;
    task_sleep(&r->task, 0, start_next);
}

/* Stores the outcome of the current step, and when the step is due again. */
static void conclude(struct link_steps *r, const char *failure)
{
    struct link_step_state *state = &r->states[r->at];
    struct core *c = r->task.core;
    const uint64_t interval_us = link_interval_us(c), took_us = c->now_us - r->began_us;

    if (failure != NULL) {
        failover_notes_add(&r->report, buf_view(&state->report.notes));
    }
    r->report.count = failure == NULL ? r->context.count : -1;
    step_report_finish(&state->report, &r->report, failure,
                       r->context.read_ms != 0 ? r->context.read_ms : c->wall_ms);
    log_debug("a step of a link has ended", "link=%.*s step=%s ms=%" PRIu64 " failure=\"%s\"",
              BYTES_ARG(r->context.link->name), link_step_table[r->at]->name, took_us / US_PER_MS,
              state->report.failure);
    const uint64_t due_us = state->due_us;

    if (failure == NULL) {
        state->due_us = r->round_us + interval_us * (uint64_t)link_step_table[r->at]->every;
    } else {
        const uint64_t pause_us = state->has_failed_slowly ? took_us * FAILURE_PAUSE_FACTOR : 0;

        state->due_us = MAX(r->round_us + interval_us, c->now_us + pause_us);
        r->failed = r->failed != NULL ? r->failed : state;
        c->stats.link_steps_failed += !r->context.is_dry_run;
    }
    state->has_failed_slowly = failure != NULL && took_us * FAILURE_PAUSE_FACTOR > interval_us;
    /* A promotion may repeat its steps for hours, and the other topics still need theirs. */
    if (r->context.is_final && !link_step_table[r->at]->is_cluster_wide) {
        state->due_us = due_us;
    }
    r->at++;
    r->state = STEPS_BETWEEN;
    task_sleep(&r->task, 0, start_next);
}

static void start_next(struct task *t)
{
    struct link_steps *r = CONTAINER_OF(t, struct link_steps, task);

    ASSERT(r->state == STEPS_BETWEEN);
    arena_reset(t->arena);
    while (link_step_table[r->at] != NULL && !is_due(r)) {
        const struct link_step_state *state = &r->states[r->at];

        if (r->failed == NULL && state->is_replaced && !state->is_hidden &&
            !(r->lacks_checkpoint && link_step_table[r->at] == &link_checkpoint) &&
            state->report.failure[0] != '\0' &&
            !link_skips_step(r->context.link, link_step_table[r->at])) {
            r->failed = state;
        }
        r->at++;
    }
    const struct link_step *step = link_step_table[r->at];

    if (step == NULL) {
        r->state = STEPS_IDLE;
        r->done(r);
        return;
    }
    struct step_task *main_task = arena_alloc(t->arena, step->state_bytes);

    r->began_us = t->core->now_us;
    r->states[r->at].is_outdated = false;
    if (main_task == NULL) {
        conclude(r, STEP_NO_MEMORY);
        return;
    }
    log_debug("a step of a link begins", "link=%.*s step=%s final=%d",
              BYTES_ARG(r->context.link->name), step->name, r->context.is_final);
    r->context.count = r->context.read_ms = 0;
    r->context.topics = topics_of(r, step).at;
    r->context.topic_count = topics_of(r, step).len;
    r->context.state = main_task;
    r->context.kept = r->states[r->at].kept;
    r->state = STEPS_RUNNING;
    step_task_init(main_task, &r->context, step_finish);
    step->start(&main_task->task);
}

static void release_step(struct link_steps *r)
{
    struct step_task *main_task = r->context.state;

    ASSERT(r->state == STEPS_RUNNING);
    task_cancel(&main_task->task);
    if (link_step_table[r->at]->release != NULL) {
        link_step_table[r->at]->release(&main_task->task);
    }
    task_deinit(&main_task->task);
    r->states[r->at].kept = r->context.kept;
}

void step_finish(struct task *t)
{
    struct link_steps *r = CONTAINER_OF(context_of(t), struct link_steps, context);

    ASSERT(step_task_of(t) == r->context.state);
    if (t->arena->exhausted) {
        task_fail(t, STEP_NO_MEMORY);
    }
    release_step(r);
    conclude(r, task_failure(t));
}

void link_steps_cancel(struct link_steps *r)
{
    if (r->state == STEPS_RUNNING) {
        release_step(r);
        step_report_deinit(&r->report);
        step_report_init(&r->report);
    }
    r->state = STEPS_IDLE;
    task_reset(&r->task);
}

struct link_step_state *link_steps_state(struct link_steps *r, const struct link_step *step)
{
    int at = 0;

    while (link_step_table[at] != step) {
        ASSERT(link_step_table[at] != NULL);
        at++;
    }
    return &r->states[at];
}

bool link_steps_forget(struct link_steps *r, const struct link_step *step)
{
    struct link_step_state *state = link_steps_state(r, step);

    if (r->state == STEPS_RUNNING && link_step_table[r->at] == step) {
        return false;
    }
    if (state->kept != NULL && step->free != NULL) {
        step->free(state->kept);
    }
    state->kept = NULL;
    return true;
}

void link_steps_hurry(struct link_steps *r)
{
    for (int i = 0; i < LINK_STEPS_MAX; i++) {
        r->states[i].due_us = 0;
    }
}

void link_steps_init(struct link_steps *r, struct core *c)
{
    *r = (struct link_steps){0};
    task_init(&r->task, c, link_arena_bytes_max(c));
    step_report_init(&r->report);
    for (int i = 0; i < LINK_STEPS_MAX; i++) {
        step_report_init(&r->states[i].report);
        r->states[i].is_replaced = r->states[i].is_hidden = link_step_table[i] == &link_sqs;
    }
}

void link_steps_deinit(struct link_steps *r)
{
    link_steps_cancel(r);
    for (int i = 0; link_step_table[i] != NULL; i++) {
        (void)link_steps_forget(r, link_step_table[i]);
        step_report_deinit(&r->states[i].report);
    }
    step_report_deinit(&r->report);
    task_deinit(&r->task);
}
