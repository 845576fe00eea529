/* broker/queues/ordered_set.h: an intrusive set of nodes, ordered by a pair of numbers.
 *
 * Operations take logarithmic time and cannot fail. A zeroed set is empty. The set owns nothing. Not thread-safe.
 */
#pragma once

#include "base/base.h"

struct ordered_node {
    struct ordered_node *left, *right;
    int64_t major, minor; /* unique in the set, and unchanged while the node is in it */
};

struct ordered_set {
    struct ordered_node *root;
};

void ordered_add(struct ordered_set *set, struct ordered_node *node);
void ordered_remove(struct ordered_set *set, struct ordered_node *node);

/* These return NULL if there is no such node. */
struct ordered_node *ordered_first(const struct ordered_set *set);
struct ordered_node *ordered_next(const struct ordered_set *set, const struct ordered_node *node);
/* The last node whose major number is at most `major`, and the first whose major number is above it. */
struct ordered_node *ordered_floor(const struct ordered_set *set, int64_t major);
struct ordered_node *ordered_above(const struct ordered_set *set, int64_t major);
