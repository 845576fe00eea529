/* tests/groups/txn_test.c: the transaction coordinator: epochs, partitions, decisions, and what a restart brings back. */
#include "tests/groups/txn_rig.h"

static const struct txn_given nobody = {KAFKA_NONE, -1, -1};

TEST(a_transaction_is_answered_when_it_is_decided_and_ends_when_all_partitions_know)
{
    struct txn_rig *r = txn_rig_new(arena);
    struct txn_given p = txn_init(r, "id");

    CHECK_EQ(p.error, KAFKA_NONE);
    CHECK_EQ(p.epoch, 0);
    CHECK_EQ(txn_state_of(r, "id"), TXN_EMPTY);
    CHECK_EQ(txn_add(r, "id", p, "t", 2), KAFKA_NONE);
    CHECK_EQ(txn_add(r, "id", p, "t", 0), KAFKA_NONE);
    CHECK_EQ(txn_add(r, "id", p, "__consumer_offsets", 7), KAFKA_NONE);
    CHECK_EQ(txn_state_of(r, "id"), TXN_ONGOING);
    CHECK_EQ(r->marker_sender_count, 0);

    CHECK_EQ(txn_finish(r, "id", &p, true), KAFKA_NONE);
    CHECK_EQ(p.epoch, 1);
    CHECK_EQ(r->marker_sender_count, 1);
    const struct txn_marking *m = r->markings[0];
    CHECK(m->commit);
    CHECK_EQ(m->producer_id, p.id);
    CHECK_EQ(m->producer_epoch, 1);
    CHECK_EQ(m->topic_count, 2);
    CHECK_BYTES_EQ(m->topics[0].name, BYTES("t"));
    CHECK_EQ(m->topics[0].count, 2);
    CHECK_EQ(m->topics[0].partitions[0], 0);
    CHECK_EQ(m->topics[0].partitions[1], 2);
    CHECK_EQ(m->topics[1].partitions[0], 7);
    CHECK_EQ(txn_add(r, "id", p, "t", 1), KAFKA_CONCURRENT_TRANSACTIONS);
    CHECK_EQ(txn_init(r, "id").error, KAFKA_CONCURRENT_TRANSACTIONS);
    txn_marked(r);
    CHECK_EQ(txn_state_of(r, "id"), TXN_COMPLETE_COMMIT);
    CHECK_EQ(txn_add(r, "id", p, "t", 1), KAFKA_NONE);
    CHECK_EQ(txn_find(r->txns, BYTES("id"))->topic_count, 1);
    txn_rig_end(r);
}

TEST(nobody_hears_of_a_decision_before_it_is_durable)
{
    struct txn_rig *r = txn_rig_new(arena);
    struct txn_given p = txn_init(r, "id");
    struct end_txn_request in = {.transactional_id = BYTES("id"), .producer_id = p.id};

    CHECK_EQ(txn_add(r, "id", p, "t", 2), KAFKA_NONE);
    r->host->slow = true;
    r->operation = txn_end;
    struct fake_call *c =
        fake_run(r->host, &(struct fake_request){.request = &end_txn_request_message,
                                                 .response = &end_txn_response_message,
                                                 .version = 5,
                                                 .in = &in});
    CHECK(!fake_answered(c));
    CHECK_EQ(r->marker_sender_count, 0);
    fake_restart(r->host); /* the decision was not durable, so it is lost */
    CHECK_EQ(c->refused, KAFKA_NOT_COORDINATOR);
    CHECK_EQ(txn_state_of(r, "id"), TXN_ONGOING);
    CHECK_EQ(txn_verify(r, "id", p, "t", 2), KAFKA_NONE);
    r->host->slow = false;
    CHECK_EQ(txn_finish(r, "id", &p, false), KAFKA_NONE);
    CHECK_EQ(r->marker_sender_count, 1);
    txn_rig_end(r);
}

