/* broker/coordinators/transactions/txn_aborts.c: the table of abort positions, which is kept in its encoded form.
 *
 * FORMAT   Sizes are in bytes, numbers big-endian. A change of TXN_ABORTS_PARTITIONS_MAX needs a new version.
 *
 *              1 version, and for each partition: 16 topic id, 4 partition, 4 leader epoch, 8 offset
 */
#include "broker/coordinators/transactions/txn_aborts.h"

#include "base/mem.h"

enum {
    VERSION = 0,
    VERSION_BYTES = 1,
    KEY_BYTES = sizeof(struct uuid) + sizeof(int32_t),
    ENTRY_BYTES = KEY_BYTES + MARKER_POSITION_BYTES,
    FULL_BYTES = VERSION_BYTES + TXN_ABORTS_PARTITIONS_MAX * ENTRY_BYTES,
};

struct txn_aborts {
    size_t len, capacity;
    uint8_t bytes[];
};

static struct txn_aborts *copy_of(size_t *memory, struct bytes encoded, size_t capacity)
{
    struct txn_aborts *a = mem_counted_alloc(memory, sizeof(*a) + capacity);

    if (a != NULL) {
        a->len = encoded.len;
        a->capacity = capacity;
        memcpy(a->bytes, encoded.at, encoded.len);
    }
    return a;
}

struct txn_aborts *txn_aborts_new(size_t *memory)
{
    const uint8_t version = VERSION;

    return copy_of(memory, (struct bytes){&version, VERSION_BYTES}, VERSION_BYTES);
}

struct txn_aborts *txn_aborts_decode(size_t *memory, struct bytes encoded)
{
    if (encoded.len % ENTRY_BYTES != VERSION_BYTES || encoded.len > FULL_BYTES ||
        encoded.at[0] != VERSION) {
        return NULL;
    }
    return copy_of(memory, encoded, encoded.len);
}

struct bytes txn_aborts_encoded(const struct txn_aborts *a)
{
    return (struct bytes){a->bytes, a->len};
}

size_t txn_aborts_growth(const struct txn_aborts *a, size_t partitions)
{
    const size_t needed = MIN(a->len + partitions * ENTRY_BYTES, (size_t)FULL_BYTES);

    return needed > a->capacity ? needed - a->capacity : 0;
}

struct txn_aborts *txn_aborts_reserve(size_t *memory, struct txn_aborts *a, size_t partitions)
{
    const size_t growth = txn_aborts_growth(a, partitions);

    if (growth == 0) {
        return a;
    }
    struct txn_aborts *grown = copy_of(memory, txn_aborts_encoded(a), a->capacity + growth);

    mem_counted_free(a);
    return grown;
}

/* Returns where the partition's entry starts, or a->len if it has none. */
static size_t find(const struct txn_aborts *a, struct uuid topic_id, int32_t partition)
{
    for (size_t start = VERSION_BYTES; start < a->len; start += ENTRY_BYTES) {
        const uint8_t *key = a->bytes + start;

        if (wire_load_u32(key + sizeof(topic_id)) == (uint32_t)partition &&
            memcmp(key, topic_id.at, sizeof(topic_id)) == 0) {
            return start;
        }
    }
    return a->len;
}

void txn_aborts_put(struct txn_aborts *a, struct uuid topic_id, int32_t partition,
                    struct marker_position at)
{
    const size_t start = find(a, topic_id, partition);

    if (start == FULL_BYTES) {
        return;
    }
    ASSERT(start + ENTRY_BYTES <= a->capacity);
    struct wire_writer w = wire_writer_of(a->bytes + start, ENTRY_BYTES);

    wire_put_uuid(&w, topic_id);
    wire_put_i32(&w, partition);
    marker_position_write(&w, at);
    a->len = MAX(a->len, start + ENTRY_BYTES);
}

struct marker_position txn_aborts_get(const struct txn_aborts *a, struct uuid topic_id,
                                      int32_t partition)
{
    if (a == NULL) {
        return MARKER_POSITION_UNKNOWN;
    }
    const size_t start = find(a, topic_id, partition);

    if (start == a->len) {
        return a->len == FULL_BYTES ? MARKER_POSITION_UNKNOWN : MARKER_POSITION_NONE;
    }
    struct wire_reader r =
        wire_reader_of((struct bytes){a->bytes + start + KEY_BYTES, MARKER_POSITION_BYTES});

    return marker_position_read(&r);
}
