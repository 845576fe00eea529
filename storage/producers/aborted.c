/* storage/producers/aborted.c: markers are appended in offset order, so the array is sorted and allows a binary search. Elements
 * are copied out, because a buf's bytes may not be aligned for the struct.
 */
#include "storage/producers/aborted.h"

size_t aborted_count(const struct buf *list)
{
    return list->len / sizeof(struct aborted_transaction);
}

struct aborted_transaction aborted_at(const struct buf *list, size_t i)
{
    struct aborted_transaction a;

    memcpy(&a, list->at + i * sizeof(a), sizeof(a));
    return a;
}

size_t aborted_find(const struct buf *list, int64_t offset)
{
    size_t low = 0, high = aborted_count(list);

    while (low < high) {
        size_t middle = low + (high - low) / 2;

        if (aborted_at(list, middle).last_offset < offset) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}
