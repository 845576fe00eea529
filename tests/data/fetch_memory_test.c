/* tests/data/fetch_memory_test.c: the records in unsent responses are limited, and every consumer still makes progress. */
#include "tests/data/rig.h"

enum { MIB = 1 << 20, LIMIT_BYTES = 4 * MIB, BATCHES = 12, CLIENTS = 40 };

/* The partitions of "t" are on different cores. Each has BATCHES batches, of which 5 fit in 1 MiB. */
static struct rig *rig_with_backlog(struct arena *arena)
{
    struct rig *rig = rig_new(arena, 2);
    struct bytes batch = rig_batch(rig, (struct rig_batch){.value_bytes = 200000});

    rig_topic(rig, "t", 2, NULL);
    for (int i = 0; i < 2 * BATCHES; i++) {
        served_end(rig_produce(rig, i % 2, 9,
                               rig_produce_one(rig, "t", i % 2, 0, arena_copy(arena, batch))));
        fake_plog_sync(rig_log(rig, "t", i % 2));
    }
    rig->cores[0].fetch_memory.limit_bytes = LIMIT_BYTES;
    return rig;
}

static struct served *fetch_from(struct rig *rig, int64_t offset)
{
    struct fetch_request *in = rig_fetch_of(rig, "t", 2, (int64_t[]){offset, offset});

    in->max_bytes = 50 * MIB;
    for (int i = 0; i < 2; i++) {
        in->topics.at[0].partitions.at[i].partition_max_bytes = 50 * MIB;
    }

    struct served *s = rig_fetch(rig, 0, 12, in);

    rig_run(rig);
    return s;
}

static size_t batches_in(struct rig *rig, const struct served *s)
{
    return (served_fetched(s, 0)->records.len + served_fetched(s, 1)->records.len) /
           rig_log(rig, "t", 0)->batches[0].len;
}

static void end_all(struct rig *rig, struct served **s, int count)
{
    for (int i = 0; i < count; i++) {
        CHECK(s[i]->finished);
        CHECK(batches_in(rig, s[i]) > 0);
        served_end(s[i]);
        rig_run(rig);
        CHECK(rig->cores[0].fetch_memory.lent_bytes <= 2 * LIMIT_BYTES + FETCH_ALLOWANCE_BYTES);
    }
}

TEST(a_large_unsent_response_leaves_the_others_their_allowance)
{
    struct rig *rig = rig_with_backlog(arena);
    struct served *s[3];

    for (int i = 0; i < 3; i++) {
        s[i] = fetch_from(rig, 0);
        CHECK_EQ(batches_in(rig, s[i]), i == 0 ? 20 : 5);
    }
    end_all(rig, s, 3);
    rig_end(rig);
}

TEST(unsent_responses_stay_within_the_limit_and_fetches_are_served_in_order)
{
    for (int is_cold = 0; is_cold < 2; is_cold++) {
        struct rig *rig = rig_with_backlog(arena);
        struct served *s[CLIENTS];

        rig_log(rig, "t", 0)->cold = is_cold;
        for (int i = 0; i < CLIENTS; i++) {
            s[i] = fetch_from(rig, 0);
        }
        rig_log(rig, "t", 0)->cold = false;
        fake_plog_answer(rig_log(rig, "t", 0));
        rig_run(rig);
        CHECK(rig->cores[0].fetch_memory.lent_bytes <= 2 * LIMIT_BYTES + FETCH_ALLOWANCE_BYTES);
        CHECK(!s[CLIENTS - 1]->finished);
        end_all(rig, s, CLIENTS);
        rig_end(rig);
    }
}

