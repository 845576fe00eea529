/* tests/unit/share_monitor_test.c: added partitions, loads without a worker, fenced deletions, stopped queues, fetch.min.bytes. */
#include "broker/image/internal_topics.h"
#include "broker/queues/share_events.h"
#include "broker/queues/share_leader.h"
#include "broker/queues/share_stop.h"
#include "schema/delete_records.h"
#include "schema/delete_share_group_offsets.h"
#include "schema/describe_share_group_offsets.h"
#include "tests/sim/share_requests.h"

#define FEW "offsets.topic.num.partitions", "1", "share.coordinator.state.topic.num.partitions", "1"

static void start_at_zero(struct trio *t)
{
    stage_start(t, NULL, PAIRS("share.auto.offset.reset", "latest"));
    stage_find_coordinator(t);
    CHECK_EQ(stage_seek(t, NULL, 0), KAFKA_NONE);
}

static void produce_to(struct trio *t, int32_t index, struct stage_batch batch)
{
    struct produce_request_partition partition = {.index = index, .records = stage_build(t, batch)};
    struct produce_request_topic topic = {.topic_id = stage_topic(t, JOBS)->id,
                                          .partition_data = {&partition, 1}};
    struct produce_request in = {.acks = -1, .timeout_ms = 10000, .topic_data = {&topic, 1}};
    struct produce_response out;

    CHECK_OK(trio_call(t, 0, 0, (struct broker_call){.api = API_PRODUCE, .in = &in, .out = &out}));
    CHECK_EQ(out.responses.at[0].partition_responses.at[0].error_code, KAFKA_NONE);
}

static struct trio_call *begin_describe(struct trio *t)
{
    struct describe_share_group_offsets_request_group group = {.group_id = GROUP, .topics.len = -1};
    struct describe_share_group_offsets_request in = {.groups = {&group, 1}};

    return trio_call_start(
        t, 0, 0,
        (struct broker_call){
            .api = API_DESCRIBE_SHARE_GROUP_OFFSETS,
            .in = &in,
            .out = ARENA_NEW(t->arena, struct describe_share_group_offsets_response)});
}

static struct describe_share_group_offsets_response_partition
described(struct trio *t, const struct trio_call *c, int32_t index)
{
    const struct describe_share_group_offsets_response *out = c->call.out;

    CHECK(sim_run_until(t->sim, trio_is_true, (void *)(uintptr_t)&c->ended, TRIO_PATIENCE_US));
    CHECK_OK(c->err);
    return out->groups.at[0].topics.at[0].partitions.at[index];
}

TEST(share_added_partitions_count_from_their_start_without_a_worker)
{
    struct trio t = {.count = 1, .arena = arena, .settings = PAIRS(FEW)};

    start_at_zero(&t);
    stage_add_partition(&t);
    produce_to(&t, 1, (struct stage_batch){.count = 2});

    struct trio_call *first = begin_describe(&t), *second = begin_describe(&t);

    CHECK_EQ(described(&t, first, 1).lag, 2);
    CHECK_EQ(described(&t, second, 1).lag, 2);

    stage_add_partition(&t);
    produce_to(&t, 2, (struct stage_batch){.count = 3});
    stage_run_ms(&t, 6000);
    CHECK_EQ(stage_metrics(&t, 2).depth.ready, 3);
    trio_free(&t);
}

TEST(share_groups_of_a_plain_topic_are_loaded_without_a_request)
{
    struct trio t = {.count = 1, .arena = arena, .settings = PAIRS(FEW)};

    start_at_zero(&t);
    stage_produce(&t, (struct stage_batch){.count = 4});
    stage_restart(&t);
    stage_run_ms(&t, 5000);
    CHECK_EQ(stage_metrics(&t, 0).depth.ready, 4);
    trio_free(&t);
}

static enum kafka_error delete_offsets(struct trio *t)
{
    struct delete_share_group_offsets_request_topic topic = {.topic_name = JOBS};
    struct delete_share_group_offsets_request in = {.group_id = GROUP, .topics = {&topic, 1}};
    struct delete_share_group_offsets_response out;

    stage_request(t, NULL, API_DELETE_SHARE_GROUP_OFFSETS, &in, &out);
    CHECK_EQ(out.error_code, KAFKA_NONE);
    return out.responses.at[0].error_code;
}

