/* broker/queues/state_topic_survey.c: sends a Metadata request to one node after another.
 *
 * A stored retry is on a majority of the state topic's replicas, and each of those has the topic in its metadata, even after a restart.
 * So there is none if every reachable node lacks the topic, and the others are too few for that majority.
 */
#include "broker/queues/state_topic_survey.h"

#include "base/mem.h"
#include "broker/calls/task.h"
#include "broker/core/node.h"
#include "broker/image/cordon.h"
#include "broker/image/internal_topics.h"
#include "broker/queues/share_core.h"
#include "schema/apis.h"
#include "schema/metadata.h"

enum { INTERVAL_US = US_PER_S, CALL_US = 2 * US_PER_S, ARENA_BYTES = 1 << 20 };

struct state_topic_survey {
    struct task task;
    struct caller caller;
    struct metadata_response response;
    uint64_t unused_us; /* when the last survey that found nothing began */

    /* Of the latest survey. */
    uint64_t began_us;
    int64_t image_version;
    int32_t next; /* index into the image's brokers */
    int32_t silent_brokers, controllers, silent_controllers;
};

/* With a majority of the controllers, they could also have changed the number of replicas, for example by adding brokers. */
static bool silent_nodes_could_store(const struct state_topic_survey *s)
{
    const struct core *c = s->task.core;
    const int64_t replicas =
        MIN(config_i64(c->config, CONFIG_SHARE_COORDINATOR_STATE_TOPIC_REPLICATION_FACTOR),
            cordon_open_count(c->image));

    /* Half is enough, because one of two replicas can take over. */
    return s->silent_brokers > 0 &&
           (s->silent_brokers >= (replicas + 1) / 2 || 2 * s->silent_controllers > s->controllers);
}

static void ask_next(struct state_topic_survey *s);

/* An error ends the survey: a node that has the topic may delay its response until the topic has leaders. */
static void responded(struct task *t)
{
    struct state_topic_survey *s = CONTAINER_OF(t, struct state_topic_survey, task);
    const struct metadata_response *r = &s->response;

    if (t->err != OK || image_version(t->core->image) != s->image_version || r->topics.len != 1 ||
        r->topics.at[0].error_code != KAFKA_UNKNOWN_TOPIC_OR_PARTITION) {
        return;
    }
    for (int32_t i = 0; i < r->brokers.len; i++) {
        if (image_broker_find(t->core->image, r->brokers.at[i].node_id) == NULL) {
            return; /* this node cannot ask a broker that it does not know */
        }
    }
    ask_next(s);
}

static void ask_next(struct state_topic_survey *s)
{
    const struct core *c = s->task.core;
    struct metadata_request_topic topic = {.name = SHARE_STATE_TOPIC};
    const struct metadata_request request = {.topics = {&topic, 1}};

    task_reset(&s->task);
    while (s->next < image_broker_count(c->image)) {
        const struct image_broker *b = image_broker_at(c->image, s->next++);

        s->controllers += !b->never_controls;
        if (!peers_is_alive(c, b->id)) {
            s->silent_brokers += !b->only_controls;
            s->silent_controllers += !b->never_controls;
        } else if (b->id != c->node->broker_id) {
            s->caller = CALLER_NODE;
            if (b->endpoint_count >
                0) { /* the response lists the brokers that have this listener */
                s->caller.listener = b->endpoints[0].listener;
            }
            task_call(&s->task,
                      (struct task_call){.to = task_node(b->id),
                                         .api = API_METADATA,
                                         .in = &request,
                                         .out = &s->response,
                                         .timeout_us = CALL_US},
                      responded);
            return;
        }
    }
    if (!silent_nodes_could_store(s)) {
        s->unused_us = s->began_us;
    }
}

static struct state_topic_survey *survey_of(const struct core *c)
{
    return c->share_core == NULL ? NULL : c->share_core->state_topic_survey;
}

void state_topic_survey_start(struct core *c)
{
    struct share_core *sc = c->stopping ? NULL : share_core_get(c);
    struct state_topic_survey *s = survey_of(c);

    if (sc == NULL) {
        return;
    }
    if (s == NULL) {
        s = sc->state_topic_survey = mem_zalloc(1, sizeof(*s));
        if (s == NULL) {
            return;
        }
        task_init(&s->task, c, ARENA_BYTES);
        s->task.caller = &s->caller;
    } else if (task_is_pending(&s->task) || c->now_us < s->began_us + INTERVAL_US) {
        return;
    }
    s->began_us = c->now_us;
    s->image_version = image_version(c->image);
    s->next = s->silent_brokers = s->controllers = s->silent_controllers = 0;
    ask_next(s);
}

bool state_topic_was_unused_at(const struct core *c, uint64_t time_us)
{
    const struct state_topic_survey *s = survey_of(c);

    return s != NULL && s->unused_us > time_us;
}

void state_topic_survey_close(struct core *c)
{
    struct state_topic_survey *s = survey_of(c);

    if (s != NULL) {
        task_deinit(&s->task);
        mem_free(s);
        c->share_core->state_topic_survey = NULL;
    }
}
