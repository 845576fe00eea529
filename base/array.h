/* base/array.h: arrays that grow by doubling, in an arena or on the heap.
 *
 *     ARRAY_OF(struct entry) entries = {.max = ENTRIES_MAX};
 *     struct entry *e = ARRAY_ADD(arena, &entries);
 *
 * Pass ARRAY_HEAP instead of an arena to use the heap, and free the items with mem_free(). Growing moves the items, so pointers
 * to them become invalid. A failure leaves the array unchanged. The macros evaluate their arguments more than once.
 */
#pragma once

#include "base/arena.h"

#define ARRAY_HEAP ((struct arena *)NULL)

/* A zeroed struct is an empty array. `max` is the largest allowed length; 0 means INT32_MAX. */
#define ARRAY_OF(type)              \
    struct {                        \
        __typeof__(type) *at;       \
        int32_t len, capacity, max; \
    }

/* Appends a zeroed item to an ARRAY_OF() and returns its address. Returns NULL at the limit or if memory is exhausted. */
#define ARRAY_ADD(arena, array)                                                     \
    (ARRAY_RESERVE(arena, (array)->at, (array)->capacity, (size_t)(array)->len + 1, \
                   (array)->max > 0 ? (array)->max : INT32_MAX)                     \
         ? (__typeof__((array)->at))memset(&(array)->at[(array)->len++], 0,         \
                                           sizeof((array)->at[0]))                  \
         : NULL)

/* The next two macros are for an array whose pointer, length and capacity are separate variables, as in a Kafka message. */

/* Appends `item`, which is evaluated at most once. Returns false if memory is exhausted. */
#define ARRAY_APPEND(arena, at, len, capacity, item)                     \
    (ARRAY_RESERVE(arena, at, capacity, (size_t)(len) + 1, INT32_MAX) && \
     ((void)((at)[len] = (item)), ++(len) > 0))

/* Makes the capacity at least `needed` items. Returns false if `needed` exceeds `max` or memory is exhausted. `max` must fit the
 * type of `capacity`. New items are zeroed in an arena, and uninitialized on the heap. */
#define ARRAY_RESERVE(arena, at, capacity, needed, max)                          \
    ((size_t)(needed) <= (size_t)(capacity) ||                                   \
     (size_t)(needed) <=                                                         \
         (size_t)((capacity) = (__typeof__(capacity))array_grow(                 \
                      arena, (void *)&(at), sizeof((at)[0]), (size_t)(capacity), \
                      array_next_capacity((size_t)(capacity), (size_t)(needed), (size_t)(max)))))

/* Only for the macros. Both functions return the new capacity, or the old one after a failure. array_grow() replaces the pointer
 * at `items_address`. */
size_t array_next_capacity(size_t capacity, size_t needed, size_t max);
size_t array_grow(struct arena *arena, void *items_address, size_t item_bytes, size_t capacity,
                  size_t larger);