TEST(what_was_decided_is_marked_again_after_a_restart)
{
    struct txn_rig *r = txn_rig_new(arena);

    for (int commit = 0; commit <= 1; commit++) {
        struct txn_given p = txn_init(r, "id"), old = p;

        CHECK_EQ(txn_add(r, "id", p, "t", 3), KAFKA_NONE);
        CHECK_EQ(txn_finish(r, "id", &p, commit == 1), KAFKA_NONE);
        fake_restart(r->host);
        CHECK_EQ(r->marker_sender_count, 1);
        CHECK_EQ(r->markings[0]->commit, commit == 1);
        CHECK_EQ(r->markings[0]->producer_epoch, old.epoch + 1);
        CHECK_EQ(r->markings[0]->topics[0].partitions[0], 3);
        CHECK_EQ(txn_finish(r, "id", &old, commit == 1), KAFKA_CONCURRENT_TRANSACTIONS);
        txn_marked(r);
        CHECK_EQ(txn_finish(r, "id", &old, commit == 1), KAFKA_NONE); /* sent again */
        CHECK_EQ(old.epoch, p.epoch);
        CHECK_EQ(r->marker_sender_count, 0);
        fake_restart(r->host);
        CHECK_EQ(r->marker_sender_count, 0);
    }
    txn_rig_end(r);
}

TEST(another_producer_fences_the_first_and_aborts_what_it_began)
{
    struct txn_rig *r = txn_rig_new(arena);
    struct txn_given first = txn_init(r, "id");

    CHECK_EQ(txn_add(r, "id", first, "t", 2), KAFKA_NONE);
    CHECK_EQ(txn_init(r, "id").error, KAFKA_CONCURRENT_TRANSACTIONS);
    CHECK_EQ(r->marker_sender_count, 1);
    CHECK(!r->markings[0]->commit);
    CHECK(r->markings[0]->producer_epoch > first.epoch);
    CHECK_EQ(txn_add(r, "id", first, "t", 2), KAFKA_PRODUCER_FENCED);
    CHECK_EQ(txn_finish(r, "id", &first, false), KAFKA_PRODUCER_FENCED);
    txn_marked(r);
    struct txn_given second = txn_init(r, "id");
    CHECK_EQ(second.id, first.id);
    CHECK(second.epoch > first.epoch + 1);
    CHECK_EQ(txn_add(r, "id", first, "t", 2), KAFKA_PRODUCER_FENCED);
    CHECK_EQ(txn_finish(r, "id", &first, true), KAFKA_PRODUCER_FENCED);
    CHECK_EQ(txn_add(r, "id", second, "t", 2), KAFKA_NONE);
    txn_rig_end(r);
}

TEST(a_transaction_that_takes_too_long_is_aborted)
{
    struct txn_rig *r = txn_rig_new(arena);
    struct txn_given p = txn_init(r, "id");

    CHECK_EQ(txn_add(r, "id", p, "t", 2), KAFKA_NONE);
    fake_wait(r->host, 40 * 1000);
    CHECK_EQ(txn_add(r, "id", p, "t", 1), KAFKA_NONE); /* does not extend the timeout */
    fake_restart(r->host);
    fake_wait(r->host, 19 * 1000);
    CHECK_EQ(r->marker_sender_count, 0);
    fake_wait(r->host, 2 * 1000);
    CHECK_EQ(r->marker_sender_count, 1);
    CHECK(!r->markings[0]->commit);
    CHECK_EQ(txn_finish(r, "id", &p, true), KAFKA_CONCURRENT_TRANSACTIONS);
    txn_marked(r);
    CHECK_EQ(txn_finish(r, "id", &p, true), KAFKA_INVALID_TXN_STATE);
    CHECK_EQ(txn_state_of(r, "id"), TXN_COMPLETE_ABORT);
    fake_wait(r->host, 100 * 1000);
    CHECK_EQ(r->marker_sender_count, 0);
    txn_rig_end(r);
}

TEST(a_fenced_producer_does_not_take_the_end_of_its_successor_for_its_own)
{
    struct txn_rig *r = txn_rig_new(arena);
    struct txn_given first = txn_init(r, "id"), second = txn_init(r, "id");

    r->end_version = 4; /* the successor keeps its epoch */
    CHECK_EQ(txn_add(r, "id", second, "t", 2), KAFKA_NONE);
    CHECK_EQ(txn_finish(r, "id", &second, false), KAFKA_NONE);
    txn_marked(r);
    r->end_version = 5;
    CHECK_EQ(txn_finish(r, "id", &first, false), KAFKA_PRODUCER_FENCED);
    txn_rig_end(r);
}

