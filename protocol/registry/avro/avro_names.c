/* protocol/registry/avro/avro_names.c: binary search in lists of names.
 *
 * The order is that of Java's strings, because the normalized form prints aliases in it.
 */
#include "protocol/registry/avro/avro_names.h"

#include "base/json/json_tree.h"
#include "base/sort.h"

#include <stdlib.h>

enum err avro_names_init(struct avro_names *n, struct arena *arena, int32_t count)
{
    n->count = count;
    n->list = ARENA_ARRAY(arena, struct bytes, count);
    n->sorted = ARENA_ARRAY(arena, const struct bytes *, count);
    if (n->list == NULL || n->sorted == NULL) {
        return fail(ERR_NOMEM, "no memory for %d names", count);
    }
    return OK;
}

static int compare_entries(const void *left, const void *right)
{
    const struct bytes *a = *(const struct bytes *const *)left;
    const struct bytes *b = *(const struct bytes *const *)right;
    int order = json_tree_compare_names(*a, *b);

    return order != 0 ? order : COMPARE(a, b);
}

void avro_names_sort(struct avro_names *n)
{
    for (int32_t i = 0; i < n->count; i++) {
        n->sorted[i] = &n->list[i];
    }
    qsort(n->sorted, (size_t)n->count, sizeof(n->sorted[0]), compare_entries);
}

int32_t avro_names_lower_bound(const struct avro_names *n, struct bytes name)
{
    return LOWER_BOUND(i, n->count, json_tree_compare_names(*n->sorted[i], name) < 0);
}

int32_t avro_names_find(const struct avro_names *n, struct bytes name)
{
    int32_t i = avro_names_lower_bound(n, name);

    return i < n->count && bytes_equal(*n->sorted[i], name) ? (int32_t)(n->sorted[i] - n->list)
                                                            : -1;
}

struct bytes avro_names_duplicate(const struct avro_names *n)
{
    for (int32_t i = 1; i < n->count; i++) {
        if (bytes_equal(*n->sorted[i - 1], *n->sorted[i])) {
            return *n->sorted[i];
        }
    }
    return BYTES_NULL;
}

struct bytes avro_short_name(struct bytes full_name)
{
    size_t start = full_name.len;

    while (start > 0 && full_name.at[start - 1] != '.') {
        start--;
    }
    return (struct bytes){full_name.at + start, full_name.len - start};
}

struct bytes avro_namespace(struct bytes full_name)
{
    size_t with_dot = full_name.len - avro_short_name(full_name).len;

    return (struct bytes){full_name.at, with_dot == 0 ? 0 : with_dot - 1};
}
