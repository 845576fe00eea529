/* tests/unit/metadata_test.c: topics by name and by id. */
#include "schema/describe_cluster.h"
#include "schema/metadata.h"

#include "broker/core/node.h"
#include "broker/handlers/handler.h"
#include "broker/image/image_edit.h"
#include "broker/image/leaders.h"
#include "tests/harness/test.h"

static const struct uuid ID_A = {{0xa}}, ID_B = {{0xb}}, ID_OTHER = {{0xc}}, ID_NONE = {{0}};

struct bench {
    struct node *node;
    struct core *core;
    struct request rq;
    struct metadata_request in;
    struct metadata_response out;
};

/* Topics "a" and "b" with a partition each. */
static void bench_init(struct bench *b, struct arena *arena)
{
    static const int32_t replicas[] = {7};
    static const struct image_partition partition = {
        .leader = 7, .replicas = replicas, .replica_count = 1};
    static const struct image_endpoint endpoint = {.listener = BYTES("IN"), .host = BYTES("h")};
    struct image_edit *e = NULL;

    *b = (struct bench){.node = ARENA_NEW(arena, struct node),
                        .core = ARENA_NEW(arena, struct core)};
    b->node->broker_id = 7;
    b->core->node = b->node;
    b->rq = (struct request){
        .core = b->core, .arena = arena, .version = 13, .caller.listener = BYTES("IN")};
    CHECK_OK(image_edit_new(NULL, &e));
    image_edit_broker_put(
        e, &(struct image_broker){.id = 7, .endpoints = &endpoint, .endpoint_count = 1});
    image_edit_topic_put(
        e, &(struct image_topic){
               .id = ID_A, .name = BYTES("a"), .partitions = &partition, .partition_count = 1});
    image_edit_topic_put(
        e, &(struct image_topic){
               .id = ID_B, .name = BYTES("b"), .partitions = &partition, .partition_count = 1});
    CHECK_OK(image_edit_finish(e, 1, &b->rq.image));
    leader_update_known(image_topic_by_id(b->rq.image, ID_A), 0, (struct leader){7, 0});
    metadata_request_init(&b->in);
    metadata_response_init(&b->out);
    b->in.allow_auto_topic_creation = false;
}

static void ask(struct bench *b, const struct metadata_request_topic *topics, int32_t count)
{
    b->in.topics = metadata_request_topics_new(b->rq.arena, count);
    for (int32_t i = 0; i < count; i++) {
        b->in.topics.at[i] = topics[i];
    }
    handle_metadata(&b->rq, &b->in, &b->out);
}

TEST(an_id_says_which_topic_whatever_the_name_beside_it)
{
    const struct bytes names[] = {BYTES(""), BYTES("b"), BYTES("none"), BYTES_NULL};

    for (size_t i = 0; i < COUNT_OF(names); i++) {
        struct bench b;

        bench_init(&b, arena);
        ask(&b, &(struct metadata_request_topic){.topic_id = ID_A, .name = names[i]}, 1);
        CHECK_EQ(b.out.topics.len, 1);
        CHECK_EQ(b.out.topics.at[0].error_code, KAFKA_NONE);
        CHECK_BYTES_EQ(b.out.topics.at[0].name, BYTES("a"));
        CHECK_EQ(b.out.topics.at[0].partitions.len, 1);
        image_unref(b.rq.image);
    }
}

TEST(an_unknown_id_is_not_looked_for_by_its_name)
{
    struct bench b;

    bench_init(&b, arena);
    ask(&b, &(struct metadata_request_topic){.topic_id = ID_OTHER, .name = BYTES("a")}, 1);
    CHECK_EQ(b.out.topics.len, 1);
    CHECK_EQ(b.out.topics.at[0].error_code, KAFKA_UNKNOWN_TOPIC_ID);
    CHECK(b.out.topics.at[0].name.at == NULL);
    CHECK(uuid_equal(b.out.topics.at[0].topic_id, ID_OTHER));
    image_unref(b.rq.image);
}

TEST(beside_an_id_topics_without_one_are_not_answered)
{
    struct bench b;
    const struct metadata_request_topic topics[] = {{.topic_id = ID_NONE, .name = BYTES("a")},
                                                    {.topic_id = ID_B, .name = BYTES("")},
                                                    {.topic_id = ID_NONE}};

    bench_init(&b, arena);
    ask(&b, topics, COUNT_OF(topics));
    CHECK_EQ(b.out.topics.len, 1);
    CHECK_BYTES_EQ(b.out.topics.at[0].name, BYTES("b"));
    image_unref(b.rq.image);
}

TEST(without_ids_names_say_which_topics)
{
    struct bench b;
    const struct metadata_request_topic topics[] = {{.topic_id = ID_NONE, .name = BYTES("b")},
                                                    {.topic_id = ID_NONE, .name = BYTES("none")}};

    bench_init(&b, arena);
    ask(&b, topics, COUNT_OF(topics));
    CHECK_EQ(b.out.topics.len, 2);
    CHECK(uuid_equal(b.out.topics.at[0].topic_id, ID_B));
    CHECK_EQ(b.out.topics.at[1].error_code, KAFKA_UNKNOWN_TOPIC_OR_PARTITION);
    image_unref(b.rq.image);
}

