/* tests/unit/share_spans_test.c: the spans, keys and stored form of a share group against a model with one entry per record. */
#include "broker/queues/share_spans.h"

#include "base/mem.h"
#include "broker/maps/durable_map.h"
#include "broker/queues/share_format.h"
#include "broker/queues/share_hidden.h"
#include "broker/queues/share_holders.h"
#include "broker/queues/share_keys.h"
#include "protocol/varint.h"
#include "tests/harness/test.h"
#include "tests/sim/sim_random.h"

enum { RECORDS = 400, MEMBERS = 3, STEPS = 500, SEEDS = 120, ENTRIES_MAX = 2 * RECORDS };
enum { UNREACHED = SHARE_RECORD_STATE_COUNT, DEFERRED, FINISHED };

struct model {
    int64_t cursor;
    struct model_record {
        int state, delivery_count, member;
        int64_t until_ms;
    } at[RECORDS];
};

struct entry {
    uint64_t key;
    struct bytes value;
};

struct world {
    struct arena *arena;
    struct sim_random random;
    struct share_settings settings;
    struct share_spans state;
    size_t memory;
    int64_t now_ms;
    uint64_t keys[RECORDS]; /* 0: none */
    struct model model, saved;
    struct entry entries[ENTRIES_MAX];
    int entry_count;
};

static int64_t below(struct world *w, int64_t limit)
{
    return (int64_t)sim_random_below(&w->random, (uint64_t)limit);
}

static struct bytes member_name(int member)
{
    return bytes_slice(BYTES("abc"), (size_t)member, 1);
}

static struct share_time now(const struct world *w)
{
    return (struct share_time){w->now_ms, w->now_ms};
}

/* ---- storage ---- */

static void entry_remove(void *context, uint64_t key)
{
    struct world *w = context;

    for (int i = 0; i < w->entry_count; i++) {
        if (w->entries[i].key == key) {
            w->entries[i] = w->entries[--w->entry_count];
        }
    }
}

static void entry_put(void *context, uint64_t key, struct bytes value)
{
    struct world *w = context;

    entry_remove(w, key);
    CHECK(w->entry_count < ENTRIES_MAX);
    w->entries[w->entry_count++] = (struct entry){key, arena_copy(w->arena, value)};
}

static void save(struct world *w)
{
    struct share_head head = {.state_epoch = 7, .position = BYTES("position")};
    int64_t generation =
        share_format_save(&w->state, &head, &(struct share_output){entry_put, entry_remove, w});

    w->saved = w->model;
    for (int i = 0; i < RECORDS; i++) {
        if (w->saved.at[i].state == SHARE_RECORD_LOCKED) {
            w->saved.at[i].state = SHARE_RECORD_AVAILABLE;
            w->saved.at[i].delivery_count--;
        }
    }
    share_spans_committed(&w->state, generation);
}

static void advance(struct world *w, int64_t ms);

static void reload(struct world *w)
{
    share_spans_deinit(&w->state);
    CHECK_EQ(w->memory, 0);
    share_spans_init(&w->state, &w->settings, &w->memory, sim_random_next(&w->random));
    for (int64_t i = 0, first = below(w, ENTRIES_MAX); i < w->entry_count; i++) {
        const struct entry *entry = &w->entries[(first + i) % w->entry_count];
        struct share_head head = {.state_epoch = 7, .position = BYTES("position")};

        CHECK_OK(share_format_load(&w->state, entry->key, entry->value, &head));
        CHECK_EQ(head.state_epoch, 7);
        CHECK_BYTES_EQ(head.position, BYTES("position"));
    }
    share_format_loaded(&w->state);
    w->model = w->saved;
    advance(w, 0);
}

/* ---- steps, each on the state and on the model ---- */

static void model_give_up(const struct world *w, struct model_record *r)
{
    r->state = w->settings.dead_letter_topic.len > 0 ? SHARE_RECORD_DEAD : FINISHED;
}

