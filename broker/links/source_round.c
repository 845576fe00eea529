/* broker/links/source_round.c: the requests of a source round, in the order of enum round_state.
 *
 * If discovery changes a mirror, the round ends there, and the next round begins with the new image. A promotion lists the source's ends
 * before and after the final steps, so that no record can arrive unnoticed in between.
 */
#include "broker/links/link_task_internal.h"

#include "base/err_explain.h"
#include "base/log.h"
#include "broker/links/failover_notes.h"
#include "broker/links/link_access.h"
#include "broker/links/standby.h"

#include <stdio.h>

enum { RETRY_US = US_PER_S }; /* a promotion's pause after a step or the controller has failed */

static struct source_topic *source_of(const struct link_task *t, const struct reported_mirror *m)
{
    const struct link_round *r = &t->source_round;
    struct source_topic *source = source_topic_named(&t->query, m->topic->name);

    if (source == NULL || source->partition_count == 0 ||
        (!uuid_is_zero(m->record->source_topic_id) &&
         !uuid_equal(source->id, m->record->source_topic_id)) ||
        link_missing_right(t->core->config, r->image, r->link, m->topic->name) != NULL) {
        return NULL;
    }
    return source;
}

struct source_topic *source_round_topic(const struct link_task *t, const struct reported_mirror *m)
{
    return mirror_is_copying(t->source_round.link, m->record) ? source_of(t, m) : NULL;
}

/* Is the mirror not being copied, although its offsets still mean the same as the source's? */
static bool is_idle(const struct mirror_record *m)
{
    return m->state == MIRROR_PAUSED ||
           (m->state == MIRROR_STOPPED &&
            (m->stop_reason == MIRROR_STOP_RECORDS_LOST || m->stop_reason == MIRROR_STOP_INVALID));
}

static const int64_t *local_ends(const struct reported_mirror *m, struct arena *arena)
{
    int64_t *ends = ARENA_ARRAY(arena, int64_t, m->topic->partition_count);

    for (int32_t i = 0; ends != NULL && i < m->topic->partition_count; i++) {
        const struct link_status_response_partition *status = m->partitions[i].status;

        /* A writable leader has a newer image than this round. */
        ends[i] = status == NULL || status->is_writable ? -1 : status->end_offset;
    }
    return ends;
}

static const int64_t *local_starts(const struct reported_mirror *m, struct arena *arena)
{
    int64_t *starts = ARENA_ARRAY(arena, int64_t, m->topic->partition_count);

    for (int32_t i = 0; starts != NULL && i < m->topic->partition_count; i++) {
        starts[i] = m->partitions[i].status == NULL ? -1 : m->partitions[i].status->start_offset;
    }
    return starts;
}

/* The final steps cover only the mirrors whose source topics are selected. */
static struct link_topics list_topics(struct link_task *t, bool is_final, bool with_idle)
{
    struct link_round *r = &t->source_round;
    struct link_topic *topics =
        ARENA_ARRAY(r->task.arena, struct link_topic, r->status.mirror_count);
    int32_t count = 0;

    for (int32_t i = 0; topics != NULL && i < r->status.mirror_count; i++) {
        const struct reported_mirror *m = &r->status.mirrors[i];
        const struct source_topic *source =
            with_idle && is_idle(m->record) ? source_of(t, m) : source_round_topic(t, m);

        if (source != NULL && (!is_final || source->is_selected)) {
            topics[count++] = (struct link_topic){.name = m->topic->name,
                                                  .source_id = source->id,
                                                  .partition_count = source->partition_count,
                                                  .local = m->topic,
                                                  .local_starts = local_starts(m, r->task.arena),
                                                  .local_ends = local_ends(m, r->task.arena)};
        }
    }
    return (struct link_topics){topics, count};
}

