/* broker/coordinators/groups/subscription_hash.c: the bytes that Kafka hashes for a subscription.
 *
 * WHY      The number is stored in the group's record. Kafka's own one costs no more than one of ours, and a group
 *          that moves between the two keeps its epoch.
 * FORMAT   Of a topic: byte 0; its id as two 64-bit numbers; its name; int32 number of partitions; per partition its
 *          int32 number and, sorted, for each rack int32 length and the rack itself. A text is its UTF-16 code units
 *          and then their int32 count. Everything little-endian (the id's halves, too, which is backwards).
 *          Of a group: the topics' hashes, 8 bytes each.
 * HASH     XXH3 with seed 0, from libxxhash. No other file uses that library.
 */
#include "broker/coordinators/groups/subscription_hash.h"

#include "protocol/java_string.h"

#define XXH_INLINE_ALL /* compiled in, so the program needs no library at run time */
#include <xxhash.h>

static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__,
              "numbers are hashed as they lie in memory");

uint64_t subscription_xxh3(struct bytes b)
{
    return XXH3_64bits(b.at, b.len);
}

/* ---- what is hashed ---- */

struct pen {
    uint8_t *at, *end;
};

static void put(struct pen *p, const void *from, size_t bytes)
{
    ASSERT(bytes <= (size_t)(p->end - p->at));
    memcpy(p->at, from, bytes);
    p->at += bytes;
}

static void put_i32(struct pen *p, int32_t v)
{
    put(p, &v, sizeof(v));
}

/* A text takes at most this. */
static size_t text_bytes(struct bytes utf8)
{
    return sizeof(uint16_t) * utf8.len + sizeof(int32_t);
}

static void put_text(struct pen *p, struct bytes utf8, bool length_first, uint16_t *units)
{
    size_t n = java_string_units(utf8, units);

    if (length_first) {
        put_i32(p, (int32_t)n);
    }
    put(p, units, n * sizeof(*units));
    put_i32(p, (int32_t)n);
}

/* Each partition has a handful. */
static void sort(struct bytes *racks, int32_t count)
{
    for (int32_t i = 1; i < count; i++) {
        struct bytes moved = racks[i];
        int32_t k = i;
        for (; k > 0 && bytes_compare(racks[k - 1], moved) > 0; k--) {
            racks[k] = racks[k - 1];
        }
        racks[k] = moved;
    }
}

/* What one pass over the racks finds out for the next one. */
struct sizes {
    size_t bytes;    /* of all that is hashed, at most */
    size_t text_max; /* the longest text */
    int32_t racks_max;
};

static struct sizes sizes_of(const struct subscription_topic *t)
{
    struct sizes s = {1 + sizeof(t->id) + text_bytes(t->name) +
                          sizeof(int32_t) * ((size_t)t->partition_count + 1),
                      t->name.len, 0};

    for (int32_t p = 0; t->racks && p < t->partition_count; p++) {
        s.racks_max = MAX(s.racks_max, t->racks[p].len);
        for (int32_t i = 0; i < t->racks[p].len; i++) {
            s.bytes += sizeof(int32_t) + text_bytes(t->racks[p].at[i]);
            s.text_max = MAX(s.text_max, t->racks[p].at[i].len);
        }
    }
    return s;
}

enum err subscription_topic_hash(struct arena *a, const struct subscription_topic *t, int64_t *out)
{
    static const uint8_t format = 0;
    struct sizes size = sizes_of(t);
    uint8_t *all = ARENA_ARRAY(a, uint8_t, size.bytes);
    uint16_t *units = ARENA_ARRAY(a, uint16_t, size.text_max);
    struct bytes *racks = ARENA_ARRAY(a, struct bytes, size.racks_max);

    if (!all || !units || !racks) {
        return fail(ERR_NOMEM, "out of memory: %zu bytes are needed to hash a topic", size.bytes);
    }
    struct pen pen = {all, all + size.bytes};
    put(&pen, &format, sizeof(format));
    for (size_t i = 0; i < sizeof(t->id.at); i++) { /* each half backwards */
        put(&pen, &t->id.at[i ^ 7], 1);
    }
    put_text(&pen, t->name, false, units);
    put_i32(&pen, t->partition_count);
    for (int32_t p = 0; p < t->partition_count; p++) {
        int32_t count = t->racks ? t->racks[p].len : 0;
        put_i32(&pen, p);
        if (count > 0) {
            memcpy(racks, t->racks[p].at, (size_t)count * sizeof(*racks));
            sort(racks, count);
        }
        for (int32_t i = 0; i < count; i++) {
            put_text(&pen, racks[i], true, units);
        }
    }
    *out = (int64_t)subscription_xxh3((struct bytes){all, (size_t)(pen.at - all)});
    return OK;
}

int64_t subscription_hash(const int64_t *topic_hashes, int32_t count)
{
    if (count == 0) {
        return 0;
    }
    return (int64_t)subscription_xxh3(
        (struct bytes){(const uint8_t *)topic_hashes, (size_t)count * sizeof(*topic_hashes)});
}
