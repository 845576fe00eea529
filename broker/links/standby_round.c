/* broker/links/standby_round.c: the order of the work on checkpoints, and its status.
 *
 * A round first applies the stored checkpoint, which needs no source. So a task on another broker completes what a crash has interrupted.
 * It then stores a pending checkpoint or fetches a new one. During a failover it only applies. After a rewind it makes the topics writable.
 */
#include "broker/links/standby.h"

#include "broker/checkpoint/subtask.h"
#include "broker/image/sqs_catalog.h"
#include "broker/links/link_rewind.h"
#include "schema/apis.h"

#include <stdio.h>

enum {
    PERIOD_US = 2 * US_PER_S, /* between two checkpoints, with the default interval */
    PERIOD_US_MAX = 20 * US_PER_S,
    PERIODS_PER_TWO_INTERVALS = 5,
    OFF_INTERVALS = 6,
    FINAL_WAIT_US = 15 * US_PER_S,
    KEEP_US = US_PER_S,
    /* A checkpoint holds back compaction and deletion. It is given up if the source has offered newer ones for so many intervals. */
    HELD_INTERVALS_MAX = 720,
};

static const struct link_checkpoint_record *head_of(const struct standby *s)
{
    return image_link_checkpoint(s->round.image, s->round.link->link_id);
}

static uint64_t period_us(const struct standby *s)
{
    const uint64_t interval_us = s->round.parent->interval_us;

    return MAX(MIN(interval_us, (uint64_t)PERIOD_US),
               MIN(2 * interval_us / PERIODS_PER_TWO_INTERVALS, (uint64_t)PERIOD_US_MAX));
}

static struct link_step_state *state_of(const struct standby *s, const struct link_step *step)
{
    return link_steps_state(&s->round.parent->steps, step);
}

static void hurry(const struct standby *s, const struct link_step *step)
{
    state_of(s, step)->is_outdated = true;
    link_round_wake(&s->round.parent->source_round);
}

static void replace(const struct standby *s, const struct link_step *step, bool is_replaced)
{
    if (state_of(s, step)->is_replaced && !is_replaced) {
        hurry(s, step);
    }
    state_of(s, step)->is_replaced = is_replaced;
}

/* The first checkpoint can take hours to count, and a failover before that must not find groups without offsets. */
static bool lacks_checkpoint(const struct standby *s)
{
    return s->mode == STANDBY_ON && head_of(s) == NULL &&
           s->round.task.core->now_us - s->stored_us > 2 * PERIOD_US;
}

/* Returns false while the step `offsets` could still overwrite what a checkpoint applies. */
static bool take_over_offsets(struct standby *s)
{
    if (head_of(s) != NULL) {
        return true;
    }
    replace(s, &link_sync_offsets, true);
    cluster_checkpoint_deinit(&s->applied);
    return link_steps_forget(&s->round.parent->steps, &link_sync_offsets);
}

static void set_mode(struct standby *s, enum standby_mode mode)
{
    s->mode = mode;
    replace(s, &link_sync_offsets, mode != STANDBY_OFF && !lacks_checkpoint(s));
    replace(s, &link_sync_group_settings, mode != STANDBY_OFF);
    replace(s, &link_sync_users,
            mode != STANDBY_OFF && (s->fetch.newest.taken_ms == 0 || s->fetch.has_secrets));
    state_of(s, &link_sqs)->is_hidden = mode != STANDBY_ON;
    state_of(s, &link_checkpoint)->is_hidden =
        mode == STANDBY_OFF && s->fetch.outcome <= FETCH_NOT_WEIR;
}

static int64_t age_ms(const struct standby *s, const struct link_checkpoint_record *head)
{
    const struct core *c = s->round.task.core;

    if (s->confirmed.us != 0 && s->confirmed.wall_ms >= head->requested_ms) {
        return (int64_t)((c->now_us - s->confirmed.us) / US_PER_MS);
    }
    return MAX(c->wall_ms - head->requested_ms, (int64_t)0);
}

