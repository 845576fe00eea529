/* base/sort.h: comparators for qsort() and bsearch(), and binary search. */
#pragma once

#include "base/bytes.h"

/* -1, 0 or 1 if the number `a` is less than, equal to or greater than `b`. */
#define COMPARE(a, b) (((a) > (b)) - ((a) < (b)))

/* Ascending order of an array of struct bytes, int32_t, int64_t or uint64_t. They also order structs by their first member. */
int sort_compare_bytes(const void *a, const void *b);
int sort_compare_i32(const void *a, const void *b);
int sort_compare_i64(const void *a, const void *b);
int sort_compare_u64(const void *a, const void *b);

/* Returns the first index below `count` for which the expression `is_before` is false, or `count` if there is no such index.
 * All items for which `is_before` is true must come first. The macro declares the variable `index`, which has the type of `count`.
 * The search is expanded in place, so it is as fast as a loop written by hand.
 *
 *     int32_t at = LOWER_BOUND(i, count, items[i].offset < offset);
 */
#define LOWER_BOUND(index, count, is_before)                    \
    __extension__({                                             \
        __typeof__((count) + 0) low_ = 0, high_ = (count);      \
        while (low_ < high_) {                                  \
            __typeof__(low_) index = low_ + (high_ - low_) / 2; \
            if (is_before) {                                    \
                low_ = (index) + 1;                             \
            } else {                                            \
                high_ = (index);                                \
            }                                                   \
        }                                                       \
        low_;                                                   \
    })