static void run_steps(struct link_task *t, bool is_final, void (*done)(struct link_steps *r))
{
    struct link_round *r = &t->source_round;
    const struct link_topics topics = list_topics(t, is_final, false);

    t->steps.with_idle =
        is_final || topics.len == r->status.mirror_count ? topics : list_topics(t, false, true);
    if (r->task.arena->exhausted) {
        step_report_finish(&t->topics, &t->topics_draft,
                           "The broker has too little memory for the mirrors of this link.", 0);
        source_round_end(t, t->interval_us);
        return;
    }
    link_round_enter(r, is_final ? ROUND_RUNNING_FINAL_STEPS : ROUND_RUNNING_STEPS);
    link_steps_start(&t->steps,
                     &(struct step_context){.core = t->core,
                                            .image = r->image,
                                            .link = r->link,
                                            .owner = r->owner,
                                            .source = t->source,
                                            .source_brokers = t->query.brokers,
                                            .source_broker_count = t->query.broker_count,
                                            .topics = topics.at,
                                            .topic_count = topics.len,
                                            .is_final = is_final},
                     &t->filter, done);
}

/* `failure` is NULL if the source has responded. */
static void note_contact(struct link_task *t, const char *failure)
{
    const struct bytes name = t->source_round.link->name;

    if (failure != NULL && t->source_failure[0] == '\0') {
        log_warn("cannot reach the source of a link", "link=%.*s reason=\"%s\"", BYTES_ARG(name),
                 failure);
    } else if (failure == NULL && t->source_failure[0] != '\0') {
        log_info("the source of a link responds again", "link=%.*s", BYTES_ARG(name));
    }
    t->has_tried_source = true;
    (void)snprintf(t->source_failure, sizeof(t->source_failure), "%s",
                   failure == NULL ? "" : failure);
}

static bool has_work(const struct link_round *r)
{
    bool is_copying = !r->link->ended && !r->link->paused &&
                      link_checkpoint_stage(r->image, r->link->link_id) == CHECKPOINT_FOLLOWING;

    for (int32_t i = 0; !is_copying && i < r->status.mirror_count; i++) {
        is_copying = mirror_is_copying(r->link, r->status.mirrors[i].record);
    }
    return is_copying;
}

static void disconnect(struct link_task *t)
{
    outbound_free(t->source);
    t->source = NULL;
}

static enum err prepare(struct link_task *t)
{
    const struct link_record *link = t->source_round.link;

    if (t->source != NULL && link->source_cluster_id.len > 0 &&
        !bytes_equal(outbound_cluster_id(t->source), link->source_cluster_id)) {
        disconnect(t); /* a task on another broker has stored the id */
    }
    if (t->source == NULL) {
        TRY(link_open_source(t->core, link, &t->source));
    }
    return link_filter_init(&t->filter, link);
}

/* ---- the states, in order ---- */

static void topics_listed(struct source_query *q);
static void topics_described(struct source_query *q);
static void mirrors_created(struct task *task);
static void leaders_responded(struct status_query *s);
static void steps_ended(struct link_steps *steps);
static void notes_stored(struct task *task);
static void ends_listed(struct source_query *q);
static void await_checkpoint(struct task *task);
static void final_steps_ended(struct link_steps *steps);
static void replays_searched(struct task *task);
static void confirm_ends(struct link_task *t);
static void ends_confirmed(struct source_query *q);
static void promotion_stored(struct task *task);

void source_round_start(struct task *task)
{
    struct link_task *t = CONTAINER_OF(task, struct link_task, source_round.task);

    if (!link_round_begin(&t->source_round)) {
        disconnect(t);
        return;
    }
    if (!has_work(&t->source_round)) {
        disconnect(t);
        t->has_tried_source = false;
        t->source_failure[0] = '\0';
        source_round_end(t, LINK_IDLE);
        return;
    }
    enum err e = prepare(t);
    if (e != OK) {
        note_contact(t, err_explain(e));
        source_round_end(t, t->interval_us);
        return;
    }
    t->began_us = t->core->now_us;
    t->query = (struct source_query){.client = t->source, .arena = task->arena};
    link_round_enter(&t->source_round, ROUND_LISTING_TOPICS);
    source_list_topics(&t->query);
    source_query_wait(&t->query, topics_listed);
}

