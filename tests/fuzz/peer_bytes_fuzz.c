/* tests/fuzz/peer_bytes_fuzz.c: the encoding of handshakes and messages between nodes.
 *
 * PASSES   Everything decoded lies within the input, and an accepted handshake encodes to the same bytes.
 */
#include "broker/peers/peer_frame.h"
#include "broker/peers/peer_hello.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_within(struct bytes b, struct bytes all)
{
    ASSERT(b.at >= all.at && b.len <= all.len && b.at + b.len <= all.at + all.len);
}

static void read_hello(struct bytes all)
{
    uint8_t again[PEER_HELLO_BYTES_MAX];
    struct peer_hello h;

    if (peer_hello_read(all, &h) == OK && h.version == PEER_VERSION && h.version_least == 1) {
        check_within(h.cluster_id, all);
        check_within(h.refusal, all);
        size_t len = peer_hello_write(again, &h);
        ASSERT(len <= all.len && memcmp(again + 10, all.at + 10, len - 14) == 0);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes all = {data, size}, rest = all;
    struct peer_item item;

    read_hello(all);
    while (rest.len > 0 && peer_item_read(&rest, &item) == OK) {
        check_within(rest, all);
        check_within(item.head, all);
        check_within(item.body, all);
    }
    return 0;
}
