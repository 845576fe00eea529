/* storage/compaction/key_map.h: maps each key to its latest offset, in bounded memory. For compaction; one owner, no I/O.
 *
 * Only 88 bits of a keyed hash (SipHash-128) are stored, so a key of any length takes 16 bytes. A collision would lose one key's
 * value. An attacker cannot construct one without the random secret, and the chance of an accidental one is negligible.
 *
 *     struct key_place p = key_map_place(&m, key);
 *     if (!key_map_put(&m, &p, offset)) full
 */
#pragma once

#include "base/bytes.h"

struct key_slot {
    uint64_t hash;
    /* The upper 24 bits hold more of the hash, and the lower 40 hold offset - base + 1. 0 marks a free slot. */
    uint64_t rest;
};

/* The hash of a key. Valid only for the map that computed it. */
struct key_place {
    uint64_t hash, rest;
};

struct key_part {
    struct key_slot *slots;
    size_t slot_count, count;
};

enum { KEY_MAP_PARTS = 16, KEY_MAP_GROWTH_MAX = 8 /* largest growth factor of one resize */ };

struct key_map {
    struct key_part parts[KEY_MAP_PARTS];
    size_t part_slots_max;
    size_t bytes; /* current size of all slots */
    bool starved; /* growing failed for lack of memory */
    bool any;
    int64_t base;   /* the first offset that was put */
    uint8_t *marks; /* a bit for each offset from `base` on, set when its key is put again */
    uint64_t mark_count;
    uint64_t secret[2];
};

/* The most memory that a map for this many keys takes. */
size_t key_map_bytes(uint64_t keys);
/* Makes room for `keys` keys, or as many as fit into bytes_max. The `marks` bitmap takes up to a sixteenth more memory. Can fail with
 * ERR_NOMEM. */
enum err key_map_init(struct key_map *m, uint64_t keys, size_t bytes_max, const uint64_t secret[2]);
void key_map_deinit(struct key_map *m);

struct key_place key_map_place(const struct key_map *m, struct bytes key);
/* Prefetches the key's slot into the CPU cache. Several prefetches in a row overlap. */
void key_map_fetch(const struct key_map *m, const struct key_place *p);
/* Sets the key's offset, which must exceed all earlier offsets. Returns false if the key is new and the map is full, or if the offset
 * is 2^40 or more past the first offset. */
bool key_map_put(struct key_map *m, const struct key_place *p, int64_t offset);
/* Returns the key's latest offset, or -1 if the key is not in the map. */
int64_t key_map_get(const struct key_map *m, const struct key_place *p);
/* True if this offset is in the range that key_map_is_outdated() covers. */
bool key_map_has_mark(const struct key_map *m, int64_t offset);
/* True if the key of the record at this offset was put again with a later offset. Much cheaper than key_map_get(). */
bool key_map_is_outdated(const struct key_map *m, int64_t offset);
