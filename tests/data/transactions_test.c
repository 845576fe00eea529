/* tests/data/transactions_test.c: what read_committed consumers receive, and when. */
#include "tests/data/rig.h"

#include "base/mem.h"
#include "broker/coordinators/transactions/marker_sender.h"
#include "broker/partition/marker.h"

/* Appends a batch as a coordinator or a transactional producer would, without syncing it. */
static void put(struct rig *rig, struct bytes batch)
{
    struct partition *p = rig_partition(rig, "t", 0);
    struct plog_appended at;

    CHECK_OK(replica_append(&p->replica, batch, &at));
    partition_appended(p, batch.len);
}

static void put_records(struct rig *rig, int64_t producer_id)
{
    put(rig, rig_batch(rig, (struct rig_batch){.producer_id = producer_id,
                                               .attributes = BATCH_TRANSACTIONAL}));
}

static void put_marker(struct rig *rig, int64_t producer_id, bool commit)
{
    struct batch_end_transaction end = {.commit = commit, .producer_id = producer_id};
    struct buf out;

    buf_init(&out, 1000);
    CHECK_OK(batch_end_transaction_build(&out, &end));
    put(rig, buf_view(&out));
    buf_deinit(&out);
}

static void sync_all(struct rig *rig)
{
    fake_plog_sync(rig_log(rig, "t", 0));
    rig_run(rig);
}

static struct served *fetch(struct rig *rig, int64_t offset, int8_t isolation, int32_t wait_ms)
{
    struct fetch_request *in = rig_fetch_of(rig, "t", 1, &offset);

    in->isolation_level = isolation;
    in->max_wait_ms = wait_ms;
    struct served *s = rig_fetch(rig, 0, 12, in);
    rig_run(rig);
    return s;
}

static int batches_of(struct rig *rig, struct served *s)
{
    struct bytes all = served_bytes(rig, s);
    struct batch b;
    int count = 0;

    while (batch_next(&all, &b) == OK) {
        count++;
    }
    return count;
}

static struct rig *rig_with_topic(struct arena *arena)
{
    struct rig *rig = rig_new(arena, 1);

    rig_topic(rig, "t", 1, NULL);
    return rig;
}

TEST(readers_of_committed_records_stop_at_the_oldest_open_transaction)
{
    struct rig *rig = rig_with_topic(arena);

    rig_fill(rig, "t", 0, 2);
    put_records(rig, 5); /* offset 2 */
    rig_fill(rig, "t", 0, 1);
    for (int8_t isolation = 0; isolation <= 1; isolation++) {
        struct served *s = fetch(rig, 0, isolation, 0);
        CHECK_EQ(served_fetched(s, 0)->high_watermark, 4);
        CHECK_EQ(served_fetched(s, 0)->last_stable_offset, 2);
        CHECK_EQ(batches_of(rig, s), isolation == 0 ? 4 : 2);
        served_end(s);
    }
    struct served *s = fetch(rig, 3, 1, 0); /* a later offset is valid but has no data */
    CHECK_EQ(served_fetched(s, 0)->error_code, KAFKA_NONE);
    CHECK_EQ(served_fetched(s, 0)->records.len, 0);
    served_end(s);
    rig_end(rig);
}

TEST(a_fetch_waits_for_the_marker_to_be_durable)
{
    struct rig *rig = rig_with_topic(arena);

    put_records(rig, 5);
    sync_all(rig);
    struct served *s = fetch(rig, 0, 1, 500);
    CHECK(!s->finished);
    rig_fill(rig, "t", 0, 1); /* an unrelated append */
    rig_run(rig);
    CHECK(!s->finished);
    put_marker(rig, 5, true);
    rig_run(rig);
    CHECK(!s->finished);
    sync_all(rig);
    CHECK(s->finished);
    CHECK_EQ(batches_of(rig, s), 3);
    CHECK_EQ(served_fetched(s, 0)->aborted_transactions.len, 0);
    served_end(s);
    rig_end(rig);
}

