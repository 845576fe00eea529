/* tests/unit/metadata_cluster_test.c: metadata on three nodes: replication and controller failover. */
#include "base/log.h"
#include "broker/config/config.h"
#include "broker/image/image_edit.h"
#include "broker/image/leaders.h"
#include "broker/metadata/metadata_internal.h"
#include "broker/metadata/quorum.h"
#include "broker/node_life.h"
#include "tests/harness/test.h"
#include "tests/sim/env_sim.h"

#include <stdio.h>

enum { NODES = 3, CORES = 2, SECOND_US = 1000 * 1000, PATIENCE_S = 30 };

struct place {
    struct sim *sim;
    const char *snapshot_every; /* log bytes between snapshots; NULL: the default */
    struct node_voter voters[NODES];
    struct node_at {
        struct sim_node *machine;
        struct config *config;
        struct node *node; /* NULL while the node is down */
    } at[NODES];
};

static void node_up(struct place *p, int id)
{
    struct node_at *n = &p->at[id];
    struct node_options options = {.env = sim_node_env(n->machine),
                                   .config = n->config,
                                   .data_dir = BYTES("/data"),
                                   .core_count = CORES,
                                   .memory_bytes = 1 << 30,
                                   .voters = p->voters,
                                   .voter_count = NODES,
                                   .clustered = true};

    CHECK_OK(node_new(&options, &n->node));
    CHECK_OK(node_start(n->node));
}

static void node_down(struct place *p, int id)
{
    sim_node_power_off(p->at[id].machine);
    node_free(p->at[id].node);
    p->at[id].node = NULL;
}

static void node_again(struct place *p, int id)
{
    (void)sim_node_restart(p->at[id].machine);
    node_up(p, id);
}

static void place_init_with(struct place *p, const char *snapshot_every)
{
    *p = (struct place){.sim = sim_new(1, NULL), .snapshot_every = snapshot_every};
    log_level_set(LOG_OFF);
    for (int id = 0; id < NODES; id++) {
        p->voters[id] = (struct node_voter){.node = id, .at.port = 9092};
        (void)snprintf(p->voters[id].at.host, sizeof(p->voters[id].at.host), "10.0.0.%d", id + 1);
    }
    for (int id = 0; id < NODES; id++) {
        struct node_at *n = &p->at[id];
        char text[64];
        n->machine = sim_node_add(p->sim, p->voters[id].at.host);
        CHECK_OK(config_new(&n->config));
        (void)snprintf(text, sizeof(text), "PLAINTEXT://%.40s:9092", p->voters[id].at.host);
        CHECK_OK(config_set(n->config, BYTES("listeners"), bytes_of(text), CONFIG_FROM_SET));
        (void)snprintf(text, sizeof(text), "%d", id);
        CHECK_OK(config_set(n->config, BYTES("node.id"), bytes_of(text), CONFIG_FROM_SET));
        CHECK_OK(config_set(n->config, BYTES("broker.rack"), bytes_of(text), CONFIG_FROM_SET));
        CHECK_OK(config_set(n->config, BYTES("cluster.id"), BYTES("c"), CONFIG_FROM_SET));
        if (p->snapshot_every != NULL) {
            CHECK_OK(config_set(n->config, BYTES("metadata.log.max.record.bytes.between.snapshots"),
                                bytes_of(p->snapshot_every), CONFIG_FROM_SET));
        }
        node_up(p, id);
    }
}

static void place_init(struct place *p)
{
    place_init_with(p, NULL);
}

static void place_free(struct place *p)
{
    for (int id = 0; id < NODES; id++) {
        if (p->at[id].node != NULL) {
            sim_node_kill(p->at[id].machine);
            node_free(p->at[id].node);
        }
        config_free(p->at[id].config);
    }
    sim_free(p->sim);
}

/* ---- the controller ---- */

