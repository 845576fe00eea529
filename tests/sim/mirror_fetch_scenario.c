/* tests/sim/mirror_fetch_scenario.c: the leaders of a mirror topic copy from a source that is well, or that misbehaves.
 *
 * A fault of the source concerns partition 0, or the whole topic. The fault of a seed follows from its number, so that few seeds cover all.
 */
#include "broker/partition/marker.h"
#include "broker/partition/mirror_log.h"
#include "protocol/batch_builder.h"
#include "protocol/batch_copy.h"
#include "schema/delete_records.h"
#include "tests/sim/mirror_fetch_stage.h"
#include "tests/sim/nemesis.h"
#include "tests/sim/scenario_core.h"
#include "tests/sim/sim_disk.h"
#include "tests/unit/old_message.h"

enum {
    SECOND_US = 1000 * 1000,
    STEP_US_MAX = 300 * 1000,
    HALF = FETCH_STAGE_BATCHES / 2,
    LARGE_BYTES = 3 << 20,
    HUGE_BYTES = 14 << 20, /* more than a broker of the stage has memory for */
    RATE = 2 << 10,
    STEPS_MAX = 600,
    OLD_ENTRIES = 3,
};

static uint64_t draw(const struct fetch_stage *s, uint64_t low, uint64_t high)
{
    return sim_random_range(s->cluster.random, low, high);
}

static void write_up_to(struct fetch_stage *s, int count)
{
    for (int32_t i = 0; i < FETCH_STAGE_PARTITIONS; i++) {
        s->partitions[i].available = count;
    }
}

static void await_all(struct fetch_stage *s)
{
    for (int32_t i = 0; i < FETCH_STAGE_PARTITIONS; i++) {
        fetch_stage_await_copy(s, i);
    }
}

/* The source has few connections, and keeps those of a machine that has lost power. */
static void break_connections(struct fetch_stage *s)
{
    for (int i = 0; i < FETCH_STAGE_BROKERS; i++) {
        sim_net_reset(s->cluster.brokers[i].machine, s->server.machine);
    }
}

static struct script_ack produce(struct fetch_stage *s)
{
    struct script_ack ack = {.error = KAFKA_NETWORK_EXCEPTION};

    for (int i = 0; i < FETCH_STAGE_BROKERS && ack.error == KAFKA_NETWORK_EXCEPTION; i++) {
        ack = script_produce(s->client, script_leader(s->client, s->topic, 0),
                             &(struct script_batch){s->topic, 0, -1, 10, 1});
    }
    return ack;
}

static void fail_over(struct fetch_stage *s)
{
    const int64_t end = mirror_source_end(&s->partitions[0].log, s->partitions[0].available);
    struct mirror_status status;

    SCENARIO_CHECK(produce(s).error == KAFKA_POLICY_VIOLATION, "a mirror takes a producer's batch");
    s->mirror.state = MIRROR_FAILED_OVER;
    fetch_stage_write(s);
    sim_run_for(s->cluster.run->sim, SECOND_US);
    write_up_to(s, FETCH_STAGE_BATCHES);
    sim_run_for(s->cluster.run->sim, SECOND_US);
    SCENARIO_CHECK(fetch_stage_status(s, 0, &status) && status.is_promoted &&
                       status.ended_at == end,
                   "not promoted at offset %" PRId64, end);
    struct script_ack ack = produce(s);

    SCENARIO_CHECK(ack.error == KAFKA_NONE && ack.offset >= end &&
                       ack.offset < end + MIRROR_SOURCE_PRODUCERS,
                   "the first local record has offset %" PRId64, ack.offset);
}