static void topics_listed(struct source_query *q)
{
    struct link_task *t = CONTAINER_OF(q, struct link_task, query);
    const char *failure =
        q->failure != NULL ? q->failure : source_check_is_another(q, t->source_round.image);

    ASSERT(t->source_round.state == ROUND_LISTING_TOPICS);
    note_contact(t, failure);
    if (failure != NULL) {
        t->core->stats.link_steps_failed++;
        source_round_end(t, t->interval_us);
        return;
    }
    t->source_round.update.source_cluster_id = outbound_cluster_id(t->source);
    link_discovery_select(t);
    link_round_enter(&t->source_round, ROUND_DESCRIBING_TOPICS);
    source_describe_configs(q);
    source_query_wait(q, topics_described);
}

static void topics_described(struct source_query *q)
{
    struct link_task *t = CONTAINER_OF(q, struct link_task, query);

    ASSERT(t->source_round.state == ROUND_DESCRIBING_TOPICS);
    link_discovery_create(t);
    link_round_enter(&t->source_round, ROUND_CREATING_MIRRORS);
    link_round_store(&t->source_round, mirrors_created);
}

static void mirrors_created(struct task *task)
{
    struct link_task *t = CONTAINER_OF(task, struct link_task, source_round.task);

    ASSERT(t->source_round.state == ROUND_CREATING_MIRRORS);
    if (link_discovery_finish(t)) {
        source_round_end(t, LINK_PROGRESS_US);
        return;
    }
    if (t->discovered_us == 0) {
        link_round_wake(&t->standby->round);
    }
    if (task->err == OK && t->source_round.updated.error_code == KAFKA_NONE) {
        t->discovered_us = t->began_us;
    }
    link_round_enter(&t->source_round, ROUND_ASKING_LEADERS);
    status_query_start(&t->source_round.status, leaders_responded);
}

static void leaders_responded(struct status_query *s)
{
    struct link_task *t = CONTAINER_OF(s, struct link_task, source_round.status);

    ASSERT(t->source_round.state == ROUND_ASKING_LEADERS);
    run_steps(t, false, steps_ended);
}

static void steps_ended(struct link_steps *steps)
{
    struct link_task *t = CONTAINER_OF(steps, struct link_task, steps);
    struct link_round *r = &t->source_round;
    const struct bytes notes =
        failover_notes_of(&link_steps_state(steps, &link_sync_offsets)->report, r->task.arena);

    ASSERT(r->state == ROUND_RUNNING_STEPS);
    if (!image_allows(r->image, FEATURE_LEVEL_8) || r->task.arena->exhausted ||
        bytes_equal(notes, r->link->failover_notes)) {
        notes_stored(&r->task);
        return;
    }
    r->update.sets_notes = true;
    r->update.failover_notes = notes;
    link_round_enter(r, ROUND_STORING_NOTES);
    link_round_store(r, notes_stored);
}

/* The next round repeats an update that has failed. */
static void notes_stored(struct task *task)
{
    struct link_task *t = CONTAINER_OF(task, struct link_task, source_round.task);

    if (!link_promotion_select(t)) {
        source_round_end(t, t->interval_us);
        return;
    }
    link_round_enter(&t->source_round, ROUND_LISTING_ENDS);
    source_list_offsets(&t->query, SOURCE_STABLE);
    source_list_offsets(&t->query, SOURCE_END);
    source_query_wait(&t->query, ends_listed);
}

static void ends_listed(struct source_query *q)
{
    struct link_task *t = CONTAINER_OF(q, struct link_task, query);

    ASSERT(t->source_round.state == ROUND_LISTING_ENDS);
    if (!link_promotion_select_ready(t)) {
        source_round_end(t, MIN(t->interval_us, (uint64_t)LINK_PROGRESS_US));
        return;
    }
    await_checkpoint(&t->source_round.task);
}

