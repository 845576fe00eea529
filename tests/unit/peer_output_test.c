/* tests/unit/peer_output_test.c: what a full channel still accepts, and records that are sent from their chunk. */
#include "broker/peers/peer_output.h"
#include "broker/peers/peers.h"
#include "storage/chunk.h"
#include "tests/harness/test.h"

enum { CHANNEL_BYTES = 64 << 10, SHEET_BYTES = 1 << 10, TRIES_MAX = 10000 };

static const uint8_t entries[2 * CHANNEL_BYTES];
static const struct bytes body = {entries, sizeof(entries)};
static const struct peer_draft append = {
    .item = {.kind = PEER_RAFT}, .body = &body, .body_count = 1};
static const struct peer_draft heartbeat = {.item = {.kind = PEER_RAFT}};

static int heartbeats_taken(struct peer_output *o)
{
    int count = 0;

    while (count < TRIES_MAX && peer_output_put(o, &heartbeat) == OK) {
        count++;
    }
    return count;
}

static void drain(struct peer_output *o)
{
    for (struct peer_out_frame *s = peer_output_take(o); s != NULL; s = peer_output_take(o)) {
        peer_out_frame_free(s);
    }
}

TEST(a_bulk_channel_that_is_full_of_entries_still_takes_a_bounded_number_of_heartbeats)
{
    struct peer_output o = {
        .channel = PEER_BULK, .bytes_max = CHANNEL_BYTES, .frame_capacity = SHEET_BYTES};

    for (int round = 0; round < 2; round++) {
        CHECK_OK(peer_output_put(&o, &append));
        CHECK_ERR(peer_output_put(&o, &append), ERR_LIMIT);
        CHECK_EQ(heartbeats_taken(&o), CHANNEL_BYTES / 8 / PEER_ITEM_HEAD_BYTES);
        drain(&o);
    }
}

enum { CHUNK_BYTES = 40000, SHORT_BYTES = 9000, STEP_BYTES = 53 };

/* Queues a short tail, a whole chunk and a heartbeat. */
static void put_records(struct peer_output *o, struct chunk *c, bool lends)
{
    const struct bytes slices[] = {BYTES("earlier"), {c->at + 1, SHORT_BYTES}, {c->at, c->bytes}};
    struct peer_draft d = {
        .item = {.kind = PEER_RAFT}, .body = slices, .body_count = 2, .chunk = lends ? c : NULL};

    *o = (struct peer_output){.bytes_max = CHANNEL_BYTES, .frame_capacity = SHEET_BYTES};
    CHECK_OK(peer_output_put(o, &d));
    d.body++;
    CHECK_OK(peer_output_put(o, &d));
    CHECK_OK(peer_output_put(o, &heartbeat));
}

/* Sends the same few bytes from both queues. Returns false if they are empty. */
static bool send_same(struct peer_output *lent, struct peer_output *copied)
{
    struct env_slice a = {0}, b = {0};
    const int count = peer_output_slices(lent, &a, 1);

    CHECK_EQ(peer_output_slices(copied, &b, 1), count);
    const size_t len = MIN(MIN(a.len, b.len), (size_t)STEP_BYTES);

    CHECK(bytes_equal((struct bytes){a.at, len}, (struct bytes){b.at, len}));
    peer_output_sent(lent, len);
    peer_output_sent(copied, len);
    return count > 0;
}

TEST(records_from_a_chunk_are_sent_like_copies_wherever_the_socket_blocks)
{
    struct peer_output lent, copied;
    struct chunk_pool *pool;

    CHECK_OK(chunk_pool_new(0, CHANNEL_BYTES, &pool));
    struct chunk *c = chunk_new(pool, CHUNK_BYTES);

    ASSERT(c != NULL);
    for (size_t i = 0; i < c->bytes; i++) {
        c->at[i] = (uint8_t)(i % 251);
    }
    for (int blocks_at = 0; blocks_at < CHUNK_BYTES / STEP_BYTES; blocks_at = 2 * blocks_at + 1) {
        put_records(&lent, c, true);
        put_records(&copied, c, false);
        CHECK_EQ(c->references, 3);
        CHECK_EQ(lent.bytes, copied.bytes);
        for (int step = 0; step < TRIES_MAX && send_same(&lent, &copied); step++) {
            if (step == blocks_at) {
                peer_output_release_chunks(&lent);
                CHECK_EQ(c->references, 2);
            }
        }
        CHECK_EQ(lent.bytes + lent.short_tails, 0);
    }
    put_records(&lent, c, true);
    peer_output_drop(&lent);
    CHECK_EQ(c->references, 1);
    chunk_unref(c);
    chunk_pool_free(pool);
}
