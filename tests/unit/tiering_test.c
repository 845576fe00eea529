/* tests/unit/tiering_test.c: the keys, manifests and lists of tiered storage, and the rules for its topic settings. */
#include "broker/controller/remote_topics.h"
#include "broker/tiering/remote_rebuild.h"
#include "tests/sim/trio_stage.h"

enum { OFFSETS = 10, HISTORY = 7, OTHER_HISTORY = 8 };

/* The nth object of an ordinary chain. */
static struct remote_entry nth(uint32_t n)
{
    int64_t base = (int64_t)n * OFFSETS;

    return (struct remote_entry){.summary = {base, base + OFFSETS, -1, 1000, 92, 0xfedcba98, -1},
                                 .end = base + OFFSETS,
                                 .append_ms = 1700000000000,
                                 .history = HISTORY,
                                 .id = (n + 1) * 2654435761U,
                                 .previous_id = n * 2654435761U,
                                 .nonce = n};
}

static struct remote_range range_of(uint32_t count)
{
    return (struct remote_range){
        .end = (int64_t)count * OFFSETS, .last_id = nth(count - 1).id, .history = HISTORY};
}

TEST(a_data_key_has_the_whole_entry_and_no_other_name_is_taken_for_one)
{
    const struct remote_entry e = nth(3);
    uint8_t put[REMOTE_ENTRY_BYTES], again[REMOTE_ENTRY_BYTES];
    struct remote_key k = {0};

    remote_key_add_entry(&k, &e);
    struct remote_name name = remote_name_parse(remote_key_view(&k));

    CHECK_EQ(name.kind, REMOTE_NAME_ENTRY);
    remote_entry_put(&e, put);
    remote_entry_put(&name.entry, again);
    CHECK(memcmp(put, again, sizeof(put)) == 0);
    for (size_t i = 0; i < k.len; i++) {
        struct remote_key other = k;

        other.at[i] = 'x';
        CHECK_EQ(remote_name_parse(remote_key_view(&other)).kind, REMOTE_NAME_UNKNOWN);
        CHECK_EQ(remote_name_parse(bytes_slice(remote_key_view(&k), 0, i)).kind,
                 REMOTE_NAME_UNKNOWN);
    }
    CHECK_EQ(remote_name_parse(BYTES("a.data.12ab.partial")).kind, REMOTE_NAME_PARTIAL);
    CHECK_EQ(remote_name_parse(BYTES("manifest-00000000000000000012-0000000a")).manifest.revision,
             12);
    CHECK_EQ(remote_name_parse(BYTES("manifest-12-0000000a")).kind, REMOTE_NAME_UNKNOWN);
}

TEST(an_owner_file_has_a_term_only_if_its_second_line_is_valid)
{
    static const char *const invalid[] = {"00000000000000ab\n",
                                          "00000000000000ab\n0000000000\n",
                                          "00000000000000ab\n2147483648\n",
                                          "00000000000000ab\n00000000x7\n",
                                          "00000000000000ab\n00000000007",
                                          "00000000000000ab\n7\n"};
    char room[REMOTE_OWNER_FILE_BYTES_MAX + 1];
    struct bytes text = remote_owner_text_with_term(0xab, INT32_MAX, room);

    CHECK_EQ(remote_owner_take_term(&text), INT32_MAX);
    CHECK(bytes_equal(text, bytes_of(invalid[0])));
    CHECK(bytes_equal(remote_owner_text_with_term(0xab, 0, room), bytes_of(invalid[0])));
    for (size_t i = 0; i < COUNT_OF(invalid); i++) {
        text = bytes_of(invalid[i]);
        CHECK_EQ(remote_owner_take_term(&text), 0);
        CHECK_EQ(text.len, strlen(invalid[i]));
    }
}

TEST(the_longest_topic_name_gives_a_valid_key)
{
    char name[250] = {0};
    const struct remote_entry e = nth(0);
    struct remote_key k;

    memset(name, 'n', sizeof(name) - 1);
    remote_partition_folder(
        &(struct remote_folder_record){.topic_name = bytes_of(name), .folder_id = -1}, INT32_MAX,
        &k);
    remote_key_add_entry(&k, &e);
    CHECK(object_key_is_valid(remote_key_view(&k)));
}

