/* tests/unit/share_receipt_model_test.c: random receives and receipts on simulated nodes, against a model of what a client may see.
 *
 * Leaders crash between requests and are cut off during them. A request that fails is repeated, a receive with the same attempt id,
 * so the model always knows the outcome. A change happens at some time during its request, so each deadline has two bounds.
 */
#include "tests/unit/share_receipt_stage.h"

enum { RECORDS = 200, STEPS = 260, SEEDS = 12, KEYS = 4, TRIES = 20, LONG_MS = 120000 };

struct model_record {
    int key, count;
    bool is_deleted;
    int64_t due_ms, first_received_ms;
    int64_t hidden_min_ms,
        /* the record is certainly hidden before the first time, and visible after the second */
        hidden_max_ms;
};

struct world {
    struct trio t;
    struct sim_random random;
    bool is_fifo;
    int count, attempts;
    struct model_record at[RECORDS];
};

static int below(struct world *w, int limit)
{
    return (int)sim_random_below(&w->random, (uint64_t)limit);
}

static int32_t some_time_ms(struct world *w)
{
    return (int32_t[]){0, 300, 3000, LONG_MS}[below(w, 4)];
}

static void produce(struct world *w)
{
    static const char *const names[KEYS] = {"a", "b", "c", "d"};
    int key = below(w, KEYS), count = 1 + below(w, below(w, 4) == 0 ? 25 : 3);
    bool is_delayed = below(w, 8) == 0;
    int64_t now_ms = stage_now_ms(&w->t);

    if (w->count + count > RECORDS) {
        return;
    }
    CHECK_EQ(stage_produce(&w->t,
                           (struct stage_batch){
                               .count = count,
                               .key = names[key],
                               .headers = is_delayed ? PAIRS("weir-delay-ms", "2000") : NULL}),
             w->count);
    while (count-- > 0) {
        w->at[w->count++] =
            (struct model_record){.key = key, .due_ms = is_delayed ? now_ms + 2000 : 0};
    }
}

/* Runs a call. If `cuts` is set, the leader loses its network while the call runs. Returns false if the call must be repeated. */
static bool run_call(struct world *w, struct stage_call *c, bool cuts)
{
    struct trio *t = &w->t;
    int leader = stage_leader(t);

    stage_begin(t, leader, c);
    if (cuts) {
        sim_run_for(t->sim, (uint64_t)below(w, 2500));
        cut_off(t, leader);
    }
    stage_wait(t, c);
    if (cuts) {
        stage_run_ms(t, 4000);
        sim_net_heal_all(t->sim);
        stage_run_ms(t, 6000);
    }
    if (c->part.result.error == KAFKA_NONE && c->part.result.ack_error == KAFKA_NONE) {
        return true;
    }
    stage_run_ms(t, 500);
    return false;
}

/* Is a record before `offset`, or any other that is in flight, surely or possibly keeping its key from being received? */
static bool is_blocked(const struct world *w, int offset, int64_t now_ms, bool surely)
{
    for (int i = 0; w->is_fifo && i < w->count; i++) {
        const struct model_record *r = &w->at[i];

        if (r->key == w->at[offset].key && !r->is_deleted &&
            (i < offset || now_ms < (surely ? r->hidden_min_ms : r->hidden_max_ms))) {
            return true;
        }
    }
    return false;
}

static void check_nothing_was_ready(const struct world *w, int64_t now_ms)
{
    for (int i = 0; i < w->count; i++) {
        const struct model_record *r = &w->at[i];

        CHECK_SAYS(r->is_deleted || now_ms < MAX(r->hidden_max_ms, r->due_ms + 2) ||
                       is_blocked(w, i, now_ms, false),
                   "record %d was ready, and the receive got nothing", i);
    }
}

static void check_received(struct world *w, const struct receive *got, int64_t now_ms)
{
    int previous[KEYS] = {-1, -1, -1, -1};

    for (int i = 0; i < got->c.count; i++) {
        int offset = (int)got->c.offsets[i];
        struct model_record *r = &w->at[offset];

        CHECK(offset < w->count && !r->is_deleted && now_ms >= MAX(r->hidden_min_ms, r->due_ms));
        CHECK_EQ(got->receipts[i].delivery_count, ++r->count);
        r->first_received_ms = r->count == 1 ? got->first_received_ms[i] : r->first_received_ms;
        CHECK_EQ(got->first_received_ms[i], r->first_received_ms);
        CHECK_SAYS(previous[r->key] >= 0 || !is_blocked(w, offset, now_ms, true),
                   "record %d is out of turn", offset);
        for (int at = previous[r->key] + 1; w->is_fifo && at < offset; at++) {
            CHECK_SAYS(w->at[at].key != r->key || w->at[at].is_deleted, "a run skips record %d",
                       at);
        }
        previous[r->key] = offset;
    }
}

static void receive_some(struct world *w, bool cuts)
{
    /* A receive can be repeated only while its records are hidden. */
    int32_t hide_ms = cuts ? LONG_MS : some_time_ms(w);
    struct bytes id =
        cuts || below(w, 3) == 0 ? arena_format(w->t.arena, "%d", w->attempts++) : BYTES_NULL;
    int records_max = 1 + below(w, 10), tries = 0;
    int64_t begun_ms;
    struct receive *got;

    do {
        CHECK(tries < TRIES);
        begun_ms = stage_now_ms(&w->t);
        got = receive_new(&w->t, records_max, hide_ms);
        got->c.call.receive.attempt_id = id;
    } while (!run_call(w, &got->c, cuts && tries == 0) && ++tries > 0);

    int64_t ended_ms = stage_now_ms(&w->t);

    CHECK(got->c.count <= records_max);
    if (got->c.count == 0 && !cuts) {
        check_nothing_was_ready(w, begun_ms);
    }
    check_received(w, got, ended_ms);
    for (int i = 0; i < got->c.count; i++) {
        w->at[got->c.offsets[i]].hidden_min_ms = begun_ms + hide_ms;
        w->at[got->c.offsets[i]].hidden_max_ms = ended_ms + hide_ms + 2;
    }
}