TEST(brokers_without_the_listener_a_client_came_by_are_not_told)
{
    const struct metadata_request_topic topic = {.name = BYTES("a")};
    static const struct {
        int16_t version;
        enum kafka_error error;
    } cases[] = {{5, KAFKA_LEADER_NOT_AVAILABLE}, {6, KAFKA_LISTENER_NOT_FOUND}};

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct bench b;

        bench_init(&b, arena);
        b.rq.version = cases[i].version;
        b.rq.caller.listener = BYTES("OTHER");
        ask(&b, &topic, 1);
        CHECK_EQ(b.out.brokers.len, 0);
        CHECK_EQ(b.out.topics.at[0].partitions.at[0].error_code, cases[i].error);
        CHECK_EQ(b.out.topics.at[0].partitions.at[0].leader_id, -1);
        image_unref(b.rq.image);
    }
}

/* Broker 7 is here; 8 is away, 9 has no listener for this client, 10 was never heard of. */
static void more_brokers(struct bench *b)
{
    static const int32_t all[] = {7, 8, 9, 10}, one[] = {7};
    static const struct image_membership joining[] = {{.joins = true}};
    static const struct image_partition partitions[] = {
        {.leader = 7, .replicas = all, .replica_count = COUNT_OF(all)},
        {.leader = 8, .replicas = one, .memberships = joining, .replica_count = 1}};
    static const struct image_endpoint endpoints[] = {{.listener = BYTES("IN"), .host = BYTES("h")},
                                                      {.listener = BYTES("X"), .host = BYTES("h")}};
    const struct image *before = b->rq.image;
    struct image_edit *e = NULL;

    CHECK_OK(image_edit_new(before, &e));
    for (int32_t id = 8; id <= 9; id++) {
        image_edit_broker_put(e, &(struct image_broker){.id = id,
                                                        .endpoints = &endpoints[id - 8],
                                                        .endpoint_count = 1,
                                                        .rack = BYTES("r"),
                                                        .fenced = id == 8});
    }
    image_edit_topic_put(
        e, &(struct image_topic){
               .id = ID_OTHER, .name = BYTES("c"), .partitions = partitions, .partition_count = 2});
    CHECK_OK(image_edit_finish(e, 2, &b->rq.image));
    image_unref(before);
    leader_update_known(image_topic_by_id(b->rq.image, ID_OTHER), 0, (struct leader){7, 1});
    leader_update_known(image_topic_by_id(b->rq.image, ID_OTHER), 1, (struct leader){8, 1});
}

static void check_nodes(struct int32_array found, int32_t first, int32_t count)
{
    CHECK_EQ(found.len, count);
    for (int32_t i = 0; i < count; i++) {
        CHECK_EQ(found.at[i], first + i);
    }
}

TEST(replicas_on_brokers_that_are_away_are_told_as_offline_and_not_in_sync)
{
    struct bench b;

    bench_init(&b, arena);
    more_brokers(&b);
    ask(&b, &(struct metadata_request_topic){.name = BYTES("c")}, 1);
    const struct metadata_response_partition *p = b.out.topics.at[0].partitions.at;
    CHECK_EQ(p[0].error_code, KAFKA_NONE);
    CHECK_EQ(p[0].leader_id, 7);
    check_nodes(p[0].replica_nodes, 7, 4);
    CHECK_EQ(p[0].isr_nodes.len, 2);
    CHECK_EQ(p[0].isr_nodes.at[0], 7);
    CHECK_EQ(p[0].isr_nodes.at[1], 9);
    check_nodes(p[0].offline_replicas, 8, 3);
    CHECK_EQ(p[1].error_code, KAFKA_LEADER_NOT_AVAILABLE); /* its broker is not told */
    CHECK_EQ(p[1].leader_id, -1);
    check_nodes(p[1].replica_nodes, 7, 1);
    CHECK_EQ(p[1].isr_nodes.len, 0);
    CHECK_EQ(p[1].offline_replicas.len, 0);
    CHECK_EQ(b.out.brokers.len, 1);
    image_unref(b.rq.image);
}

TEST(brokers_that_are_away_are_described_to_those_that_ask_for_them)
{
    struct bench b;

    for (int with = 0; with < 2; with++) {
        struct describe_cluster_request in;
        struct describe_cluster_response out;
        bench_init(&b, arena);
        more_brokers(&b);
        describe_cluster_request_init(&in);
        describe_cluster_response_init(&out);
        in.include_fenced_brokers = with == 1;
        handle_describe_cluster(&b.rq, &in, &out);
        CHECK_EQ(out.brokers.len, 1 + with);
        CHECK(!out.brokers.at[0].is_fenced);
        if (with == 1) {
            CHECK_EQ(out.brokers.at[1].broker_id, 8);
            CHECK(out.brokers.at[1].is_fenced);
            CHECK_BYTES_EQ(out.brokers.at[1].rack, BYTES("r"));
        }
        image_unref(b.rq.image);
    }
}