SCENARIO(mirror_copies_its_source_in_spite_of_faults, 0)
{
    struct fetch_stage s = {.is_tiered = run->seed % 3 == 0};

    fetch_stage_begin(&s, run);
    cluster_stage_check(&s.cluster);
    write_up_to(&s, (int)draw(&s, 0, 10));
    if (s.partitions[1].available > 2) { /* a log start inside a batch */
        s.partitions[1].start = mirror_source_end(&s.partitions[1].log, 2) - 1;
    }
    fetch_stage_write(&s);
    struct nemesis *nemesis = cluster_stage_nemesis(&s.cluster, SECOND_US, SECOND_US);

    for (int count = s.partitions[0].available; count < FETCH_STAGE_BATCHES - 5; count++) {
        struct source_partition *p = &s.partitions[count % FETCH_STAGE_PARTITIONS];
        struct mirror_status status;

        write_up_to(&s, count + 1);
        p->error = draw(&s, 0, 5) == 0 ? KAFKA_NOT_LEADER_OR_FOLLOWER : KAFKA_NONE;
        if (draw(&s, 0, 10) == 0) {
            break_connections(&s);
        }
        if (draw(&s, 0, 10) == 0 &&
            fetch_stage_status(&s, count % FETCH_STAGE_PARTITIONS, &status)) {
            p->start = MAX(p->start, status.end - 3);
        }
        sim_run_for(run->sim, draw(&s, 0, STEP_US_MAX));
    }
    nemesis_calm(nemesis);
    nemesis_free(nemesis);
    break_connections(&s);
    for (int32_t i = 0; i < FETCH_STAGE_PARTITIONS; i++) {
        s.partitions[i].error = KAFKA_NONE;
    }
    await_all(&s);
    fail_over(&s);
    fetch_stage_end(&s);
}

/* ---- a source that misbehaves ---- */

static struct bytes batch_at(struct fetch_stage *s, int64_t offset, int records, size_t value_bytes,
                             uint16_t attributes)
{
    struct arena *arena = s->cluster.run->arena;
    struct batch_builder_options options = batch_builder_options_default();
    const struct batch_builder_record record = {
        .timestamp_ms = 1, .value = {arena_alloc(arena, value_bytes), value_bytes}};
    struct batch_builder b;
    struct buf out;

    options.base_offset = offset;
    options.leader_epoch = s->partitions[0].log.batches[HALF - 1].header.leader_epoch;
    options.attributes = attributes;
    options.producer_id = MIRROR_SOURCE_PRODUCERS;
    options.producer_epoch = 0;
    batch_builder_init(&b, 2 * (size_t)HUGE_BYTES);
    buf_init(&out, 2 * (size_t)HUGE_BYTES);
    for (int i = 0; i < records; i++) {
        SCENARIO_CHECK(batch_builder_add(&b, &record) == OK, "no record");
    }
    SCENARIO_CHECK(batch_builder_finish(&b, &options, &out) == OK, "no batch");
    struct bytes copy = arena_copy(arena, buf_view(&out));

    buf_deinit(&out);
    batch_builder_deinit(&b);
    return copy;
}

enum fault {
    DIVERGED,
    TRUNCATED,
    RECREATED,
    DELETED,
    OVERTAKEN,
    CORRUPT,
    WILD_OFFSET,
    STRADDLING,
    TOO_LARGE,
    MARKER_LOST,
    FAULTS
};

static enum mirror_stop inject(struct fetch_stage *s, enum fault fault)
{
    struct source_partition *p = &s->partitions[0];
    const int64_t end = mirror_source_end(&p->log, HALF);

