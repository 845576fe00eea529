/* tests/unit/registration_test.c: brokers register automatically, and the controller fences those that are down. */
#include "broker/controller/registration.h"

#include "broker/core/node.h"
#include "broker/replica/replica_id.h"
#include "tests/sim/pair_stage.h"

static const struct image_broker *broker_at(const struct place *p, int32_t id)
{
    return image_broker_find(node_core(p->at[CONTROLLER].node, 0)->image, id);
}

TEST(brokers_register_once_for_each_process)
{
    struct place *p = ARENA_NEW(arena, struct place);

    place_init(p, arena);
    sim_run_for(p->sim, 5 * SECOND_US);
    const struct image_broker *b = broker_at(p, FIRST);
    int64_t version = image_version(node_core(p->at[CONTROLLER].node, 0)->image);
    CHECK(b != NULL && !b->fenced);
    CHECK_BYTES_EQ(b->endpoints[0].host, BYTES("10.0.0.1"));
    CHECK_EQ(b->endpoints[0].port, 9092);
    CHECK_EQ(broker_at(p, CONTROLLER)->epoch + b->epoch, 1); /* two records, 0 and 1 */
    CHECK(!broker_at(p, CONTROLLER)->fenced);
    sim_run_for(
        p->sim,
        5 * SECOND_US); /* the first node never gets the controller's log, so it keeps retrying */
    CHECK_EQ(image_version(node_core(p->at[CONTROLLER].node, 0)->image), version);
    int64_t epoch = b->epoch;
    sim_node_power_off(p->at[FIRST].machine);
    node_free(p->at[FIRST].node);
    (void)sim_node_restart(p->at[FIRST].machine);
    node_up(p, FIRST);
    meet(p, FIRST);
    /* The node's own metadata log holds elections, and stops the node once it meets the controller's log. */
    for (int i = 0; i < 500 && broker_at(p, FIRST)->epoch == epoch; i++) {
        name_controller_again(p, FIRST);
        sim_run_for(p->sim, SECOND_US / 100);
    }
    CHECK(broker_at(p, FIRST)->epoch > epoch);
    CHECK(!broker_at(p, FIRST)->fenced);
    place_free(p);
}

TEST(a_broker_that_is_silent_is_fenced_until_it_is_back)
{
    struct place *p = ARENA_NEW(arena, struct place);

    place_init(p, arena);
    sim_run_for(p->sim, 5 * SECOND_US);
    CHECK(!broker_at(p, FIRST)->fenced);
    sim_node_power_off(p->at[FIRST].machine);
    node_free(p->at[FIRST].node);
    sim_run_for(p->sim, 8 * SECOND_US);
    CHECK(!broker_at(p, FIRST)->fenced); /* the broker may just be restarting */
    sim_run_for(p->sim, 5 * SECOND_US);
    CHECK(broker_at(p, FIRST)->fenced);
    CHECK(!broker_at(p, CONTROLLER)->fenced);
    (void)sim_node_restart(p->at[FIRST].machine);
    node_up(p, FIRST);
    meet(p, FIRST);
    sim_run_for(p->sim, 7 * SECOND_US);
    CHECK(!broker_at(p, FIRST)->fenced);
    place_free(p);
}

/* ---- what the controller decides ---- */

struct asked {
    struct registration r;
    struct metadata_change topic;
    int answers;
};

static void answered(struct metadata_change *c)
{
    CHECK_OK(c->err);
    CONTAINER_OF(c, struct asked, r.change)->answers++;
}

static void topic_made(struct metadata_change *c)
{
    CHECK_OK(c->err);
}

/* "one" is on broker 5 alone, "two" on 2 and 5. */
static void make_topics(struct metadata *m, struct metadata_change *c)
{
    static const int32_t replicas[] = {5, 2};
    const struct image_partition one = {.leader = 5, .replicas = replicas, .replica_count = 1};
    const struct image_partition two = {.leader = 5, .replicas = replicas, .replica_count = 2};

    (void)c;
    (void)metadata_put_topic(m, &(struct metadata_new_topic){.name = BYTES("one"),
                                                             .partitions = &one,
                                                             .partition_count = 1});
    (void)metadata_put_topic(m, &(struct metadata_new_topic){.name = BYTES("two"),
                                                             .partitions = &two,
                                                             .partition_count = 1});
}

