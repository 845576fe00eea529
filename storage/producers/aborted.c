/* storage/producers/aborted.c: markers are appended in offset order, so the array is sorted and allows a binary search. Elements
 * are copied out, because a buf's bytes may not be aligned for the struct.
 */
#include "storage/producers/aborted.h"

#include "base/sort.h"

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
    return LOWER_BOUND(i, aborted_count(list), aborted_at(list, i).last_offset < offset);
}

bool aborted_has(const struct buf *list, int64_t producer_id, int64_t offset)
{
    for (size_t i = aborted_find(list, offset); i < aborted_count(list); i++) {
        const struct aborted_transaction a = aborted_at(list, i);

        if (a.producer_id == producer_id) {
            return a.first_offset <= offset;
        }
    }
    return false;
}
