/* broker/image/image_tree.h: an ordered set of shared blocks; a changed copy shares what did not change.
 *
 * What images are made of (broker/image/image.c). A tree is a pointer, NULL when it is empty. A copy is a reference
 * more; a put or a removal copies the few nodes on its way and leaves every other holder's tree as it was, so
 * readers of any core need no lock. Nodes that only one tree has are changed in place: many puts in a row
 * cost no copies.
 *
 * COST   put, removal, search and place: O(log n). Differences of two trees: O(log n) for each place where they
 *        differ, when one was made from the other.
 * OWNER  Reading, image_tree_ref and image_tree_unref: any core. Changing: whoever holds the struct image_tree *.
 */
#pragma once

#include "base/base.h"

#include <stdatomic.h>

/* The first member of all that stands in a tree. The last one to leave frees the block with mem_free(), and before
 * that calls end(), which may be NULL. */
struct image_block {
    atomic_uint references;
    void (*end)(struct image_block *b);
};

void image_block_ref(struct image_block *b);
void image_block_unref(struct image_block *b);

/* How the blocks of a tree are ordered; no two of them are equal. */
struct image_order {
    const void *(*key)(const struct image_block *b);
    int (*compare)(const struct image_block *b, const void *key); /* as memcmp */
};

struct image_tree;

struct image_tree *image_tree_ref(struct image_tree *t);
void image_tree_unref(struct image_tree *t);

int32_t image_tree_count(const struct image_tree *t);
struct image_block *image_tree_at(const struct image_tree *t, int32_t place);
/* The place of the first block that is not smaller than the key. */
int32_t image_tree_lower_bound(const struct image_tree *t, const struct image_order *order,
                               const void *key);
/* NULL: there is none. */
struct image_block *image_tree_find(const struct image_tree *t, const struct image_order *order,
                                    const void *key);

/* Adds a reference of the tree's own; an equal block is replaced. False: no memory, *t holds what it held. */
bool image_tree_put(struct image_tree **t, const struct image_order *order, struct image_block *b);
/* Nothing happens when there is none. False: no memory, *t holds what it held. */
bool image_tree_remove(struct image_tree **t, const struct image_order *order, const void *key);

/* Calls fn in order for each key whose blocks are not the same one; NULL: this tree has none. */
void image_tree_differences(const struct image_tree *a, const struct image_tree *b,
                            const struct image_order *order,
                            void (*fn)(void *context, const struct image_block *in_a,
                                       const struct image_block *in_b),
                            void *context);