TEST(share_deletions_leave_the_state_of_a_later_epoch_alone)
{
    struct trio t = {.count = 1, .arena = arena, .settings = PAIRS(FEW)};
    struct share_admin reset = {.action = SHARE_ADMIN_INITIALIZE, .state_epoch = 50};

    start_at_zero(&t);
    CHECK_EQ(stage_admin(&t, reset).error, KAFKA_NONE);
    CHECK_EQ(delete_offsets(&t), KAFKA_COORDINATOR_NOT_AVAILABLE);
    CHECK(stage_describe(&t).exists);

    /* This coordinator has made no later change, so that state is left over, and must not stay for ever. */
    CHECK_EQ(delete_offsets(&t), KAFKA_NONE);
    CHECK(!stage_describe(&t).exists);
    trio_free(&t);
}

TEST(share_deletions_that_arrive_late_leave_the_state_of_a_later_fetch_alone)
{
    struct trio t = {.count = 1, .arena = arena, .settings = PAIRS(FEW)};

    start_at_zero(&t);

    const struct share_admin late = {.action = SHARE_ADMIN_DELETE,
                                     .state_epoch = stage_describe(&t).state_epoch,
                                     .begun_ms = stage_now_ms(&t)};

    CHECK_EQ(delete_offsets(&t), KAFKA_NONE);
    stage_restart(&t);
    CHECK_EQ(stage_fetch(&t, "a", 1, 1000)->count, 0);
    for (int restarts = 0; restarts < 2; restarts++) {
        CHECK_EQ(stage_admin(&t, late).error, KAFKA_FENCED_STATE_EPOCH);
        CHECK(stage_describe(&t).exists);
        stage_restart(&t);
    }

    /* The group was created again, so its epoch is lower. */
    struct share_admin next = {.action = SHARE_ADMIN_DELETE, .begun_ms = stage_now_ms(&t)};

    CHECK_EQ(stage_admin(&t, next).error, KAFKA_NONE);
    CHECK(!stage_describe(&t).exists);

    /* A wrong clock costs one retry. */
    next.state_epoch = 50;
    next.begun_ms = INT64_MAX;
    CHECK_EQ(stage_admin(&t, next).error, KAFKA_NONE);
    CHECK_EQ(stage_seek(&t, NULL, 0), KAFKA_NONE);
    CHECK_EQ(delete_offsets(&t), KAFKA_COORDINATOR_NOT_AVAILABLE);
    CHECK_EQ(delete_offsets(&t), KAFKA_NONE);
    CHECK(!stage_describe(&t).exists);
    trio_free(&t);
}

static struct stage_call *other_group(struct stage_call *c)
{
    c->call.group = BYTES("others");
    c->call.wait_us = US_PER_S;
    return c;
}

TEST(share_state_that_is_invalid_stops_only_its_group_until_a_reset)
{
    struct trio t = {.count = 1, .arena = arena, .settings = PAIRS(FEW)};

    start_at_zero(&t);
    CHECK_EQ(stage_do(&t, other_group(stage_call(&t, "b", 1)))->count, 0);
    stage_produce(&t, (struct stage_batch){.count = 2});
    stage_settle(&t, stage_fetch(&t, "a", 1, 1000), SHARE_ACK_ACCEPT);

    struct partition *p = stage_enter_partition(&t, 0);

    durable_map_put(share_leader_active(p)->stored, GROUP, 7, BYTES("\xff"));
    trio_leave(p->core);
    stage_run_ms(&t, 100);
    for (int restarts = 0; restarts < 2; restarts++) {
        stage_restart(&t);
        CHECK_BYTES_EQ(described(&t, begin_describe(&t), 0).weir_stopped, BYTES("state_corrupt"));
        CHECK_EQ(stage_do(&t, stage_call(&t, "a", 1))->part.result.error, KAFKA_STORAGE_ERROR);
        CHECK(!stage_metrics(&t, 0).has_values);
        CHECK_ACQUIRED(stage_do(&t, other_group(stage_call(&t, "b", 1))), 0);
    }
    CHECK_EQ(stage_seek(&t, NULL, 0), KAFKA_NONE);
    stage_restart(&t);
    CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 1000), 0, 1);
    trio_free(&t);
}

static uint32_t stops(struct trio *t)
{
    struct partition *p = stage_enter_partition(t, 0);
    uint32_t found = share_stops_of(p);

    trio_leave(p->core);
    return found;
}

