/* tests/unit/plog_urgent_test.c: a log without room still takes what the Raft core cannot postpone. */
#include "storage/plog_raft.h"
#include "storage/storage_internal.h"
#include "tests/harness/test.h"
#include "tests/sim/sim_storage.h"

enum { BUSY = 0, LEADER = 1, FOLLOWER = 3, ENTRIES_MAX = 1000 };

/* With little memory the dirty chunks reach their limit first, and with much the journal's group does. */
static const size_t memory_sizes[] = {1 << 20, 64 << 20};

static struct storage_host *start(struct sim *sim, size_t memory_bytes)
{
    struct storage_host *h = storage_host_new(sim, sim_node_add(sim, "10.0.0.1"));

    h->memory_bytes = memory_bytes;
    h->journal_file_bytes = 0;
    CHECK_OK(storage_start(h, 1));
    return h;
}

static void use_up_room(struct storage_host *h)
{
    const struct storage_sent large = {.records = 640, .value_bytes = 8000, .producer = -1};

    CHECK_OK(storage_append(h, BUSY, &large));
    CHECK(!plog_has_room(h->logs[LEADER].log, 0));
}

static enum err append_entry(struct plog *l, int kind, int32_t term)
{
    struct plog_appended at;

    return plog_append_internal(l, &(struct plog_internal){kind, BYTES("x"), term, 5}, &at);
}

TEST(a_new_leader_writes_its_entries_without_room_and_takes_one_small_chunk)
{
    for (size_t i = 0; i < COUNT_OF(memory_sizes); i++) {
        struct sim *sim = sim_new(1, NULL);
        struct storage_host *h = start(sim, memory_sizes[i]);
        struct plog *l = h->logs[LEADER].log;
        struct plog_appended at;

        use_up_room(h);
        size_t dirty_bytes = l->store->chunks->dirty_bytes;
        CHECK_OK(append_entry(l, INTERNAL_TERM_START, 1));
        CHECK_OK(append_entry(l, INTERNAL_CONFIGURATION, 1));
        /* A log start entry is not urgent. */
        CHECK_ERR(plog_append_start(l, 0, 1, 5, &at), ERR_LIMIT);
        for (int32_t term = 2; append_entry(l, INTERNAL_TERM_START, term) == OK; term++) {
            CHECK(term < ENTRIES_MAX);
        }
        CHECK_EQ(l->store->chunks->dirty_bytes, dirty_bytes + CHUNK_BYTES_MIN);
        storage_settle(h);
        CHECK_EQ(plog_durable_index(l), plog_bound_last(l).index);
        storage_host_free(h);
        sim_free(sim);
    }
}

TEST(a_follower_replaces_its_entries_without_room)
{
    for (size_t i = 0; i < COUNT_OF(memory_sizes); i++) {
        struct sim *sim = sim_new(1, NULL);
        struct storage_host *h = start(sim, memory_sizes[i]);
        struct plog *l = h->logs[FOLLOWER].log;
        const struct internal_batch entry = {
            .kind = INTERNAL_TERM_START, .leader_epoch = 3, .ordinal = 2, .payload = BYTES("")};
        struct plog_appended at;
        struct buf copy;
        uint64_t ticket;

        buf_init(&copy, CHUNK_BYTES_MIN);
        CHECK_OK(internal_batch_build(&copy, &entry));
        use_up_room(h);
        CHECK_OK(append_entry(l, INTERNAL_TERM_START, 1));
        CHECK_OK(append_entry(l, INTERNAL_TERM_START, 2));
        CHECK_OK(plog_truncate_index(l, 1, &ticket));
        CHECK_OK(plog_append_admitted_copy(l, buf_view(&copy), 5, &at));
        storage_settle(h);
        CHECK_EQ(plog_durable_index(l), 2);
        CHECK_EQ(plog_bound_last(l).term, 3);
        buf_deinit(&copy);
        storage_host_free(h);
        sim_free(sim);
    }
}