TEST(what_was_aborted_is_named_with_its_first_offset)
{
    struct rig *rig = rig_with_topic(arena);

    for (int64_t id = 5; id < 8; id++) {
        put_records(rig, id); /* offsets 0, 1 and 2 */
    }
    put_marker(rig, 6, false);
    put_marker(rig, 5, true);
    put_marker(rig, 7, false);
    put_records(rig, 6); /* offset 6 */
    put_marker(rig, 6, false);
    sync_all(rig);
    struct served *s = fetch(rig, 0, 1, 0);
    const struct fetch_response_partition *p = served_fetched(s, 0);
    CHECK_EQ(p->last_stable_offset, 8);
    CHECK_EQ(p->aborted_transactions.len, 3);
    CHECK_EQ(p->aborted_transactions.at[0].producer_id, 6);
    CHECK_EQ(p->aborted_transactions.at[0].first_offset, 1);
    CHECK_EQ(p->aborted_transactions.at[1].producer_id, 7);
    CHECK_EQ(p->aborted_transactions.at[1].first_offset, 2);
    CHECK_EQ(p->aborted_transactions.at[2].first_offset, 6);
    served_end(s);

    struct fetch_request *in = rig_fetch_of(rig, "t", 1, (int64_t[]){2});
    in->isolation_level = 1;
    in->max_bytes = 1; /* one batch */
    s = rig_fetch(rig, 0, 12, in);
    rig_run(rig);
    p = served_fetched(s, 0);
    CHECK_EQ(p->aborted_transactions.len, 2);
    served_end(s);
    s = fetch(rig, 0, 0, 0);
    CHECK_EQ(served_fetched(s, 0)->aborted_transactions.len, -1);
    served_end(s);
    rig_end(rig);
}

TEST(many_aborted_transactions_are_told_in_pieces)
{
    enum { COUNT = 1500 };
    struct rig *rig = rig_with_topic(arena);
    int64_t at = 0;
    int named = 0, rounds = 0;

    for (int i = 0; i < COUNT; i++) {
        put_records(rig, 5);
        put_marker(rig, 5, false);
    }
    sync_all(rig);
    while (at < 2 * COUNT) {
        struct served *s = fetch(rig, at, 1, 0);
        int batches = batches_of(rig, s);

        CHECK(batches > 0 && ++rounds < COUNT);
        at += batches; /* one record each */
        named += served_fetched(s, 0)->aborted_transactions.len;
        served_end(s);
    }
    CHECK(named >= COUNT && named <= COUNT + rounds);
    rig_end(rig);
}

/* Fills the log's list of aborted transactions directly. */
static struct transactions *filled(struct rig *rig)
{
    struct transactions *t = producers_transactions(plog_producers(rig_log(rig, "t", 0)));

    for (int64_t i = 0; i < TRANSACTIONS_REMEMBERED_MAX; i++) {
        const struct batch_header records = {.base_offset = 2 * i, .producer_id = 1};
        const struct batch_header marker = {.base_offset = 2 * i + 1, .producer_id = 1};

        CHECK(transactions_may_begin(t));
        CHECK_OK(transactions_add(t, &records));
        CHECK_OK(transactions_end(t, &marker, false));
        transactions_forget_ended(t, 2 * i + 2);
    }
    return t;
}

static struct served *produce_in_transaction(struct rig *rig)
{
    struct bytes b =
        rig_batch(rig, (struct rig_batch){.producer_id = 9, .attributes = BATCH_TRANSACTIONAL});
    struct produce_request *in = rig_produce_one(rig, "t", 0, -1, b);

    in->transactional_id = BYTES("open");
    struct served *s = rig_produce(rig, 0, 9, in);
    sync_all(rig);
    return s;
}

TEST(no_transaction_begins_that_could_not_be_remembered_as_aborted)
{
    struct rig *rig = rig_with_topic(arena);
    struct transactions *t = filled(rig);
    struct served *s = produce_in_transaction(rig);

    CHECK_EQ(served_produced(s)->error_code, KAFKA_POLICY_VIOLATION);
    CHECK(bytes_find(served_produced(s)->error_message, '.') > 0);
    CHECK_EQ(plog_end(rig_log(rig, "t", 0)), 0);
    served_end(s);
    /* Drops more than half of the aborted transactions. */
    transactions_start_moved(t, TRANSACTIONS_REMEMBERED_MAX + 2);
    s = produce_in_transaction(rig);
    CHECK_EQ(served_produced(s)->error_code, KAFKA_NONE);
    served_end(s);
    rig_end(rig);
}

