/* tests/unit/key_map_test.c: newest offsets by key in a fixed size. */
#include "storage/compaction/key_map.h"

#include "base/mem.h"
#include "tests/harness/test.h"

static const uint64_t secret[2] = {0x0706050403020100u, 0x0f0e0d0c0b0a0908u};

static struct bytes key_of(uint64_t *number)
{
    return (struct bytes){(const uint8_t *)number, sizeof(*number)};
}

static bool put(struct key_map *m, struct bytes key, int64_t offset)
{
    struct key_place p = key_map_place(m, key);

    return key_map_put(m, &p, offset);
}

static int64_t get(const struct key_map *m, struct bytes key)
{
    struct key_place p = key_map_place(m, key);

    return key_map_get(m, &p);
}

TEST(the_newest_offset_of_each_key_is_found_until_the_map_is_full)
{
    struct key_map m;
    uint64_t i = 0;

    CHECK_OK(key_map_init(&m, 1 << 20, 256 << 10, secret));
    while (put(&m, key_of(&i), (int64_t)i)) {
        i++;
    }
    CHECK(m.bytes <= 256 << 10);
    CHECK_SAYS(i > 16384 / 8 * 6, "%d keys", (int)i); /* each part fills to seven eighths */
    for (uint64_t k = 0; k < i; k++) {
        CHECK_EQ(get(&m, key_of(&k)), (int64_t)k);
    }
    CHECK_EQ(get(&m, key_of(&i)), -1);
    uint64_t old = 7;
    CHECK(put(&m, key_of(&old), 1 << 30)); /* updating a key needs no new slot */
    CHECK_EQ(get(&m, key_of(&old)), 1 << 30);
    CHECK(get(&m, BYTES("")) == -1);
    key_map_deinit(&m);
}

TEST(a_small_log_costs_a_small_map)
{
    struct key_map m;

    CHECK_OK(key_map_init(&m, 10, SIZE_MAX, secret));
    CHECK_EQ(m.bytes, key_map_bytes(0));
    key_map_deinit(&m);
    CHECK_OK(key_map_init(&m, 1 << 30, SIZE_MAX, secret));
    CHECK_EQ(m.bytes, key_map_bytes(0));
    for (uint64_t i = 0; i < 100000; i++) { /* many updates of few keys */
        uint64_t key = i % 10000;
        CHECK(put(&m, key_of(&key), (int64_t)i));
    }
    CHECK_SAYS(m.bytes <= 2 * key_map_bytes(10000), "%d bytes", (int)m.bytes);
    key_map_deinit(&m);
    (void)mem_fail_nth(1);
    CHECK_ERR(key_map_init(&m, 10, SIZE_MAX, secret), ERR_NOMEM);
}

TEST(a_map_that_gets_no_memory_is_full_and_keeps_what_it_has)
{
    struct key_map m;
    uint64_t i = 0;

    CHECK_OK(key_map_init(&m, 1 << 20, SIZE_MAX, secret));
    (void)mem_fail_nth(1);
    while (put(&m, key_of(&i), (int64_t)i)) {
        i++;
    }
    CHECK(m.starved && i > 0 && m.bytes == key_map_bytes(0));
    CHECK(put(&m, key_of(&i), (int64_t)i)); /* memory is available again */
    for (uint64_t k = 0; k <= i; k++) {
        CHECK_EQ(get(&m, key_of(&k)), (int64_t)k);
    }
    key_map_deinit(&m);
}

/* The published vector of SipHash-2-4-128 for the bytes 00 to 0e. */
TEST(the_hash_is_siphash)
{
    struct key_map m;
    uint8_t text[15];

    for (size_t i = 0; i < sizeof(text); i++) {
        text[i] = (uint8_t)i;
    }
    CHECK_OK(key_map_init(&m, 10, SIZE_MAX, secret));
    CHECK(put(&m, (struct bytes){text, sizeof(text)}, 1));
    const struct key_part *p = &m.parts[1]; /* chosen by the first bits of the hash */
    CHECK_EQ(p->count, 1);
    for (size_t i = 0; i < p->slot_count; i++) {
        if (p->slots[i].rest != 0) {
            CHECK_EQ(p->slots[i].hash, 0x11a8b03399e99354u);
            CHECK_EQ(p->slots[i].rest, 0xd9c3cf970fec087eu << 40 | 1);
            CHECK_EQ(i, (0x1a8b0339u * p->slot_count) >> 32);
        }
    }
    key_map_deinit(&m);
}

TEST(offsets_far_apart_need_another_map)
{
    struct key_map m;

    CHECK_OK(key_map_init(&m, 10, SIZE_MAX, secret));
    CHECK(put(&m, BYTES("a"), INT64_MAX / 2));
    CHECK(put(&m, BYTES("b"), INT64_MAX / 2 + (1LL << 40) - 2));
    CHECK(!put(&m, BYTES("c"), INT64_MAX / 2 + (1LL << 40) - 1));
    CHECK_EQ(get(&m, BYTES("a")), INT64_MAX / 2);
    CHECK_EQ(get(&m, BYTES("b")), INT64_MAX / 2 + (1LL << 40) - 2);
    key_map_deinit(&m);
}

TEST(marks_tell_which_offsets_are_outdated)
{
    enum { FIRST = 1000, OFFSETS = 50000, KEYS = 700 };
    struct key_map m;

    CHECK_OK(key_map_init(&m, OFFSETS, 64 << 10, secret));
    CHECK(!key_map_has_mark(&m, 0));
    for (uint64_t i = 0; i < OFFSETS; i++) {
        uint64_t key = i % 100 == 0 ? KEYS + i : i % KEYS;
        CHECK(put(&m, key_of(&key), FIRST + (int64_t)i));
    }
    CHECK(!key_map_has_mark(&m, FIRST - 1));
    int64_t at = FIRST;
    for (; key_map_has_mark(&m, at); at++) {
        CHECK_EQ(key_map_is_outdated(&m, at), at % 100 != 0);
    }
    CHECK(at > OFFSETS / 2 && at < OFFSETS); /* there is no memory for more */
    key_map_deinit(&m);
}
