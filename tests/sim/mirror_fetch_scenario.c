/* tests/sim/mirror_fetch_scenario.c: the leaders of a mirror topic copy from a source that is well, or that misbehaves.
 *
 * A fault of the source concerns partition 0, or the whole topic. The fault of a seed follows from its number, so that few seeds cover all.
 */
#include "protocol/batch_builder.h"
#include "protocol/batch_copy.h"
#include "tests/sim/mirror_fetch_stage.h"
#include "tests/sim/nemesis.h"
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

SCENARIO(mirror_copies_its_source_in_spite_of_faults, 0)
{
    struct fetch_stage s = {.is_tiered = run->seed % 3 == 0};

    fetch_stage_begin(&s, run);
    cluster_stage_check(&s.cluster);
    fetch_stage_write_up_to(&s, (int)fetch_stage_draw(&s, 0, 10));
    if (s.partitions[1].available > 2) { /* a log start inside a batch */
        s.partitions[1].start = mirror_source_end(&s.partitions[1].log, 2) - 1;
    }
    fetch_stage_write(&s);
    struct nemesis *nemesis = cluster_stage_nemesis(&s.cluster, SECOND_US, SECOND_US);

    for (int count = s.partitions[0].available; count < FETCH_STAGE_BATCHES - 5; count++) {
        struct source_partition *p = &s.partitions[count % FETCH_STAGE_PARTITIONS];
        struct mirror_status status;

        fetch_stage_write_up_to(&s, count + 1);
        p->error = fetch_stage_draw(&s, 0, 5) == 0 ? KAFKA_NOT_LEADER_OR_FOLLOWER : KAFKA_NONE;
        if (fetch_stage_draw(&s, 0, 10) == 0) {
            fetch_stage_break_connections(&s);
        }
        if (fetch_stage_draw(&s, 0, 10) == 0 &&
            fetch_stage_status(&s, count % FETCH_STAGE_PARTITIONS, &status)) {
            p->start = MAX(p->start, status.end - 3);
        }
        sim_run_for(run->sim, fetch_stage_draw(&s, 0, STEP_US_MAX));
    }
    nemesis_calm(nemesis);
    nemesis_free(nemesis);
    fetch_stage_break_connections(&s);
    for (int32_t i = 0; i < FETCH_STAGE_PARTITIONS; i++) {
        s.partitions[i].error = KAFKA_NONE;
    }
    fetch_stage_await_all(&s);
    fetch_stage_fail_over(&s);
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
    fetch_stage_write_up_to(&s, HALF);
    fetch_stage_write(&s);
    fetch_stage_await_all(&s);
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
        fetch_stage_write_up_to(&s, FETCH_STAGE_BATCHES);
        fetch_stage_write(&s);
        fetch_stage_await_all(&s);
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
    fetch_stage_write_up_to(&s, HALF);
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
    fetch_stage_await_all(&s);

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
    fetch_stage_write_up_to(&s, HALF);
    fetch_stage_write(&s);
    fetch_stage_await_all(&s);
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
    p->instead = bytes_slice(buf_view(&old), 0, old.len - (size_t)fetch_stage_draw(&s, 1, 40));
    p->instead_end = end + 5;
    p->available = p->log.count = HALF + OLD_ENTRIES;
    fetch_stage_await_all(&s);
    fetch_stage_end(&s);
    buf_deinit(&old);
    buf_deinit(&converted);
    compression_free(compression);
}

SCENARIO(mirror_continues_when_its_source_forgets_the_epochs, 0)
{
    struct fetch_stage s = {0};

    fetch_stage_begin(&s, run);
    fetch_stage_write_up_to(&s, HALF);
    fetch_stage_write(&s);
    fetch_stage_await_all(&s);
    s.partitions[0].lacks_epochs = true;
    fetch_stage_write_up_to(&s, HALF + 2);
    fetch_stage_await_all(&s);
    fetch_stage_end(&s);
}

SCENARIO(mirror_of_a_repartition_topic_skips_deleted_records, 0)
{
    struct fetch_stage s = {.topic = "app-repartition"};
    struct mirror_status status;

    fetch_stage_begin(&s, run);
    fetch_stage_write_up_to(&s, HALF);
    fetch_stage_write(&s);
    fetch_stage_await_all(&s);
    (void)inject(&s, OVERTAKEN);
    fetch_stage_await_all(&s);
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
    fetch_stage_write_up_to(&s, HALF);
    fetch_stage_write(&s);
    fetch_stage_await_all(&s);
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
    fetch_stage_write_up_to(&s, HALF);
    fetch_stage_write(&s);
    fetch_stage_await_all(&s);
    server_free(stale);
    fetch_stage_end(&s);
}
