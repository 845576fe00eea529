/* broker/links/link_task.c: starts and ends the tasks of this broker's links, and wakes them when their records change.
 *
 * A round is cancelled when its link or the state of one of its mirrors changes. So a step stops at once after a pause or a failover.
 */
#include "broker/links/link_task.h"

#include "base/mem.h"
#include "broker/controller/registration.h"
#include "broker/core/node.h"
#include "broker/image/link_checkpoints.h"
#include "broker/links/failover_notes.h"
#include "broker/links/standby.h"

struct link_tasks {
    struct list all;
    struct timer timer; /* pending while a task could not be allocated */
    struct core *core;
};

enum { RETRY_US = 1000 * 1000 };

struct link_task *link_task_find(const struct core *c, struct uuid link_id)
{
    if (c->link_tasks != NULL) {
        list_for_each (&c->link_tasks->all, at) {
            struct link_task *t = CONTAINER_OF(at, struct link_task, in_tasks);

            if (uuid_equal(t->link_id, link_id)) {
                return t;
            }
        }
    }
    return NULL;
}

static bool task_start(struct core *c, const struct link_record *link)
{
    struct link_task *t = mem_zalloc(1, sizeof(*t));
    struct standby *standby = t == NULL ? NULL : mem_zalloc(1, sizeof(*standby));

    if (standby == NULL) {
        mem_free(t);
        return false;
    }
    t->standby = standby;
    t->core = c;
    t->link_id = link->link_id;
    t->connection_epoch = link->connection_epoch;
    t->interval_us = link_interval_us(c);
    step_report_init(&t->topics);
    step_report_init(&t->topics_draft);
    link_steps_init(&t->steps, c);
    if (!link_skips_step(link, &link_sync_offsets) &&
        image_link_checkpoint(c->image, link->link_id) == NULL) {
        failover_notes_load(&link_steps_state(&t->steps, &link_sync_offsets)->report, link);
    }
    link_round_init(&t->local_round, t, local_round_start);
    link_round_init(&t->source_round, t, source_round_start);
    standby_init(standby, t);
    list_add_last(&c->link_tasks->all, &t->in_tasks);
    return true;
}

static void task_free(struct link_task *t)
{
    source_round_end(t, LINK_IDLE);
    link_round_deinit(&t->source_round);
    link_round_deinit(&t->local_round);
    standby_deinit(t->standby);
    mem_free(t->standby);
    link_steps_deinit(&t->steps);
    outbound_free(t->source);
    step_report_deinit(&t->topics);
    step_report_deinit(&t->topics_draft);
    list_remove(&t->core->link_tasks->all, &t->in_tasks);
    mem_free(t->waits);
    mem_free(t);
}

/* A broker that has not registered yet may have an old image. */
static bool runs_here(const struct core *c, const struct link_record *link)
{
    return link != NULL && link_task_broker(c->image, link->link_id) == c->node->broker_id &&
           !registration_is_awaited(c);
}

static void reconcile(struct core *c)
{
    struct link_tasks *tasks = c->link_tasks;

    list_for_each (&tasks->all, at) {
        struct link_task *t = CONTAINER_OF(at, struct link_task, in_tasks);
        const struct link_record *link = image_link_by_id(c->image, t->link_id);

        if (!runs_here(c, link) || link->connection_epoch != t->connection_epoch) {
            task_free(t);
        }
    }
    for (int32_t i = 0; i < image_record_count(c->image, RECORDS_LINK); i++) {
        const struct link_record *link = image_record_at(c->image, RECORDS_LINK, i);

        if (runs_here(c, link) && link_task_find(c, link->link_id) == NULL &&
            !task_start(c, link) && !timer_pending(&tasks->timer)) {
            core_timer(c, &tasks->timer, RETRY_US);
        }
    }
}

static void restart(struct link_task *t)
{
    link_round_wake(&t->local_round);
    link_round_wake(&t->source_round);
    if (t->source_round.state != ROUND_IDLE) {
        source_round_end(t, LINK_SOON_US);
    }
    link_steps_hurry(&t->steps);
    t->restarted_us = t->core->now_us;
    standby_restart(t->standby);
}

static void link_changed(void *core, const void *old, const void *now)
{
    const struct link_record *link = now;
    struct link_task *t = old == NULL || link == NULL ? NULL : link_task_find(core, link->link_id);

    if (t != NULL && !failover_notes_are_only_change(old, link)) {
        restart(t);
    }
}

