/* tests/unit/peer_frame_test.c: frames between nodes, and what becomes of damaged ones. */
#include "broker/peers/peer_frame.h"
#include "tests/harness/test.h"

#include "base/crc32c.h"

static const struct peer_item item = {.kind = 1,
                                      .form = PEER_FORM_REQUEST,
                                      .status = 2,
                                      .group = {{1, 2, 3}},
                                      .partition = -4,
                                      .call = UINT64_MAX - 1,
                                      .head = {(const uint8_t *)"head", 4},
                                      .body = {(const uint8_t *)"payload", 7}};

static struct bytes item_bytes(struct arena *arena)
{
    size_t len = PEER_ITEM_HEAD_BYTES + item.head.len + item.body.len;
    uint8_t *at = arena_alloc(arena, len);

    peer_item_write(at, &item);
    memcpy(at + PEER_ITEM_HEAD_BYTES, item.head.at, item.head.len);
    memcpy(at + PEER_ITEM_HEAD_BYTES + item.head.len, item.body.at, item.body.len);
    return (struct bytes){at, len};
}

TEST(an_item_is_read_as_it_was_written)
{
    struct bytes rest = item_bytes(arena);
    struct peer_item got;

    CHECK_OK(peer_item_read(&rest, &got));
    CHECK_EQ(rest.len, 0);
    CHECK_EQ(got.kind, item.kind);
    CHECK_EQ(got.form, item.form);
    CHECK_EQ(got.status, item.status);
    CHECK_EQ(got.partition, item.partition);
    CHECK_EQ(got.call, item.call);
    CHECK(uuid_equal(got.group, item.group));
    CHECK(bytes_equal(got.head, item.head));
    CHECK(bytes_equal(got.body, item.body));
}

TEST(an_item_that_is_cut_short_is_malformed)
{
    struct bytes all = item_bytes(arena);
    struct peer_item got;

    for (size_t len = 1; len < all.len; len++) {
        struct bytes part = bytes_slice(all, 0, len);
        CHECK_ERR(peer_item_read(&part, &got), ERR_MALFORMED);
        CHECK_EQ(part.len, len);
    }
}

TEST(every_flipped_bit_of_a_frame_is_noticed)
{
    struct bytes items = item_bytes(arena);
    uint8_t *at = arena_alloc(arena, PEER_FRAME_HEAD_BYTES + items.len);
    struct bytes content = {at + PEER_FRAME_HEAD_BYTES, items.len};
    struct peer_frame f = {.version = PEER_FRAME_VERSION,
                           .channel = 1,
                           .kind = PEER_FRAME_MESSAGES,
                           .sequence = 77,
                           .length = (uint32_t)items.len,
                           .crc = crc32c(0, items)};

    memcpy(at + PEER_FRAME_HEAD_BYTES, items.at, items.len);
    peer_frame_write(at, &f);
    struct peer_frame got = peer_frame_read(at);
    CHECK_EQ(got.version, f.version);
    CHECK_EQ(got.channel, f.channel);
    CHECK_EQ(got.kind, f.kind);
    CHECK_EQ(got.sequence, f.sequence);
    CHECK_EQ(got.length, f.length);
    CHECK(peer_frame_intact(at, content));
    for (size_t bit = 0; bit < 8 * (PEER_FRAME_HEAD_BYTES + items.len); bit++) {
        at[bit / 8] ^= (uint8_t)(1u << bit % 8);
        CHECK(!peer_frame_intact(at, content));
        at[bit / 8] ^= (uint8_t)(1u << bit % 8);
    }
    CHECK(peer_frame_intact(at, content));
}