TEST(share_groups_report_a_state_that_cannot_be_saved_or_loaded)
{
    struct trio t = {.count = 3,
                     .arena = arena,
                     .settings =
                         PAIRS(FEW, "share.coordinator.state.topic.replication.factor", "1")};
    struct create_topics_request_assignment place = {0};
    struct create_topics_request_topic topic = {.name = SHARE_STATE_TOPIC,
                                                .num_partitions = -1,
                                                .replication_factor = -1,
                                                .assignments = {&place, 1}};
    struct create_topics_request in = {.topics = {&topic, 1}, .timeout_ms = 10000};
    struct create_topics_response out;

    stage_start(&t, NULL, NULL);

    int32_t store = (stage_leader(&t) + 1) % t.count;

    place.broker_ids = (struct int32_array){&store, 1};
    stage_request(&t, NULL, API_CREATE_TOPICS, &in, &out);
    CHECK_EQ(out.topics.at[0].error_code, KAFKA_NONE);
    stage_produce(&t, (struct stage_batch){.count = 2});
    CHECK_ACQUIRED(stage_fetch(&t, "a", 1, 5000), 0);
    trio_down(&t, store);
    CHECK_EQ(stage_ack(&t, "a", 0, 0, SHARE_ACK_ACCEPT), KAFKA_REQUEST_TIMED_OUT);
    stage_run_ms(&t, 1000);
    CHECK(stage_metrics(&t, 0).stop == QUEUE_STOP_STATE_UNAVAILABLE &&
          stage_metrics(&t, 0).has_values);

    struct partition *p = stage_enter_partition(&t, 0);

    share_leader_reload(share_leader_active(p), "test");
    trio_leave(p->core);
    stage_run_ms(&t, 1000);
    CHECK(stage_metrics(&t, 0).stop == QUEUE_STOP_STATE_UNAVAILABLE &&
          !stage_metrics(&t, 0).has_values);
    CHECK_EQ(stops(&t), 1U << QUEUE_STOP_STATE_UNAVAILABLE);
    trio_up(&t, store);
    stage_run_ms(&t, 10000);
    CHECK_EQ(stops(&t), 0);
    trio_free(&t);
}

static const char *segment_path(struct trio *t)
{
    const char *path = NULL;
    struct buf names;

    buf_init(&names, 1 << 20);
    CHECK_OK(sim_disk_files(sim_node_disk(t->at[0].machine), &names));
    for (const char *at = (const char *)names.at; at < (const char *)names.at + names.len;
         at += strlen(at) + 1) {
        if (strstr(at, "/jobs/") != NULL && strstr(at, "0000.log") != NULL) {
            path = (const char *)arena_copy(t->arena,
                                            (struct bytes){(const uint8_t *)at, strlen(at) + 1})
                       .at;
        }
    }
    buf_deinit(&names);
    CHECK(path != NULL);
    return path;
}

static void check_stop(struct trio *t, enum queue_stop stop, const char *advice)
{
    struct share_admin a = stage_admin(t, (struct share_admin){.action = SHARE_ADMIN_DESCRIBE});

    CHECK_EQ(a.status.stop, stop);
    CHECK_SAYS(strstr(a.status.advice, advice) != NULL, "%s", a.status.advice);
    CHECK_EQ(stage_metrics(t, 0).stop, stop);
    CHECK_EQ(stops(t), stop == QUEUE_RUNNING ? 0 : 1U << stop);
}

static void trim(struct trio *t, int64_t offset)
{
    struct delete_records_request_partition partition = {.offset = offset};
    struct delete_records_request_topic topic = {.name = JOBS, .partitions = {&partition, 1}};
    struct delete_records_request in = {.topics = {&topic, 1}, .timeout_ms = 1000};
    struct delete_records_response out;

    stage_request(t, NULL, API_DELETE_RECORDS, &in, &out);
    CHECK_EQ(out.topics.at[0].partitions.at[0].error_code, KAFKA_NONE);
    stage_run_ms(t, 2000);
}

TEST(share_groups_report_a_corrupt_batch_until_it_is_trimmed)
{
    for (int is_scheduled = 0; is_scheduled < 2; is_scheduled++) {
        struct trio t = {.count = 1, .arena = arena, .settings = PAIRS(FEW)};

        stage_start(&t, PAIRS("weir.queue", is_scheduled ? "true" : "false"),
                    PAIRS("weir.share.order", is_scheduled ? "key" : "none"));
        CHECK_EQ(stage_fetch(&t, "a", 1, 1000)->count, 0);
        stage_produce(&t, (struct stage_batch){.count = 2,
                                               .key = "k",
                                               .value_bytes = 1000,
                                               .headers = PAIRS("weir-delay-ms", "900000")});
        stage_produce(&t, (struct stage_batch){.key = "other"});
        stage_run_ms(&t, 3000);
        stage_restart(&t);
        trio_stop(&t, 0);
        CHECK(sim_disk_flip(sim_node_disk(t.at[0].machine), segment_path(&t), 1500, 1));
        trio_up(&t, 0);
        stage_run_ms(&t, 1000);
        (void)stage_describe(&t);
        stage_run_ms(&t, 3000);
        check_stop(&t, QUEUE_STOP_LOG_CORRUPT, "offset 0");
        trim(&t, 1);
        check_stop(&t, QUEUE_STOP_LOG_CORRUPT, "offset 1");
        trim(&t, 2);
        check_stop(&t, QUEUE_RUNNING, "");
        CHECK_ACQUIRED(stage_fetch(&t, "a", 9, 1000), 2);
        trio_free(&t);
    }
}