/* Returns a record that was received, preferably one that is not deleted, or NULL. */
static struct model_record *some_received(struct world *w)
{
    int first = below(w, RECORDS);
    bool may_be_deleted = below(w, 10) == 0;

    for (int i = 0; i < w->count; i++) {
        struct model_record *r = &w->at[(first + i) % w->count];

        if (r->count > 0 && (may_be_deleted || !r->is_deleted)) {
            return r;
        }
    }
    return NULL;
}

static void use_some(struct world *w, enum share_receipt_action action, bool cuts)
{
    struct model_record *r = some_received(w);
    int32_t hide_ms = cuts ? LONG_MS : some_time_ms(w);
    int64_t begun_ms = stage_now_ms(&w->t);
    struct stage_call *c;
    int tries = 0;

    if (r == NULL) {
        return;
    }
    bool is_outdated = r->count > 1 && below(w, 5) == 0;
    struct share_receipt receipt = {.offset = r - w->at, .delivery_count = r->count - is_outdated};

    do {
        CHECK(tries < TRIES);
        c = use_new(&w->t, receipt, action, hide_ms);
    } while (!run_call(w, c, cuts && tries == 0) && ++tries > 0);

    int64_t ended_ms = stage_now_ms(&w->t);
    enum share_receipt_result result = c->part.request.receipts[0].result;
    bool deletes = action == SHARE_RECEIPT_DELETE;

    if (r->is_deleted || result == SHARE_RECEIPT_GONE) {
        CHECK(result == SHARE_RECEIPT_GONE && (r->is_deleted || (deletes && tries > 0)));
        r->is_deleted = true;
    } else if (result == SHARE_RECEIPT_EXPIRED) {
        CHECK(w->is_fifo && (is_outdated || ended_ms >= r->hidden_min_ms));
    } else {
        CHECK_EQ(result, SHARE_RECEIPT_DONE);
        CHECK(!w->is_fifo ||
              (!is_outdated && (begun_ms < r->hidden_max_ms || (!deletes && hide_ms == 0))));
        r->is_deleted = deletes;
        r->hidden_min_ms = MAX(is_outdated ? r->hidden_min_ms : 0, begun_ms + hide_ms);
        r->hidden_max_ms = MAX(is_outdated ? r->hidden_max_ms : 0, ended_ms + hide_ms + 2);
    }
}

static void random_step(struct world *w)
{
    int choice = below(w, 100);
    bool cuts = w->t.count > 1 && below(w, 40) == 0;

    if (choice < 14) {
        produce(w);
    } else if (choice < 42) {
        receive_some(w, cuts);
    } else if (choice < 90) {
        use_some(w, choice < 74 ? SHARE_RECEIPT_DELETE : SHARE_RECEIPT_HIDE, cuts);
    } else if (choice < 98) {
        stage_run_ms(&w->t, below(w, 2500));
    } else if (below(w, 6) > 0) {
        crash_leader(&w->t);
    } else {
        purge(&w->t);
        for (int i = 0; i < w->count; i++) {
            w->at[i].is_deleted = true;
        }
    }
}

static int unfinished(const struct world *w)
{
    int count = 0;

    for (int i = 0; i < w->count; i++) {
        count += !w->at[i].is_deleted;
    }
    return count;
}

static void run_seed(struct world *w, uint64_t seed)
{
    w->random = sim_random_of(seed, 0);
    w->is_fifo = seed % 2 == 0;
    w->t.seed = seed;
    w->t.count = seed % 3 == 0 ? 3 : 1;
    w->t.settings = PAIRS("share.coordinator.state.topic.num.partitions", "1");
    stage_start(&w->t, QUEUE_TOPIC, w->is_fifo ? PAIRS(UNLIMITED, FIFO) : PAIRS(UNLIMITED));
    purge(&w->t);
    for (int step = 0; step < STEPS; step++) {
        random_step(w);
        check_invariants(&w->t);
    }
    stage_run_ms(&w->t, LONG_MS + 1000);
    CHECK_EQ(stage_describe(&w->t).lag, unfinished(w));
    for (int round = 0; round < 4 * RECORDS && unfinished(w) > 0; round++) {
        struct receive *got = receive(&w->t, 10, LONG_MS);

        check_received(w, got, stage_now_ms(&w->t));
        for (int i = 0; i < got->c.count; i++) {
            w->at[got->c.offsets[i]].is_deleted =
                erase(&w->t, got->receipts[i]) == SHARE_RECEIPT_DONE;
        }
    }
    CHECK_EQ(unfinished(w), 0);
    CHECK_EQ(stage_describe(&w->t).lag, 0);
    trio_free(&w->t);
}

TEST(share_receipts_agree_with_their_model_through_crashes_and_partitions)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct world *w = ARENA_NEW(arena, struct world);

        w->t.arena = arena;
        run_seed(w, seed);
        arena_reset(arena);
    }
}