static void note_idle_mirror(struct standby *s, const struct reported_mirror *m)
{
    const struct bytes name = m->topic->name;

    if (m->record->state != MIRROR_PAUSED && m->record->state != MIRROR_STOPPED) {
        return;
    }
    if (m->record->stop_reason == MIRROR_STOP_SOURCE_DELETED ||
        m->record->stop_reason == MIRROR_STOP_SOURCE_RECREATED) {
        step_report_note(&s->draft,
                         "%s %.*s was deleted on the source, but stays here, and a failover brings "
                         "its old records back. Delete it here unless you need them.",
                         image_sqs_queue(s->round.image, name) != NULL ? "SQS queue" : "Topic",
                         BYTES_ARG(name));
    } else {
        step_report_note(&s->draft,
                         "Topic %.*s is %s. While it lacks records, no group or queue advances "
                         "here. Resume it, or fail it over alone.",
                         BYTES_ARG(name), mirror_state_name((enum mirror_state)m->record->state));
    }
}

/* Writes the report of the step `checkpoint`. */
static void report(struct standby *s)
{
    const struct link_round *r = &s->round;
    const struct link_checkpoint_record *head =
        image_link_checkpoint(r->task.core->image, r->link->link_id);
    const char *failure = s->store_failure[0] != '\0' ? s->store_failure : s->fetch_failure;
    int64_t valid_ms = head == NULL ? -1 : r->task.core->wall_ms - age_ms(s, head);

    s->draft.count = 0;
    for (int32_t i = 0; i < r->status.mirror_count; i++) {
        s->draft.count +=
            image_mirror_checkpoint(r->task.core->image, r->status.mirrors[i].topic->id) != NULL;
        if (s->mode == STANDBY_ON &&
            link_checkpoint_stage(r->image, r->link->link_id) == CHECKPOINT_FOLLOWING) {
            note_idle_mirror(s, &r->status.mirrors[i]);
        }
    }
    if (s->mode == STANDBY_OFF) {
        step_report_note(&s->draft, "%s", s->fetch.reason);
        valid_ms = s->requested.wall_ms;
    } else if (!state_of(s, &link_sync_users)->is_replaced &&
               !link_skips_step(r->link, &link_sync_users)) {
        step_report_note(&s->draft, "%s", checkpoint_why_no_secrets(r->link));
    }
    for (int i = PART_SCHEMAS; s->mode == STANDBY_ON && i <= PART_CLUSTER_SETTINGS; i++) {
        const struct string_array notes = step_report_notes(&s->parts[i].report, r->task.arena);

        for (int32_t k = 0; k < notes.len && !r->task.arena->exhausted; k++) {
            step_report_note(&s->draft, "%.*s", BYTES_ARG(notes.at[k]));
        }
        failure = failure[0] != '\0' ? failure : s->parts[i].report.failure;
    }
    step_report_finish(&state_of(s, &link_checkpoint)->report, &s->draft,
                       failure[0] != '\0' ? failure : NULL, valid_ms);
}

static void cancel(struct standby *s, uint64_t pause_us)
{
    task_cancel(&s->round.task);
    checkpoint_fetch_cancel(&s->fetch);
    definitions_apply_deinit(&s->definitions);
    progress_apply_deinit(&s->progress);
    link_filter_deinit(&s->filter);
    step_report_deinit(&s->draft);
    step_report_init(&s->draft);
    link_round_end(&s->round, pause_us);
}

static void end(struct standby *s, uint64_t pause_us)
{
    report(s);
    cancel(s, pause_us);
}

static void disconnect(struct standby *s)
{
    outbound_free(s->source);
    s->source = NULL;
}

/* ---- without checkpoints ---- */

static void removed(struct task *t)
{
    struct standby *s = standby_of(t);

    end(s, s->store_failure[0] != '\0' ? period_us(s) : 0);
}

static void turn_off(struct standby *s, uint64_t pause_us)
{
    disconnect(s);
    standby_drop_pending(s, s->pending_count);
    standby_forget_applied(s);
    checkpoint_fetch_deinit(&s->fetch);
    cluster_checkpoint_deinit(&s->loaded);
    cluster_checkpoint_deinit(&s->applied);
    s->wait[0] = s->fetch_failure[0] = s->store_failure[0] = '\0';
    if (head_of(s) != NULL) {
        standby_remove_stored(s, removed);
    } else if (s->round.link->ended && s->mode == STANDBY_ON &&
               link_count_read_only(s->round.image, s->round.link) == 0) {
        cancel(s, pause_us); /* the last reports stay */
    } else {
        set_mode(s, STANDBY_OFF);
        end(s, pause_us);
    }
}

/* ---- fetching ---- */

