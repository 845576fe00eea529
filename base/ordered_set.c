/* base/ordered_set.c: implements the ordered set as a treap.
 *
 * A node's heap priority is a hash of its sort key. So the priority takes no memory, and the shape of the tree is deterministic.
 */
#include "base/ordered_set.h"

static uint64_t priority(const struct ordered_node *node)
{
    uint64_t x = ((uint64_t)node->major * UINT64_C(0x9e3779b97f4a7c15)) ^ (uint64_t)node->minor;

    x = (x ^ (x >> 32)) * UINT64_C(0xd6e8feb86659fd93);
    return (x ^ (x >> 32)) * UINT64_C(0xd6e8feb86659fd93);
}

static bool is_before(const struct ordered_node *a, const struct ordered_node *b)
{
    return a->major < b->major || (a->major == b->major && a->minor < b->minor);
}

void ordered_add(struct ordered_set *set, struct ordered_node *node)
{
    struct ordered_node **place = &set->root, **left = &node->left, **right = &node->right;
    uint64_t own = priority(node);

    while (*place != NULL && priority(*place) > own) {
        place = is_before(node, *place) ? &(*place)->left : &(*place)->right;
    }
    /* The subtree that was here is split into the node's two children. */
    for (struct ordered_node *rest = *place; rest != NULL;) {
        if (is_before(rest, node)) {
            *left = rest;
            left = &rest->right;
            rest = rest->right;
        } else {
            ASSERT(is_before(node, rest));
            *right = rest;
            right = &rest->left;
            rest = rest->left;
        }
    }
    *left = *right = NULL;
    *place = node;
}

void ordered_remove(struct ordered_set *set, struct ordered_node *node)
{
    struct ordered_node **place = &set->root, *left = node->left, *right = node->right;

    while (*place != node) {
        ASSERT(*place != NULL);
        place = is_before(node, *place) ? &(*place)->left : &(*place)->right;
    }
    while (left != NULL && right != NULL) {
        if (priority(left) > priority(right)) {
            *place = left;
            place = &left->right;
            left = left->right;
        } else {
            *place = right;
            place = &right->left;
            right = right->left;
        }
    }
    *place = left != NULL ? left : right;
}

struct ordered_node *ordered_first(const struct ordered_set *set)
{
    struct ordered_node *node = set->root;

    while (node != NULL && node->left != NULL) {
        node = node->left;
    }
    return node;
}

struct ordered_node *ordered_next(const struct ordered_set *set, const struct ordered_node *node)
{
    struct ordered_node *found = NULL;

    for (struct ordered_node *at = set->root; at != NULL;) {
        bool is_later = is_before(node, at);

        found = is_later ? at : found;
        at = is_later ? at->left : at->right;
    }
    return found;
}

struct ordered_node *ordered_floor(const struct ordered_set *set, int64_t major)
{
    struct ordered_node *found = NULL;

    for (struct ordered_node *at = set->root; at != NULL;) {
        found = at->major <= major ? at : found;
        at = at->major <= major ? at->right : at->left;
    }
    return found;
}

struct ordered_node *ordered_above(const struct ordered_set *set, int64_t major)
{
    return ordered_next(set, &(struct ordered_node){.major = major, .minor = INT64_MAX});
}
