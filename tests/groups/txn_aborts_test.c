/* tests/groups/txn_aborts_test.c: when the transaction coordinator keeps the positions of abort markers. */
#include "base/mem.h"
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

TEST(a_full_table_of_abort_positions_is_small_and_knows_no_further_partition)
{
    enum { OFFSET = 50000000, ENTRY_BYTES = 7 };
    const struct uuid ids[] = {recreated_id, topic_id};
    size_t memory = 0;
    struct txn_aborts *a =
        txn_aborts_reserve(&memory, txn_aborts_new(&memory), TXN_ABORTS_PARTITIONS_MAX + 1);
    struct buf encoded;

    for (int32_t p = TXN_ABORTS_PARTITIONS_MAX; p >= 0; p--) {
        txn_aborts_put(a, ids[p % 2], p, (struct marker_position){1, 0});
        txn_aborts_put(a, ids[p % 2], p, (struct marker_position){3, OFFSET + p});
    }
    buf_init(&encoded, TXN_ABORTS_ENCODED_BYTES_MAX);
    CHECK_OK(txn_aborts_encode(a, &encoded));
    CHECK(encoded.len <= (size_t)ENTRY_BYTES * TXN_ABORTS_PARTITIONS_MAX);
    mem_counted_free(a);
    a = txn_aborts_decode(&memory, buf_view(&encoded));
    for (int32_t p = 1; p <= TXN_ABORTS_PARTITIONS_MAX; p++) {
        CHECK_EQ(txn_aborts_get(a, ids[p % 2], p).offset, OFFSET + p);
        CHECK_EQ(txn_aborts_get(a, ids[p % 2], p).leader_epoch, 3);
    }
    CHECK_EQ(txn_aborts_get(a, ids[0], 0).offset, MARKER_POSITION_UNKNOWN.offset);
    mem_counted_free(a);

    CHECK(txn_aborts_decode(&memory, bytes_slice(buf_view(&encoded), 0, encoded.len - 1)) == NULL);
    CHECK_OK(buf_add(&encoded, BYTES("\xfe\x7f\2\2"))); /* one entry too many */
    CHECK(txn_aborts_decode(&memory, buf_view(&encoded)) == NULL);
    CHECK(txn_aborts_decode(&memory, BYTES("\1\4\2\2\2\2\2")) == NULL); /* not sorted */
    CHECK(txn_aborts_decode(&memory, BYTES("\2")) == NULL);
    buf_deinit(&encoded);
    CHECK(memory == 0);
}