static void model_retry(const struct world *w, struct model_record *r, bool backs_off)
{
    if (r->delivery_count >= w->settings.delivery_limit) {
        model_give_up(w, r);
    } else {
        r->state =
            backs_off && w->settings.backoff_ms > 0 ? SHARE_RECORD_WAITING : SHARE_RECORD_AVAILABLE;
        r->until_ms = 0; /* compare() checks and adopts the jitter */
    }
}

static void advance(struct world *w, int64_t ms)
{
    w->now_ms += ms;
    share_spans_advance(&w->state, now(w), RECORDS);
    for (struct model_record *r = w->model.at; r < w->model.at + RECORDS; r++) {
        if (r->state == SHARE_RECORD_WAITING && r->until_ms <= w->now_ms) {
            r->state = SHARE_RECORD_AVAILABLE;
        } else if (r->state == SHARE_RECORD_LOCKED && r->until_ms < w->now_ms) {
            model_retry(w, r, true);
        }
    }
}

static void lock(struct world *w, struct share_span *span, int member)
{
    share_spans_lock(&w->state, span,
                     &(struct share_holder){member_name(member), BYTES("a client"), w->now_ms});
    for (int64_t i = span_first(span); i <= span->last; i++) {
        w->model.at[i] =
            (struct model_record){SHARE_RECORD_LOCKED, w->model.at[i].delivery_count + 1, member,
                                  w->now_ms + w->settings.lock_ms};
    }
}

static void acquire_again(struct world *w, int member)
{
    struct share_span *span = share_spans_next(&w->state, SHARE_RECORD_AVAILABLE);

    if (span != NULL && share_spans_cut(&w->state, span, span_first(span) + below(w, 8))) {
        lock(w, span, member);
    }
}

static void acquire_new(struct world *w, int member)
{
    for (int64_t left = below(w, 12); left > 0 && w->model.cursor < RECORDS && !w->state.failed;
         left--) {
        int64_t first = w->model.cursor++;
        uint64_t hash = w->keys[first];
        struct share_key *key = hash == 0 ? NULL : share_key_find(&w->state, hash);

        if (key != NULL) {
            share_key_defer(&w->state, key, first);
            w->model.at[first].state = DEFERRED;
            continue;
        }
        while (hash == 0 && w->model.cursor < RECORDS && w->keys[w->model.cursor] == 0 &&
               below(w, 3) > 0) {
            w->model.cursor++;
        }
        struct share_span *span = share_spans_add(&w->state, first, w->model.cursor - 1, 0);

        if (span != NULL && hash != 0) {
            share_key_block(&w->state, span, hash);
        }
        if (span != NULL) {
            lock(w, span, member);
        }
    }
}

static void scan(struct world *w)
{
    int64_t from = share_keys_scan_begin(&w->state), at = from, left = 1 + below(w, 60);

    for (bool goes_on = from >= 0; goes_on && at < w->model.cursor && left-- > 0; at++) {
        goes_on = w->keys[at] == 0 || share_keys_scan_found(&w->state, from, w->keys[at], at);
    }
    share_keys_scan_end(&w->state, at);
}

static void model_settle(const struct world *w, struct model_record *r, int8_t type)
{
    if (type == SHARE_ACK_RELEASE) {
        model_retry(w, r, true);
    } else if (type == SHARE_ACK_REJECT) {
        model_give_up(w, r);
    } else if (type == SHARE_ACK_RENEW) {
        r->until_ms = w->now_ms + w->settings.lock_ms;
    } else {
        r->state = FINISHED;
    }
}

static bool holds(const struct world *w, int member, int64_t offset)
{
    return offset < RECORDS && w->model.at[offset].state == SHARE_RECORD_LOCKED &&
           w->model.at[offset].member == member;
}

