/* storage/compaction/key_map.c: a hash table with open addressing and linear probing, filled to seven eighths.
 *
 * GROWTH   The number of distinct keys is not known in advance, so the map starts small. It is split into parts that grow one at
 *          a time, because a resize needs the old and the new slots at once.
 * SPEED    With millions of keys each lookup misses all CPU caches, which takes about 100 ns. So the caller prefetches the slots
 *          of several keys before it uses them.
 * MARKS    Putting a key again sets a bit for its previous offset. The rewrite reads those bits in order and needs no second lookup.
 * HASH     Only the hash distinguishes keys, so clients must be unable to construct collisions. SipHash-2-4 with 128 bits is
 *          designed for that, and is fast for short keys.
 */
#include "storage/compaction/key_map.h"

#include "base/mem.h"

#include <endian.h>
#include <limits.h>

/* -- SipHash-2-4 with 128 bits of result -- */

struct sip {
    uint64_t v0, v1, v2, v3;
};

static uint64_t rotate(uint64_t x, int by)
{
    return x << by | x >> (64 - by);
}

static void sip_rounds(struct sip *s, int count)
{
    for (int i = 0; i < count; i++) {
        s->v0 += s->v1;
        s->v2 += s->v3;
        s->v1 = rotate(s->v1, 13) ^ s->v0;
        s->v3 = rotate(s->v3, 16) ^ s->v2;
        s->v0 = rotate(s->v0, 32);
        s->v2 += s->v1;
        s->v0 += s->v3;
        s->v1 = rotate(s->v1, 17) ^ s->v2;
        s->v3 = rotate(s->v3, 21) ^ s->v0;
        s->v2 = rotate(s->v2, 32);
    }
}

static void sip_word(struct sip *s, uint64_t word)
{
    s->v3 ^= word;
    sip_rounds(s, 2);
    s->v0 ^= word;
}

/* Reads up to eight bytes as a little-endian number. */
static inline uint64_t load(const uint8_t *at, size_t len)
{
    uint64_t word = 0;

    if (len == sizeof(word)) {
        memcpy(&word, at, sizeof(word));
        return le64toh(word);
    }

    for (size_t i = 0; i < len; i++) {
        word |= (uint64_t)at[i] << (8 * i);
    }
    return word;
}

static void sip_hash(struct bytes key, const uint64_t secret[2], uint64_t out[2])
{
    struct sip s = {.v0 = secret[0] ^ 0x736f6d6570736575u,
                    .v1 = secret[1] ^ 0x646f72616e646f6du ^ 0xee,
                    .v2 = secret[0] ^ 0x6c7967656e657261u,
                    .v3 = secret[1] ^ 0x7465646279746573u};
    uint64_t last = (uint64_t)key.len << 56;

    while (key.len >= 8) {
        sip_word(&s, load(key.at, 8));
        key.at += 8;
        key.len -= 8;
    }
    sip_word(&s, last | load(key.at, key.len));
    s.v2 ^= 0xee;
    sip_rounds(&s, 4);
    out[0] = s.v0 ^ s.v1 ^ s.v2 ^ s.v3;
    s.v1 ^= 0xdd;
    sip_rounds(&s, 4);
    out[1] = s.v0 ^ s.v1 ^ s.v2 ^ s.v3;
}

/* -- the map -- */

enum { OFFSET_BITS = 40, PART_BITS = 4, PART_SLOTS_FIRST = 128, MARKS_MEMORY_PART = 16 };
#define OFFSET_MASK ((UINT64_C(1) << OFFSET_BITS) - 1)

static_assert(KEY_MAP_PARTS == 1 << PART_BITS, "the upper bits of a hash choose the part");

/* The slots that one part needs, with some slack because keys are not spread evenly. */
static uint64_t part_slots(uint64_t keys)
{
    uint64_t each = keys / KEY_MAP_PARTS;

    return MAX(each + each / 7 + each / 64 + PART_SLOTS_FIRST / 2, (uint64_t)PART_SLOTS_FIRST);
}

size_t key_map_bytes(uint64_t keys)
{
    return (size_t)MIN(part_slots(keys), SIZE_MAX / sizeof(struct key_slot) / KEY_MAP_PARTS) *
           sizeof(struct key_slot) * KEY_MAP_PARTS;
}

/* The first slot to probe, from the hash bits after those that select the part. */
static size_t home_of(const struct key_part *p, uint64_t hash)
{
    return (size_t)(((unsigned __int128)(hash << PART_BITS) * p->slot_count) >> 64);
}

static struct key_slot *find(const struct key_part *p, uint64_t hash, uint64_t rest)
{
    struct key_slot *slot = &p->slots[home_of(p, hash)];

    while (slot->rest != 0 && (slot->hash != hash || (slot->rest & ~OFFSET_MASK) != rest)) {
        slot = slot + 1 == p->slots + p->slot_count ? p->slots : slot + 1;
    }
    return slot;
}

