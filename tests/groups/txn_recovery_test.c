/* tests/groups/txn_recovery_test.c: the transaction coordinator between two transactions: waiting for markers, recovery from a
 * timeout, and the last epoch of a producer id. */
#include "broker/image/image_edit.h"
#include "tests/groups/txn_rig.h"

enum { TIMED_OUT_MS = 61 * 1000 };

/* A producer in this epoch with an open transaction. */
static struct txn_given open_in(struct txn_rig *r, int16_t epoch)
{
    struct txn_given p = txn_init(r, "id");
    struct txn *one = txn_find(r->txns, BYTES("id"));

    one->value.producer_epoch = p.epoch = epoch; /* the next record stores this epoch */
    CHECK_EQ(txn_add(r, "id", p, "t", 2), KAFKA_NONE);
    return p;
}

static void check_commits(struct txn_rig *r, struct txn_given p)
{
    CHECK_EQ(p.error, KAFKA_NONE);
    CHECK(p.epoch >= 0 && p.epoch <= TXN_EPOCH_LAST);
    CHECK_EQ(txn_add(r, "id", p, "t", 1), KAFKA_NONE);
    struct txn_given before = p;
    CHECK_EQ(txn_finish(r, "id", &p, true), KAFKA_NONE);
    CHECK_EQ(r->marker_sender_count, 1);
    CHECK(r->markings[0]->commit);
    CHECK_EQ(r->markings[0]->producer_id, before.id);
    CHECK_EQ(r->markings[0]->producer_epoch, before.epoch + (r->end_version >= 5 ? 1 : 0));
    txn_marked(r);
}

static const int16_t epochs[] = {0, TXN_EPOCH_LAST - 1, TXN_EPOCH_LAST};

TEST(the_next_transaction_waits_for_the_markers_and_shares_a_batch_with_the_complete_record)
{
    for (size_t i = 0; i < COUNT_OF(epochs); i++) {
        struct txn_rig *r = txn_rig_new(arena);
        struct txn_given p = open_in(r, epochs[i]);

        CHECK_EQ(txn_finish(r, "id", &p, true), KAFKA_NONE);
        int32_t batches = r->host->batch_count;
        struct fake_call *first = txn_add_call(r, "id", p, 0),
                         *second = txn_add_call(r, "id", p, 1);
        fake_wait(r->host, TXN_WAIT_MS / 2);
        CHECK(!fake_answered(first) && !fake_answered(second));
        r->host->slow = true;
        txn_marked(r);
        CHECK(!fake_answered(first)); /* not durable yet */
        fake_sync(r->host);
        CHECK_EQ(txn_add_error(first), KAFKA_NONE);
        CHECK_EQ(txn_add_error(second), KAFKA_NONE);
        CHECK_EQ(r->host->batch_count, batches + 1);
        r->host->slow = false;
        fake_restart(r->host);
        CHECK_EQ(txn_verify(r, "id", p, "t", 0), KAFKA_NONE);
        CHECK_EQ(txn_verify(r, "id", p, "t", 1), KAFKA_NONE);
        CHECK_EQ(txn_verify(r, "id", p, "t", 2), KAFKA_TRANSACTION_ABORTABLE);
        txn_rig_end(r);
    }
}

TEST(waiting_for_markers_is_bounded_and_ends_with_the_coordinator)
{
    struct txn_rig *r = txn_rig_new(arena);
    struct txn_given p = open_in(r, 0);
    struct fake_call *last = NULL;

    CHECK_EQ(txn_finish(r, "id", &p, true), KAFKA_NONE);
    for (int i = 0; i < TXN_WAITING_MAX; i++) {
        last = txn_add_call(r, "id", p, 0);
    }
    CHECK_EQ(txn_add_error(txn_add_call(r, "id", p, 0)), KAFKA_CONCURRENT_TRANSACTIONS);
    CHECK(!fake_answered(last));
    fake_wait(r->host, TXN_WAIT_MS + 1);
    CHECK_EQ(txn_add_error(last), KAFKA_CONCURRENT_TRANSACTIONS);
    last = txn_add_call(r, "id", p, 0);
    fake_restart(r->host);
    CHECK_EQ(last->refused, KAFKA_NOT_COORDINATOR);
    txn_marked(r);
    check_commits(r, p);
    txn_rig_end(r);
}

TEST(the_next_producer_id_is_known_before_the_markers_are_written)
{
    struct txn_rig *r = txn_rig_new(arena);
    struct txn_given p = open_in(r, TXN_EPOCH_LAST);

    CHECK_EQ(txn_finish(r, "id", &p, true), KAFKA_NONE);
    CHECK_EQ(p.epoch, 0);
    for (int restart = 0; restart <= 1; restart++) {
        CHECK_EQ(txn_add(r, "id", p, "t", 1), KAFKA_CONCURRENT_TRANSACTIONS);
        CHECK_EQ(txn_verify(r, "id", p, "t", 1), KAFKA_CONCURRENT_TRANSACTIONS);
        CHECK_EQ(txn_finish(r, "id", &p, false), KAFKA_CONCURRENT_TRANSACTIONS);
        CHECK_EQ(txn_init_again(r, "id", p).error, KAFKA_CONCURRENT_TRANSACTIONS);
        fake_restart(r->host);
    }
    txn_marked(r);
    check_commits(r, p);
    txn_rig_end(r);
}