static void mirror_changed(void *core, const void *old, const void *now)
{
    const struct mirror_record *before = old, *after = now;
    struct link_task *t = link_task_find(core, (after != NULL ? after : before)->link_id);

    if (t == NULL) {
        return;
    }
    if (before == NULL || after == NULL || before->state != after->state ||
        before->state_ms != after->state_ms) {
        restart(t);
    } else {
        link_round_wake(&t->local_round);
    }
}

static void checkpoint_changed(void *core, const void *old, const void *now)
{
    const struct link_checkpoint_record *before = old, *after = now;
    struct link_task *t = after == NULL ? NULL : link_task_find(core, after->link_id);

    if (t != NULL && (after->stage != CHECKPOINT_FOLLOWING ||
                      (before != NULL && before->stage != after->stage))) {
        restart(t);
    }
}

void link_tasks_image_changed(struct core *c, const struct image *old)
{
    if (c->link_tasks != NULL) {
        reconcile(c);
        image_records_changed(old, c->image, RECORDS_LINK, link_changed, c);
        image_records_changed(old, c->image, RECORDS_MIRROR, mirror_changed, c);
        image_records_changed(old, c->image, RECORDS_LINK_CHECKPOINT, checkpoint_changed, c);
    }
}

static void retry(struct timer *timer)
{
    reconcile(CONTAINER_OF(timer, struct link_tasks, timer)->core);
}

enum err link_tasks_open(struct core *c)
{
    if (c->index != 0 || !c->node->is_broker) {
        return OK;
    }
    c->link_tasks = mem_zalloc(1, sizeof(*c->link_tasks));
    if (c->link_tasks == NULL) {
        return fail(ERR_NOMEM, "out of memory for the tasks of cluster links");
    }
    *c->link_tasks = (struct link_tasks){.timer.fire = retry, .core = c};
    if (image_record_count(c->image, RECORDS_LINK) > 0) {
        core_timer(c, &c->link_tasks->timer, 0);
    }
    return OK;
}

void link_tasks_stop(struct core *c)
{
    struct link_tasks *tasks = c->link_tasks;

    if (tasks == NULL) {
        return;
    }
    while (!list_empty(&tasks->all)) {
        task_free(CONTAINER_OF(list_first(&tasks->all), struct link_task, in_tasks));
    }
    timer_wheel_cancel(&c->timers, &tasks->timer);
    mem_free(tasks);
    c->link_tasks = NULL;
}

void link_task_keep_checkpoint(const struct core *zero, struct uuid link_id)
{
    const struct link_task *t = link_task_find(zero, link_id);

    if (t != NULL) {
        standby_keep(t->standby);
    }
}

/* ---- status ---- */

static void describe_step(const char *name, const struct step_report *report, struct arena *arena,
                          struct link_status_response_steps *out)
{
    out->at[out->len++] =
        (struct link_status_response_step){.name = bytes_of(name),
                                           .succeeded_ms = report->succeeded_ms,
                                           .count = report->count,
                                           .failure = arena_copy(arena, bytes_of(report->failure)),
                                           .notes = step_report_notes(report, arena)};
}

void link_task_describe(const struct core *zero, struct uuid link_id, struct arena *arena,
                        struct link_status_response *out)
{
    const struct link_task *t = link_task_find(zero, link_id);

    if (t == NULL) {
        return;
    }
    out->steps = link_status_response_steps_new(arena, LINK_STEPS_MAX + 1);
    out->waits = link_status_response_waits_new(arena, t->wait_count);
    if (arena->exhausted) {
        return;
    }
    out->has_task = true;
    out->source_failure =
        t->has_tried_source ? arena_copy(arena, bytes_of(t->source_failure)) : BYTES_NULL;
    out->steps.len = 0;
    describe_step("topics", &t->topics, arena, &out->steps);
    for (int i = 0; link_step_table[i] != NULL; i++) {
        if (!t->steps.states[i].is_hidden &&
            !link_skips_step(image_link_by_id(zero->image, link_id), link_step_table[i])) {
            describe_step(link_step_table[i]->name, &t->steps.states[i].report, arena, &out->steps);
        }
    }
    standby_describe(t->standby, arena, out);
    for (int32_t i = 0; i < t->wait_count; i++) {
        const struct promotion_wait *w = &t->waits[i];

        out->waits.at[i].topic_id = w->topic_id;
        out->waits.at[i].message =
            arena_copy(arena, bytes_of(w->message[0] != '\0' ? w->message : w->last_failure));
    }
}