TEST(without_memory_a_fetch_reports_errors_at_once_and_ends_empty_after_a_second)
{
    struct rig *rig = rig_with_backlog(arena);

    rig->cores[0].fetch_memory.lent_bytes = 2 * LIMIT_BYTES;

    struct served *wrong = fetch_from(rig, BATCHES + 1), *idle = fetch_from(rig, BATCHES);
    struct served *queued = fetch_from(rig, 0);

    CHECK_EQ(served_fetched(wrong, 0)->error_code, KAFKA_OFFSET_OUT_OF_RANGE);
    CHECK_EQ(rig->cores[0].fetch_memory.queue.len, 1);
    rig_wait(rig, FETCH_MEMORY_WAIT_US * 3 / 4);
    CHECK(idle->finished && !queued->finished);
    CHECK_EQ(idle->rq.fetch_queued_us, 0);
    rig_wait(rig, FETCH_MEMORY_WAIT_US / 2);
    CHECK_EQ(served_fetched(queued, 0)->error_code, KAFKA_NONE);
    CHECK_EQ(served_fetched(queued, 0)->high_watermark, BATCHES);
    CHECK_EQ(batches_in(rig, queued), 0);
    CHECK(queued->rq.fetch_queued_us > 0);
    served_end(wrong);
    served_end(idle);
    served_end(queued);
    fetch_memory_return(&rig->cores[0], 2 * LIMIT_BYTES);
    rig_end(rig);
}

static struct served *express_fetch(struct rig *rig)
{
    rig->drains_quickly = true;
    struct served *s = fetch_from(rig, 0);
    rig->drains_quickly = false;
    return s;
}

TEST(fast_connections_pass_the_queue_within_the_same_bound)
{
    struct rig *rig = rig_with_backlog(arena);
    struct served *slow[CLIENTS], *fast[CLIENTS];

    for (int i = 0; i < CLIENTS; i++) {
        slow[i] = fetch_from(rig, 0);
    }
    size_t queued = rig->cores[0].fetch_memory.queue.len;
    for (int i = 0; i < CLIENTS; i++) {
        fast[i] = express_fetch(rig);
    }
    CHECK(queued > 0 && !fast[2]->finished);
    end_all(rig, fast, CLIENTS);
    CHECK_EQ(rig->cores[0].fetch_memory.queue.len, queued);
    CHECK_EQ(rig->cores[0].fetch_memory.express_bytes, 0);
    end_all(rig, slow, CLIENTS);
    rig_end(rig);
}

TEST(an_error_in_one_partition_does_not_keep_the_others_out_of_the_queue)
{
    struct rig *rig = rig_with_backlog(arena);

    rig->cores[0].fetch_memory.lent_bytes = 2 * LIMIT_BYTES;

    struct served *s =
        rig_fetch(rig, 0, 12, rig_fetch_of(rig, "t", 2, (int64_t[]){BATCHES + 1, 0}));

    rig_run(rig);
    CHECK(!s->finished);
    fetch_memory_return(&rig->cores[0], 2 * LIMIT_BYTES);
    rig_run(rig);
    CHECK_EQ(served_fetched(s, 0)->error_code, KAFKA_OFFSET_OUT_OF_RANGE);
    CHECK(served_fetched(s, 1)->records.len > 0);
    served_end(s);
    rig_end(rig);
}

TEST(slow_reads_stop_other_fetches_only_at_the_memory_limit)
{
    struct rig *rig = rig_new(arena, 1);
    struct core *c = &rig->cores[0];
    struct fetch_claim claim = {0};

    c->fetch_memory.limit_bytes = LIMIT_BYTES;
    c->fetch_memory.share_bytes = 4 * LIMIT_BYTES;
    fetch_memory_reserve(c, 4 * LIMIT_BYTES);
    CHECK(fetch_memory_take(c, &claim));
    fetch_memory_release(c, &claim);
    fetch_memory_reserve(c, 2 * LIMIT_BYTES);
    CHECK(!fetch_memory_take(c, &claim));
    CHECK(!fetch_memory_is_exhausted(c)); /* closing connections would free nothing */
    fetch_memory_unreserve(c, 6 * LIMIT_BYTES);
    rig_end(rig);
}

static void resumed(struct fetch_claim *claim)
{
    CHECK(claim->has_allowance && claim->since_us == 0);
}

