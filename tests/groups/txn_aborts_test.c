/* tests/groups/txn_aborts_test.c: when the transaction coordinator keeps the positions of abort markers. */
#include "base/mem.h"
#include "broker/coordinators/transactions/txn_aborts.h"
#include "broker/image/image_edit.h"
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

static void add_log_dirs(struct fake_host *h)
{
    const struct image *old = h->image;
    struct image_edit *e = NULL;

    CHECK_OK(image_edit_new(old, &e));
    image_edit_broker_put(e, &(struct image_broker){.id = 1, .log_dir_count = 2});
    CHECK_OK(image_edit_finish(e, ++h->image_version, &h->image));
    image_unref(old);
}

TEST(a_commit_that_a_new_metadata_disk_could_split_is_refused_until_the_next_epoch)
{
    enum { OLD_NODE, NO_MEMORY, FULL_TABLE, NEW_VERSION, CAUSES };

    for (int cause = 0; cause < CAUSES; cause++) {
        struct txn_rig *r = txn_rig_new(arena);
        struct txn_given p = txn_init(r, "id");
        struct txn *one = txn_find(r->txns, BYTES("id"));
        const struct uuid id = fake_topic_id(r->host, "t");

        add_log_dirs(r->host);
        r->end_version = OLD_END_VERSION;
        CHECK_EQ(txn_add(r, "id", p, "t", PARTITION), KAFKA_NONE);
        fake_memory_limit(r->host, cause == NO_MEMORY ? 1 : SIZE_MAX);
        CHECK_EQ(txn_finish(r, "id", &p, false), KAFKA_NONE);
        fake_memory_limit(r->host, SIZE_MAX);
        txn_marked(r);
        if (cause == OLD_NODE) {
            txn_aborts_put(one->aborts, id, PARTITION, MARKER_POSITION_UNKNOWN);
        }
        for (int32_t i = 0; cause == FULL_TABLE && i < TXN_ABORTS_PARTITIONS_MAX; i++) {
            one->aborts = txn_aborts_reserve(txns_memory(r->txns), one->aborts, 1);
            txn_aborts_put(one->aborts, topic_id, i, (struct marker_position){0});
        }
        r->end_version = cause == NEW_VERSION ? NEW_END_VERSION : OLD_END_VERSION;
        CHECK_EQ(txn_add(r, "id", p, "t", PARTITION), KAFKA_NONE);
        CHECK_EQ(txn_finish(r, "id", &p, true), KAFKA_UNKNOWN_PRODUCER_ID);
        CHECK_EQ(txn_finish(r, "id", &p, false), KAFKA_NONE);
        txn_marked(r);
        p = txn_init_again(r, "id", p);
        (void)decide(r, &p, false);
        (void)decide(r, &p, true);
        txn_rig_end(r);
    }
}

TEST(a_commit_is_never_stored_without_its_abort_positions)
{
    enum { ALLOCATIONS_MAX = 20 };
    int commits = 0;

    for (uint64_t nth = 1; nth <= ALLOCATIONS_MAX; nth++) {
        struct txn_rig *r = txn_rig_new(arena);
        struct txn_given p = txn_init(r, "id");

        r->end_version = OLD_END_VERSION;
        (void)decide(r, &p, false);
        txn_marked(r);
        CHECK_EQ(txn_add(r, "id", p, "t", PARTITION), KAFKA_NONE);
        r->host->fail_allocation = nth;
        commits += txn_finish(r, "id", &p, true) == KAFKA_NONE;
        r->host->fail_allocation = 0;
        fake_restart(r->host);
        CHECK(txn_find(r->txns, BYTES("id"))->aborts != NULL);
        txn_rig_end(r);
    }
    CHECK(commits > 0 && commits < ALLOCATIONS_MAX);
}

TEST(abort_positions_are_not_loaded_as_unknown_without_memory)
{
    struct txn_aborts *a;
    size_t memory = 0;

    (void)mem_fail_nth(1);
    CHECK_EQ(txn_aborts_decode(&memory, BYTES("\1"), &a), ERR_NOMEM);
}

static struct txn_aborts *decoded(size_t *memory, struct bytes encoded)
{
    struct txn_aborts *a;

    CHECK_OK(txn_aborts_decode(memory, encoded, &a));
    return a;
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
    a = decoded(&memory, buf_view(&encoded));
    for (int32_t p = 1; p <= TXN_ABORTS_PARTITIONS_MAX; p++) {
        CHECK_EQ(txn_aborts_get(a, ids[p % 2], p).offset, OFFSET + p);
        CHECK_EQ(txn_aborts_get(a, ids[p % 2], p).leader_epoch, 3);
    }
    CHECK_EQ(txn_aborts_get(a, ids[0], 0).offset, MARKER_POSITION_UNKNOWN.offset);
    mem_counted_free(a);

    CHECK(decoded(&memory, bytes_slice(buf_view(&encoded), 0, encoded.len - 1)) == NULL);
    CHECK_OK(buf_add(&encoded, BYTES("\xfe\x7f\2\2"))); /* one entry too many */
    CHECK(decoded(&memory, buf_view(&encoded)) == NULL);
    CHECK(decoded(&memory, BYTES("\1\4\2\2\2\2\2")) == NULL); /* not sorted */
    CHECK(decoded(&memory, BYTES("\2")) == NULL);
    buf_deinit(&encoded);
    CHECK(memory == 0);
}
