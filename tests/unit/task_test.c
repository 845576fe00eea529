/* tests/unit/task_test.c: the steps of a task: targets, retries, deadlines, errors and cancellation. */
#include "broker/calls/task.h"

#include "schema/create_topics.h"
#include "schema/delete_groups.h"
#include "schema/find_coordinator.h"
#include "tests/sim/trio_stage.h"

enum { RETRY_US = 100 * US_PER_MS, ARENA_BYTES = 1 << 20 };

struct operation {
    struct task task;
    struct trio *trio;
    int node, attempts, errors, cancellations;
    bool has_ended;
    struct uuid topic_id;
    struct fetch_response fetched;
    struct delete_groups_response deleted;
};

static struct operation *operation_of(struct task *t)
{
    return CONTAINER_OF(t, struct operation, task);
}

static void ended(struct task *t)
{
    CHECK(!operation_of(t)->has_ended && !task_is_pending(t));
    operation_of(t)->has_ended = true;
}

/* Returns a fresh task, and acts as its core until run(). */
static struct task *begin(struct operation *o)
{
    task_deinit(&o->task);
    task_init(&o->task, trio_enter(o->trio, o->node, 1), ARENA_BYTES);
    o->has_ended = false;
    o->attempts = 0;
    return &o->task;
}

static enum err run(struct operation *o)
{
    CHECK(!o->has_ended && task_is_pending(&o->task));
    trio_leave(o->task.core);
    CHECK(sim_run_until(o->trio->sim, trio_is_true, &o->has_ended, TRIO_PATIENCE_US));
    return o->task.err;
}

static void fetch(struct task *t);

static void fetched(struct task *t)
{
    const struct fetch_response *out = &operation_of(t)->fetched;

    if ((t->err == OK && out->responses.at[0].partitions.at[0].error_code == KAFKA_NONE) ||
        !task_retry(t, RETRY_US, fetch)) {
        ended(t);
    }
}

static void fetch(struct task *t)
{
    struct operation *o = operation_of(t);
    const struct fetch_request in = trio_fetch_request(o->trio, o->topic_id, 0);

    o->attempts++;
    task_call(t,
              (struct task_call){.to = task_leader(o->topic_id, 0),
                                 .api = API_FETCH,
                                 .in = &in,
                                 .out = &o->fetched,
                                 .timeout_us = SECOND_US},
              fetched);
}

static void delete_group(struct task *t)
{
    struct bytes group = BYTES("g");
    const struct delete_groups_request in = {.groups_names = {&group, 1}};

    task_call(t,
              (struct task_call){.to = task_coordinator(group),
                                 .api = API_DELETE_GROUPS,
                                 .in = &in,
                                 .out = &operation_of(t)->deleted},
              ended);
}

TEST(task_finds_the_new_leader_when_it_retries)
{
    struct trio t = {.count = 3, .arena = arena};
    struct operation o = {.trio = &t};
    struct create_topics_request_topic topic = {
        .name = BYTES("t"), .num_partitions = 1, .replication_factor = 3};
    const struct create_topics_request in = {.topics = {&topic, 1}};
    struct client_request encoded = {.version = 7,
                                     .request = create_topics_request_bytes(arena, &in, 7)};
    struct create_topics_response out;

    trio_start(&t);
    task_call(
        begin(&o),
        (struct task_call){
            .to = task_controller(), .api = API_CREATE_TOPICS, .of_client = &encoded, .out = &out},
        ended);
    CHECK_OK(run(&o));
    o.topic_id = out.topics.at[0].topic_id;
    task_sync_metadata(begin(&o), SECOND_US, ended);
    CHECK_OK(run(&o));
    CHECK(image_topic_by_id(o.task.core->image, o.topic_id) != NULL);
    sim_run_for(t.sim, 3 * (uint64_t)SECOND_US);

    int leader = leader_of(image_topic_by_id(trio_image(&t, 0), o.topic_id), 0).broker;
    o.node = (leader + 1) % 3;
    trio_down(&t, leader);
    fetch(begin(&o));
    CHECK_OK(run(&o));
    CHECK(o.attempts > 1);
    task_deinit(&o.task);
    trio_free(&t);
}