TEST(a_manifest_lists_the_last_uploaded_batches_of_idempotent_producers)
{
    struct remote_manifest m = {.range.end = 14, .partition_count = 1, .replica_count = 1}, got;
    struct batch_header h = {
        .producer_id = 7, .last_offset_delta = 1, .base_sequence = INT32_MAX - 12};
    struct producers *producers;
    struct producer_batch b;
    struct buf encoded, out;

    CHECK_OK(producers_new(0, &producers));
    for (; h.base_offset <= m.range.end; h.base_offset += 2) {
        CHECK_OK(producers_add(producers, &h, 0));
        h.base_sequence = batch_sequence_add(h.base_sequence, 2);
    }
    buf_init(&encoded, REMOTE_MANIFEST_BYTES_MAX);
    buf_init(&out, REMOTE_MANIFEST_BYTES_MAX);
    CHECK_OK(remote_manifest_encode_producers(producers, m.range.end, &encoded));
    m.producers = buf_view(&encoded);
    CHECK_OK(remote_manifest_write(&m, &out));
    CHECK_OK(remote_manifest_parse(buf_view(&out), arena, &got));
    for (int32_t i = 0; i < PRODUCER_BATCHES_SENT; i++) {
        CHECK(remote_manifest_next_batch(&got.producers, &b));
        CHECK(b.producer_id == 7 && b.base_offset == 12 - 2 * i && b.last_offset_delta == 1);
        CHECK_EQ(b.base_sequence, INT32_MAX - 2 * i); /* the newest batch wraps around */
    }
    CHECK(!remote_manifest_next_batch(&got.producers, &b));
    producers_free(producers);
    buf_deinit(&encoded);
    buf_deinit(&out);
}

/* The clients' clocks are an hour ahead. */
TEST(a_manifest_has_the_bounds_of_the_producers_that_do_not_fit)
{
    enum { BATCHES = 75000, NOW_MS = 1000000, AHEAD_MS = NOW_MS + 3600000 };
    struct batch_header h = {.attributes = BATCH_LOG_APPEND_TIME,
                             .base_timestamp = AHEAD_MS,
                             .max_timestamp = NOW_MS},
                        bounds = {0};
    struct producer_duplicate d;
    struct producers *p;
    struct buf encoded;

    CHECK_OK(producers_new(0, &p));
    for (; h.base_offset < BATCHES; h.base_offset++) {
        h.producer_id = h.base_offset / PRODUCER_BATCHES_SENT;
        h.base_sequence = (int32_t)(h.base_offset % PRODUCER_BATCHES_SENT);
        ASSERT(producers_add(p, &h, NOW_MS) == OK);
    }
    buf_init(&encoded, REMOTE_MANIFEST_BYTES_MAX);
    CHECK_OK(remote_manifest_encode_producers(p, BATCHES, &encoded));
    const struct forgotten omitted = remote_manifest_omitted(
        &(struct remote_manifest){.range.end = BATCHES, .producers = buf_view(&encoded)});

    producers_clear(p);
    forgotten_to_header(&omitted, &bounds);
    CHECK_EQ(producers_check(p, &bounds, &d), PRODUCER_FENCED);
    CHECK_OK(producers_add(p, &bounds, NOW_MS));
    h.max_timestamp = INT64_MAX;
    h.producer_id = (BATCHES - REMOTE_MANIFEST_BATCHES_MAX) / PRODUCER_BATCHES_SENT;
    CHECK_EQ(producers_check(p, &h, &d), PRODUCER_APPEND);
    h.producer_id--;
    CHECK_EQ(producers_check(p, &h, &d), PRODUCER_FORGOTTEN);
    h.base_timestamp += 5000;
    CHECK_EQ(producers_check(p, &h, &d), PRODUCER_APPEND);
    producers_free(p);
    buf_deinit(&encoded);
}

TEST(a_manifest_keeps_the_settings_and_notices_any_damage)
{
    const struct image_config configs[] = {
        {BYTES("leader.replication.throttled.replicas"), BYTES("0:1")},
        {BYTES("retention.ms"), BYTES("-1")}};
    struct remote_manifest m = {.revision = 5,
                                .range = range_of(3),
                                .cluster_id = BYTES("c"),
                                .topic_name = BYTES("t"),
                                .partition_count = 1,
                                .replica_count = 3,
                                .configs = configs,
                                .config_count = 2},
                           got;
    struct buf out;

    buf_init(&out, REMOTE_MANIFEST_BYTES_MAX);
    CHECK_OK(remote_manifest_write(&m, &out));
    CHECK_OK(remote_manifest_parse(buf_view(&out), arena, &got));
    CHECK_EQ(got.range.end, 3 * OFFSETS);
    CHECK_EQ(got.config_count, 1);
    CHECK(bytes_equal(got.configs[0].value, BYTES("-1")) &&
          bytes_equal(got.topic_name, BYTES("t")));
    for (size_t i = 0; i < out.len; i++) {
        out.at[i] ^= 1;
        CHECK_ERR(remote_manifest_parse(buf_view(&out), arena, &got), ERR_CORRUPT);
        out.at[i] ^= 1;
        CHECK_ERR(remote_manifest_parse(bytes_slice(buf_view(&out), 0, i), arena, &got),
                  ERR_CORRUPT);
    }
    for (m.range.closed_end = m.range.end; m.range.closed_end <= m.range.end + 1;
         m.range.closed_end++) {
        buf_reset(&out);
        CHECK_OK(remote_manifest_write(&m, &out));
        CHECK_EQ(remote_manifest_parse(buf_view(&out), arena, &got) == OK,
                 m.range.closed_end == m.range.end);
        CHECK_EQ(got.range.closed_end, m.range.closed_end);
        CHECK(got.producers.at == NULL);
    }
    buf_deinit(&out);
}

