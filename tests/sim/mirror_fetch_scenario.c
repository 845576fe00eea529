/* tests/sim/mirror_fetch_scenario.c: the leaders of a mirror topic copy from a source that is well, or that misbehaves.
 *
 * A fault of the source concerns partition 0, or the whole topic. The fault of a seed follows from its number, so that few seeds cover all.
 */
#include "protocol/batch_builder.h"
#include "tests/sim/mirror_fetch_stage.h"
#include "tests/sim/nemesis.h"

enum {
    SECOND_US = 1000 * 1000,
    STEP_US_MAX = 300 * 1000,
    HALF = FETCH_STAGE_BATCHES / 2,
    LARGE_BYTES = 3 << 20,
    HUGE_BYTES = 14 << 20, /* more than a broker of the stage has memory for */
    RATE = 2 << 10,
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
        ack = script_produce(s->client, script_leader(s->client, FETCH_STAGE_TOPIC, 0),
                             &(struct script_batch){FETCH_STAGE_TOPIC, 0, -1, 10, 1});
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
    p->log.batches[HALF].header = (struct batch_header){.base_offset = end - 1};
    p->available = HALF + 1;
    for (int i = 0; !fetch_stage_status(s, 0, &status) || status.end != end; i++) {
        SCENARIO_CHECK(i < 600, "the batch is not copied: %s", status.error);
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
