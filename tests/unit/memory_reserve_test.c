/* tests/unit/memory_reserve_test.c: a flood uses up only its own part of the reserve. */
#include "broker/core/memory_reserve.h"

#include "tests/harness/test.h"

enum { MIB = 1 << 20, STATE_BYTES = 60 * MIB, CLAIM_BYTES = 2000, FLOODS = 100 };

struct rig {
    struct memory_budget budget;
    struct memory_reserve reserve;
    struct memory_account account;
    size_t stored_bytes;
};

static struct rig *rig_new(struct arena *arena)
{
    struct rig *r = ARENA_NEW(arena, struct rig);

    memory_budget_init(&r->budget, 100 * MIB, STATE_BYTES, 2);
    memory_account_open(&r->account, &r->budget, MEMORY_GROUPS);
    return r;
}

static bool admit(struct rig *r, enum memory_growth growth, int host, int client, int port)
{
    const struct memory_claim claim = {.growth = growth,
                                       .bytes = CLAIM_BYTES,
                                       .host = {(const uint8_t *)&host, sizeof(host)},
                                       .client_id = {(const uint8_t *)&client, sizeof(client)},
                                       .port = (uint16_t)port};
    bool is_admitted = memory_reserve_admits(&r->reserve, &r->account, &claim);

    r->account.bytes += is_admitted ? CLAIM_BYTES : 0;
    return is_admitted;
}

static void flood(struct rig *r, enum memory_growth growth, int hosts, int clients, int ports)
{
    for (int i = 0; i < FLOODS; i++) {
        while (admit(r, growth, i % hosts, i % clients, i % ports)) {
            ASSERT(r->account.bytes < MAX(r->stored_bytes, (size_t)STATE_BYTES) + STATE_BYTES / 8);
        }
    }
}

TEST(each_wider_flood_leaves_room_for_others)
{
    struct rig *r = rig_new(arena);

    flood(r, GROWTH_NEW_ID, 1, 1, 1);
    CHECK(admit(r, GROWTH_NEW_ID, 0, 0, -1));
    flood(r, GROWTH_NEW_ID, 1, 1, FLOODS);
    CHECK(!admit(r, GROWTH_NEW_ID, 0, 0, -1) && admit(r, GROWTH_NEW_ID, 0, -1, -1));
    flood(r, GROWTH_NEW_ID, 1, FLOODS, FLOODS);
    CHECK(!admit(r, GROWTH_NEW_ID, 0, -1, -1) && admit(r, GROWTH_NEW_ID, -1, -1, -1));
    flood(r, GROWTH_NEW_ID, FLOODS, FLOODS, FLOODS);
    CHECK(!admit(r, GROWTH_NEW_ID, -1, -1, -1) && admit(r, GROWTH_ENTRY, -1, -1, -1));
    CHECK(admit(r, GROWTH_ENTRY, 0, -1, -1));
    flood(r, GROWTH_ENTRY, FLOODS, FLOODS, FLOODS);
    CHECK(!admit(r, GROWTH_ENTRY, -1, -1, -1) && admit(r, GROWTH_WORK, 0, 0, 0));
    flood(r, GROWTH_WORK, 1, 1, 1);
    CHECK(memory_load_room(&r->budget, true) > 0);
}

TEST(the_reserve_begins_above_inherited_state)
{
    struct rig *r = rig_new(arena);

    r->stored_bytes = 85 * MIB;
    memory_charge(&r->account, r->stored_bytes);
    CHECK(memory_load_room(&r->budget, false) > 0 && memory_load_room(&r->budget, true) == 0);
    for (int load = 0; load < 20; load++) {
        memory_reserve_inherit(&r->reserve, &r->budget);
        flood(r, GROWTH_NEW_ID, 1, 1, FLOODS);
        CHECK(admit(r, GROWTH_NEW_ID, 0, -1, -1) && admit(r, GROWTH_WORK, 0, 0, 0));
    }
    memory_account_close(&r->account);
    r->stored_bytes = 0;
    flood(r, GROWTH_NEW_ID, FLOODS, FLOODS, FLOODS);
}

TEST(a_flood_is_forgotten_once_its_memory_is_freed)
{
    struct rig *r = rig_new(arena);

    flood(r, GROWTH_NEW_ID, FLOODS, FLOODS, FLOODS);
    memory_account_close(&r->account);
    flood(r, GROWTH_NEW_ID, 1, 1, 1);
    CHECK(admit(r, GROWTH_NEW_ID, 1, 1, 1));
}

TEST(inherited_state_and_small_kinds_do_not_lock_each_other_out)
{
    for (size_t stored_mib = 45; stored_mib <= 85; stored_mib++) {
        struct rig *r = rig_new(arena);
        struct memory_account queues;

        memory_charge(&r->account, stored_mib * MIB);
        memory_reserve_inherit(&r->reserve, &r->budget);
        memory_account_open(&queues, &r->budget, MEMORY_QUEUES);
        CHECK(memory_try_charge(&queues, STATE_BYTES / 10));
        CHECK(!memory_try_charge(&queues, STATE_BYTES / 10));
        CHECK_SAYS(admit(r, GROWTH_NEW_ID, 0, 0, 0), "%zu MiB", stored_mib);
    }
}
