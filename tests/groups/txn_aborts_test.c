/* tests/groups/txn_aborts_test.c: when the transaction coordinator keeps the positions of abort markers. */
#include "broker/coordinators/transactions/txn_aborts.h"
#include "tests/groups/txn_rig.h"

enum { OLD_END_VERSION = 4, NEW_END_VERSION = 5, PARTITION = 2 };

static const struct uuid topic_id = {{1}}, recreated_id = {{2}};

/* Completes the previous transaction, decides another one, and returns the table for its markers. */
static struct txn_aborts *decide(struct txn_rig *r, struct txn_given *p, bool commit)
{
    txn_marked(r);
    CHECK_EQ(txn_add(r, "id", *p, "t", PARTITION), KAFKA_NONE);
    CHECK_EQ(txn_finish(r, "id", p, commit), KAFKA_NONE);
    return r->markings[0]->aborts;
}

TEST(abort_positions_are_kept_only_for_aborts_within_an_epoch)
{
    struct txn_rig *r = txn_rig_new(arena);
    struct txn_given p = txn_init(r, "id");

    r->end_version = NEW_END_VERSION;
    CHECK(decide(r, &p, false) == NULL);
    r->end_version = OLD_END_VERSION;
    CHECK(decide(r, &p, true) == NULL);
    txn_aborts_put(decide(r, &p, false), topic_id, PARTITION, (struct marker_position){3, 70});
    txn_marked(r);
    fake_restart(r->host);
    const struct txn_aborts *loaded = decide(r, &p, true);

    CHECK_EQ(txn_aborts_get(loaded, topic_id, PARTITION).offset, 70);
    CHECK_EQ(txn_aborts_get(loaded, recreated_id, PARTITION).offset, MARKER_POSITION_NONE.offset);
    txn_marked(r);
    p = txn_init(r, "id");
    CHECK(decide(r, &p, true) == NULL);
    txn_rig_end(r);
}

TEST(abort_positions_stay_unknown_once_an_abort_is_missing)
{
    struct txn_rig *r = txn_rig_new(arena);
    struct txn_given p = txn_init(r, "id");

    r->end_version = OLD_END_VERSION;
    txn_find(r->txns, BYTES("id"))->abort_free_epoch = p.epoch + 1;
    CHECK(decide(r, &p, false) == NULL);
    CHECK(decide(r, &p, true) == NULL);
    txn_rig_end(r);
}