static void await_checkpoint(struct task *task)
{
    struct link_task *t = CONTAINER_OF(task, struct link_task, source_round.task);
    const enum standby_final outcome = standby_poll_final(t->standby);

    if (outcome == FINAL_WAITING) {
        task_sleep(task, LINK_SOON_US, await_checkpoint);
    } else if (outcome == FINAL_FAILED && !standby_may_omit_final(t->standby)) {
        link_promotion_note_checkpoint(t, standby_obstacle(t->standby));
        source_round_end(t, RETRY_US);
    } else {
        t->standby->final_us = 0;
        t->steps.lacks_checkpoint = outcome == FINAL_FAILED;
        run_steps(t, true, final_steps_ended);
    }
}

static bool is_being_promoted(struct replay_search *s, const struct mirror_record *mirror)
{
    struct link_task *t = CONTAINER_OF(s, struct link_task, replays);
    const struct image_topic *topic = image_topic_by_id(t->source_round.image, mirror->topic_id);
    const struct source_topic *source =
        topic == NULL ? NULL : source_topic_named(&t->query, topic->name);

    return source != NULL && source->is_selected && uuid_equal(mirror->link_id, t->link_id);
}

static void final_steps_ended(struct link_steps *steps)
{
    struct link_task *t = CONTAINER_OF(steps, struct link_task, steps);

    ASSERT(t->source_round.state == ROUND_RUNNING_FINAL_STEPS);
    if (steps->failed != NULL) {
        link_promotion_note_failed_step(t);
        source_round_end(t, MIN(t->interval_us, (uint64_t)RETRY_US));
        return;
    }
    if (!replay_search_is_needed(t->source_round.image)) {
        confirm_ends(t);
        return;
    }
    link_round_enter(&t->source_round, ROUND_SEARCHING_REPLAYS);
    replay_search_start(&t->replays, t->core, SEARCH_REPLAYS, is_being_promoted, replays_searched);
}

static void replays_searched(struct task *task)
{
    struct link_task *t = CONTAINER_OF(task, struct link_task, replays.task);

    ASSERT(t->source_round.state == ROUND_SEARCHING_REPLAYS);
    if (task_failure(task) != NULL) {
        link_promotion_note_wait(t, task->failure);
        source_round_end(t, MIN(t->interval_us, (uint64_t)RETRY_US));
        return;
    }
    confirm_ends(t);
}

static void confirm_ends(struct link_task *t)
{
    link_round_enter(&t->source_round, ROUND_CONFIRMING_ENDS);
    source_list_offsets(&t->query, SOURCE_END);
    source_query_wait(&t->query, ends_confirmed);
}

static void ends_confirmed(struct source_query *q)
{
    struct link_task *t = CONTAINER_OF(q, struct link_task, query);

    ASSERT(t->source_round.state == ROUND_CONFIRMING_ENDS);
    if (!link_promotion_confirm(t)) {
        source_round_end(t, LINK_PROGRESS_US);
        return;
    }
    link_round_enter(&t->source_round, ROUND_STORING);
    link_round_store(&t->source_round, promotion_stored);
}

static void promotion_stored(struct task *task)
{
    struct link_task *t = CONTAINER_OF(task, struct link_task, source_round.task);

    ASSERT(t->source_round.state == ROUND_STORING);
    source_round_end(t, link_round_was_stored(&t->source_round) ? LINK_PROGRESS_US : RETRY_US);
}

void source_round_end(struct link_task *t, uint64_t pause_us)
{
    t->standby->final_us = 0;
    link_steps_cancel(&t->steps);
    replay_search_end(&t->replays);
    source_query_cancel(&t->query);
    link_filter_deinit(&t->filter);
    step_report_deinit(&t->topics_draft);
    step_report_init(&t->topics_draft);
    link_round_end(&t->source_round, pause_us);
}
