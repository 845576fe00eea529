/* tests/unit/gather_test.c: how long a journal group waits for more entries. */
#include "storage/storage_internal.h"
#include "tests/harness/test.h"
#include "tests/sim/sim_storage.h"

enum { LOG = 1, SMALL_BYTES = 50 };

/* Appends one batch and commits. Returns true if the group has begun. */
static bool turn_with_append(struct storage_host *h, int records, uint64_t now_us)
{
    struct store *s = h->stores[0];

    CHECK_OK(storage_append(
        h, LOG,
        &(struct storage_sent){.records = records, .value_bytes = SMALL_BYTES, .producer = -1}));
    store_commit(s, now_us);
    CHECK(s->journal.busy || store_deadline_us(s) == now_us);
    return s->journal.busy;
}

/* Returns a store whose last journal group had `appends` appends. */
static struct storage_host *after_a_group_of(int appends)
{
    struct sim *sim = sim_new(1, NULL);
    struct storage_host *h = storage_host_new(sim, sim_node_add(sim, "10.0.0.1"));
    const struct storage_sent sent = {.records = 1, .value_bytes = SMALL_BYTES, .producer = -1};

    h->journal_file_bytes = 0;
    h->memory_bytes = 16 << 20;
    CHECK_OK(storage_start(h, 1));
    CHECK_OK(storage_append(h, LOG, &sent));
    storage_settle(h);
    for (int i = 0; i < appends; i++) {
        CHECK_OK(storage_append(h, LOG, &sent));
    }
    storage_settle(h);
    return h;
}

static void end(struct storage_host *h)
{
    struct sim *sim = h->sim;

    storage_settle(h);
    storage_check(h);
    storage_host_free(h);
    sim_free(sim);
}

TEST(a_group_begins_at_once_after_a_group_of_one)
{
    struct storage_host *h = after_a_group_of(1);

    CHECK(turn_with_append(h, 1, env_now_us(h->env)));
    end(h);
}

TEST(under_load_a_group_begins_with_the_first_turn_that_adds_nothing)
{
    struct storage_host *h = after_a_group_of(3);
    uint64_t now_us = env_now_us(h->env);

    CHECK(!turn_with_append(h, 1, now_us));
    CHECK(!turn_with_append(h, 1, now_us));
    store_commit(h->stores[0], now_us);
    CHECK(h->stores[0]->journal.busy);
    end(h);
}

TEST(a_group_that_keeps_growing_begins_when_it_is_old_or_large)
{
    struct storage_host *h = after_a_group_of(3);
    uint64_t now_us = env_now_us(h->env);

    CHECK(!turn_with_append(h, 1, now_us));
    CHECK(!turn_with_append(h, 1, now_us + 150));
    CHECK(turn_with_append(h, 1, now_us + 200));
    storage_settle(h);
    CHECK(turn_with_append(h, (64 << 10) / SMALL_BYTES, env_now_us(h->env)));
    end(h);
}