static enum kafka_error ask(struct place *p, struct asked *a, uint8_t incarnation, uint8_t disk)
{
    static const struct image_endpoint at = {BYTES("IN"), BYTES("h"), 1};
    struct core *c = node_core(p->at[CONTROLLER].node, 0);

    (void)core_act_as(c);
    if (a->answers == 0) {
        a->topic = (struct metadata_change){.decide = make_topics, .done = topic_made};
        metadata_submit(c, &a->topic);
        a->r.cluster_id = BYTES("c");
        a->r.broker = (struct image_broker){.id = 5, .endpoints = &at, .endpoint_count = 1};
    }
    a->r.change = (struct metadata_change){.done = answered};
    a->r.broker.incarnation = (struct uuid){{incarnation}};
    a->r.broker.directory = (struct uuid){{disk}};
    registration_submit(c, &a->r);
    (void)core_act_as(NULL);
    env_wake(c->env, c->poller);
    sim_run_for(p->sim, SECOND_US);
    return a->r.error;
}

static const struct image_partition *partition_of(const struct place *p, struct bytes topic)
{
    return image_topic_by_name(node_core(p->at[CONTROLLER].node, 0)->image, topic)->partitions;
}

TEST(a_broker_with_another_disk_gets_new_replicas_where_there_are_others)
{
    struct place *p = ARENA_NEW(arena, struct place);
    struct asked *a = ARENA_NEW(arena, struct asked);

    place_init(p, arena);
    CHECK_EQ(ask(p, a, 1, 1), KAFKA_NONE);
    int64_t epoch = a->r.broker.epoch;
    CHECK_EQ(ask(p, a, 1, 1), KAFKA_NONE);
    CHECK_EQ(a->r.broker.epoch, epoch); /* the same process registers twice */
    CHECK_EQ(ask(p, a, 2, 1), KAFKA_NONE);
    CHECK(a->r.broker.epoch > epoch);
    CHECK(partition_of(p, BYTES("two"))->memberships == NULL);
    CHECK(broker_at(p, 5)->fenced); /* no such node is alive */
    CHECK_EQ(ask(p, a, 3, 9), KAFKA_NONE);
    const struct image_partition *two = partition_of(p, BYTES("two"));
    CHECK(image_replica_id(two, 0) != replica_id_make(5, 0));
    CHECK_EQ(replica_node(image_replica_id(two, 0)), 5);
    CHECK(image_replica_joins(two, 0) && image_replica_leaves(two, 0));
    CHECK_EQ(image_replica_id(two, 1), replica_id_make(2, 0));
    CHECK(!image_replica_joins(two, 1));
    CHECK(partition_of(p, BYTES("one"))->memberships == NULL);
    place_free(p);
}

TEST(registrations_that_cannot_be_right_are_refused)
{
    struct place *p = ARENA_NEW(arena, struct place);
    struct asked *a = ARENA_NEW(arena, struct asked);
    const struct image_endpoint nowhere = {BYTES("IN"), BYTES(""), 1};

    place_init(p, arena);
    CHECK_EQ(ask(p, a, 1, 1), KAFKA_NONE);
    a->r.cluster_id = BYTES("another");
    CHECK_EQ(ask(p, a, 2, 1), KAFKA_INCONSISTENT_CLUSTER_ID);
    a->r.cluster_id = BYTES("c");
    a->r.broker.endpoints = &nowhere;
    CHECK_EQ(ask(p, a, 2, 1), KAFKA_INVALID_REGISTRATION);
    a->r.broker.endpoint_count = 0;
    CHECK_EQ(ask(p, a, 2, 1), KAFKA_INVALID_REGISTRATION);
    CHECK_EQ(broker_at(p, 5)->incarnation.at[0], 1);
    CHECK_EQ(a->answers, 4);
    place_free(p);
}