TEST(a_state_has_its_warnings_only_in_the_extended_format)
{
    struct remote_state s = {.range = {.end = 9, .closed_end = 7},
                             .reclaim_term = 2,
                             .warnings = {5, 6, 8}},
                        got;
    uint8_t value[REMOTE_STATE_EXTENDED_BYTES];

    remote_state_put_extended(&s, value);
    CHECK_ERR(remote_state_read((struct bytes){value, sizeof(value) - 1}, &got), ERR_CORRUPT);
    CHECK_OK(remote_state_read((struct bytes){value, sizeof(value)}, &got));
    CHECK(got.range.closed_end == 7 && got.reclaim_term == 2 && got.warnings.old_topic_crc == 8);
    remote_state_put(&s, value);
    CHECK_OK(remote_state_read((struct bytes){value, REMOTE_STATE_BYTES}, &got));
    CHECK(got.range.end == 9 && got.range.closed_end == 0 && got.warnings.other_end == 0);
}

/* Loads the pages of the list, last page first, without the page `skipped`. */
static enum err reload(const struct remote_list *l, const struct remote_state *s, uint64_t skipped,
                       struct remote_list *out)
{
    uint8_t room[REMOTE_PAGE_BYTES_MAX];
    struct remote_pages pages = {0};

    buf_init(&pages.bytes, SIZE_MAX / 2);
    for (uint64_t key = remote_page_key(l->first_sequence + l->count - 1);
         key >= remote_page_key(l->first_sequence); key--) {
        CHECK_OK(key == skipped ? OK
                                : remote_pages_add(&pages, key, remote_page_put(l, key, room)));
    }
    remote_list_deinit(out);
    enum err e = remote_list_load(out, &pages, s);

    buf_deinit(&pages.bytes);
    return e;
}

TEST(a_list_is_loaded_up_to_the_committed_sequence_or_not_at_all)
{
    enum { COUNT = 100000, EXPIRED = 40001, BYTES_PER_OBJECT_MAX = 100 };
    struct remote_state s = {.range = range_of(COUNT - 1), .sequence = COUNT - 1};
    struct remote_list l = {0}, loaded = {0};

    for (uint32_t i = 0; i < COUNT; i++) {
        struct remote_entry e = nth(i);

        CHECK_OK(remote_list_add(&l, &e));
    }
    remote_list_remove_before(&l, (int64_t)EXPIRED * OFFSETS + 1);
    CHECK(l.cap * sizeof(*l.at) < l.count * BYTES_PER_OBJECT_MAX);
    s.range.start = (int64_t)(EXPIRED + 2) * OFFSETS + 1;
    CHECK_OK(reload(&l, &s, 0, &loaded));
    CHECK_EQ(loaded.first_sequence, EXPIRED + 2);
    CHECK_EQ(loaded.count, COUNT - EXPIRED - 3);
    CHECK_EQ(remote_list_missing(&loaded, &s.range), 0);
    CHECK(remote_list_has(&loaded, &l.at[2]) && !remote_list_has(&loaded, &l.at[l.count - 1]));
    CHECK_ERR(reload(&l, &s, remote_page_key(COUNT / 2), &loaded), ERR_CORRUPT);
    remote_list_deinit(&loaded);
    remote_list_deinit(&l);
}

TEST(a_rebuilt_list_follows_the_chain_and_fills_holes_only_from_its_own_history)
{
    struct remote_entry stray = nth(1), foreign = nth(3), rewritten = nth(0), later = nth(6);
    struct remote_range range = range_of(6);
    struct remote_list l = {0};

    stray.id = 1;
    stray.end = stray.summary.end_offset += OFFSETS + 1; /* it covers the lost object 2 */
    foreign.id = 2;
    foreign.history = OTHER_HISTORY;
    range.start = rewritten.summary.base_offset = 4;
    struct remote_entry found[] = {nth(5),    foreign, nth(0), later,
                                   rewritten, stray,   nth(4), nth(1)};

    CHECK_OK(remote_rebuild(found, COUNT_OF(found), &range, &l));
    CHECK_EQ(l.count, 4);
    CHECK(remote_list_has(&l, &rewritten) && remote_list_has(&l, &stray));
    CHECK_EQ(remote_list_missing(&l, &range), OFFSETS - 1);
    remote_list_deinit(&l);
}

