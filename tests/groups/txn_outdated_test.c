/* tests/groups/txn_outdated_test.c: the transaction coordinator after a forced recovery or a restore of its log. */
#include "tests/groups/txn_rig.h"

enum { OLD_END_VERSION = 4, NEW_END_VERSION = 5, HOUR_MS = 3600 * 1000 };

static struct txn_given open_transaction(struct txn_rig *r)
{
    const struct txn_given p = txn_init(r, "id");

    CHECK_EQ(txn_add(r, "id", p, "t", 2), KAFKA_NONE);
    return p;
}

/* The clock of the machine that restores is behind. */
static void go_back(struct txn_rig *r, enum txn_age age)
{
    r->forced_term = age == TXN_BEFORE_RECOVERY ? 1000 : 0;
    r->restored_ms = age == TXN_BEFORE_RESTORE ? txns_wall_ms(r->txns) - HOUR_MS : 0;
    fake_restart(r->host);
}

static void check_markers(struct txn_rig *r, bool commit, int16_t epoch)
{
    fake_wait(r->host, 10);
    CHECK_EQ(r->marker_sender_count, 1);
    struct txn_marking *m = r->markings[--r->marker_sender_count];

    CHECK(m->commit == commit && m->may_be_outdated);
    CHECK_EQ(m->producer_epoch, epoch);
    CHECK_EQ(m->topics[0].partitions[0], 2);
    m->next_is_open = m->bumped;
    txns_marked(r->txns, m);
    fake_sync(r->host);
}

static struct txn_given check_replaced(struct txn_rig *r, struct txn_given old)
{
    CHECK_EQ(txn_add(r, "id", old, "t", 1), KAFKA_PRODUCER_FENCED);
    CHECK_EQ(txn_init_again(r, "id", old).error, KAFKA_PRODUCER_FENCED);
    const struct txn_given p = txn_init(r, "id");

    CHECK(p.error == KAFKA_NONE && p.id != old.id);
    return p;
}

TEST(an_outdated_idle_id_is_replaced_once)
{
    struct txn_rig *r = txn_rig_new(arena);
    struct txn_given p = txn_init(r, "id");

    go_back(r, TXN_BEFORE_RESTORE);
    fake_restart(r->host);
    p = check_replaced(r, p);
    fake_restart(r->host);
    CHECK_EQ(txn_add(r, "id", p, "t", 1), KAFKA_NONE);
    txn_rig_end(r);
}

TEST(a_running_coordinator_notes_a_restore_that_its_node_learns_of)
{
    struct txn_rig *r = txn_rig_new(arena);

    r->restored_ms = txns_wall_ms(r->txns) + HOUR_MS;
    const struct txn_given p = txn_init(r, "id");

    fake_restart(r->host);
    CHECK_EQ(txn_add(r, "id", p, "t", 1), KAFKA_NONE);
    txn_rig_end(r);
}

/* Renames the header in each stored record, as if an older version had written them. */
static void drop_restored_headers(const struct txn_rig *r)
{
    for (int32_t i = 0; i < r->host->batch_count; i++) {
        const struct bytes batch = r->host->batches[i].bytes, key = BYTES("weir.restored");
        uint8_t *at = memmem(batch.at, batch.len, key.at, key.len);

        CHECK(at != NULL);
        *at = 'x';
    }
}

TEST(a_record_of_an_older_version_is_outdated_if_its_time_precedes_the_restore)
{
    struct txn_rig *r = txn_rig_new(arena);
    const struct txn_given p = txn_init(r, "id");

    drop_restored_headers(r);
    r->restored_ms = txns_wall_ms(r->txns) - HOUR_MS;
    fake_restart(r->host);
    CHECK_EQ(txn_verify(r, "id", p, "t", 1), KAFKA_TRANSACTION_ABORTABLE);
    r->restored_ms = txns_wall_ms(r->txns) + HOUR_MS;
    fake_restart(r->host);
    (void)check_replaced(r, p);
    txn_rig_end(r);
}

TEST(an_outdated_open_transaction_is_aborted_even_across_a_failover)
{
    struct txn_rig *r = txn_rig_new(arena);
    const struct txn_given p = open_transaction(r);
    struct txn_given committer = p;

    go_back(r, TXN_BEFORE_RESTORE);
    CHECK_EQ(txn_finish(r, "id", &committer, true), KAFKA_PRODUCER_FENCED);
    fake_wait(r->host, 10);
    fake_restart(r->host);
    check_markers(r, false, TXN_EPOCH_MAX);
    (void)check_replaced(r, p);
    txn_rig_end(r);
}

TEST(an_outdated_commit_is_finished_unless_it_could_end_a_later_transaction)
{
    static const struct {
        enum txn_age age;
        int16_t version;
        bool commits;
    } cases[] = {{TXN_BEFORE_RECOVERY, OLD_END_VERSION, false},
                 {TXN_BEFORE_RECOVERY, NEW_END_VERSION, true},
                 {TXN_BEFORE_RESTORE, OLD_END_VERSION, true},
                 {TXN_BEFORE_RESTORE, NEW_END_VERSION, true}};

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct txn_rig *r = txn_rig_new(arena);
        struct txn_given p = open_transaction(r);

        r->end_version = cases[i].version;
        CHECK_EQ(txn_finish(r, "id", &p, true), KAFKA_NONE);
        go_back(r, cases[i].age);
        if (cases[i].commits) {
            check_markers(r, true, p.epoch);
        }
        check_markers(r, false, TXN_EPOCH_MAX);
        (void)check_replaced(r, p);
        txn_rig_end(r);
    }
}

TEST(a_restore_with_a_quorum_rebuild_repeats_no_old_commit_marker)
{
    for (int32_t more = 0; more <= 1; more++) {
        struct txn_rig *r = txn_rig_new(arena);

        r->end_version = OLD_END_VERSION;
        r->rebuilds = 1;
        fake_restart(r->host);
        struct txn_given p = open_transaction(r);

        CHECK_EQ(txn_finish(r, "id", &p, true), KAFKA_NONE);
        r->rebuilds += more;
        go_back(r, TXN_BEFORE_RESTORE);
        if (more == 0) {
            check_markers(r, true, p.epoch);
        }
        check_markers(r, false, TXN_EPOCH_MAX);
        txn_rig_end(r);
    }
}
