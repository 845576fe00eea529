/* broker/coordinators/groups/epochs/parts.c: sorted arrays of partitions or tasks.
 *
 * Sorted arrays make equal sets produce equal records, and a lookup is a binary search.
 */
#include "broker/coordinators/groups/epochs/parts.h"

#include "base/sort.h"
#include "protocol/wire.h"

#include <stdlib.h>

/* Topic ids are in the order of uuid_compare(). Inline, because a large group makes millions of comparisons for one heartbeat. */
static inline int order_of(const struct group_part *a, const struct group_part *b)
{
    for (size_t at = 0; at < sizeof(a->topic_id.at); at += sizeof(uint64_t)) {
        uint64_t x = wire_load_u64(a->topic_id.at + at), y = wire_load_u64(b->topic_id.at + at);

        if (x != y) {
            return x < y ? -1 : 1;
        }
    }
    return COMPARE(a->partition, b->partition);
}

int group_part_compare(const struct group_part *a, const struct group_part *b)
{
    return order_of(a, b);
}

static int compare(const void *a, const void *b)
{
    return order_of(a, b);
}

struct group_parts group_parts_new(struct arena *a, int32_t len)
{
    struct group_parts parts = {ARENA_ARRAY(a, struct group_part, len), len};

    return parts.at == NULL ? (struct group_parts){0} : parts;
}

void group_parts_sort(struct group_parts parts)
{
    for (int32_t i = 1; i < parts.len; i++) {
        if (order_of(&parts.at[i - 1], &parts.at[i]) > 0) {
            qsort(parts.at, (size_t)parts.len, sizeof(parts.at[0]), compare);
            return;
        }
    }
}

struct group_parts group_parts_join(struct arena *a, struct group_parts x, struct group_parts y)
{
    struct group_parts all = group_parts_new(a, x.len + y.len);

    for (int32_t at = 0, i = 0, k = 0; at < all.len; at++) {
        if (i < x.len && (k >= y.len || group_part_compare(&x.at[i], &y.at[k]) < 0)) {
            all.at[at] = x.at[i++];
        } else if (k < y.len) {
            all.at[at] = y.at[k++];
        }
    }
    return all;
}

const struct group_part *group_parts_find(struct group_parts parts, struct uuid topic_id,
                                          int32_t partition)
{
    struct group_part key = {.topic_id = topic_id, .partition = partition};
    int32_t at = LOWER_BOUND(i, parts.len, order_of(&parts.at[i], &key) < 0);

    return at < parts.len && order_of(&parts.at[at], &key) == 0 ? &parts.at[at] : NULL;
}

bool group_parts_equal(struct group_parts a, struct group_parts b)
{
    for (int32_t i = 0; i < a.len && a.len == b.len; i++) {
        if (group_part_compare(&a.at[i], &b.at[i]) != 0) {
            return false;
        }
    }
    return a.len == b.len;
}

int32_t group_parts_run_count(struct group_parts parts)
{
    int32_t count = 0;

    for (int32_t i = 0; i < parts.len; i++) {
        count += i == 0 || !uuid_equal(parts.at[i].topic_id, parts.at[i - 1].topic_id);
    }
    return count;
}

int32_t group_parts_run_length(struct group_parts parts, int32_t from)
{
    int32_t to = from;

    while (to < parts.len && uuid_equal(parts.at[to].topic_id, parts.at[from].topic_id)) {
        to++;
    }
    return to - from;
}

bool group_parts_copy(struct groups *g, struct group_parts *old, struct group_parts from)
{
    struct group_parts copy = {.len = from.len};
    size_t bytes = (size_t)from.len * sizeof(from.at[0]);

    if (from.len > 0) {
        copy.at = group_take(g, bytes);
        if (copy.at == NULL) {
            return false;
        }
        memcpy(copy.at, from.at, bytes);
    }
    group_parts_free(old);
    *old = copy;
    return true;
}

void group_parts_free(struct group_parts *p)
{
    mem_counted_free(p->at);
    *p = (struct group_parts){0};
}