    switch (fault) {
    case DIVERGED:
        p->epoch_max = 1;
        return MIRROR_STOP_DIVERGED;
    case TRUNCATED:
        p->available = HALF - 1;
        return MIRROR_STOP_DIVERGED;
    case RECREATED:
        s->source_id.at[1]++;
        return MIRROR_STOP_SOURCE_RECREATED;
    case DELETED:
        s->source_id = (struct uuid){0};
        return MIRROR_STOP_SOURCE_DELETED;
    case OVERTAKEN:
        p->available = FETCH_STAGE_BATCHES;
        p->start = mirror_source_end(&p->log, HALF + 10) - 1;
        return MIRROR_STOP_RECORDS_LOST;
    case CORRUPT:
        p->instead = batch_at(s, end, 1, 10, 0);
        ((uint8_t *)(uintptr_t)p->instead.at)[p->instead.len - 2] ^= 1;
        return MIRROR_STOP_INVALID;
    case WILD_OFFSET:
        p->instead = batch_at(s, end + 1000, 1, 10, 0);
        return MIRROR_STOP_INVALID;
    case STRADDLING:
        p->instead = batch_at(s, end - 1, 2, 10, 0);
        return MIRROR_STOP_DIVERGED;
    case TOO_LARGE:
        p->instead = batch_at(s, end, 1, HUGE_BYTES, 0);
        return MIRROR_STOP_INVALID;
    case MARKER_LOST:
        p->instead = batch_at(s, end, 1, 10, BATCH_TRANSACTIONAL);
        p->log.batches[HALF].header = (struct batch_header){.base_offset = end};
        p->available = HALF + 1;
        p->stable_end = end + 1;
        return MIRROR_STOP_INVALID;
    case FAULTS:
        break;
    }
    UNREACHABLE();
}

SCENARIO(mirror_stops_when_its_source_cannot_be_followed, 0)
{
    const enum fault fault = (enum fault)(run->seed % FAULTS);
    struct fetch_stage s = {0};

    fetch_stage_begin(&s, run);
    write_up_to(&s, HALF);
    fetch_stage_write(&s);
    await_all(&s);
    const int64_t end = mirror_source_end(&s.partitions[0].log, HALF);
    const enum mirror_stop expected = inject(&s, fault);
    const struct mirror_status status = fetch_stage_await_stop(&s, 0);

    SCENARIO_CHECK(status.stop == expected, "fault %d stops it as %s: %s", (int)fault,
                   mirror_stop_name(status.stop), status.error);
    SCENARIO_CHECK(status.end == end || fault == MARKER_LOST, "it went on to offset %" PRId64,
                   status.end);
    if (fault == OVERTAKEN) {
        SCENARIO_CHECK(status.lost_from == end && status.lost_end == s.partitions[0].start,
                       "a wrong lost range");
        s.mirror.accepts_loss = true;
    }
    if (fault == OVERTAKEN || fault == CORRUPT || fault == WILD_OFFSET || fault == TOO_LARGE) {
        s.partitions[0].instead = BYTES("");
        write_up_to(&s, FETCH_STAGE_BATCHES);
        fetch_stage_write(&s);
        await_all(&s);
    }
    fetch_stage_end(&s);
}

/* ---- unusual batches, and the link's settings ---- */

static void serve_once(struct fetch_stage *s, struct bytes batch, int64_t end)
{
    struct source_partition *p = &s->partitions[0];
    struct mirror_status status;

    p->instead = batch;
    SCENARIO_CHECK(batch_next(&batch, &p->log.batches[HALF]) == OK, "no batch");
    p->available = HALF + 1;
    for (int i = 0; !fetch_stage_status(s, 0, &status) || status.end != end; i++) {
        SCENARIO_CHECK(i < STEPS_MAX, "the batch is not copied: %s", status.error);
        sim_run_for(s->cluster.run->sim, STEP_US_MAX);
    }
    p->instead = BYTES("");
}