/* Topics, their settings, ACLs and quotas have steps of their own, which now run without waiting for their turn. */
static void notice_changes(struct standby *s)
{
    const struct uuid topics = section_hash_of(&s->fetch.newest, SECTION_TOPICS),
                      access = section_hash_of(&s->fetch.newest, SECTION_ACCESS);

    if (!uuid_equal(topics, s->topics_hash)) {
        s->topics_us = s->round.task.core->now_us;
        hurry(s, &link_sync_settings);
    }
    if (!uuid_equal(access, s->access_hash)) {
        hurry(s, &link_sync_acls);
        hurry(s, &link_sync_quotas);
    }
    s->topics_hash = topics;
    s->access_hash = access;
}

static void newest_applied(struct task *t)
{
    struct standby *s = standby_of(t);

    if (standby_add_pending(s) != OK) {
        (void)snprintf(s->fetch_failure, sizeof(s->fetch_failure), STEP_NO_MEMORY);
    }
    s->pause_us = LINK_SOON_US;
    end(s, 0);
}

static void fetched(struct task *t)
{
    struct standby *s = standby_of(t);
    const enum fetch_outcome outcome = s->fetch.outcome;
    const uint64_t interval_us = s->round.parent->interval_us;

    if (outcome == FETCH_DONE) {
        s->fetch_failure[0] = '\0';
        s->fetched_us = t->core->now_us;
        set_mode(s, STANDBY_ON);
        notice_changes(s);
        standby_apply_newest(s, newest_applied);
    } else if (outcome == FETCH_DENIED || outcome == FETCH_TOO_NEW ||
               (head_of(s) == NULL && (outcome == FETCH_NOT_WEIR || outcome == FETCH_TOO_OLD))) {
        turn_off(s, outcome == FETCH_TOO_OLD ? interval_us : OFF_INTERVALS * interval_us);
    } else if (outcome == FETCH_UNREACHABLE && s->mode == STANDBY_OFF) {
        cancel(s, OFF_INTERVALS * interval_us);
    } else {
        (void)snprintf(s->fetch_failure, sizeof(s->fetch_failure), "%s", s->fetch.reason);
        s->failed_us = s->requested.us;
        set_mode(s, outcome == FETCH_FAILED ? STANDBY_ON : s->mode);
        outbound_try_another_broker(s->source);
        end(s, period_us(s));
    }
}

/* The connection must not be changed inside its own callback. */
static void responded(struct task *t)
{
    task_sleep(t, 0, fetched);
}

static void fetch_if_due(struct standby *s)
{
    struct link_round *r = &s->round;
    struct core *c = r->task.core;

    if (c->now_us < s->fetch_due_us && s->final_us <= s->requested.us) {
        s->pause_us = MIN(2 * s->pause_us, period_us(s));
        end(s, MIN(s->fetch_due_us - c->now_us, s->pending_count > 0 ? s->pause_us : LINK_IDLE));
        return;
    }
    /* The source round checks first that the source is another cluster, and reports what is wrong with the connection. */
    if (r->parent->discovered_us == 0 ||
        (s->source == NULL && link_open_source(c, r->link, &s->source) != OK)) {
        end(s, period_us(s));
        return;
    }
    s->requested = (struct request_time){c->now_us, c->wall_ms, image_version(c->image)};
    s->fetch_due_us = c->now_us + period_us(s);
    if (s->final_us != 0) {
        standby_forget_applied(s);
    }
    link_round_enter(r, ROUND_FETCHING_CHECKPOINT);
    checkpoint_fetch_start(&s->fetch, s->source, r->link, &r->task, responded);
}

/* ---- storing ---- */

static void stored(struct task *t)
{
    struct standby *s = standby_of(t);

    if (s->store_failure[0] != '\0') {
        fetch_if_due(s);
    } else {
        end(s, 0);
    }
}

/* Does a newer checkpoint wait, whose groups the stored one may lack? */
static bool may_lack_groups(const struct standby *s)
{
    return head_of(s) != NULL &&
           s->round.task.core->now_us > s->pending[0].requested.us + LINK_PROGRESS_US &&
           s->amended_us != s->requested.us && s->loaded.sections.len > 0 &&
           checkpoint_missing(&s->loaded) == NULL;
}

