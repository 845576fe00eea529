/* tests/sim/mirror_source.c: builds the batches of a source partition, and compares a replica with them.
 *
 * Empty batches are left out of the comparison, because readers do not get all of them.
 */
#include "tests/sim/mirror_source.h"

#include "base/arena.h"
#include "protocol/batch_builder.h"
#include "tests/sim/scenario_core.h"

enum {
    SOURCE_BYTES_MAX = 32 << 20,
    LARGE_VALUE_BYTES = 300 << 10,
    READ_US = 60 * 1000 * 1000,
    FIRST_EPOCH = 100000, /* above the local epochs */
};

struct making {
    struct scenario_run *run;
    struct sim_random *random;
    struct compression *compression;
    struct buf all;
    int64_t next;
    int32_t epoch;
    int32_t sequences[MIRROR_SOURCE_PRODUCERS];
    bool is_open[MIRROR_SOURCE_PRODUCERS];
};

static bool one_in(struct making *m, uint64_t n)
{
    return sim_random_range(m->random, 1, n) == 1;
}

static void add_records(struct making *m, int producer)
{
    struct batch_builder_options options = batch_builder_options_default();
    int count = (int)sim_random_range(m->random, 1, 5);
    struct batch_builder b;

    options.codec = one_in(m, 3) ? CODEC_LZ4 : CODEC_NONE;
    options.level = codec_level_default(options.codec);
    options.compression = m->compression;
    options.producer_id = producer;
    options.producer_epoch = 0;
    options.base_sequence = m->sequences[producer];
    m->is_open[producer] = producer > 0;
    options.attributes = m->is_open[producer] ? BATCH_TRANSACTIONAL : 0;
    m->sequences[producer] += count;
    batch_builder_init(&b, SOURCE_BYTES_MAX);
    for (int i = 0; i < count; i++) {
        int width = one_in(m, 400) ? LARGE_VALUE_BYTES : (int)sim_random_range(m->random, 1, 300);
        const struct batch_builder_record record = {
            .timestamp_ms = 1000 + i,
            .key = arena_format(m->run->arena, "%" PRId64, m->next + i),
            .value = arena_format(m->run->arena, "%*d", width, i)};

        SCENARIO_CHECK(batch_builder_add(&b, &record) == OK, "no record");
    }
    SCENARIO_CHECK(batch_builder_finish(&b, &options, &m->all) == OK, "no batch");
    batch_builder_deinit(&b);
}

static void add_batch(struct making *m)
{
    int producer = (int)sim_random_range(m->random, 0, MIRROR_SOURCE_PRODUCERS - 1);
    size_t from = m->all.len;
    struct batch_header h;

    if (m->is_open[producer] && one_in(m, 3)) {
        const struct batch_end_transaction marker = {.commit = one_in(m, 2),
                                                     .producer_id = producer};

        SCENARIO_CHECK(batch_end_transaction_build(&m->all, &marker) == OK, "no marker");
        m->is_open[producer] = false;
    } else if (from > 0 && one_in(m, 15)) {
        SCENARIO_CHECK(buf_reserve(&m->all, BATCH_HEADER_BYTES) == OK, "no batch");
        batch_empty_write(m->all.at + from, 0, (int64_t)sim_random_range(m->random, 1, 9));
        m->all.len += BATCH_HEADER_BYTES;
    } else {
        add_records(m, producer);
    }
    struct bytes batch = bytes_slice(buf_view(&m->all), from, SIZE_MAX);

    SCENARIO_CHECK(batch_header_read(batch, &h) == OK, "no header");
    h.base_offset = m->next;
    h.leader_epoch = m->epoch;
    h.last_offset_delta += !batch_is_control(&h) && one_in(m, 8) ? 2 : 0;
    batch_header_write(m->all.at + from, &h);
    h.crc = batch_crc(batch);
    batch_header_write(m->all.at + from, &h);
    m->next = batch_next_offset(&h);
}

struct mirror_source mirror_source_make(struct scenario_run *run, int count)
{
    struct making m = {.run = run, .random = sim_random(run->sim), .epoch = FIRST_EPOCH};
    struct mirror_source s = {.batches = ARENA_ARRAY(run->arena, struct batch, count),
                              .count = count};

