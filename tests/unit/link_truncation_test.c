/* tests/unit/link_truncation_test.c: the request that truncates a mirror, and the state that is derived from the removed records. */
#include "tests/sim/link_stage.h"

#include "broker/partition/partition.h"
#include "broker/queues/bands/band_block.h"
#include "broker/replica/raft_group_internal.h"

enum { COPIED = 10 };

/* The target has copied ten records of a queue, and has failed over. */
static void start_failed_over(struct link_stage *s, struct arena *arena, int count,
                              const char *const *settings)
{
    struct create_link_request in = link_request(SOURCE_ADDRESS);

    link_stage_start(s, arena, count, settings);
    stage_create(&s->source, JOBS, PAIRS("weir.queue", "true"));
    (void)stage_produce(&s->source, (struct stage_batch){.count = COPIED});
    in.replication_factor = (int16_t)count;
    CHECK_EQ(link_create(&s->target, NULL, in).error_code, KAFKA_NONE);
    AWAIT(&s->target, mirror_end(&s->target, "jobs") == COPIED &&
                          stage_topic(&s->target, JOBS)->settings.queue.enabled);
    CHECK_EQ(link_act(&s->target, "failover", "jobs"), KAFKA_NONE);
    stage_run_ms(&s->target, 1000);
    (void)stage_produce(&s->target, (struct stage_batch){.count = 3});
}

static struct alter_mirrors_request request(struct trio *t, const char *action, int64_t end)
{
    const struct describe_links_response_mirror m = link_mirror(t, "jobs");
    struct alter_mirrors_request in = link_action(t, action, "jobs");

    in.topics.at[0].topic_id = m.topic_id;
    in.topics.at[0].source_topic_id = m.source_topic_id;
    in.topics.at[0].stopped_ms = m.state_ms;
    in.topics.at[0].end_offsets = int64_array_new(t->arena, 1);
    in.topics.at[0].end_offsets.at[0] = end;
    return in;
}

static void stop_as_mirror(struct trio *t)
{
    CHECK_EQ(link_send(t, request(t, "reverse", COPIED)), KAFKA_NONE);
    AWAIT(t, mirror_is(t, "jobs", "stopped"));
}

static const struct partition *replica_on(struct trio *t, int node)
{
    const struct uuid id = stage_topic(t, JOBS)->id;

    return partition_find(node_core(t->at[node].node, core_of_partition(t->at[node].node, &id, 0)),
                          &id, 0);
}

TEST(link_truncation_needs_level_5)
{
    struct link_stage s;
    struct trio *t = &s.target;

    start_failed_over(&s, arena, 1, PAIRS("weir.feature.level.max", "4"));
    stop_as_mirror(t);
    CHECK_EQ(link_send(t, request(t, "truncate", COPIED)), KAFKA_INVALID_REQUEST);
    CHECK_EQ(image_mirror(trio_image(t, 0), stage_topic(t, JOBS)->id)->kept_ends.len, 0);
    link_stage_free(&s);
}

TEST(link_truncation_removes_nothing_unless_the_request_is_exact)
{
    struct link_stage s;
    struct trio *t = &s.target;
    struct delete_link_response deleted;

    start_failed_over(&s, arena, 3, NULL);
    CHECK_EQ(link_send(t, request(t, "truncate", COPIED)), KAFKA_INVALID_REQUEST);
    stop_as_mirror(t);
    CHECK_EQ(link_act(t, "truncate", NULL), KAFKA_INVALID_REQUEST);
    CHECK_EQ(link_act(t, "truncate", "jobs"), KAFKA_INVALID_REQUEST);
    CHECK_EQ(link_send(t, request(t, "truncate", -1)), KAFKA_INVALID_REQUEST);

    const struct alter_mirrors_request outdated = request(t, "truncate", COPIED);
    const struct alter_mirrors_request inside_batch = request(t, "truncate", COPIED + 1);

    CHECK_EQ(link_send(t, inside_batch), KAFKA_NONE);
    CHECK_EQ(link_send(t, inside_batch), KAFKA_NONE);
    CHECK_EQ(link_act(t, "failover", "jobs"), KAFKA_INVALID_REQUEST);
    link_call(t, NULL, API_DELETE_LINK,
              &(struct delete_link_request){.name = LINK, .fail_over = true}, &deleted);
    CHECK_EQ(deleted.error_code, KAFKA_POLICY_VIOLATION);
    AWAIT(t, mirror_is(t, "jobs", "stopped"));
    CHECK_EQ(link_send(t, outdated), KAFKA_INVALID_REQUEST);
    CHECK_EQ(mirror_end(t, "jobs"), COPIED + 3);
    CHECK_EQ(link_send(t, request(t, "truncate", COPIED)), KAFKA_NONE);
    AWAIT(t, mirror_is(t, "jobs", "copying") && mirror_end(t, "jobs") == COPIED);
    link_stage_free(&s);
}