TEST(share_groups_report_a_log_that_cannot_be_read_until_it_can)
{
    struct trio t = {.count = 1, .arena = arena, .settings = PAIRS(FEW)};

    start_at_zero(&t);
    stage_configure(&t, RESOURCE_TOPIC, JOBS, PAIRS("segment.ms", "1000"));
    for (int i = 0; i < 2; i++) {
        stage_produce(&t, (struct stage_batch){0});
        stage_run_ms(&t, 3000);
    }
    CHECK_EQ(stage_seek(&t, NULL, 2), KAFKA_NONE); /* so that no sweep brings it into the cache */
    stage_restart(&t);
    stage_restart(&t);
    sim_disk_fault_add(sim_node_disk(t.at[0].machine),
                       &(struct sim_disk_fault){.op = SIM_DISK_OPEN,
                                                .path_part = segment_path(&t),
                                                .nth = 1,
                                                .for_ever = true,
                                                .err = ERR_LIMIT});
    CHECK_EQ(stage_seek(&t, NULL, 0), KAFKA_NONE);
    stage_run_ms(&t, 3000);
    check_stop(&t, QUEUE_STOP_LOG_UNREADABLE, "offset 0");
    sim_disk_faults_clear(sim_node_disk(t.at[0].machine));
    stage_run_ms(&t, 3000);
    check_stop(&t, QUEUE_RUNNING, "");
    trio_free(&t);
}

static struct stage_call *begin_with_minimum(struct trio *t, struct stage_call *c, size_t bytes)
{
    c->call.bytes_min = bytes;
    c->call.wait_us = 5 * (uint64_t)US_PER_S;
    return stage_begin(t, 0, c);
}

TEST(share_fetches_wait_for_their_minimum_of_bytes_without_locking)
{
    struct trio t = {.count = 1, .arena = arena};
    const struct stage_batch one = {.value_bytes = 1000};

    stage_start(&t, NULL, NULL);

    struct stage_call *c = begin_with_minimum(&t, stage_call(&t, "a", 9), 2500);

    stage_produce(&t, one);
    stage_produce(&t, one);
    stage_run_ms(&t, 2000);
    CHECK(!c->ended && stage_describe(&t).depth.locked == 0);
    CHECK_ACQUIRED(stage_fetch(&t, "b", 1, 0), 0);
    stage_produce(&t, one);
    stage_run_ms(&t, 500);
    CHECK(!c->ended);
    stage_produce(&t, one);
    stage_run_ms(&t, 100);
    CHECK(c->ended);
    CHECK_ACQUIRED(c, 1, 2, 3);

    c = begin_with_minimum(&t, stage_call(&t, "a", 9), 2500);
    stage_produce(&t, one);
    stage_run_ms(&t, 4800);
    CHECK(!c->ended);
    CHECK_ACQUIRED(stage_wait(&t, c), 4);

    /* More batches than the broker scans. */
    for (int i = 0; i < 300; i++) {
        stage_produce(&t, one);
    }
    c = begin_with_minimum(&t, stage_call(&t, "a", 1), 300000);
    stage_run_ms(&t, 100);
    CHECK(c->ended && c->count == 1);
    trio_free(&t);
}

TEST(share_fetches_add_up_the_bytes_of_their_partitions)
{
    struct trio t = {.count = 1, .arena = arena};

    stage_start(&t, NULL, NULL);
    stage_add_partition(&t);

    struct stage_call *c = stage_call(&t, "a", 9);
    struct share_part parts[] = {c->part, c->part};

    parts[1].request.partition = 1;
    c->call.parts = parts;
    c->call.count = 2;
    begin_with_minimum(&t, c, 1500);
    produce_to(&t, 0, (struct stage_batch){.value_bytes = 1000});
    stage_run_ms(&t, 1000);
    CHECK(!c->ended);
    produce_to(&t, 1, (struct stage_batch){.value_bytes = 1000});
    stage_run_ms(&t, 100);
    CHECK(c->ended && parts[0].result.acquired_count == 1 && parts[1].result.acquired_count == 1);
    trio_free(&t);
}
