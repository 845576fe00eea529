/* base/ordered_set.h: an intrusive set of nodes, ordered by a pair of numbers.
 *
 * Operations take logarithmic time and cannot fail. A zeroed set is empty. The set owns nothing. Not thread-safe.
 */
#pragma once

#include "base/base.h"

struct ordered_node {
    struct ordered_node *left, *right;
    int64_t major,
        minor; /* the sort key; must be unique, and must not change while the node is in the set */
};

struct ordered_set {
    struct ordered_node *root;
};

void ordered_add(struct ordered_set *set, struct ordered_node *node);
void ordered_remove(struct ordered_set *set, struct ordered_node *node);

/* These return NULL if there is no such node. */
struct ordered_node *ordered_first(const struct ordered_set *set);
struct ordered_node *ordered_next(const struct ordered_set *set, const struct ordered_node *node);
/* ordered_floor() returns the last node whose major number is at most `major`. ordered_above() returns the node after that one. */
struct ordered_node *ordered_floor(const struct ordered_set *set, int64_t major);
struct ordered_node *ordered_above(const struct ordered_set *set, int64_t major);