/* Acknowledges mostly records that the member holds, and sometimes one that it does not. */
static void acknowledge(struct world *w, int member)
{
    int8_t types[8];
    int64_t first = below(w, RECORDS), count = 0;
    const char *message = NULL;

    for (int tries = 0; tries < RECORDS && !holds(w, member, first); tries++) {
        first = (first + 1) % RECORDS;
    }
    while (count < 7 && holds(w, member, first + count) && (count == 0 || below(w, 6) > 0)) {
        count++;
    }
    count += count == 0 || below(w, 10) == 0;

    bool is_valid = holds(w, member, first + count - 1);
    struct share_ack ack = {first, first + count - 1, types, below(w, 2) == 0 ? 1 : (int32_t)count};

    for (size_t i = 0; i < COUNT_OF(types); i++) {
        types[i] = (int8_t)(below(w, 2) == 0 ? SHARE_ACK_ACCEPT : below(w, SHARE_ACK_RENEW + 1));
    }
    struct share_acks acks = {.member = member_name(member), .at = &ack, .count = 1};

    CHECK_EQ(share_spans_acknowledge(&w->state, &acks, now(w), &message),
             is_valid ? KAFKA_NONE : KAFKA_INVALID_RECORD_STATE);
    for (int64_t i = 0; is_valid && i < count; i++) {
        model_settle(w, &w->model.at[first + i], types[ack.type_count == 1 ? 0 : i]);
    }
}

static void release_all(struct world *w, int member)
{
    share_spans_release_all(&w->state, member_name(member), 0, false, now(w));
    for (int64_t i = 0; i < RECORDS; i++) {
        if (holds(w, member, i)) {
            model_retry(w, &w->model.at[i], false);
        }
    }
}

static void finish(struct world *w, enum share_record_state state)
{
    struct share_span *span = share_spans_next(&w->state, state);

    for (int64_t i = span == NULL ? 1 : span_first(span); span != NULL && i <= span->last; i++) {
        w->model.at[i].state = FINISHED;
    }
    if (span != NULL) {
        share_spans_finish(&w->state, span);
    }
}

/* ---- comparison ---- */

static void adopt_choices(struct world *w, const struct share_span *span, int64_t offset)
{
    struct model_record *r = &w->model.at[offset];

    if (r->state == DEFERRED) {
        for (int64_t i = 0; i < offset; i++) {
            CHECK_SAYS(w->keys[i] != w->keys[offset] || w->saved.at[i].state == FINISHED,
                       "%" PRId64 " is offered before the end of %" PRId64 " is stored", offset, i);
        }
        r->state = SHARE_RECORD_AVAILABLE;
    }
    if (r->state == SHARE_RECORD_WAITING && r->until_ms == 0) {
        int64_t ms =
            MIN(w->settings.backoff_ms << (r->delivery_count - 1), w->settings.backoff_max_ms);

        r->until_ms = span->by_state.major;
        CHECK(r->until_ms > w->now_ms + ms && r->until_ms <= w->now_ms + ms + ms / 5 + 1);
    }
}

static void compare(struct world *w)
{
    int64_t counts[FINISHED + 1] = {0}, lowest = INT64_MAX;

    for (int64_t i = RECORDS - 1; i >= 0; i--) {
        const struct share_span *span = share_spans_from(&w->state, i);
        const struct model_record *r = &w->model.at[i];

        if (span != NULL && span_first(span) <= i) {
            adopt_choices(w, span, i);
            CHECK_EQ(span->state, r->state);
            CHECK_EQ(span->delivery_count, r->delivery_count);
            CHECK(r->state != SHARE_RECORD_LOCKED ||
                  span->member->id[0] == member_name(r->member).at[0]);
        } else {
            CHECK_SAYS(r->state >= UNREACHED, "record %" PRId64 " is lost", i);
        }
        counts[r->state]++;
        lowest = r->state == FINISHED || r->state == UNREACHED ? lowest : i;
    }
    for (int state = 0; state < SHARE_RECORD_STATE_COUNT; state++) {
        CHECK_EQ(w->state.records[state], counts[state]);
    }
    CHECK_EQ(w->state.keys.deferred, counts[DEFERRED]);
    CHECK(share_spans_lowest(&w->state) <= lowest);
}