TEST(a_producer_recovers_from_a_timeout_by_an_abort)
{
    for (size_t i = 0; i < 2 * COUNT_OF(epochs); i++) {
        struct txn_rig *r = txn_rig_new(arena);
        struct txn_given p = open_in(r, epochs[i / 2]), old = p;

        fake_wait(r->host, TIMED_OUT_MS);
        CHECK_EQ(r->markings[0]->producer_epoch, old.epoch + 1);
        CHECK_EQ(txn_finish(r, "id", &p, false), KAFKA_CONCURRENT_TRANSACTIONS);
        txn_marked(r);
        if (i % 2 == 1) {
            fake_restart(r->host);
        }
        CHECK_EQ(txn_add(r, "id", p, "t", 2), KAFKA_PRODUCER_FENCED);
        CHECK_EQ(txn_finish(r, "id", &p, true), KAFKA_INVALID_TXN_STATE);
        CHECK_EQ(txn_finish(r, "id", &p, false), KAFKA_NONE);
        CHECK_EQ(p.id != old.id, old.epoch == TXN_EPOCH_LAST);
        fake_restart(r->host);
        CHECK_EQ(txn_finish(r, "id", &old, false), KAFKA_NONE); /* the response was lost */
        CHECK(old.id == p.id && old.epoch == p.epoch);
        check_commits(r, p);
        txn_rig_end(r);
    }
}

/* Runs with and without an earlier timeout. Without the timeout, InitProducerId itself aborts the transaction. */
TEST(a_producer_recovers_with_its_old_epoch)
{
    for (size_t i = 0; i < 4 * COUNT_OF(epochs); i++) {
        struct txn_rig *r = txn_rig_new(arena);

        r->end_version = i % 2 == 0 ? 4 : 5;
        struct txn_given old = open_in(r, epochs[i / 4]);
        fake_wait(r->host, i % 4 < 2 ? TIMED_OUT_MS : 0);
        CHECK_EQ(txn_init_again(r, "id", old).error, KAFKA_CONCURRENT_TRANSACTIONS);
        txn_marked(r);
        fake_restart(r->host);
        struct txn_given p = txn_init_again(r, "id", old), again = txn_init_again(r, "id", old);
        CHECK_EQ(p.epoch, old.epoch == TXN_EPOCH_LAST ? 0 : old.epoch + 1);
        CHECK(again.id == p.id && again.epoch == p.epoch);
        check_commits(r, p);
        txn_rig_end(r);
    }
}

TEST(a_producer_that_another_one_fenced_never_recovers)
{
    for (size_t i = 0; i < 2 * COUNT_OF(epochs); i++) {
        struct txn_rig *r = txn_rig_new(arena);
        struct txn_given old = open_in(r, epochs[i / 2]);

        if (i % 2 == 0) {
            fake_wait(r->host, TIMED_OUT_MS);
            txn_marked(r);
        } else {
            CHECK_EQ(txn_init(r, "id").error, KAFKA_CONCURRENT_TRANSACTIONS);
            txn_marked(r);
            fake_restart(r->host);
            CHECK_EQ(txn_finish(r, "id", &old, false), KAFKA_PRODUCER_FENCED);
            CHECK_EQ(txn_init_again(r, "id", old).error, KAFKA_PRODUCER_FENCED);
        }
        struct txn_given p = txn_init(r, "id");
        CHECK(txn_finish(r, "id", &old, false) != KAFKA_NONE);
        CHECK_EQ(txn_init_again(r, "id", old).error, KAFKA_PRODUCER_FENCED);
        check_commits(r, p);
        txn_rig_end(r);
    }
}

TEST(a_late_recovery_leaves_the_open_transaction_alone_at_the_next_coordinator)
{
    struct txn_rig *r = txn_rig_new(arena);
    struct txn_given first = txn_init(r, "id"), second = txn_init_again(r, "id", first);
    struct txn_given p = txn_init_again(r, "id", second);

    CHECK_EQ(txn_add(r, "id", p, "t", 0), KAFKA_NONE);
    fake_restart(r->host);
    CHECK_EQ(txn_init_again(r, "id", second).error, KAFKA_PRODUCER_FENCED);
    CHECK_EQ(txn_init_again(r, "id", first).error, KAFKA_PRODUCER_FENCED);
    check_commits(r, p);
    txn_rig_end(r);
}