/* Rehashes the part into `slots` slots. Returns false if out of memory, and leaves the part unchanged. */
static bool resize(struct key_map *m, struct key_part *p, size_t slots)
{
    struct key_part old = *p;
    struct key_slot *at = mem_table(slots * sizeof(*at));

    if (at == NULL) {
        m->starved = true;
        return false;
    }
    *p = (struct key_part){.slots = at, .slot_count = slots, .count = old.count};
    for (size_t i = 0; i < old.slot_count; i++) {
        const struct key_slot *s = &old.slots[i];

        if (s->rest != 0) {
            *find(p, s->hash, s->rest & ~OFFSET_MASK) = *s;
        }
    }
    mem_free(old.slots);
    m->bytes += (slots - old.slot_count) * sizeof(*at);
    return true;
}

enum err key_map_init(struct key_map *m, uint64_t keys, size_t bytes_max, const uint64_t secret[2])
{
    size_t most = bytes_max / sizeof(struct key_slot) / KEY_MAP_PARTS;

    *m = (struct key_map){.part_slots_max =
                              (size_t)MIN(part_slots(keys), MAX(most, (size_t)PART_SLOTS_FIRST)),
                          .secret = {secret[0], secret[1]}};
    for (int i = 0; i < KEY_MAP_PARTS; i++) {
        if (!resize(m, &m->parts[i], PART_SLOTS_FIRST)) {
            key_map_deinit(m);
            return fail(ERR_NOMEM, "out of memory for the compaction key map");
        }
    }
    size_t mark_bytes = (size_t)MIN(keys / CHAR_BIT, bytes_max / MARKS_MEMORY_PART) + 1;

    m->marks = mem_zalloc(mark_bytes, 1);
    m->mark_count = m->marks == NULL ? 0 : (uint64_t)mark_bytes * CHAR_BIT;
    return OK;
}

void key_map_deinit(struct key_map *m)
{
    for (int i = 0; i < KEY_MAP_PARTS; i++) {
        mem_free(m->parts[i].slots);
    }
    mem_free(m->marks);
    *m = (struct key_map){0};
}

static size_t part_of(uint64_t hash)
{
    return (size_t)(hash >> (64 - PART_BITS));
}

struct key_place key_map_place(const struct key_map *m, struct bytes key)
{
    uint64_t hash[2];

    sip_hash(key, m->secret, hash);
    return (struct key_place){hash[0], hash[1] << OFFSET_BITS};
}

void key_map_fetch(const struct key_map *m, const struct key_place *place)
{
    const struct key_part *p = &m->parts[part_of(place->hash)];

    __builtin_prefetch(&p->slots[home_of(p, place->hash)]);
}

/* Grows the part when it is seven eighths full. The last doublings are done in one step, because fresh memory is expensive. */
static bool has_room(struct key_map *m, struct key_part *p)
{
    size_t more = p->slot_count * KEY_MAP_GROWTH_MAX < m->part_slots_max ? p->slot_count * 2
                                                                         : m->part_slots_max;

    return p->count < p->slot_count - p->slot_count / 8 ||
           (p->slot_count < m->part_slots_max && resize(m, p, more));
}

bool key_map_put(struct key_map *m, const struct key_place *place, int64_t offset)
{
    struct key_part *p = &m->parts[part_of(place->hash)];
    struct key_slot *slot = find(p, place->hash, place->rest);

    m->base = m->any ? m->base : offset;
    m->any = true;
    if ((uint64_t)(offset - m->base) >= OFFSET_MASK) {
        return false;
    }
    if (slot->rest == 0) {
        if (!has_room(m, p)) {
            return false;
        }
        p->count++;
        slot = find(p, place->hash, place->rest); /* the part may have grown */
    } else if ((slot->rest & OFFSET_MASK) <= m->mark_count) {
        uint64_t at = (slot->rest & OFFSET_MASK) - 1;

        m->marks[at / CHAR_BIT] |= (uint8_t)(1U << at % CHAR_BIT);
    }
    *slot = (struct key_slot){place->hash, place->rest | (uint64_t)(offset - m->base + 1)};
    return true;
}

int64_t key_map_get(const struct key_map *m, const struct key_place *place)
{
    uint64_t offset =
        find(&m->parts[part_of(place->hash)], place->hash, place->rest)->rest & OFFSET_MASK;

    return offset == 0 ? -1 : m->base + (int64_t)offset - 1;
}

bool key_map_has_mark(const struct key_map *m, int64_t offset)
{
    return m->any && offset >= m->base && (uint64_t)(offset - m->base) < m->mark_count;
}

bool key_map_is_outdated(const struct key_map *m, int64_t offset)
{
    uint64_t at = (uint64_t)(offset - m->base);

    return at < m->mark_count && (m->marks[at / CHAR_BIT] >> at % CHAR_BIT & 1) != 0;
}