static void leaders_responded(struct status_query *q)
{
    struct standby *s = CONTAINER_OF(q, struct standby, round.status);
    const uint64_t since_us = MAX(s->stored_us, s->failed_us);

    if (standby_choose(s)) {
        if (!take_over_offsets(s)) {
            end(s, LINK_PROGRESS_US);
            return;
        }
        link_round_enter(&s->round, ROUND_STORING);
        standby_store(s, stored);
    } else if (head_of(s) != NULL && s->pending[s->pending_count - 1].requested.us >
                                         MAX(since_us, s->pending[0].requested.us) +
                                             HELD_INTERVALS_MAX * s->round.parent->interval_us) {
        standby_remove_stored(s, removed);
    } else if (may_lack_groups(s)) {
        s->amended_us = s->requested.us;
        link_round_enter(&s->round, ROUND_STORING);
        standby_store_new_groups(s, stored);
    } else {
        fetch_if_due(s);
    }
}

/* ---- applying, and the end of a failover ---- */

static void failed_over(struct task *t)
{
    end(standby_of(t), LINK_PROGRESS_US);
}

static void finish_failover(struct standby *s)
{
    const struct alter_mirrors_request in = {.name = s->round.link->name,
                                             .action = BYTES("failover"),
                                             .topics.len = -1,
                                             .checkpoint_revision = s->applied_revision};

    task_call(
        &s->round.task,
        (struct task_call){
            .to = task_controller(), .api = API_ALTER_MIRRORS, .in = &in, .out = &s->failed_over},
        failed_over);
}

static bool is_kept(const struct standby *s)
{
    return head_of(s) != NULL && s->round.task.core->now_us < s->kept_until_us;
}

static void after_applying(struct standby *s)
{
    const struct link_checkpoint_record *head = head_of(s);

    if (head != NULL && head->stage == CHECKPOINT_REWINDING &&
        s->applied_revision == head->revision) {
        finish_failover(s);
    } else if (head != NULL && head->stage != CHECKPOINT_FOLLOWING) {
        end(s, s->applied_revision == head->revision ? LINK_IDLE : LINK_PROGRESS_US);
    } else if (is_kept(s) || s->round.link->paused) {
        end(s, LINK_PROGRESS_US);
    } else if (s->pending_count > 0) {
        link_round_enter(&s->round, ROUND_ASKING_LEADERS);
        status_query_start(&s->round.status, leaders_responded);
    } else {
        fetch_if_due(s);
    }
}

static void applied(struct task *t)
{
    struct standby *s = standby_of(t);
    const struct link_checkpoint_record *head = head_of(s);

    ASSERT(head != NULL);
    s->tried_revision = head->revision;
    s->tried_us = s->confirmed.us;
    s->applied_revision = standby_is_applied(s) ? head->revision : 0;
    s->retry_us = t->core->now_us + LINK_PROGRESS_US;
    report(s);
    after_applying(s);
}

static void apply(struct standby *s, const struct link_checkpoint_record *head)
{
    struct task *t = &s->round.task;

    if (head->revision == s->tried_revision && s->tried_us == s->confirmed.us &&
        (head->revision == s->applied_revision || t->core->now_us < s->retry_us)) {
        after_applying(s);
        return;
    }
    enum err e = standby_load(s, head);

    if (e != OK || head->revision !=
                       s->stored_revision) { /* another task may have applied other checkpoints */
        standby_forget_applied(s);
    }
    if (e != OK) {
        (void)snprintf(s->store_failure, sizeof(s->store_failure),
                       "Cannot read the stored checkpoint: %s.", err_text(e));
        applied(t);
    } else {
        standby_apply_stored(s, applied);
    }
}

static void start(struct task *t)
{
    struct standby *s = standby_of(t);
    struct link_round *r = &s->round;

    if (!link_round_begin(r)) {
        disconnect(s);
        return;
    }
    const struct link_checkpoint_record *head = head_of(s);
    const enum checkpoint_stage stage = link_checkpoint_stage(r->image, r->link->link_id);

    link_round_enter(r, ROUND_APPLYING_CHECKPOINT);
    if (r->link->ended ||
        (stage == CHECKPOINT_FOLLOWING && link_skips_step(r->link, &link_checkpoint))) {
        s->fetch.outcome = FETCH_UNREACHABLE;
        turn_off(s, LINK_IDLE);
    } else if ((r->link->paused && !is_kept(s)) ||
               (stage == CHECKPOINT_REWINDING && !link_is_rewound(r->image, r->link))) {
        disconnect(s);
        cancel(s, LINK_IDLE);
    } else if (link_filter_init(&s->filter, r->link) != OK) {
        cancel(s, period_us(s));
    } else if (head != NULL) {
        set_mode(s, STANDBY_ON);
        apply(s, head);
    } else {
        after_applying(s);
    }
}

