/* broker/links/link_discovery.c: creates mirrors for the source's new topics, and follows its added partitions.
 *
 * A topic that is missing from the source's list is left alone: the login may have lost Describe, or the broker may lag. Its fetcher
 * gets a definite error.
 */
#include "broker/links/link_task_internal.h"

#include "base/limits.h"
#include "broker/links/new_mirror.h"

#include <stdio.h>

enum { CREATIONS_MAX = 250 }; /* in one round */

static void review_mirror(struct link_task *t, const struct surveyed_mirror *m)
{
    const struct source_topic *listed = source_topic_named(&t->query, m->topic->name);
    const struct uuid expected = m->record->source_topic_id;

    if (listed == NULL || !mirror_is_copying(t->round.link, m->record)) {
        return;
    }
    if (!uuid_is_zero(expected) && !uuid_is_zero(listed->id) && !uuid_equal(listed->id, expected)) {
        struct update_mirrors_request_change *change = link_pass_change(&t->round, m->record);

        change->state = MIRROR_STOPPED;
        change->stop_reason = MIRROR_STOP_SOURCE_RECREATED;
        change->message = BYTES(
            "The source's topic was deleted and created again. Delete the mirror to copy the new "
            "topic, or fail over to keep the old records.");
    } else if (listed->partition_count > m->topic->partition_count &&
               link_round_source_of(t, m) != NULL) {
        link_pass_change(&t->round, m->record)->partition_count = listed->partition_count;
        t->unmirrored++;
    }
}

/* Returns true if the topic can be created now. Notes why a wanted topic cannot. */
static bool is_new(struct link_task *t, const struct source_topic *topic)
{
    const struct link_pass *p = &t->round;
    const struct image_topic *local = image_topic_by_name(p->image, topic->name);
    const struct mirror_record *mirror = local == NULL ? NULL : image_mirror(p->image, local->id);

    if ((mirror != NULL && uuid_equal(mirror->link_id, t->link_id)) ||
        !link_filter_wants_topic(&t->filter, topic->name)) {
        return false;
    }
    const char *problem = new_mirror_problem(p->image, &p->owner, topic->name);
    t->unmirrored++;
    if (problem == NULL && topic->partition_count == 0) {
        problem = "The source does not know its partitions yet.";
    }
    if (problem != NULL) {
        link_report_note(&t->topics_run, "Topic %.*s is not mirrored. %s", BYTES_ARG(topic->name),
                         problem);
    }
    return problem == NULL;
}

/* If there are too many for one round, the next round continues after them, so that refused topics do not block the rest. */
static void select_new_topics(struct link_task *t)
{
    const int32_t count = t->query.topic_count, first = t->first_creation;
    int32_t selected = 0;
    int64_t partitions = 0;

    t->first_creation = 0;
    for (int32_t i = 0; i < count; i++) {
        const int32_t at = (first + i) % count;
        struct source_topic *topic = &t->query.topics[at];

        if (!is_new(t, topic)) {
            continue;
        }
        if (selected < CREATIONS_MAX && partitions < TOPIC_PARTITIONS_MAX) {
            topic->is_selected = true;
            selected++;
            partitions += topic->partition_count;
        } else if (t->first_creation == 0) {
            t->first_creation = at;
        }
    }
}

static void stored(struct link_pass *p, const char *failure)
{
    struct link_task *t = p->task;
    const int32_t refused = failure == NULL ? p->updated.refusals.len : 0;

    for (int32_t i = 0; i < refused; i++) {
        const struct update_mirrors_response_refusal *r = &p->updated.refusals.at[i];

        link_report_note(&t->topics_run, "Topic %.*s is not mirrored completely. %.*s",
                         BYTES_ARG(r->name), BYTES_ARG(r->error_message));
    }
    t->topics_run.count = p->survey.mirror_count;
    if (failure != NULL) {
        p->updated.change_count = 0;
    } else if (t->unmirrored > 0 && p->updated.change_count == 0) {
        (void)snprintf(p->failure, sizeof(p->failure),
                       "%d topic(s) of the source are not mirrored completely yet.", t->unmirrored);
        failure = p->failure;
    }
    link_round_discovered(t, failure);
}

static void described(struct source_query *q)
{
    struct link_task *t = CONTAINER_OF(q, struct link_task, query);
    struct link_pass *p = &t->round;
    struct update_mirrors_request_creations *creations = &p->update.creations;

    *creations =
        update_mirrors_request_creations_new(&p->arena, t->unmirrored == 0 ? 0 : CREATIONS_MAX);
    creations->len = 0;
    for (int32_t i = 0; i < q->topic_count && !p->arena.exhausted; i++) {
        struct source_topic *topic = &q->topics[i];

        if (!topic->is_selected) {
            continue;
        }
        topic->is_selected = false;
        if (topic->configs == NULL ||
            (topic->configs->error_code != KAFKA_NONE &&
             topic->configs->error_code != KAFKA_TOPIC_AUTHORIZATION_FAILED)) {
            link_report_note(
                &t->topics_run,
                "Topic %.*s is not mirrored. The source did not describe its settings.",
                BYTES_ARG(topic->name));
            continue;
        }
        creations->at[creations->len++] = (struct update_mirrors_request_creation){
            .name = topic->name,
            .source_topic_id = topic->id,
            .partition_count = topic->partition_count,
            .replication_factor = new_mirror_replication_factor(p->image, p->link, topic),
            .configs = new_mirror_configs(t->core->config, p->image, topic, &p->arena)};
    }
    link_pass_store(p, stored);
}

void link_discovery_start(struct link_task *t)
{
    t->unmirrored = 0;
    for (int32_t i = 0; i < t->round.survey.mirror_count; i++) {
        review_mirror(t, &t->round.survey.mirrors[i]);
    }
    if (!t->round.link->ended) {
        select_new_topics(t);
    }
    source_describe_configs(&t->query);
    source_query_wait(&t->query, described);
}