TEST(a_batch_that_a_marker_overtook_is_to_come_again)
{
    struct rig *rig = rig_new(arena, 1);
    struct bytes b =
        rig_batch(rig, (struct rig_batch){.producer_id = 9, .attributes = BATCH_TRANSACTIONAL});
    struct produce_request *in = rig_produce_one(rig, "t", 0, -1, b);

    rig_topic(rig, "t", 1, NULL);
    put_marker(rig, 9, true); /* written after the partition was checked */
    sync_all(rig);
    int64_t end = plog_end(rig_log(rig, "t", 0));
    in->transactional_id = BYTES("open");
    struct served *s = rig_produce(rig, 0, 9, in);
    CHECK_EQ(served_produced(s)->error_code, KAFKA_NOT_ENOUGH_REPLICAS);
    CHECK_EQ(plog_end(rig_log(rig, "t", 0)), end);
    served_end(s);
    rig_end(rig);
}

TEST(offsets_are_listed_up_to_what_the_reader_may_see)
{
    struct rig *rig = rig_with_topic(arena);

    rig_fill(rig, "t", 0, 3);
    put_records(rig, 5);
    sync_all(rig);
    for (int8_t isolation = 0; isolation <= 1; isolation++) {
        struct list_offsets_request_partition partition = {
            .partition_index = 0, .current_leader_epoch = -1, .timestamp = -1};
        struct list_offsets_request_topic topic = {.name = BYTES("t"),
                                                   .partitions = {&partition, 1}};
        struct list_offsets_request in = {
            .replica_id = -1, .isolation_level = isolation, .topics = {&topic, 1}};
        struct served *s = rig_list_offsets(rig, 0, 7, &in);

        rig_run(rig);
        CHECK_EQ(s->out.list_offsets.topics.at[0].partitions.at[0].offset, isolation == 0 ? 4 : 3);
        served_end(s);
    }
    rig_end(rig);
}

/* ---- markers ---- */

static void marker_done(struct marker *m)
{
    *(bool *)m->context = true;
}

static struct marker marker_for(struct rig *rig, bool *done, int16_t epoch, int32_t coordinator)
{
    *done = false;
    return (struct marker){.op = {.topic_id = rig_topic_id(rig, "t"), .partition = 0},
                           .end = {.commit = true,
                                   .producer_id = 5,
                                   .producer_epoch = epoch,
                                   .coordinator_epoch = coordinator},
                           .done = marker_done,
                           .context = done};
}

TEST(a_marker_is_answered_when_it_is_durable_on_whatever_core)
{
    for (int core = 0; core < 2; core++) {
        struct rig *rig = rig_new(arena, 2);
        bool done;

        rig_topic(rig, "t", 1, NULL);
        put_records(rig, 5);
        struct marker m = marker_for(rig, &done, 0, 3);
        marker_submit(&rig->cores[core], &m);
        rig_run(rig);
        CHECK(!done);
        CHECK_EQ(partition_last_stable(rig_partition(rig, "t", 0)), 0);
        sync_all(rig);
        CHECK(done);
        CHECK_EQ(m.error, KAFKA_NONE);
        CHECK_EQ(partition_last_stable(rig_partition(rig, "t", 0)), 2);
        rig_end(rig);
    }
}

