/* tests/unit/broker_call_test.c: the broker's own requests, across nodes, changes of leader and shutdown. */
#include "broker/calls/broker_call.h"

#include "broker/calls/broker_produce.h"
#include "schema/list_groups.h"
#include "tests/sim/trio_stage.h"

#define TOPIC BYTES("letters")

enum { WRITES = 30 };

struct write {
    struct broker_produce produce;
    enum kafka_error error;
    bool ended;
};

static void written(struct broker_produce *p, enum kafka_error error)
{
    struct write *w = CONTAINER_OF(p, struct write, produce);

    CHECK(!w->ended);
    w->ended = true;
    w->error = error;
}

static struct write *write_new(struct trio *t, int value)
{
    static const struct broker_produce_topic create = {.partitions = 1, .replication_factor = -1};
    struct batch_builder_options options = batch_builder_options_default();
    struct write *w = ARENA_NEW(t->arena, struct write);
    struct batch_builder builder;
    struct buf batch;

    batch_builder_init(&builder, 1000);
    buf_init(&batch, 2000);
    CHECK_OK(batch_builder_add(
        &builder, &(struct batch_builder_record){.value = arena_format(t->arena, "%d", value)}));
    CHECK_OK(batch_builder_finish(&builder, &options, &batch));
    w->produce = (struct broker_produce){.topic = TOPIC,
                                         .partition = (uint32_t)value,
                                         .batch = arena_copy(t->arena, buf_view(&batch)),
                                         .create = &create,
                                         .done = written};
    buf_deinit(&batch);
    batch_builder_deinit(&builder);
    return w;
}

static struct write *write_start(struct trio *t, int from, struct write *w)
{
    struct core *c = trio_enter(t, from, (int)w->produce.partition % TRIO_CORES);

    broker_produce_start(c, &w->produce);
    trio_leave(c);
    return w;
}

static enum kafka_error write_wait(struct trio *t, struct write *w)
{
    CHECK(sim_run_until(t->sim, trio_is_true, &w->ended, TRIO_PATIENCE_US));
    return w->error;
}

static const struct image_topic *topic_of(const struct trio *t, int id)
{
    return image_topic_by_name(trio_image(t, id), TOPIC);
}

static const char *const replicated[] = {"default.replication.factor", "3", NULL};

TEST(broker_produce_creates_the_topic_on_a_single_node)
{
    struct trio t = {.count = 1, .arena = arena};
    struct bytes values[2];
    struct write *missing = write_new(&t, 1), *corrupt = write_new(&t, 2);

    trio_start(&t);
    missing->produce.create = NULL;
    CHECK_EQ(write_wait(&t, write_start(&t, 0, missing)), KAFKA_UNKNOWN_TOPIC_OR_PARTITION);
    CHECK_EQ(write_wait(&t, write_start(&t, 0, write_new(&t, 7))), KAFKA_NONE);
    corrupt->produce.batch.len--;
    corrupt->produce.timeout_us = SECOND_US;
    CHECK(write_wait(&t, write_start(&t, 0, corrupt)) != KAFKA_NONE);
    CHECK_EQ(trio_read(&t, 0, TOPIC, values, 2), 1);
    CHECK_BYTES_EQ(values[0], BYTES("7"));
    trio_free(&t);
}

/* Node 0 writes while the other two fail and return in turn, whatever they lead at the time. */
static void write_through_failures(struct arena *arena, uint64_t seed)
{
    struct trio t = {.seed = seed, .count = 3, .settings = replicated, .arena = arena};
    struct write *writes[WRITES];
    struct bytes values[4 * WRITES];

    trio_start(&t);
    CHECK_EQ(write_wait(&t, write_start(&t, 0, write_new(&t, 0))), KAFKA_NONE);
    int writer = (leader_of(topic_of(&t, 0), 0).broker + 1) % 3;
    for (int i = 0; i < WRITES; i++) {
        int leader = leader_of(topic_of(&t, writer), 0).broker;

        writes[i] = write_start(&t, writer, write_new(&t, i));
        sim_run_for(t.sim, sim_random_below(sim_random(t.sim), 3000));
        if (i % 10 == 5 && leader >= 0 && leader != writer) {
            (seed % 2 == 0 ? trio_down : trio_stop)(&t, leader);
            sim_run_for(t.sim, 3 * (uint64_t)SECOND_US);
            trio_up(&t, leader);
            sim_run_for(t.sim, 3 * (uint64_t)SECOND_US);
        }
    }
    for (int i = 0; i < WRITES; i++) {
        CHECK_EQ(write_wait(&t, writes[i]), KAFKA_NONE);
    }
    int count = trio_read(&t, writer, TOPIC, values, COUNT_OF(values));
    for (int i = 0; i < WRITES; i++) {
        CHECK(writes[i]->produce.base_offset < count);
        CHECK_BYTES_EQ(values[writes[i]->produce.base_offset], arena_format(arena, "%d", i));
    }
    trio_free(&t);
}