/* Earlier builds gave TXN_EPOCH_MAX to a producer, and its commit overflowed. */
TEST(a_transaction_that_an_earlier_build_left_in_the_highest_epoch_gets_valid_markers)
{
    for (int overflowed = 0; overflowed <= 1; overflowed++) {
        struct txn_rig *r = txn_rig_new(arena);
        struct txn_given p = open_in(r, TXN_EPOCH_MAX);

        CHECK_EQ(txn_finish(r, "id", &p, true), KAFKA_NONE);
        if (overflowed == 1) {
            coordinator_begin(&r->txns->base);
            struct transaction_log_value v = txn_value(r->txns, txn_find(r->txns, BYTES("id")));
            v.producer_epoch = INT16_MIN;
            CHECK(txns_put(r->txns, BYTES("id"), &v) != NULL);
            coordinator_end(&r->txns->base);
            fake_sync(r->host);
            fake_restart(r->host);
        }
        CHECK_EQ(r->markings[0]->producer_epoch, TXN_EPOCH_MAX);
        txn_marked(r);
        check_commits(r, p);
        txn_rig_end(r);
    }
}

/* The markers of a commit in partition 2 are written, and nothing becomes durable from now on. */
static struct txn_given marked_at(struct txn_rig *r, enum feature_level level, int16_t epoch)
{
    const struct image *old = r->host->image;
    struct image_edit *e;

    CHECK_OK(image_edit_new(old, &e));
    image_edit_feature_level(e, (int16_t)level);
    CHECK_OK(image_edit_finish(e, ++r->host->image_version, &r->host->image));
    image_unref(old);
    r->add = txn_add_for_batch;
    struct txn_given p = open_in(r, epoch);
    CHECK_EQ(txn_finish(r, "id", &p, true), KAFKA_NONE);
    r->host->slow = true;
    txn_marked(r);
    return p;
}

TEST(a_first_batch_waits_for_the_log_unless_the_previous_transaction_covers_it)
{
    static const struct {
        txn_operation *add;
        enum feature_level level;
        int32_t partition, pause_ms;
        int16_t epoch, version;
        bool early;
    } rows[] = {
        {txn_add_for_batch, FEATURE_LEVEL_1, 2, 0, 0, 5, true},
        {txn_add_partitions, FEATURE_LEVEL_1, 2, 0, 0, 5, false},
        {txn_add_for_batch, FEATURE_LEVEL_0, 2, 0, 0, 5, false},
        {txn_add_for_batch, FEATURE_LEVEL_1, 1, 0, 0, 5, false},
        {txn_add_for_batch, FEATURE_LEVEL_1, 2, TXN_LINGER_MS + 1, 0, 5, false},
        {txn_add_for_batch, FEATURE_LEVEL_1, 2, 0, TXN_EPOCH_LAST, 5, false},
        {txn_add_for_batch, FEATURE_LEVEL_1, 2, 0, 0, 4, false},
    };

    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        struct txn_rig *r = txn_rig_new(arena);

        r->end_version = rows[i].version;
        struct txn_given p = marked_at(r, rows[i].level, rows[i].epoch);
        r->add = rows[i].add;
        fake_wait(r->host, rows[i].pause_ms);
        struct fake_call *c = txn_add_call(r, "id", p, rows[i].partition);
        CHECK_EQ(fake_answered(c), rows[i].early);
        CHECK_EQ(fake_answered(txn_add_call(r, "id", p, rows[i].partition)), rows[i].early);
        CHECK(!fake_answered(txn_add_call(r, "id", p, 3)));
        fake_sync(r->host);
        CHECK_EQ(txn_add_error(c), KAFKA_NONE);
        txn_rig_end(r);
    }
}

TEST(a_transaction_whose_records_were_lost_is_adopted_if_a_partition_has_it)
{
    for (int open = 0; open <= 1; open++) {
        struct txn_rig *r = txn_rig_new(arena);
        struct txn_given p = marked_at(r, FEATURE_LEVEL_1, 0);

        CHECK_EQ(txn_add_error(txn_add_call(r, "id", p, 2)), KAFKA_NONE);
        fake_restart(r->host);
        r->host->slow = false;
        CHECK(r->marker_sender_count == 1 && r->markings[0]->bumped);
        r->markings[0]->next_is_open = open == 1;
        txn_marked(r);
        fake_wait(r->host, TXN_LINGER_MS + 1);
        fake_restart(r->host);
        CHECK_EQ(txn_state_of(r, "id"), open == 1 ? TXN_ONGOING : TXN_COMPLETE_COMMIT);
        fake_wait(r->host, TIMED_OUT_MS);
        CHECK_EQ(r->marker_sender_count, open);
        CHECK(open == 0 ||
              (!r->markings[0]->commit && r->markings[0]->topics[0].partitions[0] == 2));
        txn_rig_end(r);
    }
}
