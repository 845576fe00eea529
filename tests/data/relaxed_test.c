/* tests/data/relaxed_test.c: writes that must be fsynced before they commit, even with weir.durability=relaxed. */
#include "tests/data/rig.h"

#include "broker/partition/machine.h"
#include "broker/partition/marker.h"

static const struct rig_topic_options relaxed = {.compression = -1, .relaxed = true};

struct awaited_marker {
    struct marker marker;
    bool done;
};

static void marker_done(struct marker *m)
{
    CONTAINER_OF(m, struct awaited_marker, marker)->done = true;
}

TEST(a_marker_in_a_relaxed_topic_waits_for_the_sync)
{
    struct rig *rig = rig_new(arena, 1);

    rig_topic(rig, "t", 1, &relaxed);
    struct awaited_marker m = {.marker = {.op.topic_id = rig_topic_id(rig, "t"),
                                          .end = {.commit = true, .producer_id = 1},
                                          .done = marker_done}};
    marker_submit(&rig->cores[0], &m.marker);
    fake_plog_write(rig_log(rig, "t", 0));
    rig_run(rig);
    CHECK(!m.done);
    fake_plog_sync(rig_log(rig, "t", 0));
    rig_run(rig);
    CHECK(m.done);
    CHECK_EQ(m.marker.error, KAFKA_NONE);
    rig_end(rig);
}

/* A state machine that only remembers the last committed offset reported to it. */
static enum err create(struct machine *m, void **state)
{
    struct rig *rig = CONTAINER_OF(machine_core(m), struct rig, cores[0]);

    *state = ARENA_NEW(rig->arena, int64_t);
    return OK;
}

static void committed(void *state, int64_t end_offset)
{
    *(int64_t *)state = end_offset;
}

static void destroy(void *state)
{
    (void)state;
}

TEST(a_coordinator_topic_is_synced_even_if_it_is_relaxed)
{
    const struct machine_kind kind = {.topic = BYTES("t"),
                                      .create = create,
                                      .loaded = committed,
                                      .committed = committed,
                                      .destroy = destroy};
    const struct machine_kind *const kinds[] = {&kind};
    struct rig *rig = rig_new(arena, 1);
    int64_t end;

    rig->node.machines = kinds;
    rig->node.machine_count = 1;
    rig_topic(rig, "t", 1, &relaxed);
    rig_run(rig);
    struct partition *p = rig_partition(rig, "t", 0);
    const int64_t *committed_end = machine_state(p->machine);

    CHECK_OK(machine_append(p->machine, rig_batch(rig, (struct rig_batch){0}), &end));
    fake_plog_write(p->log);
    CHECK_EQ(*committed_end, 0);
    CHECK_EQ(partition_high_watermark(p), 0);
    fake_plog_sync(p->log);
    CHECK_EQ(*committed_end, end);
    rig_end(rig);
}
