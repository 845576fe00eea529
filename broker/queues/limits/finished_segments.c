/* broker/queues/limits/finished_segments.c: one survey at a time serves all partitions of a core that have something to delete.
 *
 * The leader knows only the share groups that have state here. The survey finds the others: consumer groups, share groups that have
 * not fetched yet, cluster links and move tasks. Followers get the new log start from the leader.
 */
#include "broker/queues/limits/finished_segments.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/sort.h"
#include "broker/core/directories.h"
#include "broker/image/sqs_catalog.h"
#include "broker/partition/backup_hold.h"
#include "broker/partition/mirror_access.h"
#include "broker/partition/tail_watch.h"
#include "broker/queues/forwarded_copies.h"
#include "broker/queues/limits/queue_survey.h"
#include "broker/queues/share_leader.h"
#include "storage/retention.h"
#include "storage/store.h"

#include <stdlib.h>

enum {
    PAUSE_US_MIN = 50 * US_PER_MS,
    PAUSE_US_MAX = 5 * US_PER_S,
    LOG_PAUSE_US = 600 * US_PER_S,
    /* Between retention checks, the active segment goes only if it is this large, and this long after its last append. */
    ACTIVE_BYTES_MIN = 1 << 20,
    ACTIVE_QUIET_MS = 1000,
    FOLLOWER_INDEX_MS = 10 * 1000, /* time for followers to read the ids of new records */
    LOST_STATE_HOLD_MS = 60 * 60 * 1000,
    SURVEY_PARTITIONS_MAX = 256,
};

struct finished_surveyor {
    struct queue_survey survey;
    struct list queued, surveying; /* struct finished_check */
};

static const struct plog_retention everything = {.ms = -1, .bytes = 0};

static void check(struct timer *t);
static void begin_survey(struct task *t);

static struct share_leader *leader_at(struct list_link *link)
{
    return CONTAINER_OF(link, struct share_leader, finished.link);
}

/* ---- what may be deleted ---- */

/* A follower that has not read the ids of deleted records must copy them, and delivers nothing while their only holder is down. */
static int64_t ids_held_from(const struct partition *p, int64_t end)
{
    const int64_t window_ms = p->settings.queue.dedup_ms;
    const struct plog_retention old = {
        .ms = p->behind != 0 ? window_ms : MIN(window_ms, (int64_t)FOLLOWER_INDEX_MS), .bytes = -1};

    return window_ms > 0 && replica_is_replicated(&p->replica)
               ? plog_retained_from(p->log, &old, end)
               : end;
}

/* The coordinators may have lost a group too, which then exists again only when its workers return. The time is from another clock. */
static bool awaits_lost_groups(const struct share_leader *l)
{
    const struct partition *p = l->partition;
    const int64_t lost_ms = l->finished.state_lost_ms, now_ms = p->core->wall_ms;

    return lost_ms > 0 && lost_ms > now_ms - LOST_STATE_HOLD_MS &&
           lost_ms < now_ms + LOST_STATE_HOLD_MS && !store_is_full(plog_store(p->log));
}

/* Returns true if the queue has a group, and each group that the metadata names has state here. An SNS topic needs no group. */
static bool has_all_groups(struct share_leader *l)
{
    const struct partition *p = l->partition;
    const struct image *image = p->core->image;
    const struct image_topic *topic = image_topic_by_id(image, p->key.topic_id);
    const struct forwarding_record *r;
    struct sqs_group_name room;

    if (image_sqs_queue(image, p->topic) != NULL) {
        return share_leader_has(l, sqs_group_of(p->topic, &room));
    }
    for (int32_t i = 0; (r = image_forwarding_at(image, p->key.topic_id, i)) != NULL; i++) {
        if (!share_leader_has(l, r->group)) {
            return false;
        }
    }
    return l->groups.len > 0 || (topic != NULL && image_topic_has_messages(image, topic));
}

/* Returns the end of the last segment below `end` that the groups have finished in memory, or the log start. */
static int64_t finished_end(struct share_leader *l, int64_t end)
{
    const struct partition *p = l->partition;
    struct share_summary summary;

    if (!p->settings.queue.deletes_finished || partition_check_epoch(p, -1) != KAFKA_NONE ||
        mirror_access(p) != MIRROR_WRITABLE || !has_all_groups(l) || awaits_lost_groups(l)) {
        return plog_start(p->log);
    }
    share_for_each_group(l, sp)
    {
        share_partition_describe(sp, &summary);
        end = summary.lag < 0 || sp->state.failed ? 0 : MIN(end, summary.start_offset);
    }
    return plog_retained_from(p->log, &everything, MIN(end, partition_last_stable(p)));
}

