/* tests/fuzz/group_records_fuzz.c: arbitrary records in a partition of __consumer_offsets, loaded by the group coordinator.
 *
 * WHY      Clients can write to that topic, and so do newer versions and Apache Kafka.
 * FORMAT   A sequence of records: kind, subject, version, two length bytes, and the value. Keys are well-formed and use few
 *          names, so that records interact; some are truncated.
 * PASSES   The log is rejected, or the coordinator runs with it: sessions end, offsets expire, and no timer is left.
 */
#include "base/log.h"
#include "broker/coordinators/groups/groups.h"
#include "broker/image/image_edit.h"
#include "protocol/batch_builder.h"
#include "protocol/wire.h"
#include "tools/admin/group_record.h"

enum {
    BATCH_BYTES_MAX = 1 << 20,
    RECORDS_MAX = 64,
    HEAD = 5,
    KEY_BYTES_MAX = 64,
    VERSIONS = 8,
    PARTITIONS = 4,
    TIMERS_AT_ONCE = 1000,
    SHORT_WAITS = 40,
    WAITS = 60,
    TOMBSTONE = 15,
    OFFSET_KINDS = 2,
    MEMBER_KIND = 5,
    TARGET_KIND = 7,
    CURRENT_KIND = 8,
    REGEX_KIND = 16,
    STREAMS_MEMBER_KIND = 19,
    STREAMS_TARGET_KIND = 21,
    STREAMS_CURRENT_KIND = 22,
};

static const uint64_t short_us = 5000000, long_us = 3600000000;
static const int64_t begin_ms = INT64_C(1700000000000);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct world {
    struct timer_wheel wheel;
    struct core_stats stats;
    struct memory_account memory[MEMORY_KIND_COUNT];
    const struct image *image;
    uint64_t now_us;
    int64_t end;
    uint8_t random;
    bool lost;
};

static uint64_t now_us(void *context)
{
    return ((struct world *)context)->now_us;
}

static struct expiry_time expiry_now(void *context)
{
    int64_t ms = begin_ms + (int64_t)(((struct world *)context)->now_us / 1000);

    return (struct expiry_time){ms, ms, true};
}

static int64_t wall_ms(void *context)
{
    return begin_ms + (int64_t)(((struct world *)context)->now_us / 1000);
}

static const struct image *image(void *context)
{
    return ((struct world *)context)->image;
}

static void randoms(void *context, void *at, size_t bytes)
{
    struct world *w = context;

    for (size_t i = 0; i < bytes; i++) {
        ((uint8_t *)at)[i] = w->random++;
    }
}

static void timer_add(void *context, struct timer *t, uint64_t delay_us)
{
    struct world *w = context;

    timer_wheel_add(&w->wheel, t, w->now_us + delay_us);
}

static void timer_cancel(void *context, struct timer *t)
{
    timer_wheel_cancel(&((struct world *)context)->wheel, t);
}

static enum err append(void *context, struct bytes batch, int64_t *end_offset)
{
    struct world *w = context;
    struct batch_header h;
    enum err e = batch_header_read(batch, &h);

    ASSERT(e == OK);
    *end_offset = w->end += h.record_count;
    return OK;
}

static bool has_room(void *context, size_t bytes)
{
    (void)context;
    (void)bytes;
    return true;
}

static void lost(void *context)
{
    ((struct world *)context)->lost = true;
}

static void group_seen(void *context, const struct group_numbers *n)
{
    (void)context;
    ASSERT(n->position_count >= 0);
}

static void position_seen(void *context, const struct group_position *p)
{
    (void)context;
    ASSERT(p->at < p->of);
}

static const struct image *image_with_topic(void)
{
    static const struct image_partition partitions[PARTITIONS];
    const struct image *out;
    struct image_edit *edit;
    enum err e = image_edit_new(NULL, &edit);

    ASSERT(e == OK);
    image_edit_topic_put(edit, &(struct image_topic){.id = {{1}},
                                                     .name = BYTES("t"),
                                                     .partitions = partitions,
                                                     .partition_count = PARTITIONS});
    e = image_edit_finish(edit, 1, &out);
    ASSERT(e == OK);
    return out;
}

static size_t put_text(uint8_t *at, const char *text)
{
    size_t len = strlen(text);

    wire_store_u16(at, (uint16_t)len);
    for (size_t i = 0; i < len; i++) {
        at[2 + i] = (uint8_t)text[i];
    }
    return 2 + len;
}