static void random_step(struct world *w)
{
    int member = (int)below(w, MEMBERS);
    int64_t choice = below(w, 100);

    if (choice < 87 && below(w, 40) == 0) {
        (void)mem_fail_nth(1 + (uint64_t)below(w, 4));
    }

    if (choice < 15) {
        acquire_new(w, member);
    } else if (choice < 35) {
        acquire_again(w, member);
    } else if (choice < 67) {
        acknowledge(w, member);
    } else if (choice < 69) {
        release_all(w, member);
    } else if (choice < 76) {
        advance(w, below(w, 60));
    } else if (choice < 80) {
        finish(w, SHARE_RECORD_DEAD);
    } else if (choice < 87) {
        scan(w);
    } else if (choice < 98) {
        save(w);
    } else {
        reload(w);
    }
}

static void world_init(struct world *w, uint64_t seed)
{
    w->random = sim_random_of(seed, 0);
    w->now_ms = 1000;
    w->settings = (struct share_settings){
        .lock_ms = seed % 5 == 0 ? 100000 : 300, /* long locks overflow the head */
        .delivery_limit = 4,
        .may_renew = true,
        .dead_letter_topic = seed % 2 == 0 ? BYTES("dlq.a") : BYTES_NULL,
        .dead_letter_copy = true,
        .backoff_ms = seed / 2 % 2 == 0 ? 20 : 0,
        .backoff_max_ms = 60};
    for (int64_t i = 0, keys = (int64_t[]){1, 4, 300}[seed % 3]; i < RECORDS; i++) {
        w->keys[i] = (uint64_t)below(w, keys);
        w->model.at[i].state = UNREACHED;
    }
    w->saved = w->model;
    share_spans_init(&w->state, &w->settings, &w->memory, seed);
}

/* Every record must come up for delivery in the end, and then only the head is stored. */
static void drain(struct world *w)
{
    reload(w);
    for (int round = 0; round < 4 * RECORDS &&
                        (w->model.cursor < RECORDS || share_spans_lowest(&w->state) != INT64_MAX);
         round++) {
        acquire_new(w, 0);
        scan(w);
        compare(w);
        for (int state = 0; state < SHARE_RECORD_STATE_COUNT; state++) {
            while (w->state.records[state] > 0) {
                finish(w, (enum share_record_state)state);
            }
        }
        save(w);
    }
    save(w);
    for (int i = 0; i < RECORDS; i++) {
        CHECK_EQ(w->model.at[i].state, FINISHED);
    }
    CHECK_EQ(w->entry_count, 1);
}

TEST(share_state_agrees_with_its_model_through_reloads_and_failed_allocations)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct world *w = ARENA_NEW(arena, struct world);

        w->arena = arena;
        world_init(w, seed);
        for (int step = 0; step < STEPS; step++) {

            random_step(w);
            (void)mem_fail_nth(0);
            if (w->state.failed) {
                reload(w);
            }
            compare(w);
        }
        drain(w);
        share_spans_deinit(&w->state);
        CHECK_EQ(w->memory, 0);
        arena_reset(arena);
    }
}

TEST(share_state_keeps_the_locks_of_later_sessions)
{
    static const uint32_t sessions[] = {1, UINT32_MAX - 1, 0, UINT32_MAX, 2};
    const struct share_holder holder = {.member = BYTES("a")};
    struct share_settings settings = {.delivery_limit = 5};
    struct share_spans s;
    size_t memory = 0;

    share_spans_init(&s, &settings, &memory, 1);
    for (int64_t i = 0; i < (int64_t)COUNT_OF(sessions); i++) {
        struct share_span *span = share_spans_add(&s, i, i, 0);

        share_spans_lock(&s, span, &holder);
        span->session = sessions[i];
    }
    share_spans_release_all(&s, holder.member, UINT32_MAX, true, (struct share_time){0});
    CHECK(s.records[SHARE_RECORD_LOCKED] == 3 && span_is_held(share_spans_from(&s, 2)));
    share_spans_release_all(&s, holder.member, UINT32_MAX, false, (struct share_time){0});
    CHECK_EQ(s.records[SHARE_RECORD_LOCKED], 2);
    CHECK(span_is_held(share_spans_from(&s, 0)) && span_is_held(share_spans_from(&s, 4)));
    share_spans_release_all(&s, holder.member, 2, false, (struct share_time){0});
    CHECK_EQ(s.records[SHARE_RECORD_LOCKED], 0);
    share_spans_deinit(&s);
}

