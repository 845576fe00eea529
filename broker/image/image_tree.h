/* broker/image/image_tree.h: a persistent (copy-on-write) ordered set of reference-counted blocks.
 *
 * Images are built from these trees (broker/image/image.c). A tree is a pointer, NULL when empty. Copying a tree only takes a
 * reference. A put or a removal copies the nodes on its path and leaves other holders' trees unchanged, so readers on any
 * core need no lock. Unshared nodes are modified in place, so consecutive puts do not copy them again.
 *
 * COST   Put, removal, search and access by index are O(log n). Comparing two trees is O(log n) per difference, if one was
 *        derived from the other.
 * OWNER  Any core may read, ref and unref. Only the owner of the pointer may modify a tree.
 */
#pragma once

#include "base/base.h"

#include <stdatomic.h>

/* The first member of every struct stored in a tree. Dropping the last reference calls end(), unless it is NULL, and then frees
 * the block with mem_free(). */
struct image_block {
    atomic_uint references;
    void (*end)(struct image_block *b);
};

void image_block_ref(struct image_block *b);
void image_block_unref(struct image_block *b);

/* The sort order of a tree. Keys are unique. */
struct image_order {
    const void *(*key)(const struct image_block *b);
    int (*compare)(const struct image_block *b, const void *key); /* as memcmp */
};

struct image_tree;

struct image_tree *image_tree_ref(struct image_tree *t);
void image_tree_unref(struct image_tree *t);

int32_t image_tree_count(const struct image_tree *t);
struct image_block *image_tree_at(const struct image_tree *t, int32_t place);
/* Returns the index of the first block that is not less than the key. */
int32_t image_tree_lower_bound(const struct image_tree *t, const struct image_order *order,
                               const void *key);
/* Returns NULL if the key is absent. */
struct image_block *image_tree_find(const struct image_tree *t, const struct image_order *order,
                                    const void *key);

/* Inserts `b`, or replaces the block that has the same key. The tree takes a reference to `b`. If out of memory, returns false and
 * leaves the contents unchanged. */
bool image_tree_put(struct image_tree **t, const struct image_order *order, struct image_block *b);
/* Like image_tree_put(), with an explicit key. Use it if the key cannot be read from the block; order->key is not called. */
bool image_tree_put_at(struct image_tree **t, const struct image_order *order, const void *key,
                       struct image_block *b);
/* Removes the block with this key, if there is one. If out of memory, returns false and leaves the contents unchanged. */
bool image_tree_remove(struct image_tree **t, const struct image_order *order, const void *key);

/* Calls fn, in key order, for each key whose block differs between the trees. The block is NULL for a tree that lacks the key. */
void image_tree_differences(const struct image_tree *a, const struct image_tree *b,
                            const struct image_order *order,
                            void (*fn)(void *context, const struct image_block *in_a,
                                       const struct image_block *in_b),
                            void *context);