/* ---- for the task ---- */

void standby_init(struct standby *s, struct link_task *t)
{
    link_round_init(&s->round, t, start);
    checkpoint_count_arena(t->core, s->round.task.arena);
    s->round.task.arena->overdraws = true; /* a failover must work when the memory is full */
    step_report_init(&s->draft);
    for (int i = 0; i < PART_COUNT; i++) {
        step_report_init(&s->parts[i].report);
    }
    s->stored_us = s->fetched_us = t->core->now_us;
    state_of(s, &link_checkpoint)->is_replaced = true;
    set_mode(s, STANDBY_UNDECIDED);
}

void standby_deinit(struct standby *s)
{
    cancel(s, LINK_IDLE);
    link_round_deinit(&s->round);
    disconnect(s);
    standby_drop_pending(s, s->pending_count);
    checkpoint_fetch_deinit(&s->fetch);
    cluster_checkpoint_deinit(&s->loaded);
    cluster_checkpoint_deinit(&s->applied);
    step_report_deinit(&s->draft);
    for (int i = 0; i < PART_COUNT; i++) {
        step_report_deinit(&s->parts[i].report);
    }
}

void standby_restart(struct standby *s)
{
    if (s->mode == STANDBY_OFF && s->fetch.outcome != FETCH_NOT_WEIR) {
        set_mode(s, STANDBY_UNDECIDED); /* so a promotion waits for the new decision */
    }
    link_round_wake(&s->round);
    if (s->round.state != ROUND_IDLE) {
        s->fetch_due_us = 0;
        cancel(s, LINK_SOON_US);
    }
}

enum standby_final standby_poll_final(struct standby *s)
{
    const uint64_t now_us = s->round.task.core->now_us;

    if (s->mode == STANDBY_OFF) {
        return FINAL_DONE;
    }
    if (s->final_us == 0) {
        s->final_us = now_us + 1;
        link_round_wake(&s->round);
    }
    if (s->tried_us >= s->final_us) {
        return FINAL_DONE;
    }
    return s->failed_us >= s->final_us || now_us > s->final_us + FINAL_WAIT_US ? FINAL_FAILED
                                                                               : FINAL_WAITING;
}

/* An older checkpoint must not be applied after the steps. Only a checkpoint carries SQS and SNS. */
bool standby_may_omit_final(const struct standby *s)
{
    const struct core *c = s->round.task.core;
    const struct link_checkpoint_record *head =
        image_link_checkpoint(c->image, s->round.parent->link_id);

    return s->mode == STANDBY_ON && s->failed_us > s->fetched_us + FINAL_WAIT_US &&
           s->pending_count == 0 && head != NULL && head->revision == s->applied_revision &&
           state_of(s, &link_sqs)->report.count <= 0;
}

void standby_keep(struct standby *s)
{
    s->kept_until_us = s->round.task.core->now_us + KEEP_US;
    link_round_wake(&s->round);
}

const char *standby_obstacle(const struct standby *s)
{
    return s->fetch_failure[0] != '\0'   ? s->fetch_failure
           : s->store_failure[0] != '\0' ? s->store_failure
                                         : s->wait;
}

void standby_describe(const struct standby *s, struct arena *arena,
                      struct link_status_response *out)
{
    const struct image *image = s->round.task.core->image;
    const struct link_record *link = image_link_by_id(image, s->round.parent->link_id);
    const struct link_checkpoint_record *head =
        image_link_checkpoint(image, s->round.parent->link_id);

    out->uses_checkpoints = head != NULL || (s->mode == STANDBY_ON && link != NULL && !link->ended);
    out->applied_revision = s->applied_revision;
    out->checkpoint_age_ms = head == NULL ? -1 : age_ms(s, head);
    out->checkpoint_wait = arena_copy(arena, bytes_of(standby_obstacle(s)));
    for (int32_t i = 0; s->mode == STANDBY_ON && i < out->steps.len; i++) {
        if (bytes_equal(out->steps.at[i].name, bytes_of(link_sync_schemas.name))) {
            out->steps.at[i].count =
                MAX(out->steps.at[i].count, s->parts[PART_SCHEMAS].report.count);
        }
    }
}
