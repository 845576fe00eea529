/* broker/coordinators/transactions/txn_aborts.c: the table of abort positions, sorted by topic id and partition.
 *
 * FORMAT   A version byte, and then for each partition three zigzag varints: partition, leader epoch and offset. The first partition
 *          of a topic is preceded by the varint NEXT_TOPIC and the topic id. A change of TXN_ABORTS_PARTITIONS_MAX needs a new version.
 */
#include "broker/coordinators/transactions/txn_aborts.h"

#include "base/mem.h"
#include "protocol/varint.h"

enum { VERSION = 1, NEXT_TOPIC = -1 };
enum {
    ENTRY_BYTES_MAX =
        1 + sizeof(struct uuid) + VARINT_BYTES_MAX + VARINT_BYTES_MAX + VARLONG_BYTES_MAX
};

struct entry {
    struct uuid topic_id;
    int32_t partition, leader_epoch;
    int64_t offset;
};

struct txn_aborts {
    size_t count, capacity;
    struct entry at[];
};

/* ---- the table ---- */

static struct txn_aborts *allocate(size_t *memory, size_t capacity)
{
    struct txn_aborts *a = mem_counted_alloc(memory, sizeof(*a) + capacity * sizeof(a->at[0]));

    if (a != NULL) {
        a->count = 0;
        a->capacity = capacity;
    }
    return a;
}

struct txn_aborts *txn_aborts_new(size_t *memory)
{
    return allocate(memory, 0);
}

size_t txn_aborts_growth(const struct txn_aborts *a, size_t partitions)
{
    const size_t needed = MIN(a->count + partitions, (size_t)TXN_ABORTS_PARTITIONS_MAX);

    return needed > a->capacity ? (needed - a->capacity) * sizeof(a->at[0]) : 0;
}

struct txn_aborts *txn_aborts_reserve(size_t *memory, struct txn_aborts *a, size_t partitions)
{
    const size_t growth = txn_aborts_growth(a, partitions);

    if (growth == 0) {
        return a;
    }
    struct txn_aborts *grown = allocate(memory, a->capacity + growth / sizeof(a->at[0]));

    if (grown != NULL) {
        grown->count = a->count;
        memcpy(grown->at, a->at, a->count * sizeof(a->at[0]));
    }
    mem_counted_free(a);
    return grown;
}

static bool is_before(const struct entry *a, const struct entry *b)
{
    const int order = memcmp(a->topic_id.at, b->topic_id.at, sizeof(a->topic_id));

    return order != 0 ? order < 0 : a->partition < b->partition;
}

/* Sets *index to the partition's entry, or returns false and sets it to where that belongs. */
static bool find(const struct txn_aborts *a, const struct entry *key, size_t *index)
{
    size_t low = 0, high = a->count;

    while (low < high) {
        const size_t middle = low + (high - low) / 2;

        if (is_before(&a->at[middle], key)) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    *index = low;
    return low < a->count && !is_before(key, &a->at[low]);
}

void txn_aborts_put(struct txn_aborts *a, struct uuid topic_id, int32_t partition,
                    struct marker_position at)
{
    const struct entry entry = {topic_id, partition, at.leader_epoch, at.offset};
    size_t i;

    if (!find(a, &entry, &i)) {
        if (a->count == TXN_ABORTS_PARTITIONS_MAX) {
            return;
        }
        ASSERT(a->count < a->capacity);
        memmove(a->at + i + 1, a->at + i, (a->count - i) * sizeof(entry));
        a->count++;
    }
    a->at[i] = entry;
}

struct marker_position txn_aborts_get(const struct txn_aborts *a, struct uuid topic_id,
                                      int32_t partition)
{
    size_t i;

    if (a == NULL) {
        return MARKER_POSITION_UNKNOWN;
    }
    if (find(a, &(struct entry){.topic_id = topic_id, .partition = partition}, &i)) {
        return (struct marker_position){a->at[i].leader_epoch, a->at[i].offset};
    }
    return a->count == TXN_ABORTS_PARTITIONS_MAX ? MARKER_POSITION_UNKNOWN : MARKER_POSITION_NONE;
}

/* ---- encoding ---- */

enum err txn_aborts_encode(const struct txn_aborts *a, struct buf *out)
{
    TRY(buf_reserve(out, 1 + a->count * ENTRY_BYTES_MAX));
    uint8_t *to = out->at + out->len;

    *to++ = VERSION;
    for (size_t i = 0; i < a->count; i++) {
        const struct entry *e = &a->at[i];

        if (i == 0 || !uuid_equal(e->topic_id, a->at[i - 1].topic_id)) {
            to = varlong_put(to, NEXT_TOPIC);
            memcpy(to, e->topic_id.at, sizeof(e->topic_id));
            to += sizeof(e->topic_id);
        }
        to = varlong_put(to, e->partition);
        to = varlong_put(to, e->leader_epoch);
        to = varlong_put(to, e->offset);
    }
    out->len = (size_t)(to - out->at);
    return OK;
}

/* Replaces the previous entry in `e` with the next one. Returns false if that is malformed. */
static bool take_entry(struct varint_reader *r, struct entry *e)
{
    bool is_valid = varint_take(r, &e->partition);

    if (is_valid && e->partition == NEXT_TOPIC && (size_t)(r->end - r->at) > sizeof(e->topic_id)) {
        memcpy(e->topic_id.at, r->at, sizeof(e->topic_id));
        r->at += sizeof(e->topic_id);
        is_valid = varint_take(r, &e->partition);
    }
    return is_valid && e->partition >= 0 && varint_take(r, &e->leader_epoch) &&
           varlong_take(r, &e->offset);
}

enum err txn_aborts_decode(size_t *memory, struct bytes encoded, struct txn_aborts **out)
{
    *out = NULL;
    if (encoded.len == 0 || encoded.at[0] != VERSION) {
        return OK;
    }
    const struct varint_reader all = {encoded.at + 1, encoded.at + encoded.len};
    struct entry e = {.partition = -1};
    size_t count = 0;

    for (struct varint_reader r = all; r.at < r.end; count++) {
        const struct entry previous = e;

        if (count == TXN_ABORTS_PARTITIONS_MAX || !take_entry(&r, &e) ||
            !is_before(&previous, &e)) {
            return OK;
        }
    }
    struct txn_aborts *a = allocate(memory, count);

    if (a == NULL) {
        return fail(ERR_NOMEM, "out of memory for the positions of a producer's aborts");
    }
    e = (struct entry){0};
    for (struct varint_reader r = all; a->count < count && take_entry(&r, &e);) {
        a->at[a->count++] = e;
    }
    *out = a;
    return OK;
}
