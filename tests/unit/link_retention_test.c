/* tests/unit/link_retention_test.c: retention on a mirror's followers, and the time limits of its pause after a failover. */
#include "tests/sim/link_stage.h"

enum { MINUTE_MS = 60 * 1000, RECORDS = 3 };

static int64_t log_start(struct trio *t, int node)
{
    int64_t start = -1;

    for (int i = 0; i < TRIO_CORES; i++) {
        struct core *c = trio_enter(t, node, i);
        const struct partition *p = partition_find(c, &stage_topic(t, JOBS)->id, 0);

        start = p == NULL ? start : plog_start(p->log);
        trio_leave(c);
    }
    return start;
}

static void start_mirror(struct link_stage *s, struct arena *arena, int count,
                         const char *const *settings)
{
    struct create_link_request in = link_request(SOURCE_ADDRESS);
    struct bytes skipped[] = {BYTES("settings"), BYTES("checkpoint")};

    link_stage_start(s, arena, count, settings);
    stage_create(&s->source, JOBS, NULL);
    in.skipped_steps = (struct string_array){skipped, 2};
    in.replication_factor = (int16_t)count;
    CHECK_EQ(link_create(&s->target, NULL, in).error_code, KAFKA_NONE);
    AWAIT(&s->target, mirror_end(&s->target, "jobs") == 0);
    stage_configure(&s->target, RESOURCE_TOPIC, JOBS, PAIRS("segment.bytes", "1048576"));
    for (int i = 0; i < RECORDS; i++) {
        (void)stage_produce(&s->source, (struct stage_batch){.value_bytes = 900000});
        AWAIT(&s->target, mirror_end(&s->target, "jobs") == i + 1);
    }
    stage_run_ms(&s->target, MINUTE_MS);
}

static void check_pause(struct arena *arena, const char *const *limit, int64_t pause_ms)
{
    const char *const *settings = PAIRS("log.retention.check.interval.ms", "1000");
    struct link_stage s;
    struct trio *t = &s.target;

    start_mirror(&s, arena, 1, settings);
    CHECK_EQ(link_act(t, "failover", NULL), KAFKA_NONE);
    trio_down(&s.source, 0);
    stage_configure(t, RESOURCE_TOPIC, JOBS, limit);
    trio_stop(t, 0);
    trio_up(t, 0);
    stage_run_ms(t, pause_ms - 10000);
    CHECK_EQ(log_start(t, 0), 0);
    stage_run_ms(t, 20000);
    CHECK(log_start(t, 0) > 0);
    link_stage_free(&s);
}

TEST(link_retention_pauses_for_an_hour)
{
    check_pause(arena, PAIRS("retention.bytes", "100000"), INT64_C(60) * MINUTE_MS);
}

TEST(link_retention_pauses_for_at_most_retention_ms)
{
    check_pause(arena, PAIRS("retention.ms", "60000"), MINUTE_MS);
}

/* The restart makes one follower check its retention long before the leader does. */
static void check_follower(struct arena *arena, const char *const *limit)
{
    const char *const *settings = PAIRS("log.retention.check.interval.ms", "200000");
    struct link_stage s;
    struct trio *t = &s.target;

    start_mirror(&s, arena, 3, settings);
    const int leader = stage_leader(t), follower = (leader + 1) % 3;

    stage_configure(t, RESOURCE_TOPIC, JOBS, limit);
    trio_stop(t, follower);
    trio_up(t, follower);
    stage_run_ms(t, MINUTE_MS);
    CHECK_EQ(log_start(t, leader), 0);
    CHECK_EQ(log_start(t, follower), 0);
    AWAIT(t, log_start(t, leader) > 0 && log_start(t, follower) == log_start(t, leader));
    link_stage_free(&s);
}

TEST(link_retention_is_left_to_the_leader)
{
    check_follower(arena, PAIRS("retention.ms", "1000"));
    check_follower(arena, PAIRS("retention.bytes", "100000"));
}