TEST(a_client_that_asks_again_keeps_its_place_in_the_queue)
{
    struct rig *rig = rig_new(arena, 1);
    struct core *c = &rig->cores[0];
    struct fetch_claim claims[] = {{0}, {.since_us = 5}, {.since_us = 9}, {.since_us = 7}};
    struct fetch_claim newcomer = {0};
    const int order[] = {1, 3, 2, 0};

    c->fetch_memory.limit_bytes = LIMIT_BYTES;
    c->fetch_memory.lent_bytes = LIMIT_BYTES + 2 * MIB;
    for (int i = 0; i < 4; i++) {
        fetch_memory_wait(c, &claims[i], resumed);
    }
    fetch_memory_return(c, 1);
    for (int i = 0; i < 4; i++) {
        CHECK(!fetch_memory_take(c, &newcomer));
        rig_run(rig);
        CHECK(claims[order[i]].has_allowance);
        CHECK_EQ(c->fetch_memory.allowance_count, 1);
        fetch_memory_release(c, &claims[order[i]]);
    }
    fetch_memory_return(c, c->fetch_memory.lent_bytes);
    rig_end(rig);
}

TEST(a_node_stops_while_fetches_wait_for_memory)
{
    struct rig *rig = rig_with_backlog(arena);
    struct served *s[CLIENTS];

    for (int i = 0; i < CLIENTS; i++) {
        s[i] = fetch_from(rig, 0);
    }
    rig_stop(rig);
    for (int i = 0; i < CLIENTS; i++) {
        served_drop(s[i]);
    }
    CHECK(list_empty(&rig->cores[0].fetch_memory.queue));
    rig_end(rig);
}

TEST(batches_far_larger_than_an_allowance_exceed_the_limit_by_one_batch_at_most)
{
    enum { BATCH_BYTES = 3 * MIB, READERS = 8 };
    struct rig *rig = rig_new(arena, 2);
    struct bytes batch = rig_batch(rig, (struct rig_batch){.value_bytes = BATCH_BYTES});
    const struct fetch_memory *m = &rig->cores[0].fetch_memory;
    struct served *s[READERS];

    rig_topic(rig, "t", 2, &(struct rig_topic_options){.max_message_bytes = 2 * BATCH_BYTES});
    served_end(rig_produce(rig, 0, 9, rig_produce_one(rig, "t", 0, 0, batch)));
    fake_plog_sync(rig_log(rig, "t", 0));
    rig->cores[0].fetch_memory.limit_bytes = LIMIT_BYTES;
    rig_log(rig, "t", 0)->cold = true;
    for (int i = 0; i < READERS; i++) {
        s[i] = rig_fetch(rig, 0, 12, rig_fetch_of(rig, "t", 1, (int64_t[]){0}));
        rig_run(rig);
    }
    for (int left = READERS; left > 0; left--) {
        int i = 0;

        fake_plog_answer(rig_log(rig, "t", 0));
        rig_run(rig);
        CHECK(m->lent_bytes <= 2 * (size_t)LIMIT_BYTES + batch.len);
        while (i < left - 1 && !s[i]->finished) {
            i++;
        }
        CHECK(s[i]->finished);
        CHECK_EQ(served_fetched(s[i], 0)->records.len, batch.len);
        served_end(s[i]);
        s[i] = s[left - 1];
        rig_run(rig);
    }
    rig_end(rig);
}

TEST(a_raised_limit_wakes_the_queue)
{
    struct rig *rig = rig_with_backlog(arena);

    fetch_memory_lend(&rig->cores[0], 2 * LIMIT_BYTES);

    struct served *s = fetch_from(rig, 0);

    CHECK(!s->finished);
    fetch_memory_limit_set(&rig->cores[0], 4 * LIMIT_BYTES);
    rig_run(rig);
    CHECK(s->finished && batches_in(rig, s) > 0);
    served_end(s);
    fetch_memory_return(&rig->cores[0], 2 * LIMIT_BYTES);
    rig_end(rig);
}