static size_t put_key(uint8_t *key, uint8_t kind, uint8_t who)
{
    static const char *const members[] = {"m", "n", "t", "u"};
    size_t len = 2;

    wire_store_u16(key, kind);
    len += put_text(key + len, (who & 1) != 0 ? "h" : "g");
    if (kind < OFFSET_KINDS) {
        len += put_text(key + len, (who & 2) != 0 ? "t" : "u");
        wire_store_u32(key + len, (who >> 2) % (PARTITIONS + 2));
        len += sizeof(uint32_t);
    } else if (kind == MEMBER_KIND || kind == TARGET_KIND || kind == CURRENT_KIND ||
               kind == STREAMS_MEMBER_KIND || kind == STREAMS_TARGET_KIND ||
               kind == STREAMS_CURRENT_KIND) {
        len += put_text(key + len, members[(who >> 1) % COUNT_OF(members)]);
    } else if (kind == REGEX_KIND) {
        len += put_text(key + len, (who & 2) != 0 ? "t.*" : "(");
    }
    return (who & 128) != 0 ? len - 1 : len;
}

/* `weir group events` has a decoder of its own. */
static void read_as_command(struct bytes key, struct bytes value)
{
    struct group_record record = {0};
    struct arena a;

    arena_init(&a, BATCH_BYTES_MAX);
    if (group_record_key(&a, key, &record) == OK) {
        (void)group_record_value(&a, value, BYTES(""), &record);
    }
    arena_deinit(&a);
}

/* Returns the number of input bytes consumed. */
static size_t add(struct batch_builder *b, struct bytes from)
{
    static const uint8_t kinds[] = {0, 1, 2, 3, 4, 5, 6, 7, 8, 16, 17, 19, 20, 21, 22, 23};
    static uint8_t value[2 + UINT16_MAX];
    uint8_t key[KEY_BYTES_MAX];
    struct bytes body = bytes_slice(from, HEAD, wire_load_u16(from.at + 3));
    size_t key_len = put_key(key, kinds[from.at[0] % COUNT_OF(kinds)], from.at[1]);

    wire_store_u16(value, from.at[2] % VERSIONS);
    memcpy(value + 2, body.at, body.len);
    struct bytes all = {value, 2 + body.len};
    enum err e = batch_builder_add(
        b,
        &(struct batch_builder_record){.timestamp_ms = 1,
                                       .key = {key, key_len},
                                       .value = from.at[2] % 16 == TOMBSTONE ? BYTES_NULL : all});
    ASSERT(e == OK);
    read_as_command((struct bytes){key, key_len}, all);
    return HEAD + body.len;
}

static enum err load(struct groups *g, struct world *w, struct bytes from)
{
    struct batch_builder_options options = batch_builder_options_default();
    struct batch_builder b;
    struct buf out;
    enum err e = OK;

    batch_builder_init(&b, BATCH_BYTES_MAX);
    while (from.len >= HEAD && b.count < RECORDS_MAX) {
        from = bytes_slice(from, add(&b, from), from.len);
    }
    if (b.count > 0) {
        buf_init(&out, 2 * BATCH_BYTES_MAX);
        e = batch_builder_finish(&b, &options, &out);
        ASSERT(e == OK);
        w->end = b.count;
        e = groups_load(g, buf_view(&out));
        e = e == OK ? groups_load_end(g) : e;
        buf_deinit(&out);
    }
    batch_builder_deinit(&b);
    return e;
}

static void live(struct groups *g, struct world *w)
{
    static const struct groups_visitor visitor = {group_seen, position_seen, NULL};

    groups_loaded(g, w->end);
    for (int i = 0; i < WAITS && !w->lost; i++) {
        groups_durable(g, w->end);
        groups_measure(g, &visitor);
        w->now_us += i < SHORT_WAITS ? short_us : long_us;
        (void)timer_wheel_run(&w->wheel, w->now_us, TIMERS_AT_ONCE);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct config *config;
    static struct world w;
    struct groups *g;

    log_level_set(LOG_OFF);
    if (config == NULL) {
        enum err made = config_new(&config);
        ASSERT(made == OK);
        w.image = image_with_topic();
    }
    const struct image *kept = w.image;

    memset(&w, 0, sizeof(w));
    w.image = kept;
    w.now_us = short_us;
    timer_wheel_init(&w.wheel, w.now_us);
    struct coordinator_host host = {.context = &w,
                                    .config = config,
                                    .stats = &w.stats,
                                    .memory = w.memory,
                                    .now_us = now_us,
                                    .wall_ms = wall_ms,
                                    .expiry_now = expiry_now,
                                    .image = image,
                                    .random = randoms,
                                    .timer_add = timer_add,
                                    .timer_cancel = timer_cancel,
                                    .append = append,
                                    .has_room = has_room,
                                    .lost = lost};
    enum err e = groups_new(&host, 0, &g);
    ASSERT(e == OK);
    if (load(g, &w, (struct bytes){data, size}) == OK) {
        live(g, &w);
    }
    groups_free(g);
    ASSERT(w.wheel.len == 0);
    return 0;
}