SCENARIO(mirror_follows_pause_and_rate_limit_and_takes_unusual_batches, 0)
{
    uint8_t empty[BATCH_HEADER_BYTES];
    struct fetch_stage s = {0};
    struct mirror_status status;

    fetch_stage_begin(&s, run);
    write_up_to(&s, HALF);
    s.link.paused = true;
    fetch_stage_write(&s);
    sim_run_for(run->sim, SECOND_US);
    SCENARIO_CHECK(s.sent_bytes == 0 && fetch_stage_status(&s, 0, &status) &&
                       status.lag_records == -1,
                   "a paused link fetches, or knows its lag");

    s.link.paused = false;
    s.link.rate_limit = RATE;
    fetch_stage_write(&s);
    sim_run_for(run->sim, SECOND_US);
    SCENARIO_CHECK(s.sent_bytes > 0, "nothing is fetched");
    uint64_t copied = 0;
    for (int32_t i = 0; i < FETCH_STAGE_PARTITIONS; i++) {
        copied += fetch_stage_status(&s, i, &status) && status.lag_records == 0;
    }
    SCENARIO_CHECK(copied < FETCH_STAGE_PARTITIONS, "the rate limit is ignored");
    s.link.rate_limit = 0;
    fetch_stage_write(&s);
    await_all(&s);

    const int64_t end = mirror_source_end(&s.partitions[0].log, HALF);
    serve_once(&s, batch_at(&s, end, 1, LARGE_BYTES, 0), end + 1);
    batch_empty_write(empty, end - 1, end + 5);
    serve_once(&s, (struct bytes){empty, sizeof(empty)}, end + 5);
    fetch_stage_end(&s);
}

/* Two plain messages with a gap between them, and a compressed one with two more. */
static void write_old_messages(struct compression *compression, int64_t offset, struct buf *out)
{
    struct buf inner, packed;

    buf_init(&inner, LARGE_BYTES);
    buf_init(&packed, LARGE_BYTES);
    add_message(out, (struct old_message){offset, 0, 0, 0, BYTES("a")});
    add_message(out, (struct old_message){offset + 2, 1000, 1, 0, BYTES("b")});
    add_message(&inner, (struct old_message){0, 1001, 1, 0, BYTES("c")});
    add_message(&inner, (struct old_message){1, 1002, 1, 0, BYTES("d")});
    SCENARIO_CHECK(compression_pack(compression, CODEC_GZIP, codec_level_default(CODEC_GZIP),
                                    buf_view(&inner), &packed) == OK,
                   "no message");
    add_message(out, (struct old_message){offset + 4, 1002, 1, CODEC_GZIP, buf_view(&packed)});
    buf_deinit(&inner);
    buf_deinit(&packed);
}

SCENARIO(mirror_converts_messages_of_old_formats, 0)
{
    struct fetch_stage s = {0};
    struct source_partition *p = &s.partitions[0];
    struct compression *compression;
    struct buf old, converted;

    fetch_stage_begin(&s, run);
    write_up_to(&s, HALF);
    fetch_stage_write(&s);
    await_all(&s);
    const int64_t end = mirror_source_end(&p->log, HALF);

    SCENARIO_CHECK(compression_new(&compression) == OK, "no codec");
    buf_init(&old, LARGE_BYTES);
    buf_init(&converted, LARGE_BYTES);
    write_old_messages(compression, end, &old);
    for (struct bytes rest = buf_view(&old); rest.len > 0;) {
        SCENARIO_CHECK(batch_copy_convert(&rest, compression, &converted) == OK, "no batch");
    }
    struct bytes rest = buf_view(&converted);

    for (int i = 0; i < OLD_ENTRIES; i++) {
        SCENARIO_CHECK(batch_next(&rest, &p->log.batches[HALF + i]) == OK, "no batch");
    }
    add_message(&old, (struct old_message){end + 5, 1003, 1, 0, BYTES("cut off")});
    p->instead = bytes_slice(buf_view(&old), 0, old.len - (size_t)draw(&s, 1, 40));
    p->instead_end = end + 5;
    p->available = p->log.count = HALF + OLD_ENTRIES;
    await_all(&s);
    fetch_stage_end(&s);
    buf_deinit(&old);
    buf_deinit(&converted);
    compression_free(compression);
}

SCENARIO(mirror_continues_when_its_source_forgets_the_epochs, 0)
{
    struct fetch_stage s = {0};

    fetch_stage_begin(&s, run);
    write_up_to(&s, HALF);
    fetch_stage_write(&s);
    await_all(&s);
    s.partitions[0].lacks_epochs = true;
    write_up_to(&s, HALF + 2);
    await_all(&s);
    fetch_stage_end(&s);
}