/* Returns the first offset that a reader from the survey needs. */
static int64_t needed_from(const struct share_leader *l, const struct queue_use_response_reader *r)
{
    const struct partition *p = l->partition;
    struct share_settings settings;

    if (!r->is_share) {
        return p->key.partition < r->offsets.len ? r->offsets.at[p->key.partition] : 0;
    }
    if (share_leader_has(l, r->group)) {
        return INT64_MAX;
    }
    share_settings_resolve(p->core->config, p->core->image, r->group, &settings);
    /* Every group reads an added partition from its beginning, and only partition 0 is known not to be one. */
    return settings.reset == SHARE_RESET_LATEST && !l->has_lost_state && p->key.partition == 0
               ? INT64_MAX
               : 0;
}

/* ---- the steps of one partition ---- */

static void check_within(struct share_leader *l, uint64_t delay_us)
{
    struct core *c = l->partition->core;
    struct timer *t = &l->finished.timer;

    if (!timer_pending(t) || t->due_us > c->now_us + delay_us) {
        timer_wheel_cancel(&c->timers, t);
        t->fire = check;
        core_timer(c, t, delay_us);
    }
}

static void slow_down(struct finished_check *f)
{
    f->pause_us = MIN(2 * f->pause_us + PAUSE_US_MIN, (uint64_t)PAUSE_US_MAX);
}

static void try_again_later(struct share_leader *l)
{
    l->finished.state = FINISHED_IDLE;
    slow_down(&l->finished);
    check_within(l, l->finished.pause_us);
}

static int64_t deletable_end(struct share_leader *l)
{
    return backup_holds_finished_jobs(l->partition)
               ? plog_start(l->partition->log)
               : observers_deletable_end(l->partition, finished_end(l, l->finished.end));
}

static void delete_if_saved(struct share_leader *l)
{
    struct partition *p = l->partition;
    const int64_t before = plog_start(p->log);

    share_for_each_group(l, sp)
    {
        if (sp->finished_generation == 0) { /* the group was created or reset meanwhile */
            try_again_later(l);
            return;
        }
        if (sp->state.committed < sp->finished_generation) {
            return;
        }
    }
    const int64_t end = deletable_end(l);

    observers_start_may_move(p, false);
    (void)plog_retain(p->log, &everything, end); /* a failure is retried below */
    observers_start_may_move(p, true);
    tail_watches_publish(p);
    replica_retained(&p->replica);
    if (plog_start(p->log) > before) {
        log_debug("finished records deleted",
                  "topic=%.*s partition=%d from=%" PRId64 " to=%" PRId64, BYTES_ARG(p->topic),
                  p->key.partition, before, plog_start(p->log));
        l->finished.pause_us = 0;
        l->finished.is_thorough = false;
    }
    try_again_later(l);
}

static void save_groups(struct share_leader *l)
{
    l->finished.end = deletable_end(l);
    if (plog_retained_from(l->partition->log, &everything, l->finished.end) <=
        plog_start(l->partition->log)) {
        try_again_later(l);
        return;
    }
    l->finished.state = FINISHED_SAVING;
    share_for_each_group(l, sp)
    {
        sp->finished_generation = sp->state.generation;
        sp->state.wants_save = true;
        share_leader_save_soon(l, sp);
    }
    check_within(l, 0);
}

static void log_reader(struct share_leader *l, struct bytes group)
{
    const struct partition *p = l->partition;
    struct finished_check *f = &l->finished;

    if (f->pause_us == PAUSE_US_MAX &&
        (f->logged_us == 0 || p->core->now_us - f->logged_us >= LOG_PAUSE_US)) {
        f->logged_us = p->core->now_us;
        log_info(
            "a queue keeps its finished records for another group; delete that group if it is "
            "not used",
            "topic=%.*s partition=%d group=%.*s", BYTES_ARG(p->topic), p->key.partition,
            BYTES_ARG(group));
    }
}

static void apply_survey(struct share_leader *l, const struct queue_survey *s)
{
    const int32_t topic = LOWER_BOUND(i, s->in.topics.len,
                                      bytes_compare(s->in.topics.at[i], l->partition->topic) < 0);

    for (int32_t at = LOWER_BOUND(i, s->readers.len, s->readers.at[i].topic_index < topic);
         at < s->readers.len && s->readers.at[at].topic_index == topic; at++) {
        const int64_t from = needed_from(l, &s->readers.at[at]);

        if (from < l->finished.end) {
            l->finished.end = from;
            log_reader(l, s->readers.at[at].group);
        }
    }
    save_groups(l);
}

/* ---- the core's survey ---- */

static void surveyed(struct task *t)
{
    struct finished_surveyor *v = CONTAINER_OF(t, struct finished_surveyor, survey.task);

    while (!list_empty(&v->surveying)) {
        struct share_leader *l = leader_at(list_take(&v->surveying));

        if (v->survey.is_complete) {
            apply_survey(l, &v->survey);
        } else {
            try_again_later(l);
        }
    }
    task_reset(t);
    task_sleep(t, PAUSE_US_MIN, begin_survey);
}