    buf_init(&m.all, SOURCE_BYTES_MAX);
    SCENARIO_CHECK(compression_new(&m.compression) == OK, "no codec");
    m.next = one_in(&m, 3) ? 0 : (int64_t)sim_random_range(m.random, 1, UINT64_C(1) << 40);
    for (int i = 0; i < count; i++) {
        add_batch(&m);
        m.epoch += one_in(&m, 15) ? 1 : 0;
        m.next += one_in(&m, 5) ? (int64_t)sim_random_range(m.random, 1, 20) : 0;
        m.next += one_in(&m, 40) ? INT32_MAX + (int64_t)sim_random_range(m.random, 0, 3) : 0;
    }
    struct bytes rest = arena_copy(run->arena, buf_view(&m.all));

    for (int i = 0; i < count; i++) {
        SCENARIO_CHECK(batch_next(&rest, &s.batches[i]) == OK, "no batch");
    }
    compression_free(m.compression);
    buf_deinit(&m.all);
    return s;
}

int mirror_source_find(const struct mirror_source *s, int64_t offset)
{
    int i = 0;

    while (i < s->count && batch_next_offset(&s->batches[i].header) <= offset) {
        i++;
    }
    return i;
}

int64_t mirror_source_end(const struct mirror_source *s, int count)
{
    return count == 0 ? s->batches[0].header.base_offset
                      : batch_next_offset(&s->batches[count - 1].header);
}

struct bytes mirror_source_bytes(const struct mirror_source *s, int first, int end)
{
    if (first >= end) {
        return BYTES("");
    }
    const struct bytes from = s->batches[first].bytes, last = s->batches[end - 1].bytes;

    return (struct bytes){from.at, (size_t)(last.at - from.at) + last.len};
}

/* ---- the check ---- */

static void read_done(struct plog_read *r)
{
    *(bool *)r->context = true;
}

static bool is_true(void *flag)
{
    return *(const bool *)flag;
}

static bool is_compared(const struct mirror_source *s, const struct batch_header *h)
{
    return h->record_count > 0 && !(s->is_compacted && batch_is_transactional(h));
}

static int skip_others(const struct mirror_source *s, int i)
{
    while (i < s->count && !is_compared(s, &s->batches[i].header)) {
        i++;
    }
    return i;
}

/* Returns the index of the source's batch that must come next. */
static int compare(const struct mirror_source *s, int i, struct bytes rest)
{
    struct batch b;

    while (batch_next(&rest, &b) == OK) {
        SCENARIO_CHECK(b.header.leader_epoch < FIRST_EPOCH, "the source's leader epoch was kept");
        if (!is_compared(s, &b.header)) {
            continue;
        }
        i = skip_others(s, i);
        SCENARIO_CHECK(i < s->count && b.header.base_offset == s->batches[i].header.base_offset &&
                           bytes_equal(bytes_slice(b.bytes, BATCH_CRC_FROM, SIZE_MAX),
                                       bytes_slice(s->batches[i].bytes, BATCH_CRC_FROM, SIZE_MAX)),
                       "the batch at offset %" PRId64 " is not batch %d of the source",
                       b.header.base_offset, i);
        i++;
    }
    return i;
}

void mirror_source_check(const struct mirror_source *s, struct scenario_run *run,
                         const struct partition *p, int64_t end)
{
    int next = mirror_source_find(s, plog_start(p->log));

    for (int64_t at = plog_start(p->log); at < end;) {
        bool is_done = false;
        struct plog_read r = {.log = p->log,
                              .offset = at,
                              .offset_end = end,
                              .bytes_max = 1 << 20,
                              .first_whole = true,
                              .done = read_done,
                              .context = &is_done};

        scenario_core_enter(p->core);
        is_done = plog_read_start(&r);
        scenario_core_leave(p->core);
        SCENARIO_CHECK(is_done || sim_run_until(run->sim, is_true, &is_done, READ_US),
                       "a read hangs");
        SCENARIO_CHECK(r.err == OK && r.next_offset > at, "cannot read offset %" PRId64 ": %s", at,
                       err_name(r.err));
        for (int i = 0; i < r.range_count; i++) {
            next = compare(s, next, r.ranges[i].at);
        }
        at = r.next_offset;
        scenario_core_enter(p->core);
        plog_read_release(&r);
        scenario_core_leave(p->core);
    }
    next = skip_others(s, next);
    SCENARIO_CHECK(next == s->count || s->batches[next].header.base_offset >= end,
                   "batch %d of the source is missing", next);
}