static int decider(const struct place *p)
{
    int found = -1;

    for (int id = 0; id < NODES; id++) {
        if (p->at[id].node != NULL && metadata_decides(node_core(p->at[id].node, 0))) {
            CHECK_EQ(found, -1);
            found = id;
        }
    }
    return found;
}

static const struct image *image_of(const struct place *p, int id, int core)
{
    return node_core(p->at[id].node, core)->image;
}

/* True if all running nodes have the same metadata, and name the active controller. */
static bool agree(const struct place *p)
{
    int controller = decider(p);
    bool same = controller >= 0;

    for (int id = 0; same && id < NODES; id++) {
        for (int core = 0; same && p->at[id].node != NULL && core < CORES; core++) {
            const struct image *i = image_of(p, id, core);
            same = image_version(i) == image_version(image_of(p, controller, 0)) &&
                   image_controller_id(i) == controller;
        }
    }
    return same;
}

/* Returns the controller. */
static int settle(struct place *p)
{
    int still = 0;

    for (int s = 0; s < PATIENCE_S && still < 3; s++) {
        sim_run_for(p->sim, SECOND_US);
        still = agree(p) ? still + 1 : 0;
    }
    CHECK_EQ(still, 3);
    return decider(p);
}

/* ---- changes ---- */

struct wish {
    struct metadata_change change;
    struct bytes topic; /* null: allocate a producer id instead */
    int64_t producer_id;
    int answers;
};

static void decide(struct metadata *m, struct metadata_change *change)
{
    struct wish *w = CONTAINER_OF(change, struct wish, change);
    static const int32_t replicas[] = {0, 1, 2};
    static const struct image_partition partition = {
        .leader = 0, .replicas = replicas, .replica_count = 3};

    if (w->topic.at == NULL) {
        w->producer_id = metadata_producer_id(m);
    } else if (image_topic_by_name(metadata_draft(m), w->topic) == NULL) {
        (void)metadata_put_topic(m, &(struct metadata_new_topic){.name = w->topic,
                                                                 .partitions = &partition,
                                                                 .partition_count = 1});
    }
}

static void answered(struct metadata_change *change)
{
    CONTAINER_OF(change, struct wish, change)->answers++;
}

static void submit(struct place *p, int id, struct wish *w)
{
    struct core *c = node_core(p->at[id].node, 1);

    w->change = (struct metadata_change){.decide = decide, .done = answered};
    w->answers = 0;
    (void)core_act_as(c);
    metadata_submit(c, &w->change);
    (void)core_act_as(NULL);
    env_wake(c->env, c->poller);
}

static enum err ask(struct place *p, int id, struct wish *w)
{
    submit(p, id, w);
    sim_run_for(p->sim, SECOND_US);
    CHECK_EQ(w->answers, 1);
    return w->change.err;
}

TEST(one_node_decides_and_every_core_of_every_node_follows)
{
    struct place p;
    struct wish w = {.topic = BYTES("t")}, other = {.topic = BYTES("u")};

    place_init(&p);
    int controller = settle(&p);
    CHECK_OK(ask(&p, controller, &w));
    CHECK_ERR(ask(&p, (controller + 1) % NODES, &other), ERR_NOT_LEADER);
    CHECK_EQ(settle(&p), controller);
    for (int id = 0; id < NODES; id++) {
        CHECK(image_topic_by_name(image_of(&p, id, 1), BYTES("t")) != NULL);
        CHECK(image_topic_by_name(image_of(&p, id, 1), BYTES("u")) == NULL);
        CHECK_EQ(image_broker_count(image_of(&p, id, 1)), NODES);
        for (int b = 0; b < NODES; b++) { /* from their registrations, not from the settings */
            const struct image_broker *broker = image_broker_find(image_of(&p, id, 1), b);
            CHECK(broker->epoch >= 0 && !broker->fenced);
            CHECK_EQ(broker->rack.at[0], '0' + b);
        }
    }
    place_free(&p);
}