SCENARIO(mirror_of_a_repartition_topic_skips_deleted_records, 0)
{
    struct fetch_stage s = {.topic = "app-repartition"};
    struct mirror_status status;

    fetch_stage_begin(&s, run);
    write_up_to(&s, HALF);
    fetch_stage_write(&s);
    await_all(&s);
    (void)inject(&s, OVERTAKEN);
    await_all(&s);
    SCENARIO_CHECK(fetch_stage_status(&s, 0, &status) && status.stop == MIRROR_STOP_NONE &&
                       status.lost_from == mirror_source_end(&s.partitions[0].log, HALF) &&
                       status.lost_end == s.partitions[0].start,
                   "it has stopped, or reports a wrong lost range");
    fetch_stage_end(&s);
}

static struct bytes batch_of(struct fetch_stage *s, int64_t offset, int64_t producer_id,
                             uint16_t attributes)
{
    const struct bytes batch = batch_at(s, offset, 1, 10, attributes);
    struct batch_header h;

    SCENARIO_CHECK(batch_header_read(batch, &h) == OK, "no header");
    h.producer_id = producer_id;
    batch_header_write((uint8_t *)(uintptr_t)batch.at, &h);
    h.crc = batch_crc(batch);
    batch_header_write((uint8_t *)(uintptr_t)batch.at, &h);
    return batch;
}