TEST(broker_produce_follows_the_leader)
{
    for (uint64_t seed = 1; seed <= 6; seed++) {
        write_through_failures(arena, seed);
    }
}

TEST(broker_call_waits_for_the_next_controller)
{
    struct trio t = {.count = 3, .arena = arena};
    struct create_topics_request_topic topic = {
        .name = TOPIC, .num_partitions = 1, .replication_factor = 1};
    const struct create_topics_request in = {.topics = {&topic, 1}};
    struct create_topics_response out;
    struct broker_call call = {.api = API_CREATE_TOPICS, .in = &in, .out = &out};

    trio_start(&t);
    int controller = image_controller_id(trio_image(&t, 0)), from = (controller + 1) % 3;
    trio_down(&t, controller);
    CHECK_OK(trio_call(&t, from, BROKER_CALL_ANY, call));
    CHECK_EQ(out.topics.at[0].error_code, KAFKA_NONE);
    trio_down(&t, (controller + 2) % 3);
    sim_run_for(t.sim, 10 * (uint64_t)SECOND_US);
    call.timeout_us = SECOND_US;
    CHECK_EQ(trio_call(&t, from, BROKER_CALL_ANY, call), ERR_AGAIN);
    trio_free(&t);
}

TEST(broker_call_reports_why_it_was_not_served)
{
    static const char *const held_back[] = {"weir.feature.level.max", "0", NULL};
    struct trio t = {.count = 3, .arena = arena}, old = t;
    struct list_groups_request in;
    struct list_groups_response out;
    const struct broker_call call = {.api = API_LIST_GROUPS, .in = &in, .out = &out};

    list_groups_request_init(&in);
    trio_start(&t);
    CHECK_OK(trio_call(&t, 0, 1, call));
    CHECK_EQ(trio_call(&t, 0, 9, call), ERR_NOT_FOUND);
    CHECK_EQ(trio_call(&t, 0, 1, (struct broker_call){.api = API_VOTE}), ERR_UNSUPPORTED);
    trio_free(&t);
    old.settings = held_back;
    trio_start(&old);
    CHECK_OK(trio_call(&old, 0, 0, call));
    CHECK_EQ(trio_call(&old, 0, 1, call), ERR_UNSUPPORTED);
    trio_free(&old);
}

TEST(broker_call_may_time_out_or_be_cancelled_while_its_handler_waits)
{
    struct trio t = {.count = 3, .settings = replicated, .arena = arena};
    struct fetch_response out;

    trio_start(&t);
    CHECK_EQ(write_wait(&t, write_start(&t, 0, write_new(&t, 0))), KAFKA_NONE);
    int leader = leader_of(topic_of(&t, 0), 0).broker, other = (leader + 1) % 3;
    struct fetch_request in = trio_fetch_request(&t, topic_of(&t, 0)->id, 1);
    struct broker_call call = {.api = API_FETCH, .in = &in, .out = &out, .timeout_us = SECOND_US};
    in.min_bytes = 1;
    in.max_wait_ms = 100 * 1000;
    CHECK_EQ(trio_call(&t, leader, leader, call), ERR_AGAIN);
    CHECK_EQ(trio_call(&t, other, leader, call), ERR_AGAIN);

    call.timeout_us = 0;
    struct trio_call *local = trio_call_start(&t, leader, leader, call);
    struct trio_call *remote = trio_call_start(&t, other, leader, call);
    sim_run_for(t.sim, SECOND_US);
    struct core *c = trio_enter(&t, leader, TRIO_CORES - 1);
    broker_call_cancel(&local->call);
    trio_leave(c);
    trio_stop(&t, leader); /* with four requests still being served, or just answered */
    CHECK(sim_run_until(t.sim, trio_is_true, &remote->ended, TRIO_PATIENCE_US));
    CHECK(!local->ended);
    trio_free(&t);
}
