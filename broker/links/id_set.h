/* broker/links/id_set.h: a bounded cache of schema ids. It is initially zero. Free `hashes.at` with mem_free(). */
#pragma once

#include "base/array.h"

struct id_entry {
    uint64_t hash; /* a numeric id is its own hash */
    /* For an id that was not found: mirror_core.responses when the source was last asked. */
    uint64_t asked_at;
};

struct id_set {
    ARRAY_OF(struct id_entry) hashes; /* sorted */
};

/* NULL if the set lacks the hash. */
const struct id_entry *id_set_find(const struct id_set *set, uint64_t hash);
bool id_set_has(const struct id_set *set, uint64_t hash);
/* These add or replace an entry. A set that is full, or cannot grow, is emptied instead. */
void id_set_put(struct id_set *set, struct id_entry entry);
void id_set_add(struct id_set *set, uint64_t hash);