/* The source has lost the batches of two open transactions, and its gap has one offset. */
SCENARIO(mirror_stops_when_a_gap_has_no_room_for_its_abort_markers, 0)
{
    struct fetch_stage s = {0};
    struct source_partition *p = &s.partitions[0];

    fetch_stage_begin(&s, run);
    write_up_to(&s, HALF);
    fetch_stage_write(&s);
    await_all(&s);
    const int64_t end = mirror_source_end(&p->log, HALF), id = MIRROR_SOURCE_PRODUCERS;

    serve_once(&s, batch_of(&s, end, id, BATCH_TRANSACTIONAL), end + 1);
    serve_once(&s, batch_of(&s, end + 1, id + 1, BATCH_TRANSACTIONAL), end + 2);
    struct bytes next = batch_of(&s, end + 3, id, BATCH_TRANSACTIONAL);

    SCENARIO_CHECK(batch_next(&next, &p->log.batches[HALF]) == OK, "no batch");
    const struct mirror_status status = fetch_stage_await_stop(&s, 0);

    SCENARIO_CHECK(status.stop == MIRROR_STOP_INVALID && status.end == end + 2,
                   "it stops at offset %" PRId64 ": %s", status.end, status.error);
    fetch_stage_end(&s);
}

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
    await_all(&s);
    break_connections(&s);
    p->log.batches[0] = keyed_batch_at(&s, 2 * (int64_t)draw(&s, 0, 10) + (kind == OTHER_OFFSET),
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
    write_up_to(&s, HALF);
    fetch_stage_write(&s);
    await_all(&s);
    sim_net_latency_set(s.server.machine, s.cluster.brokers[0].machine, 2 * SECOND_US,
                        2 * SECOND_US);
    break_connections(&s);
    sim_run_for(run->sim, 20 * (uint64_t)SECOND_US);
    await_all(&s);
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
    await_all(&s);
    const int leader = script_leader(s.client, s.topic, 0);
    struct sim_disk *disk = sim_node_disk(s.cluster.brokers[leader].machine);
    struct sim_profile profile = sim_profile_calm();

    profile.cache_miss_ppm = 1000 * 1000; /* reads from the page cache never fail */
    sim_profile_set(run->sim, &profile);
    p->error = KAFKA_NOT_LEADER_OR_FOLLOWER;
    node_stop_begin(s.cluster.brokers[leader].node); /* a restart empties the cache */
    cluster_stage_stop_end(&s.cluster, leader);
    break_connections(&s);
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

SCENARIO(mirror_looks_past_a_source_broker_with_stale_metadata, 0)
{
    struct fetch_stage s = {0};

    fetch_stage_begin(&s, run);
    struct server *stale = ARENA_NEW(run->arena, struct server);

    *stale = (struct server){.host = "10.0.7.2",
                             .cluster_id = s.server.cluster_id,
                             .scripts_greeting = true,
                             .serve = s.server.serve,
                             .context = &s};

    server_start(stale, run->sim);
    s.stale = stale;
    s.link.bootstrap_servers = BYTES("10.0.7.2:9092");
    write_up_to(&s, HALF);
    fetch_stage_write(&s);
    await_all(&s);
    server_free(stale);
    fetch_stage_end(&s);
}

/* ---- what happens on the mirror's own cluster ---- */

static struct partition *leader(struct fetch_stage *s)
{
    int broker = script_leader(s->client, s->topic, 0);

    return (struct partition *)(uintptr_t)script_replica(s->client, broker, s->topic, 0);
}

static bool is_true(void *flag)
{
    return *(const bool *)flag;
}

static void marker_done(struct marker *m)
{
    *(bool *)m->context = true;
}

static enum kafka_error commit_locally(struct fetch_stage *s, int64_t producer_id)
{
    struct core *c = leader(s)->core;
    bool is_done = false;
    struct marker m = {.op.topic_id = s->mirror.topic_id,
                       .end = {.commit = true, .producer_id = producer_id},
                       .done = marker_done,
                       .context = &is_done};

    scenario_core_enter(c);
    marker_submit(c, &m);
    scenario_core_leave(c);
    SCENARIO_CHECK(is_done || sim_run_until(s->cluster.run->sim, is_true, &is_done,
                                            (uint64_t)STEPS_MAX * STEP_US_MAX),
                   "a marker hangs");
    return m.error;
}

static void delete_locally(struct fetch_stage *s, int64_t offset)
{
    struct delete_records_request_partition partition = {.offset = offset};
    struct delete_records_request_topic topic = {.name = bytes_of(s->topic),
                                                 .partitions = {&partition, 1}};
    const struct delete_records_request in = {.topics = {&topic, 1}, .timeout_ms = 10000};
    struct delete_records_response out;

    for (int i = 0; !script_call(s->client, script_leader(s->client, s->topic, 0),
                                 API_DELETE_RECORDS, &in, &out) ||
                    out.topics.at[0].partitions.at[0].error_code != KAFKA_NONE;
         i++) {
        SCENARIO_CHECK(i < STEPS_MAX, "the records are not deleted");
        sim_run_for(s->cluster.run->sim, STEP_US_MAX);
    }
}

/* Local transactions use the same producer ids as the source's. */
SCENARIO(mirror_ignores_local_markers_and_goes_on_after_a_local_deletion, 0)
{
    struct fetch_stage s = {0};
    struct source_partition *source = &s.partitions[0];
    struct mirror_status status;

    fetch_stage_begin(&s, run);
    write_up_to(&s, HALF);
    fetch_stage_write(&s);
    await_all(&s);
    const int64_t end = mirror_source_end(&source->log, HALF),
                  last = mirror_source_end(&source->log, FETCH_STAGE_BATCHES);

    for (int64_t id = 0; id < MIRROR_SOURCE_PRODUCERS; id++) {
        const int64_t begun_at = transactions_begun_at(partition_transactions(leader(&s)), id);

        SCENARIO_CHECK(commit_locally(&s, id) == KAFKA_NONE, "the coordinator would try again");
        SCENARIO_CHECK(plog_end(leader(&s)->log) == end &&
                           transactions_begun_at(partition_transactions(leader(&s)), id) ==
                               begun_at,
                       "a local marker was written");
    }
    const int64_t start = end - (int64_t)draw(&s, 0, 1);

    delete_locally(&s, start);
    cluster_stage_blackout(&s.cluster);
    break_connections(&s);
    write_up_to(&s, FETCH_STAGE_BATCHES);
    for (int i = 0; !fetch_stage_status(&s, 0, &status) || status.end != last; i++) {
        SCENARIO_CHECK(i < STEPS_MAX, "the copying does not go on: %s", status.error);
        sim_run_for(run->sim, STEP_US_MAX);
    }
    SCENARIO_CHECK(plog_start(leader(&s)->log) == start, "the log start has moved");
    source->start = start;
    await_all(&s);
    fail_over(&s);
    fetch_stage_end(&s);
}

/* Nothing commits while the disk hangs. Only partition 0 is at its limit of uncommitted bytes. */
SCENARIO(mirror_that_takes_no_records_holds_up_the_others_once, 0)
{
    enum {
        OPERATIONS_MAX = 100,
        STEPS = 16,
        LATE_MAX = STEPS / 2,
        HANG_US = 10 * SECOND_US,
        BACKLOG_BYTES = 64 << 20
    };
    struct fetch_stage s = {.replicas = 1};
    int late = 0;

    fetch_stage_begin(&s, run);
    write_up_to(&s, HALF);
    fetch_stage_write(&s);
    await_all(&s);
    struct partition *blocked = leader(&s);
    const struct partition *other = script_replica(s.client, 0, s.topic, 1);
    struct sim_disk *disk = sim_node_disk(s.cluster.brokers[0].machine);

    sim_disk_fault_add(disk,
                       &(struct sim_disk_fault){
                           .op = SIM_DISK_ANY, .nth = 1, .for_ever = true, .slow_us = HANG_US});
    blocked->appended_bytes += BACKLOG_BYTES;
    s.partitions[0].available++;
    sim_run_for(run->sim, SECOND_US);
    s.partitions[0].available = FETCH_STAGE_BATCHES;
    sim_run_for(run->sim, 3 * (uint64_t)SECOND_US);
    for (int i = 1; i <= STEPS; i++) {
        s.partitions[1].available = HALF + i;
        sim_run_for(run->sim, STEP_US_MAX);
        late += plog_end(other->log) < mirror_source_end(&s.partitions[1].log, HALF + i);
    }
    SCENARIO_CHECK(late <= LATE_MAX, "%d of %d batches were late", late, STEPS);
    sim_disk_faults_clear(disk);
    /* A job that has begun still pays the delay for each of its operations. */
    for (int i = 0; i < OPERATIONS_MAX && plog_durable_end(blocked->log) < plog_end(blocked->log);
         i++) {
        sim_run_for(run->sim, HANG_US);
    }
    await_all(&s);
    fetch_stage_end(&s);
}

/* A replica can get a mirror's entries from its leader, while its images skip from before the link to after its deletion. */
SCENARIO(mirror_without_a_record_is_promoted_by_its_next_leader, 0)
{
    struct fetch_stage s = {.replicas = FETCH_STAGE_BROKERS};

    fetch_stage_begin(&s, run);
    sim_run_for(run->sim, SECOND_US);
    const int first = script_leader(s.client, s.topic, 0);
    struct partition *p = leader(&s);

    scenario_core_enter(p->core);
    const enum err e = mirror_log_begin(p, 1);
    scenario_core_leave(p->core);
    SCENARIO_CHECK(e == OK, "no mirror entry: %s", err_name(e));
    sim_run_for(run->sim, SECOND_US);
    cluster_stage_stop(&s.cluster, first);
    for (int i = 0; produce(&s).error != KAFKA_NONE; i++) {
        SCENARIO_CHECK(i < STEPS_MAX, "the topic stays read-only");
        sim_run_for(run->sim, STEP_US_MAX);
    }
    SCENARIO_CHECK(plog_mirror(leader(&s)->log, NULL).mode == MIRROR_LOG_PROMOTED, "not promoted");
    fetch_stage_end(&s);
}