TEST(the_next_controller_goes_on_where_the_last_one_stopped)
{
    struct place p;
    struct wish id = {.topic = BYTES_NULL}, topic = {.topic = BYTES("t")};
    int64_t last = -1;

    place_init(&p);
    for (int round = 0; round < 3; round++) {
        int controller = settle(&p);
        CHECK_OK(ask(&p, controller, &id));
        CHECK(id.producer_id > last);
        last = id.producer_id;
        CHECK_OK(ask(&p, controller, &topic)); /* the topic is created only once */
        CHECK_EQ(image_topic_count(image_of(&p, controller, 0)), 1);
        node_down(&p, controller);
        CHECK(settle(&p) != controller);
        node_again(&p, controller);
    }
    (void)settle(&p);
    place_free(&p);
}

TEST(a_node_is_named_as_the_controller_when_it_decides_and_not_before)
{
    struct place p;

    place_init(&p);
    for (int id = 0; id < NODES; id++) {
        CHECK_EQ(image_controller_id(image_of(&p, id, 1)), -1);
    }
    int controller = settle(&p), next = -1;
    node_down(&p, controller);
    for (int ms = 0; ms < PATIENCE_S * 1000 && next < 0; ms++) {
        sim_run_for(p.sim, SECOND_US / 1000);
        for (int id = 0; id < NODES; id++) {
            if (id != controller && image_controller_id(image_of(&p, id, 1)) == id) {
                CHECK(metadata_decides(node_core(p.at[id].node, 0)));
                next = id;
            }
        }
    }
    CHECK(next >= 0);
    place_free(&p);
}

TEST(what_a_controller_alone_has_begun_ends_with_an_error_and_is_no_draft_any_more)
{
    struct place p;
    struct wish lost = {.topic = BYTES("lost")}, again = {.topic = BYTES("lost")};

    place_init(&p);
    int controller = settle(&p), one = (controller + 1) % NODES, two = (controller + 2) % NODES;
    node_down(&p, one);
    node_down(&p, two);
    submit(&p, controller, &lost);
    sim_run_for(p.sim, 10 * SECOND_US);
    CHECK_EQ(lost.answers, 1);
    CHECK_ERR(lost.change.err, ERR_NOT_LEADER);
    CHECK_EQ(decider(&p), -1);
    CHECK_EQ(image_controller_id(image_of(&p, controller, 1)), -1);
    struct core *zero = node_core(p.at[controller].node, 0);
    CHECK(image_topic_by_name(metadata_draft(zero->metadata), BYTES("lost")) == NULL);
    CHECK(image_topic_by_name(zero->image, BYTES("lost")) == NULL);
    node_again(&p, one);
    node_again(&p, two);
    CHECK_OK(ask(&p, settle(&p), &again)); /* the failed change may still have reached the log */
    (void)settle(&p);
    for (int id = 0; id < NODES; id++) {
        CHECK_EQ(image_topic_count(image_of(&p, id, 0)), 1);
    }
    place_free(&p);
}

/* ---- snapshots ---- */

enum { TOPICS = 40, POWER_CUTS = 12 };

static void make_topics(struct place *p, int controller, int from, int count)
{
    for (int i = from; i < from + count; i++) {
        char name[16];

        (void)snprintf(name, sizeof(name), "t%d", i);
        CHECK_OK(ask(p, controller, &(struct wish){.topic = bytes_of(name)}));
    }
}

static void check_topics(struct place *p, int count)
{
    int controller = settle(p);

    for (int id = 0; id < NODES; id++) {
        const struct image *i = image_of(p, id, 1);

        CHECK_EQ(image_topic_count(i), count);
        CHECK_EQ(image_broker_count(i), NODES);
        for (int t = 0; t < count; t++) { /* leaders are still known without new announcements */
            const struct image_topic *topic = image_topic_at(i, t);

            CHECK_EQ(leader_of(topic, 0).broker,
                     leader_of(image_topic_by_id(image_of(p, controller, 0), topic->id), 0).broker);
            CHECK(leader_of(topic, 0).broker >= 0);
        }
    }
}