TEST(markers_of_older_epochs_and_coordinators_are_refused)
{
    static const struct {
        int16_t epoch;
        int32_t coordinator;
        enum kafka_error error;
    } rows[] = {{2, 7, KAFKA_NONE},
                {1, 7, KAFKA_INVALID_PRODUCER_EPOCH},
                {2, 6, KAFKA_TRANSACTION_COORDINATOR_FENCED},
                {2, 7, KAFKA_NONE}, /* sent again */
                {3, 8, KAFKA_NONE}};
    struct rig *rig = rig_with_topic(arena);

    put_records(rig, 5);
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        bool done;
        struct marker m = marker_for(rig, &done, rows[i].epoch, rows[i].coordinator);

        marker_submit(&rig->cores[0], &m);
        sync_all(rig);
        CHECK(done);
        CHECK_EQ(m.error, rows[i].error);
    }
    rig_end(rig);
}

/* The sender timed out and resent the marker, and the producer has begun its next transaction in the same epoch. */
TEST(a_marker_that_comes_late_ends_no_other_transaction)
{
    struct rig *rig = rig_with_topic(arena);
    bool done;

    put_records(rig, 5);
    sync_all(rig);
    struct marker late = marker_for(rig, &done, 0, 0);
    late.only_at = true;
    late.stand = (struct producer_fence){-1, -1};
    marker_submit(&rig->cores[0], &late);
    /* The rejection also reports the current state. */
    CHECK_EQ(late.error, KAFKA_CONCURRENT_TRANSACTIONS);

    struct marker again = late;
    marker_submit(&rig->cores[0], &again);
    sync_all(rig);
    CHECK_EQ(again.error, KAFKA_NONE);
    CHECK_EQ(partition_last_stable(rig_partition(rig, "t", 0)), 2);
    put_records(rig, 5);
    sync_all(rig);
    marker_submit(&rig->cores[0], &late);
    CHECK_EQ(late.error, KAFKA_CONCURRENT_TRANSACTIONS);
    sync_all(rig);
    CHECK_EQ(partition_last_stable(rig_partition(rig, "t", 0)), 2);
    rig_end(rig);
}

TEST(a_marker_that_is_lost_is_not_called_written)
{
    struct rig *rig = rig_with_topic(arena);
    bool done;

    put_records(rig, 5);
    sync_all(rig);
    struct marker m = marker_for(rig, &done, 0, 0);
    marker_submit(&rig->cores[0], &m);
    fake_plog_fail(rig_log(rig, "t", 0), ERR_IO);
    rig_run(rig);
    CHECK(done);
    CHECK_EQ(m.error, KAFKA_STORAGE_ERROR);
    CHECK_EQ(partition_last_stable(rig_partition(rig, "t", 0)), 0);
    marker_submit(&rig->cores[0], &m); /* the log rejects appends now */
    rig_run(rig);
    CHECK_EQ(m.error, KAFKA_STORAGE_ERROR);
    m = marker_for(rig, &done, 0, 0);
    rig_topic_remove(rig, "t");
    marker_submit(&rig->cores[0], &m);
    rig_run(rig);
    CHECK(done && m.error == KAFKA_NOT_LEADER_OR_FOLLOWER);
    rig_end(rig);
}

/* ---- all partitions of a transaction ---- */

struct ended {
    int count;
};

static void ended(void *context, struct txn_marking *m)
{
    (void)m;
    ((struct ended *)context)->count++;
}

static const int32_t first_three[] = {0, 1, 2};

static struct txn_marking decision(const struct txn_topic *topics, int32_t count)
{
    return (struct txn_marking){.transactional_id = BYTES("id"),
                                .producer_id = 5,
                                .producer_epoch = 1,
                                .commit = true,
                                .topics = topics,
                                .topic_count = count};
}

static void sync_three(struct rig *rig)
{
    for (int i = 0; i < 3; i++) {
        fake_plog_sync(rig_log(rig, "t", i));
    }
    rig_run(rig);
}