TEST(a_producer_that_recovers_gets_the_next_epoch_and_the_same_when_it_asks_again)
{
    struct txn_rig *r = txn_rig_new(arena);
    struct txn_given first = txn_init(r, "id");
    struct txn_given second = txn_init_again(r, "id", first);

    CHECK_EQ(second.epoch, first.epoch + 1);
    struct txn_given again = txn_init_again(r, "id", first);
    CHECK_EQ(again.error, KAFKA_NONE);
    CHECK_EQ(again.epoch, second.epoch);
    fake_restart(r->host); /* the state survives a coordinator restart */
    CHECK_EQ(txn_init_again(r, "id", first).epoch, second.epoch);
    struct txn_given third = txn_init_again(r, "id", second);
    CHECK_EQ(third.epoch, second.epoch + 1);
    CHECK_EQ(txn_init_again(r, "id", first).error, KAFKA_PRODUCER_FENCED);
    (void)txn_init(r, "id"); /* another producer takes over the id */
    fake_restart(r->host);
    CHECK_EQ(txn_init_again(r, "id", third).error, KAFKA_PRODUCER_FENCED);
    CHECK_EQ(txn_init_again(r, "id", (struct txn_given){KAFKA_NONE, 5, 0}).error,
             KAFKA_PRODUCER_FENCED);
    txn_rig_end(r);
}

/* The producer already has the response and is using its new epoch. */
TEST(a_late_copy_of_a_recovery_changes_nothing)
{
    struct txn_rig *r = txn_rig_new(arena);
    struct txn_given first = txn_init(r, "id"), p = txn_init_again(r, "id", first);

    r->end_version = 4;
    CHECK_EQ(txn_add(r, "id", p, "t", 0), KAFKA_NONE);
    CHECK_EQ(txn_init_again(r, "id", first).error, KAFKA_PRODUCER_FENCED);
    CHECK_EQ(txn_state_of(r, "id"), TXN_ONGOING);
    CHECK_EQ(txn_finish(r, "id", &p, true), KAFKA_NONE);
    txn_marked(r);
    CHECK_EQ(txn_init_again(r, "id", first).error, KAFKA_PRODUCER_FENCED);
    CHECK_EQ(txn_finish(r, "id", &p, true), KAFKA_NONE); /* a retry after a lost response */
    txn_rig_end(r);
}

TEST(a_producer_id_whose_epochs_are_used_up_is_replaced)
{
    struct txn_rig *r = txn_rig_new(arena);
    struct txn_given p = txn_init(r, "id"), before = p;

    r->end_version = 4;
    while (p.epoch < TXN_EPOCH_LAST) {
        before = p;
        p = txn_init_again(r, "id", p);
        CHECK_EQ(p.epoch, before.epoch + 1);
    }
    struct txn_given next = txn_init_again(r, "id", p);
    CHECK(next.id != p.id);
    CHECK_EQ(next.epoch, 0);
    struct txn_given again = txn_init_again(r, "id", p); /* the response was lost */
    CHECK_EQ(again.id, next.id);
    CHECK_EQ(again.epoch, 0);
    CHECK_EQ(txn_init_again(r, "id", before).error, KAFKA_PRODUCER_FENCED);
    txn_rig_end(r);
}

TEST(the_end_of_a_transaction_may_use_up_the_epochs)
{
    struct txn_rig *r = txn_rig_new(arena);
    struct txn_given p = txn_init(r, "id");

    while (p.epoch < TXN_EPOCH_LAST) {
        p = txn_init_again(r, "id", p);
    }
    CHECK_EQ(txn_add(r, "id", p, "t", 2), KAFKA_NONE);
    struct txn_given old = p;
    CHECK_EQ(txn_finish(r, "id", &p, true), KAFKA_NONE);
    CHECK(p.id != old.id);
    CHECK_EQ(p.epoch, 0);
    CHECK_EQ(r->markings[0]->producer_id, old.id);
    CHECK_EQ(r->markings[0]->producer_epoch, TXN_EPOCH_MAX);
    txn_marked(r);
    struct txn_given again = old;
    CHECK_EQ(txn_finish(r, "id", &again, true), KAFKA_NONE);
    CHECK_EQ(again.id, p.id);
    CHECK_EQ(txn_add(r, "id", p, "t", 2), KAFKA_NONE);
    txn_rig_end(r);
}