TEST(task_reaches_the_coordinator_from_every_node)
{
    struct trio t = {.count = 3, .arena = arena};
    struct operation o = {.trio = &t};
    struct bytes group = BYTES("g");
    const struct find_coordinator_request in = {.coordinator_keys = {&group, 1}};
    struct find_coordinator_response out;

    trio_start(&t);
    task_call(
        begin(&o),
        (struct task_call){.to = task_node(1), .api = API_FIND_COORDINATOR, .in = &in, .out = &out},
        ended);
    CHECK_OK(run(&o));
    sim_run_for(t.sim, 5 * (uint64_t)SECOND_US);
    for (o.node = 0; o.node < t.count; o.node++) {
        delete_group(begin(&o));
        CHECK_OK(run(&o));
        CHECK_EQ(o.deleted.results.at[0].error_code, KAFKA_GROUP_ID_NOT_FOUND);
    }
    task_deinit(&o.task);
    trio_free(&t);
}

static void note_error(struct task *t, task_step *next)
{
    task_fail(t, "error %d", ++operation_of(t)->errors);
    next(t);
}

TEST(task_stops_at_its_deadline_and_keeps_the_first_failure)
{
    struct trio t = {.count = 1, .arena = arena};
    struct operation o = {.trio = &t, .topic_id = {{7}}};

    trio_start(&t);
    task_set_timeout(begin(&o), 3 * RETRY_US + RETRY_US / 2);
    o.task.on_error = note_error;
    fetch(&o.task);
    CHECK_EQ(run(&o), ERR_NOT_FOUND);
    CHECK(o.attempts == 4 && o.errors == 4 && o.task.api == API_FETCH);
    CHECK_BYTES_EQ(bytes_of(o.task.failure), BYTES("error 1"));
    task_reset(&o.task);
    CHECK(task_failure(&o.task) == NULL);

    task_await_metadata(begin(&o), INT64_MAX, SECOND_US, ended);
    CHECK_EQ(run(&o), ERR_AGAIN);

    CHECK(arena_alloc(begin(&o)->arena, 2 * (size_t)ARENA_BYTES) == NULL);
    delete_group(&o.task);
    CHECK_EQ(run(&o), ERR_NOMEM);
    CHECK_EQ(o.task.api, TASK_NO_API);
    task_deinit(&o.task);
    trio_free(&t);
}

static void count_cancellation(struct task *t)
{
    operation_of(t)->cancellations++;
}

TEST(task_cancels_every_kind_of_step)
{
    struct trio t = {.count = 3, .arena = arena};
    struct operation o = {.trio = &t};
    const struct fetch_request in = trio_fetch_request(&t, o.topic_id, 0);

    trio_start(&t);
    task_sleep(begin(&o), 0, ended);
    task_cancel(&o.task);
    task_sync_metadata(&o.task, SECOND_US, ended);
    for (int node = 0; node < t.count; node++) {
        task_cancel(&o.task);
        task_call(&o.task,
                  (struct task_call){
                      .to = task_node(node), .api = API_FETCH, .in = &in, .out = &o.fetched},
                  ended);
    }
    CHECK(task_begin_step(begin(&o), count_cancellation, ended));
    task_deinit(&o.task);
    trio_leave(o.task.core);
    sim_run_for(t.sim, 2 * (uint64_t)SECOND_US);
    CHECK(!o.has_ended);

    CHECK(task_begin_step(begin(&o), count_cancellation, ended));
    task_end_step(&o.task, ERR_LIMIT);
    task_deinit(&o.task);
    CHECK(o.has_ended && o.task.err == ERR_LIMIT && o.cancellations == 1);
    trio_leave(o.task.core);
    trio_free(&t);
}
