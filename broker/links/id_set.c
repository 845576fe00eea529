/* broker/links/id_set.c: a sorted array.
 *
 * Ids are looked up for most records, and added rarely.
 */
#include "broker/links/id_set.h"

#include "base/sort.h"

enum { ENTRIES_MAX = 1 << 16 };

const struct id_entry *id_set_find(const struct id_set *set, uint64_t hash)
{
    const int32_t at = LOWER_BOUND(i, set->hashes.len, set->hashes.at[i].hash < hash);

    return at < set->hashes.len && set->hashes.at[at].hash == hash ? &set->hashes.at[at] : NULL;
}

bool id_set_has(const struct id_set *set, uint64_t hash)
{
    return id_set_find(set, hash) != NULL;
}

void id_set_put(struct id_set *set, struct id_entry entry)
{
    const int32_t len = set->hashes.len,
                  at = LOWER_BOUND(i, len, set->hashes.at[i].hash < entry.hash);

    if (!id_set_has(set, entry.hash)) {
        if (len == ENTRIES_MAX || ARRAY_ADD(ARRAY_HEAP, &set->hashes) == NULL) {
            set->hashes.len = 0;
            return;
        }
        memmove(set->hashes.at + at + 1, set->hashes.at + at, (size_t)(len - at) * sizeof(entry));
    }
    set->hashes.at[at] = entry;
}

void id_set_add(struct id_set *set, uint64_t hash)
{
    id_set_put(set, (struct id_entry){.hash = hash});
}
