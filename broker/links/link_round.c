/* broker/links/link_round.c: one round of a link's task.
 *
 * FLOW  list the source's topics -> discovery -> ask the local leaders -> the steps that are due -> promotion
 *       If discovery has changed the mirrors, the round ends there, and the next one begins with the new image.
 */
#include "broker/links/link_task_internal.h"

#include "base/log.h"
#include "broker/links/link_access.h"

#include <stdio.h>

void link_round_end(struct link_task *t, uint64_t pause_us)
{
    link_runner_cancel(&t->runner);
    source_query_cancel(&t->query);
    link_filter_deinit(&t->filter);
    link_report_deinit(&t->topics_run);
    link_report_init(&t->topics_run);
    link_pass_end(&t->round, pause_us);
}

struct source_topic *link_round_source_of(const struct link_task *t,
                                          const struct surveyed_mirror *m)
{
    const struct link_pass *p = &t->round;
    struct source_topic *source = source_topic_named(&t->query, m->topic->name);

    if (source == NULL || source->partition_count == 0 || !mirror_is_copying(p->link, m->record) ||
        (!uuid_is_zero(m->record->source_topic_id) &&
         !uuid_equal(source->id, m->record->source_topic_id)) ||
        link_missing_right(t->core->config, p->image, p->link, m->topic->name) != NULL) {
        return NULL;
    }
    return source;
}

static const int64_t *local_ends(const struct surveyed_mirror *m, struct arena *arena)
{
    int64_t *ends = ARENA_ARRAY(arena, int64_t, m->topic->partition_count);

    for (int32_t i = 0; ends != NULL && i < m->topic->partition_count; i++) {
        const struct link_status_response_partition *status = m->partitions[i].status;

        /* A writable leader has a newer image than this round. */
        ends[i] = status == NULL || status->is_writable ? -1 : status->end_offset;
    }
    return ends;
}

void link_round_run_steps(struct link_task *t, bool is_final, void (*done)(struct link_runner *r))
{
    struct link_pass *p = &t->round;
    struct link_topic *topics = ARENA_ARRAY(&p->arena, struct link_topic, p->survey.mirror_count);
    int32_t count = 0;

    for (int32_t i = 0; topics != NULL && i < p->survey.mirror_count; i++) {
        const struct surveyed_mirror *m = &p->survey.mirrors[i];
        const struct source_topic *source = link_round_source_of(t, m);

        if (source != NULL && (!is_final || source->is_selected)) {
            topics[count++] = (struct link_topic){.name = m->topic->name,
                                                  .source_id = source->id,
                                                  .partition_count = source->partition_count,
                                                  .local = m->topic,
                                                  .local_ends = local_ends(m, &p->arena)};
        }
    }
    if (p->arena.exhausted) {
        link_report_finish(&t->topics, &t->topics_run,
                           "The broker has too little memory for the mirrors of this link.", 0);
        link_round_end(t, t->interval_us);
        return;
    }
    link_runner_start(&t->runner,
                      &(struct link_run){.core = t->core,
                                         .image = p->image,
                                         .link = p->link,
                                         .owner = p->owner,
                                         .source = t->source,
                                         .source_brokers = t->query.brokers,
                                         .source_broker_count = t->query.broker_count,
                                         .topics = topics,
                                         .topic_count = count,
                                         .is_final = is_final},
                      &t->filter, done);
}

static void steps_done(struct link_runner *r)
{
    link_promotion_start(CONTAINER_OF(r, struct link_task, runner));
}

static void surveyed(struct link_survey *s)
{
    link_round_run_steps(CONTAINER_OF(s, struct link_pass, survey)->task, false, steps_done);
}

void link_round_discovered(struct link_task *t, const char *failure)
{
    link_report_finish(&t->topics, &t->topics_run, failure, t->core->wall_ms);
    t->core->stats.link_steps_failed += failure != NULL;
    if (t->round.updated.change_count > 0) {
        link_round_end(t, LINK_PROGRESS_US);
    } else {
        link_survey_start(&t->round.survey, surveyed);
    }
}

/* `failure` is NULL if the source has responded. */
static void note_contact(struct link_task *t, const char *failure)
{
    const struct bytes name = t->round.link->name;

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

static void listed(struct source_query *q)
{
    struct link_task *t = CONTAINER_OF(q, struct link_task, query);
    const char *failure =
        q->failure != NULL ? q->failure : source_check_is_another(q, t->round.image);

    note_contact(t, failure);
    if (failure != NULL) {
        t->core->stats.link_steps_failed++;
        link_round_end(t, t->interval_us);
        return;
    }
    t->round.update.source_cluster_id = outbound_cluster_id(t->source);
    link_discovery_start(t);
}

static bool has_work(const struct link_pass *p)
{
    bool is_copying = !p->link->ended && !p->link->paused;

    for (int32_t i = 0; !is_copying && i < p->survey.mirror_count; i++) {
        is_copying = mirror_is_copying(p->link, p->survey.mirrors[i].record);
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
    const struct link_record *link = t->round.link;

    if (t->source != NULL && link->source_cluster_id.len > 0 &&
        !bytes_equal(outbound_cluster_id(t->source), link->source_cluster_id)) {
        disconnect(t); /* a task on another broker has stored the id */
    }
    if (t->source == NULL) {
        TRY(outbound_new(t->core,
                         &(struct outbound_options){.bootstrap = link->bootstrap_servers,
                                                    .properties = link->properties,
                                                    .cluster_id = link->source_cluster_id,
                                                    .client_id = LINK_CLIENT_ID},
                         &t->source));
    }
    return link_filter_init(&t->filter, link);
}

void link_round_start(struct timer *timer)
{
    struct link_task *t = CONTAINER_OF(timer, struct link_pass, timer)->task;

    if (!link_pass_begin(&t->round)) {
        disconnect(t);
        return;
    }
    if (!has_work(&t->round)) {
        disconnect(t);
        t->has_tried_source = false;
        t->source_failure[0] = '\0';
        link_round_end(t, LINK_IDLE);
        return;
    }
    enum err e = prepare(t);
    if (e != OK) {
        note_contact(t, err_cause(e));
        link_round_end(t, t->interval_us);
        return;
    }
    t->query = (struct source_query){.client = t->source, .arena = &t->round.arena};
    source_list_topics(&t->query);
    source_query_wait(&t->query, listed);
}