/* The result of EndTxn in each state, for both transaction protocols. */
TEST(ends_are_answered_by_state_and_epoch)
{
    static const struct {
        int16_t version;
        enum txn_state in; /* the state, for the same producer */
        enum kafka_error commit, abort;
    } rows[] = {
        {4, TXN_EMPTY, KAFKA_INVALID_TXN_STATE, KAFKA_INVALID_TXN_STATE},
        {4, TXN_ONGOING, KAFKA_NONE, KAFKA_NONE},
        {4, TXN_PREPARE_COMMIT, KAFKA_CONCURRENT_TRANSACTIONS, KAFKA_CONCURRENT_TRANSACTIONS},
        {4, TXN_PREPARE_ABORT, KAFKA_CONCURRENT_TRANSACTIONS, KAFKA_CONCURRENT_TRANSACTIONS},
        {4, TXN_COMPLETE_COMMIT, KAFKA_NONE, KAFKA_INVALID_TXN_STATE},
        {4, TXN_COMPLETE_ABORT, KAFKA_INVALID_TXN_STATE, KAFKA_NONE},
        {5, TXN_EMPTY, KAFKA_CONCURRENT_TRANSACTIONS, KAFKA_NONE},
        {5, TXN_ONGOING, KAFKA_NONE, KAFKA_NONE},
        {5, TXN_PREPARE_COMMIT, KAFKA_CONCURRENT_TRANSACTIONS, KAFKA_CONCURRENT_TRANSACTIONS},
        {5, TXN_PREPARE_ABORT, KAFKA_CONCURRENT_TRANSACTIONS, KAFKA_CONCURRENT_TRANSACTIONS},
        {5, TXN_COMPLETE_COMMIT, KAFKA_CONCURRENT_TRANSACTIONS, KAFKA_NONE},
        {5, TXN_COMPLETE_ABORT, KAFKA_CONCURRENT_TRANSACTIONS, KAFKA_NONE},
    };

    for (size_t i = 0; i < 2 * COUNT_OF(rows); i++) {
        struct txn_rig *r = txn_rig_new(arena);
        struct txn_given p = txn_init(r, "id");
        enum txn_state in = rows[i / 2].in;
        bool commit = i % 2 == 0;

        r->end_version = rows[i / 2].version;
        if (in != TXN_EMPTY) {
            CHECK_EQ(txn_add(r, "id", p, "t", 2), KAFKA_NONE);
        }
        if (in > TXN_ONGOING) {
            CHECK_EQ(txn_finish(r, "id", &p, in == TXN_PREPARE_COMMIT || in == TXN_COMPLETE_COMMIT),
                     KAFKA_NONE);
        }
        if (in >= TXN_COMPLETE_COMMIT) {
            txn_marked(r);
        }
        CHECK_EQ(txn_state_of(r, "id"), in);
        CHECK_EQ(txn_finish(r, "id", &p, commit), commit ? rows[i / 2].commit : rows[i / 2].abort);
        txn_rig_end(r);
    }
}

/* The Java producer does this when its sender thread is preempted at the wrong moment. */
TEST(a_commit_that_overtakes_the_first_batch_is_retried_once)
{
    struct txn_rig *r = txn_rig_new(arena);
    struct txn_given p = txn_init(r, "id");

    r->end_version = 5;
    for (int round = 0; round < 3; round++) {
        CHECK_EQ(txn_finish(r, "id", &p, true), KAFKA_CONCURRENT_TRANSACTIONS);
        CHECK_EQ(txn_add(r, "id", p, "t", 2), KAFKA_NONE);
        CHECK_EQ(txn_finish(r, "id", &p, true), KAFKA_NONE);
        txn_marked(r);
    }
    CHECK_EQ(txn_finish(r, "id", &p, true), KAFKA_CONCURRENT_TRANSACTIONS);
    CHECK_EQ(txn_finish(r, "id", &p, true), KAFKA_INVALID_TXN_STATE);
    txn_rig_end(r);
}

TEST(partitions_are_verified_and_unknown_ones_refused)
{
    struct txn_rig *r = txn_rig_new(arena);
    struct txn_given p = txn_init(r, "id");

    CHECK_EQ(txn_verify(r, "id", p, "t", 2), KAFKA_TRANSACTION_ABORTABLE);
    CHECK_EQ(txn_add(r, "id", p, "t", 2), KAFKA_NONE);
    CHECK_EQ(txn_verify(r, "id", p, "t", 2), KAFKA_NONE);
    CHECK_EQ(txn_verify(r, "id", p, "t", 1), KAFKA_TRANSACTION_ABORTABLE);
    CHECK_EQ(txn_add(r, "id", p, "t", 4), KAFKA_UNKNOWN_TOPIC_OR_PARTITION);
    CHECK_EQ(txn_add(r, "id", p, "u", 0), KAFKA_UNKNOWN_TOPIC_OR_PARTITION);
    CHECK_EQ(txn_add(r, "other", p, "t", 2), KAFKA_INVALID_PRODUCER_ID_MAPPING);
    CHECK_EQ(txn_add(r, "", p, "t", 2), KAFKA_INVALID_REQUEST);
    int32_t records = fake_record_count(r->host);
    CHECK_EQ(txn_add(r, "id", p, "t", 2), KAFKA_NONE); /* already added, so nothing is written */
    CHECK_EQ(fake_record_count(r->host), records);
    txn_rig_end(r);
}