TEST(a_transaction_has_ended_when_every_partition_has_its_marker)
{
    static const struct txn_topic topics[] = {{BYTES("t"), first_three, 3},
                                              {BYTES("gone"), first_three, 3}};
    struct rig *rig = rig_new(arena, 2);
    struct txn_marking m = decision(topics, 2);
    struct ended e = {0};
    const struct marker_sender_order order = {4, ended, &e};

    rig_topic(rig, "t", 3, NULL);
    rig_log(rig, "t", 1)->full = true; /* the log rejects appends now */
    CHECK(marker_sender_start(&rig->cores[0], &m, &order));
    rig_wait(rig, 1000);
    sync_three(rig);
    rig_wait(rig, 1000 * 1000);
    CHECK_EQ(e.count, 0);
    CHECK_EQ(plog_end(rig_log(rig, "t", 0)), 1);
    CHECK_EQ(plog_end(rig_log(rig, "t", 1)), 0);
    rig_log(rig, "t", 1)->full = false;
    rig_wait(rig, 100 * 1000);
    CHECK_EQ(e.count, 0);
    sync_three(rig);
    rig_wait(rig, 1000);
    CHECK_EQ(e.count, 1);
    for (int i = 0; i < 3; i++) {
        CHECK_EQ(plog_end(rig_log(rig, "t", i)), 1); /* no marker is written twice */
    }
    CHECK_EQ(rig->cores[0].markings.len, 0);
    rig_end(rig);
}

TEST(a_coordinator_that_is_gone_hears_of_no_marker)
{
    static const struct txn_topic topics[] = {{BYTES("t"), first_three, 3}};

    for (int when = 0; when < 3; when++) {
        struct rig *rig = rig_new(arena, 2);
        struct txn_marking m =
            decision(topics, when < 2 ? 1 : 0); /* case 2: finished, but not yet reported */
        struct ended e = {0};
        const struct marker_sender_order order = {4, ended, &e};

        rig_topic(rig, "t", 3, NULL);
        CHECK(marker_sender_start(&rig->cores[0], &m, &order));
        if (when == 1) {
            rig_wait(rig, 1000);
        }
        marker_sender_forget(&m);
        rig_run(rig);
        sync_three(rig);
        rig_wait(rig, 1000 * 1000);
        CHECK_EQ(e.count, 0);
        CHECK_EQ(rig->cores[0].markings.len, 0);
        rig_end(rig);
    }
}

TEST(a_coordinator_that_was_replaced_ends_nothing)
{
    static const struct txn_topic topics[] = {{BYTES("t"), first_three, 1}};
    struct rig *rig = rig_with_topic(arena);
    struct txn_marking m = decision(topics, 1);
    struct ended e = {0};
    const struct marker_sender_order order = {4, ended, &e};
    bool done;
    struct marker newer = marker_for(rig, &done, 1, 5);

    marker_submit(&rig->cores[0], &newer);
    sync_all(rig);
    CHECK(marker_sender_start(&rig->cores[0], &m, &order));
    rig_wait(rig, 10 * 1000 * 1000);
    CHECK_EQ(e.count, 0);
    CHECK_EQ(plog_end(rig_log(rig, "t", 0)), 1);
    marker_sender_forget(&m);
    CHECK_EQ(rig->cores[0].markings.len, 0);
    rig_end(rig);
}

/* The marker has epoch 1. It ends a transaction of epoch 0, leaves one of epoch 1 open, and is rejected in epoch 2. */
TEST(a_marker_with_a_new_epoch_ends_only_its_own_transaction)
{
    static const struct txn_topic topics[] = {{BYTES("t"), first_three, 1}};

    for (int16_t epoch = 0; epoch <= 2; epoch++) {
        struct rig *rig = rig_with_topic(arena);
        struct txn_marking m = decision(topics, 1);
        struct ended e = {0};
        const struct marker_sender_order order = {4, ended, &e};

        put(rig, rig_batch(rig, (struct rig_batch){.producer_id = 5,
                                                   .producer_epoch = epoch,
                                                   .attributes = BATCH_TRANSACTIONAL}));
        m.bumped = true;
        CHECK(marker_sender_start(&rig->cores[0], &m, &order));
        sync_all(rig);
        rig_wait(rig, 1000 * 1000);
        CHECK_EQ(e.count, epoch < 2 ? 1 : 0);
        CHECK_EQ(m.next_is_open, epoch == 1);
        CHECK_EQ(plog_end(rig_log(rig, "t", 0)), epoch == 0 ? 2 : 1);
        marker_sender_forget(&m);
        rig_end(rig);
    }
}
