/* tests/fuzz/txn_aborts_fuzz.c: the record header with a producer's abort positions, and the optional position of a marker call.
 *
 * PASSES   An encoded table is accepted. After an abort, its partition has that position or an unknown one.
 *          A truncated position is unknown. All memory is returned.
 */
#include "base/mem.h"
#include "broker/coordinators/transactions/txn_aborts.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool is_same(struct marker_position a, struct marker_position b)
{
    return a.leader_epoch == b.leader_epoch && a.offset == b.offset;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct bytes input = size == 0 ? BYTES("") : (struct bytes){data, size};
    struct wire_reader r = wire_reader_of(input);
    const struct marker_position at = marker_position_read(&r);
    const struct uuid topic_id = wire_uuid(&r);
    const int32_t partitions = wire_u8(&r);
    size_t memory = 0;
    struct txn_aborts *a, *loaded;

    ASSERT(txn_aborts_decode(&memory, input, &a) == OK);
    const bool is_new = a == NULL;

    ASSERT(size >= MARKER_POSITION_BYTES || is_same(at, MARKER_POSITION_UNKNOWN));
    a = txn_aborts_reserve(&memory, is_new ? txn_aborts_new(&memory) : a, (size_t)partitions);
    for (int32_t p = 0; p < partitions; p++) {
        txn_aborts_put(a, topic_id, p, at);
    }
    struct buf encoded;

    buf_init(&encoded, TXN_ABORTS_ENCODED_BYTES_MAX);
    ASSERT(txn_aborts_encode(a, &encoded) == OK);
    ASSERT(txn_aborts_decode(&memory, buf_view(&encoded), &loaded) == OK);
    buf_deinit(&encoded);
    ASSERT(loaded != NULL);
    for (int32_t p = 0; p < partitions; p++) {
        const struct marker_position got = txn_aborts_get(loaded, topic_id, p);

        ASSERT(is_same(got, at) || (!is_new && is_same(got, MARKER_POSITION_UNKNOWN)));
    }
    mem_counted_free(loaded);
    mem_counted_free(a);
    ASSERT(memory == 0);
    return 0;
}