static void begin_survey(struct task *t)
{
    struct finished_surveyor *v = CONTAINER_OF(t, struct finished_surveyor, survey.task);
    const int32_t count = (int32_t)MIN(v->queued.len, (size_t)SURVEY_PARTITIONS_MAX);

    if (count == 0 || t->core->stopping) {
        return;
    }
    const struct string_array names = string_array_new(t->arena, count);
    int32_t unique = 0;

    for (int32_t i = 0; i < names.len; i++) {
        struct share_leader *l = leader_at(list_take(&v->queued));

        l->finished.state = FINISHED_SURVEYING;
        list_add_last(&v->surveying, &l->finished.link);
        names.at[i] = arena_copy(t->arena, l->partition->topic);
    }
    if (names.len > 1) {
        qsort(names.at, (size_t)names.len, sizeof(*names.at), sort_compare_bytes);
    }
    for (int32_t i = 0; i < names.len; i++) {
        if (unique == 0 || !bytes_equal(names.at[unique - 1], names.at[i])) {
            names.at[unique++] = names.at[i];
        }
    }
    v->survey.in = (struct queue_use_request){.wants_readers = true, .topics = {names.at, unique}};
    queue_survey_start(&v->survey, surveyed);
}

/* Returns false if out of memory. */
static bool queue_for_survey(struct share_leader *l)
{
    struct share_core *sc = l->partition->core->share_core;

    if (sc->surveyor == NULL) {
        sc->surveyor = mem_zalloc(1, sizeof(*sc->surveyor));
        if (sc->surveyor == NULL) {
            return false;
        }
        task_init(&sc->surveyor->survey.task, sc->core, QUEUE_SURVEY_BYTES_MAX);
    }
    l->finished.state = FINISHED_QUEUED;
    list_add_last(&sc->surveyor->queued, &l->finished.link);
    if (!task_is_pending(&sc->surveyor->survey.task)) {
        task_sleep(&sc->surveyor->survey.task, 0, begin_survey);
    }
    return true;
}

/* ---- planning ---- */

static bool has_closed_segment(const struct partition *p)
{
    return plog_stamp_at(p->log, plog_start(p->log)).end != INT64_MAX;
}

static void check(struct timer *t)
{
    struct share_leader *l = CONTAINER_OF(t, struct share_leader, finished.timer);
    struct finished_check *f = &l->finished;
    const struct partition *p = l->partition;
    const int64_t start = plog_start(p->log), end = plog_end(p->log);

    if (f->state == FINISHED_SAVING) {
        delete_if_saved(l);
        return;
    }
    if (l->phase != SHARE_LEADER_ACTIVE || start == end) {
        return;
    }
    const int64_t quiet_ms =
        store_now(p->core->store).latest_ms - plog_stamp_at(p->log, end - 1).append_ms;

    if (!f->is_thorough && !has_closed_segment(p) && plog_bytes(p->log) < ACTIVE_BYTES_MIN) {
        return;
    }
    if (!f->is_thorough && !has_closed_segment(p) && quiet_ms >= 0 && quiet_ms < ACTIVE_QUIET_MS) {
        f->pause_us = 0;
        check_within(l, (uint64_t)ACTIVE_QUIET_MS * US_PER_MS);
        return;
    }
    f->end = finished_end(l, end);
    if (f->end <= start) { /* the next commit plans another check */
        f->is_thorough = false;
        slow_down(f);
        return;
    }
    f->end = forwarded_copies_held_from(&f->copies, p, ids_held_from(p, f->end));
    if (f->end <= start || !queue_for_survey(l)) {
        try_again_later(l);
    }
}

void finished_segments_plan(struct share_leader *l)
{
    if (l->finished.state == FINISHED_SAVING) {
        check_within(l, 0);
    } else if (l->finished.state == FINISHED_IDLE && l->phase == SHARE_LEADER_ACTIVE &&
               l->partition->settings.queue.deletes_finished) {
        check_within(l, MAX(l->finished.pause_us, (uint64_t)PAUSE_US_MIN));
    }
}

void finished_segments_plan_thorough(struct share_leader *l)
{
    const struct partition *p = l->partition;

    if (l->finished.state == FINISHED_IDLE && l->phase == SHARE_LEADER_ACTIVE &&
        p->settings.queue.deletes_finished && plog_start(p->log) < plog_end(p->log)) {
        l->finished.is_thorough = true;
        check_within(l, store_is_full(plog_store(p->log)) ? 0 : l->finished.pause_us);
    }
}

void finished_segments_cancel(struct share_leader *l)
{
    struct core *c = l->partition->core;
    struct finished_surveyor *v = c->share_core->surveyor;

    if (list_linked(&l->finished.link)) {
        list_remove(l->finished.state == FINISHED_QUEUED ? &v->queued : &v->surveying,
                    &l->finished.link);
    }
    timer_wheel_cancel(&c->timers, &l->finished.timer);
    forwarded_copies_free(l->finished.copies);
    l->finished = (struct finished_check){0};
}

void finished_segments_close(struct share_core *sc)
{
    if (sc->surveyor != NULL) {
        task_deinit(&sc->surveyor->survey.task);
        mem_free(sc->surveyor);
        sc->surveyor = NULL;
    }
}