static const struct plog *log_of(const struct place *p, int id)
{
    return node_core(p->at[id].node, 0)->metadata->replica.log;
}

TEST(a_node_that_was_away_too_long_goes_on_from_a_snapshot)
{
    struct place p;

    place_init_with(&p, "1000");
    int controller = settle(&p), late = (controller + 1) % NODES;
    make_topics(&p, controller, 0, TOPICS);
    CHECK(plog_start(log_of(&p, late)) > 0); /* each node trims its own log */
    int64_t end = plog_end(log_of(&p, late));
    node_down(&p, late);
    make_topics(&p, controller, TOPICS, TOPICS);
    CHECK(plog_start(log_of(&p, controller)) > end);
    node_again(&p, late);
    check_topics(&p, 2 * TOPICS);
    CHECK(plog_start(log_of(&p, late)) > end);
    node_down(&p, late);
    node_again(&p, late);
    check_topics(&p, 2 * TOPICS);
    place_free(&p);
}

TEST(a_snapshot_that_a_crash_interrupts_is_fetched_again)
{
    struct place p;

    place_init_with(&p, "1000");
    int controller = settle(&p), late = (controller + 1) % NODES;
    node_down(&p, late);
    make_topics(&p, controller, 0, TOPICS);
    for (int i = 0; i < POWER_CUTS; i++) {
        node_again(&p, late);
        sim_run_for(p.sim, (uint64_t)(i + 1) * SECOND_US / 8);
        node_down(&p, late);
    }
    node_again(&p, late);
    check_topics(&p, TOPICS);
    place_free(&p);
}

/* ---- quorum queries ---- */

struct asked {
    struct quorum_query question;
    int answers;
};

static void looked(struct quorum_query *q)
{
    CONTAINER_OF(q, struct asked, question)->answers++;
}

static void look(struct place *p, int id, struct asked *a)
{
    struct core *c = node_core(p->at[id].node, 1);

    *a = (struct asked){.question.done = looked};
    (void)core_act_as(c);
    quorum_query_submit(c, &a->question);
    (void)core_act_as(NULL);
    env_wake(c->env, c->poller);
    sim_run_for(p->sim, SECOND_US);
    CHECK_EQ(a->answers, 1);
}

static const struct replica_progress *replica_of(const struct asked *a, int id)
{
    for (int i = 0; i < a->question.count; i++) {
        if (replica_node(a->question.replicas[i].id) == id) {
            return &a->question.replicas[i];
        }
    }
    CHECK(false);
    return NULL;
}

TEST(the_controller_alone_says_how_far_the_replicas_of_the_metadata_are)
{
    struct place p;
    struct asked a;

    place_init(&p);
    int controller = settle(&p), other = (controller + 1) % NODES;
    look(&p, other, &a);
    CHECK_EQ(a.question.count, 0);
    look(&p, controller, &a);
    CHECK_EQ(a.question.count, NODES);
    CHECK_EQ(a.question.leader, controller);
    CHECK_EQ(a.question.high_watermark, image_version(image_of(&p, controller, 0)));
    for (int id = 0; id < NODES; id++) {
        CHECK(replica_of(&a, id)->voter);
        CHECK_EQ(replica_of(&a, id)->end, a.question.high_watermark);
        CHECK(replica_of(&a, id)->last_response_ms > 0);
    }
    int64_t before = replica_of(&a, controller)->last_response_ms;
    node_down(&p, other);
    sim_run_for(p.sim, 10 * SECOND_US);
    look(&p, controller, &a);
    CHECK(replica_of(&a, controller)->last_response_ms >= before + 10 * 1000);
    CHECK(replica_of(&a, other)->last_response_ms < before + 1000);
    CHECK(replica_of(&a, other)->caught_up_ms < before + 1000);
    place_free(&p);
}