TEST(share_state_forgets_removed_records_but_not_locks_and_dead_letters)
{
    struct share_settings settings = {.delivery_limit = 5, .dead_letter_topic = BYTES("dlq.a")};
    struct share_spans s;
    size_t memory = 0;

    share_spans_init(&s, &settings, &memory, 1);
    share_spans_lock(&s, share_spans_add(&s, 0, 9, 0),
                     &(struct share_holder){.member = BYTES("a")});
    share_spans_give_up(&s, share_spans_add(&s, 10, 19, 0), SHARE_CAUSE_EXPIRED);
    share_spans_delay(&s, share_spans_add(&s, 20, 29, 0), 5000);
    CHECK(share_spans_add(&s, 30, 39, 0) != NULL);
    share_spans_trim(&s, 35);
    CHECK_EQ(s.outcomes[SHARE_REMOVED], 15);
    CHECK_EQ(span_first(share_spans_from(&s, 20)), 35);
    CHECK_EQ(s.records[SHARE_RECORD_LOCKED] + s.records[SHARE_RECORD_DEAD], 20);

    share_key_defer(&s, share_key_get(&s, 1), 40);
    share_spans_truncate(&s, 5);
    CHECK_EQ(share_spans_from(&s, 0)->last, 4);
    CHECK(share_spans_from(&s, 5) == NULL);
    CHECK_EQ(s.keys.deferred, 0);
    share_spans_deinit(&s);
    CHECK_EQ(memory, 0);
}

/* A key with three deferred records, none of them cached. */
static struct share_key *key_with_range(struct share_spans *s, uint64_t hash, int64_t first,
                                        int64_t last)
{
    struct share_key *key = share_key_get(s, hash);

    key->scan_from = first;
    key->last = last;
    share_key_set_deferred(s, key, 3);
    return key;
}

TEST(share_keys_count_deleted_records_that_the_search_of_another_key_passes)
{
    struct share_settings settings = {.delivery_limit = 5};
    struct share_spans s;
    size_t memory = 0;

    share_spans_init(&s, &settings, &memory, 1);
    struct share_span *running = share_spans_add(&s, 1, 1, 0);
    share_key_block(&s, running, 2);
    share_spans_lock(&s, running, &(struct share_holder){.member = BYTES("a")});
    (void)key_with_range(&s, 1, 0, 20);
    (void)key_with_range(&s, 2, 2, 21);
    share_keys_loaded(&s);
    share_spans_trim(&s, 10);

    CHECK_EQ(share_keys_scan_begin(&s), 0);
    (void)share_keys_scan_found(&s, 0, 1, 20);
    (void)share_keys_scan_found(&s, 0, 2, 21);
    share_keys_scan_end(&s, 22);
    CHECK_EQ(s.outcomes[SHARE_REMOVED], 2);
    share_spans_finish(&s, running);
    share_spans_committed(&s, s.generation);
    CHECK_EQ(s.outcomes[SHARE_REMOVED], 4);
    share_spans_deinit(&s);
}

TEST(share_state_with_unlimited_attempts_pauses_and_stops_counting_at_the_largest_count)
{
    const struct share_settings settings = {.delivery_limit = 5, .is_unlimited = true};
    const struct share_holder holder = {.member = BYTES("a")};
    struct share_time at = {0};
    struct share_spans s;
    size_t memory = 0;

    share_spans_init(&s, &settings, &memory, 1);
    struct share_span *span = share_spans_add(&s, 0, 0, 0);

    for (int attempt = 1; attempt < INT16_MAX + 10; attempt++) {
        share_spans_lock(&s, span, &holder);
        CHECK_EQ(span->delivery_count, MIN(attempt, INT16_MAX));
        share_spans_release_all(&s, holder.member, 0, false, at);
        CHECK_EQ(s.records[attempt < 5 ? SHARE_RECORD_AVAILABLE : SHARE_RECORD_WAITING], 1);
        at.wall_ms += 10;
        share_spans_advance(&s, at, 1);
    }
    share_spans_deinit(&s);
}