TEST(ids_that_nobody_uses_are_forgotten)
{
    struct txn_rig *r = txn_rig_new(arena);
    struct txn_given busy = txn_init(r, "busy");
    const int64_t day_ms = 24 * 3600 * 1000;

    (void)txn_init(r, "idle");
    fake_wait(r->host, 6 * day_ms);
    fake_restart(r->host);
    CHECK_EQ(txns_count(r->txns), 2);
    busy = txn_init_again(r, "busy", busy);
    fake_wait(r->host, day_ms + 3600 * 1000);
    CHECK_EQ(txn_state_of(r, "idle"), -1);
    CHECK_EQ(txn_state_of(r, "busy"), TXN_EMPTY);
    fake_restart(r->host);
    CHECK_EQ(txns_count(r->txns), 1);
    txn_rig_end(r);
}

TEST(timeouts_are_bounded_and_ids_have_a_name)
{
    struct txn_rig *r;
    struct fake_host *h;

    r = txn_rig_new(arena);
    h = r->host;
    CHECK_EQ(txn_init(r, "").error, KAFKA_INVALID_REQUEST);
    for (int32_t ms = -1; ms <= 900001; ms = ms == 0 ? 900001 : ms + 1) {
        struct init_producer_id_request in;

        init_producer_id_request_init(&in);
        in.transactional_id = BYTES("id");
        in.transaction_timeout_ms = ms;
        r->operation = txn_init_producer;
        const struct init_producer_id_response *out = fake_answer(
            fake_run(h, &(struct fake_request){.request = &init_producer_id_request_message,
                                               .response = &init_producer_id_response_message,
                                               .version = 5,
                                               .in = &in}));
        CHECK_EQ(out->error_code, KAFKA_INVALID_TRANSACTION_TIMEOUT);
    }
    txn_rig_end(r);
}

/* Whichever allocation fails, the state in memory matches the log afterwards. */
TEST(running_out_of_memory_loses_nothing_that_was_answered)
{
    for (uint64_t nth = 1; nth < 40; nth++) {
        struct txn_rig *r = txn_rig_new(arena);
        struct txn_given p = txn_init(r, "id");

        CHECK_EQ(txn_add(r, "id", p, "t", 2), KAFKA_NONE);
        r->host->fail_allocation = nth;
        struct fake_call *c = txn_init_call(r, "id2", nobody);
        r->host->fail_allocation = 0;
        if (r->host->lost) {
            CHECK(fake_answered(c));
            fake_restart(r->host);
        }
        CHECK_EQ(txn_state_of(r, "id"), TXN_ONGOING);
        CHECK_EQ(txn_finish(r, "id", &p, true), KAFKA_NONE);
        txn_rig_end(r);
    }
}

struct listed {
    int count, by_state[TXN_STATES];
    int64_t start_ms;
};

static void take_listing(void *context, const struct txn_listing *one)
{
    struct listed *l = context;

    l->count++;
    l->by_state[one->state]++;
    l->start_ms = MAX(l->start_ms, one->start_ms);
}

TEST(all_transactional_ids_are_listed_with_their_states)
{
    struct txn_rig *r = txn_rig_new(arena);
    struct listed l = {.start_ms = -1};

    CHECK_EQ(txn_init(r, "idle").error, KAFKA_NONE);
    txns_list(r->txns, take_listing, &l);
    CHECK_EQ(l.start_ms, -1);
    CHECK_EQ(txn_add(r, "open", txn_init(r, "open"), "t", 2), KAFKA_NONE);
    l = (struct listed){0};
    txns_list(r->txns, take_listing, &l);
    CHECK_EQ(l.count, 2);
    CHECK_EQ(l.by_state[txn_state_find(BYTES("Empty"))], 1);
    CHECK_EQ(l.by_state[txn_state_find(BYTES("Ongoing"))], 1);
    CHECK(l.start_ms > 0);
    CHECK_EQ(txn_state_find(BYTES("ongoing")), -1);
    txn_rig_end(r);
}
