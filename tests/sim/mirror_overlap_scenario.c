/* tests/sim/mirror_overlap_scenario.c: after a reconnect, a mirror compares its last common record with the source's.
 *
 * The source may lack the last batches or be far away, and the mirror's own log may be unreadable.
 */
#include "protocol/batch_builder.h"
#include "tests/sim/mirror_fetch_stage.h"
#include "tests/sim/sim_disk.h"

enum {
    SECOND_US = 1000 * 1000,
    HALF = FETCH_STAGE_BATCHES / 2,
    LARGE_BYTES = 3 << 20,
};

static struct batch keyed_batch_at(struct fetch_stage *s, int64_t offset, const char *value)
{
    struct batch_builder_options options = batch_builder_options_default();
    const struct batch_builder_record record = {
        .timestamp_ms = 1, .key = BYTES("k"), .value = bytes_of(value)};
    struct batch_builder builder;
    struct batch b;
    struct buf out;

    options.base_offset = offset;
    options.leader_epoch = 1;
    batch_builder_init(&builder, LARGE_BYTES);
    buf_init(&out, LARGE_BYTES);
    SCENARIO_CHECK(batch_builder_add(&builder, &record) == OK &&
                       batch_builder_finish(&builder, &options, &out) == OK,
                   "no batch");
    struct bytes copy = arena_copy(s->cluster.run->arena, buf_view(&out));

    SCENARIO_CHECK(batch_next(&copy, &b) == OK, "no batch");
    buf_deinit(&out);
    batch_builder_deinit(&builder);
    return b;
}

/* The mirror has records at the even offsets. After a reconnect, the source has only an early record and a new one. */
SCENARIO(mirror_is_compared_with_a_source_that_lacks_its_last_batches, 0)
{
    enum { SAME, OTHER_VALUE, OTHER_OFFSET, UNREADABLE, CASES, NEW_OFFSET = 2 * HALF - 1 };
    const uint64_t kind = run->seed % CASES;
    struct fetch_stage s = {0};
    struct source_partition *p = &s.partitions[0];
    struct mirror_status status;

    fetch_stage_begin(&s, run);
    p->start = 0;
    for (p->available = 0; p->available < HALF; p->available++) {
        p->log.batches[p->available] = keyed_batch_at(&s, 2 * (int64_t)p->available, "old");
    }
    fetch_stage_write(&s);
    fetch_stage_await_all(&s);
    fetch_stage_break_connections(&s);
    p->log.batches[0] =
        keyed_batch_at(&s, 2 * (int64_t)fetch_stage_draw(&s, 0, 10) + (kind == OTHER_OFFSET),
                       kind == OTHER_VALUE ? "other" : "old");
    p->log.batches[1] = keyed_batch_at(&s, NEW_OFFSET, "new");
    p->available = p->log.count = 2;
    ((uint8_t *)(uintptr_t)p->log.batches[0].bytes.at)[BATCH_HEADER_BYTES] ^= kind == UNREADABLE;
    sim_run_for(run->sim, 20 * (uint64_t)SECOND_US);
    SCENARIO_CHECK(
        fetch_stage_status(&s, 0, &status) && status.end == NEW_OFFSET + (kind == SAME) &&
            (status.error[0] == 0) == (kind == SAME) && (status.lag_records == 0) == (kind == SAME),
        "the mirror ends at offset %" PRId64 ": %s", status.end, status.error);
    s.mirror.accepts_loss = true;
    fetch_stage_write(&s);
    sim_run_for(run->sim, 10 * (uint64_t)SECOND_US);
    SCENARIO_CHECK(
        fetch_stage_status(&s, 0, &status) &&
            (kind == OTHER_VALUE ? status.stop == MIRROR_STOP_DIVERGED : status.end > NEW_OFFSET),
        "with --accept-loss it ends at offset %" PRId64 ": %s", status.end, status.error);
    fetch_stage_end(&s);
}

/* One response has time for only one comparison. The lag of a partition is unknown until it is compared. */
SCENARIO(mirror_compares_all_idle_partitions_with_a_distant_source, 0)
{
    struct fetch_stage s = {.replicas = 1};

    fetch_stage_begin(&s, run);
    fetch_stage_write_up_to(&s, HALF);
    fetch_stage_write(&s);
    fetch_stage_await_all(&s);
    sim_net_latency_set(s.server.machine, s.cluster.brokers[0].machine, 2 * SECOND_US,
                        2 * SECOND_US);
    fetch_stage_break_connections(&s);
    sim_run_for(run->sim, 20 * (uint64_t)SECOND_US);
    fetch_stage_await_all(&s);
    fetch_stage_end(&s);
}

/* The source has kept only a record that the mirror must read from a failing disk. */
SCENARIO(mirror_waits_while_its_own_log_cannot_be_compared, SIM_FEW_SEEDS)
{
    struct fetch_stage s = {.replicas = 1};
    struct source_partition *p = &s.partitions[0];
    struct mirror_status status = {0};

    fetch_stage_begin(&s, run);
    p->start = 0;
    for (p->available = 0; p->available < HALF; p->available++) {
        p->log.batches[p->available] = keyed_batch_at(&s, p->available, "old");
    }
    fetch_stage_write(&s);
    fetch_stage_await_all(&s);
    const int leader = script_leader(s.client, s.topic, 0);
    struct sim_disk *disk = sim_node_disk(s.cluster.brokers[leader].machine);
    struct sim_profile profile = sim_profile_calm();

    profile.cache_miss_ppm = 1000 * 1000; /* reads from the page cache never fail */
    sim_profile_set(run->sim, &profile);
    p->error = KAFKA_NOT_LEADER_OR_FOLLOWER;
    node_stop_begin(s.cluster.brokers[leader].node); /* a restart empties the cache */
    cluster_stage_stop_end(&s.cluster, leader);
    fetch_stage_break_connections(&s);
    (void)sim_node_restart(s.cluster.brokers[leader].machine);
    SCENARIO_CHECK(cluster_stage_up(&s.cluster, leader), "the leader does not start");
    sim_run_for(run->sim, 20 * (uint64_t)SECOND_US);
    sim_disk_fault_add(
        disk,
        &(struct sim_disk_fault){
            .op = SIM_DISK_READ, .path_part = "/copy/", .nth = 1, .for_ever = true, .err = ERR_IO});
    p->log.batches[1] = keyed_batch_at(&s, HALF, "new");
    p->available = p->log.count = 2;
    p->error = KAFKA_NONE;
    bool is_reported = false;

    for (int i = 0; i < 20; i++) {
        sim_run_for(run->sim, SECOND_US);
        is_reported |=
            fetch_stage_status(&s, 0, &status) && strstr(status.error, "unreadable here") != NULL;
    }
    SCENARIO_CHECK(is_reported && status.end == HALF, "the mirror ends at offset %" PRId64 ": %s",
                   status.end, status.error);
    if (run->seed % 2 == 0) {
        sim_disk_faults_clear(disk);
    } else {
        s.mirror.accepts_loss = true;
        fetch_stage_write(&s);
    }
    sim_run_for(run->sim, 20 * (uint64_t)SECOND_US);
    SCENARIO_CHECK(fetch_stage_status(&s, 0, &status) && status.end == HALF + 1,
                   "the mirror stays at offset %" PRId64 ": %s", status.end, status.error);
    sim_disk_faults_clear(disk);
    fetch_stage_end(&s);
}