/* Loads a span entry of these numbers at offset 7. */
static enum err load_numbers(struct share_spans *s, const int64_t *numbers, size_t count)
{
    uint8_t value[200], *to = value;

    for (size_t i = 0; i < count; i++) {
        to = varlong_put(to, numbers[i]);
    }
    return share_format_load(s, 7, (struct bytes){value, (size_t)(to - value)}, NULL);
}

TEST(share_state_loads_old_spans_and_stored_locks_and_refuses_invalid_ones)
{
    static const struct {
        int state; /* -1: invalid */
        size_t count;
        int64_t numbers[10];
    } cases[] = {
        {SHARE_RECORD_AVAILABLE, 5, {0, 144, 2, 0, 0}}, /* as before feature level 4 */
        {SHARE_RECORD_WAITING, 6, {3, 2, 1, 5000, 0, 0}},
        {SHARE_RECORD_HIDDEN, 9, {0, 257, 1, 5000, 0, 0, 900, 1000, 0}},
        {SHARE_RECORD_HIDDEN, 9, {0, 1, 1, 5000, 0, 0, 1, 1, 48}},
        {-1, 9, {0, 257, 0, 5000, 0, 0, 900, 1000, 0}}, /* hidden, but never delivered */
        {-1, 9, {0, 257, 1, 5000, 0, 0, 0, 1000, 0}},   /* no time of the first receive */
        {-1, 9, {0, 257, 1, 5000, 0, 0, 900, 1000, 3}}, /* an unknown kind of holder */
        {-1, 8, {0, 257, 1, 5000, 0, 0, 900, 1000}},
        {-1, 8, {0, 1, 1, 5000, 0, 0, 1, 129}},
        {-1, 5, {0, 160, 0, 0, 0}},
        {-1, 5, {0, 512, 0, 0, 0}},
    };
    const struct share_settings settings = {0};

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct share_spans s;
        size_t memory = 0;

        share_spans_init(&s, &settings, &memory, 1);
        CHECK_EQ(load_numbers(&s, cases[i].numbers, cases[i].count),
                 cases[i].state < 0 ? ERR_CORRUPT : OK);
        CHECK(cases[i].state < 0 || s.records[cases[i].state] == cases[i].numbers[0] + 1);
        share_spans_deinit(&s);
        CHECK_EQ(memory, 0);
    }
}

static void add_size(void *bytes, uint64_t key, struct bytes value)
{
    *(size_t *)bytes += sizeof(key) + value.len;
}

TEST(share_receipts_with_long_histories_fit_into_one_save)
{
    const struct share_settings settings = {
        .delivery_limit = 1000, .dead_letter_topic = BYTES("dead"), .dead_letter_copy = true};
    const struct share_time now = {.wall_ms = INT64_C(1700000000000)};
    struct share_spans s;
    size_t memory = 0, bytes = 0;

    share_spans_init(&s, &settings, &memory, 1);

    struct share_span *span = share_spans_add(&s, 0, 0, 0);

    for (int i = 0; i < 200; i++) {
        share_hidden_lock(&s, span, &(struct share_hiding){.is_receipt = true});
        share_spans_advance(&s, now, 1);
    }
    (void)share_format_save(&s, &(struct share_head){0},
                            &(struct share_output){.put = add_size, .context = &bytes});
    CHECK(span->history != NULL && bytes * SHARE_PENDING_MAX < DURABLE_MAP_UNSENT_BYTES_MAX);
    share_spans_deinit(&s);
}

TEST(share_key_hashes_never_change)
{
    CHECK_EQ(share_key_hash(BYTES("a")), UINT64_C(0x2f63dc4c8601ec8c));
    CHECK(share_key_hash(BYTES("")) != 0);
}
