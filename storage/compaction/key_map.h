/* storage/compaction/key_map.h: the newest offset of each key, in bounded memory: what compaction goes by.
 *
 * Keys are not kept, only 88 bits of a keyed hash (SipHash with 128 bits). So a key of any length takes 16 bytes. Two keys with the same hash would cost one of them its value: that
 * can't be planned without the random key, and chance finds them never. One owner; no I/O.
 *
 *     struct key_place p = key_map_place(&m, key);
 *     if (!key_map_put(&m, &p, offset)) full
 */
#pragma once

#include "base/bytes.h"

struct key_slot {
    uint64_t hash;
    uint64_t rest; /* 24 bits more of it; offset - base + 1 in the lower 40, 0: free */
};

/* What a key is to one map. */
struct key_place {
    uint64_t hash, rest;
};

struct key_part {
    struct key_slot *slots;
    size_t slot_count, count;
};

enum { KEY_MAP_PARTS = 16, KEY_MAP_GROWTH_MAX = 8 /* times its size, at once */ };

struct key_map {
    struct key_part parts[KEY_MAP_PARTS];
    size_t part_slots_max;
    size_t bytes; /* of all slots now */
    bool starved; /* it is full because there was no memory */
    bool any;
    int64_t base;   /* the first offset that was put */
    uint8_t *marks; /* a bit for each offset from base on: its key was put again */
    uint64_t mark_count;
    uint64_t secret[2];
};

/* What a map with room for so many keys takes at most. */
size_t key_map_bytes(uint64_t keys);
/* Room for `keys` keys, or for as many as fit into bytes_max; a sixteenth more for marks. ERR_NOMEM. */
enum err key_map_init(struct key_map *m, uint64_t keys, size_t bytes_max, const uint64_t secret[2]);
void key_map_deinit(struct key_map *m);

struct key_place key_map_place(const struct key_map *m, struct bytes key);
/* Only for speed: its slot begins to come from memory. Slots that are asked for in a row come together. */
void key_map_fetch(const struct key_map *m, const struct key_place *p);
/* The key stands at this offset, which is larger than all before. False: it is new, and there is no room; or the offset is
 * 2^40 from the first. */
bool key_map_put(struct key_map *m, const struct key_place *p, int64_t offset);
/* -1: it has none. */
int64_t key_map_get(const struct key_map *m, const struct key_place *p);
/* Can key_map_is_outdated() tell of this offset? */
bool key_map_has_mark(const struct key_map *m, int64_t offset);
/* The key that was put at this offset was put again later. Much cheaper than key_map_get(). */
bool key_map_is_outdated(const struct key_map *m, int64_t offset);
