/* base/array.c: moves an array to a larger allocation.
 *
 * The first capacity is small, because every partition has several arrays that rarely hold more than one item.
 */
#include "base/array.h"

#include "base/mem.h"

enum { CAPACITY_FIRST = 2 };

size_t array_next_capacity(size_t capacity, size_t needed, size_t max)
{
    size_t doubled = MAX(2 * capacity, (size_t)CAPACITY_FIRST);

    return needed > max ? capacity : MIN(MAX(doubled, needed), max);
}

size_t array_grow(struct arena *arena, void *items_address, size_t item_bytes, size_t capacity,
                  size_t larger)
{
    size_t bytes;
    void *old;

    if (larger <= capacity || __builtin_mul_overflow(larger, item_bytes, &bytes)) {
        return capacity;
    }
    memcpy((void *)&old, items_address, sizeof(old));
    void *items = arena == ARRAY_HEAP ? mem_realloc(old, bytes) : arena_alloc(arena, bytes);

    if (items == NULL) {
        return capacity;
    }
    if (arena != ARRAY_HEAP && capacity > 0) {
        memcpy(items, old, capacity * item_bytes);
    }
    memcpy(items_address, (const void *)&items, sizeof(items));
    return larger;
}