static void check_queue(struct arena *arena, int count)
{
    struct link_stage s;
    struct trio *t = &s.target;

    start_failed_over(&s, arena, count, NULL);
    stage_configure(t, RESOURCE_GROUP, GROUP, PAIRS("share.auto.offset.reset", "earliest"));
    for (int i = 0; i < 3; i++) {
        (void)stage_produce(t, (struct stage_batch){.count = BAND_BLOCK_RECORDS,
                                                    .headers = PAIRS("weir-delay-ms", "3600000")});
        (void)stage_produce(&s.source, (struct stage_batch){.count = BAND_BLOCK_RECORDS});
    }
    CHECK_EQ(stage_fetch(t, "a", 100, 10000)->count, COPIED + 3);
    CHECK_EQ(stage_ack(t, "a", 0, COPIED + 2, SHARE_ACK_ACCEPT), KAFKA_NONE);
    stage_run_ms(t, 20000);
    stop_as_mirror(t);
    CHECK_EQ(link_send(t, request(t, "truncate", COPIED)), KAFKA_NONE);
    AWAIT(t, mirror_end(t, "jobs") == COPIED + 3 * BAND_BLOCK_RECORDS);
    CHECK_EQ(link_act(t, "failover", "jobs"), KAFKA_NONE);
    if (count > 1) {
        trio_stop(t, stage_leader(t));
    }
    stage_run_ms(t, 5000);
    const struct stage_call *fetch = stage_fetch(t, "b", 100, 10000);

    CHECK_EQ(fetch->count, 100);
    CHECK(fetch->offsets[0] == COPIED && fetch->offsets[99] == COPIED + 99);
    link_stage_free(&s);
}

TEST(link_truncation_forgets_the_delays_and_acknowledgements_of_removed_jobs)
{
    check_queue(arena, 1);
    check_queue(arena, 3);
}

TEST(link_truncation_empties_a_replica_that_has_missed_two)
{
    struct link_stage s;
    struct trio *t = &s.target;

    start_failed_over(&s, arena, 3, NULL);
    stage_run_ms(t, 1000);
    trio_stop(t, 2);
    stage_run_ms(t, 15000);
    stop_as_mirror(t);
    CHECK_EQ(link_send(t, request(t, "truncate", COPIED)), KAFKA_NONE);
    (void)stage_produce(&s.source, (struct stage_batch){.count = 5});
    AWAIT(t, mirror_end(t, "jobs") == COPIED + 5);
    CHECK_EQ(link_act(t, "failover", "jobs"), KAFKA_NONE);
    stage_run_ms(t, 1000);
    (void)stage_produce(t, (struct stage_batch){0});
    stop_as_mirror(t);
    CHECK_EQ(link_send(t, request(t, "truncate", COPIED + 5)), KAFKA_NONE);
    AWAIT(t, mirror_is(t, "jobs", "copying"));
    trio_up(t, 2);
    for (int i = 0; plog_end(replica_on(t, 2)->log) != 0; i++) {
        CHECK(i < 100000);
        sim_run_for(t->sim, 100);
    }
    AWAIT(t, partition_high_watermark(replica_on(t, 2)) == COPIED + 5);
    link_stage_free(&s);
}

/* The followers have truncated, but only the first replica has the new configuration. */
TEST(link_truncation_elects_no_replica_with_an_outdated_configuration)
{
    struct link_stage s;
    struct trio *t = &s.target;

    start_failed_over(&s, arena, 3, NULL);
    stop_as_mirror(t);
    const int first = stage_leader(t), second = (first + 1) % 3, third = (first + 2) % 3;

    CHECK_EQ(link_send(t, request(t, "truncate", COPIED)), KAFKA_NONE);
    for (int i = 0; replica_on(t, second)->replica.group->truncation.term == 0; i++) {
        CHECK(i < 10000);
        stage_run_ms(t, 1);
    }
    stage_run_ms(t, 2);
    trio_down(t, first);
    stage_run_ms(t, 10000);
    CHECK_EQ(plog_end(replica_on(t, second)->log), COPIED);
    CHECK(!replica_on(t, second)->replica.role.serving &&
          !replica_on(t, third)->replica.role.serving);
    trio_up(t, first);
    stage_run_ms(t, 5000);
    AWAIT(t, mirror_is(t, "jobs", "copying") && mirror_end(t, "jobs") == COPIED);
    link_stage_free(&s);
}
