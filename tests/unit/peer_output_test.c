/* tests/unit/peer_output_test.c: what a full channel still accepts. */
#include "broker/peers/peer_output.h"
#include "broker/peers/peers.h"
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