TEST(a_range_that_was_trimmed_into_an_upload_is_extended_by_it)
{
    struct remote_entry retried = nth(1);
    struct remote_range trimmed = range_of(1);

    trimmed.start = trimmed.end = OFFSETS + 1;
    retried.summary.base_offset = trimmed.start;
    retried.id = 99;
    struct remote_range range = trimmed;

    remote_rebuild_extend((struct remote_entry[]){nth(0), nth(1), nth(2)}, 3, INT64_MAX, &range);
    CHECK(range.end == nth(2).end && range.last_id == nth(2).id);
    range = trimmed;
    remote_rebuild_extend((struct remote_entry[]){nth(1), retried}, 2, INT64_MAX, &range);
    CHECK_EQ(range.last_id, retried.id);
    range.start = range.end = nth(1).end;
    range.last_id = trimmed.last_id;
    remote_rebuild_extend((struct remote_entry[]){nth(1)}, 1, INT64_MAX, &range);
    CHECK_EQ(range.last_id, trimmed.last_id);
}

/* `text` is key=value,... after remote.storage.enable=true. Returns the refusal, or "". */
static struct bytes refusal(struct trio *t, const char *topic, const char *text)
{
    struct image_config configs[8] = {{BYTES("remote.storage.enable"), BYTES("true")}};
    const struct core *c = node_core(t->at[0].node, 0);
    struct config_view view = config_view_of(c->config, c->image);
    int32_t count = 1;

    for (const char *at = text; *at != '\0'; count++) {
        size_t key = strcspn(at, "="), all = strcspn(at, ",");

        configs[count] = (struct image_config){{(const uint8_t *)at, key},
                                               {(const uint8_t *)at + key + 1, all - key - 1}};
        at += all + (at[all] == ',');
    }
    struct bytes why = remote_topic_check_configs(c->image, &view, bytes_of(topic),
                                                  (struct own_configs){configs, count});

    return why.at == NULL ? BYTES("") : why;
}

TEST(tiered_topics_follow_kafkas_rules)
{
    static const struct {
        const char *settings, *refusal;
    } cases[] = {
        {"", NULL},
        {"cleanup.policy=", NULL},
        {"cleanup.policy=compact", "Tiered storage does not"},
        {"weir.queue=true", "weir.queue=true cannot"},
        {"retention.ms=5,local.retention.ms=5", NULL},
        {"retention.ms=5,local.retention.ms=6", "local.retention.ms"},
        {"retention.ms=5,local.retention.ms=-1", "local.retention.ms"},
        {"retention.ms=-1,local.retention.ms=-1,local.retention.bytes=-1,remote.copy.lag.ms=9",
         NULL},
        {"retention.bytes=5,local.retention.bytes=6", "local.retention.bytes"},
        {"retention.bytes=5,local.retention.bytes=-1", "local.retention.bytes"},
        {"retention.ms=5,remote.copy.lag.ms=6", "remote.copy.lag.ms"},
        {"retention.ms=5,remote.copy.lag.ms=-1", NULL},
        {"local.retention.bytes=5,remote.copy.lag.bytes=6", "remote.copy.lag.bytes"},
        {"remote.log.copy.disable=true", NULL},
        {"remote.log.copy.disable=true,retention.ms=5,local.retention.ms=5", NULL},
        {"remote.log.copy.disable=true,local.retention.bytes=5", "With remote.log.copy.disable"},
    };
    struct trio t = {.seed = 1,
                     .count = 1,
                     .arena = arena,
                     .settings = (const char *const[]){"weir.remote.url", "file:///remote", NULL}};

    trio_start(&t);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct bytes why = refusal(&t, "t", cases[i].settings);

        CHECK(cases[i].refusal == NULL ? why.len == 0
                                       : bytes_starts_with(why, bytes_of(cases[i].refusal)));
    }
    CHECK(bytes_starts_with(refusal(&t, "__consumer_offsets", ""), BYTES("An internal topic")));
    trio_free(&t);
}

TEST(tiering_needs_a_store_and_the_feature_level)
{
    struct trio t = {.seed = 1, .count = 1, .arena = arena};

    trio_start(&t);
    CHECK(bytes_starts_with(refusal(&t, "t", ""), BYTES("Tiered storage is not configured")));
    trio_free(&t);
    t = (struct trio){.seed = 1,
                      .count = 1,
                      .arena = arena,
                      .settings = (const char *const[]){"weir.remote.url", "file:///remote",
                                                        "weir.feature.level.max", "2", NULL}};
    trio_start(&t);
    CHECK(bytes_starts_with(refusal(&t, "t", ""), BYTES("Cannot enable tiered storage")));
    CHECK(bytes_starts_with(refusal(&t, "t", "weir.remote.lag.max.ms=1"),
                            BYTES("Cannot set weir.remote.lag.max.ms")));
    trio_free(&t);
}
