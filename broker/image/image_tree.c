/* broker/image/image_tree.c: a B+ tree whose nodes are shared between versions.
 *
 * WHY      A cluster has many topics and changes one at a time. With an array, each change would copy all pointers; a tree
 *          copies only a few nodes. Comparing versions is cheap too, because a shared subtree is the same pointer.
 * UPDATES  First, shared nodes on the path from the root are copied and full ones are split. This may run out of memory, but
 *          does not change the contents. Then the update itself is made, which cannot fail.
 * SHAPE    A node has 1 to FAN entries, and all leaves are at the same depth. Siblings that together fit into three quarters
 *          of a node are merged, so removals do not leave nearly empty nodes.
 * OWNER    Any core may change reference counts. A node is private to one tree if it and all its ancestors have one reference.
 */
#include "broker/image/image_tree.h"

#include "base/mem.h"

enum {
    FAN = 30, /* a node is 256 bytes */
    MERGE_LEN = FAN * 3 / 4,
    HEIGHT_MAX = 16, /* enough for 2^31 blocks with half-full nodes */
};

struct image_tree {
    atomic_uint references;
    uint16_t height; /* 0 if the entries are blocks */
    uint16_t len;
    int32_t count; /* blocks in this subtree */
    void *at[FAN]; /* struct image_block, or struct image_tree of height - 1 */
};

/* A path from the root to a leaf: the node and the entry index at each level. */
struct path {
    struct image_tree *node[HEIGHT_MAX];
    int at[HEIGHT_MAX];
    int depth;
};

static struct image_tree *child(const struct image_tree *t, int at)
{
    return t->at[at];
}

/* ---- references ---- */

void image_block_ref(struct image_block *b)
{
    atomic_fetch_add_explicit(&b->references, 1, memory_order_relaxed);
}

void image_block_unref(struct image_block *b)
{
    if (atomic_fetch_sub(&b->references, 1) == 1) {
        if (b->end != NULL) {
            b->end(b);
        }
        mem_free(b);
    }
}

struct image_tree *image_tree_ref(struct image_tree *t)
{
    if (t != NULL) {
        atomic_fetch_add_explicit(&t->references, 1, memory_order_relaxed);
    }
    return t;
}

static void entry_ref(int height, void *entry)
{
    if (height == 0) {
        image_block_ref(entry);
    } else {
        (void)image_tree_ref(entry);
    }
}

void image_tree_unref(struct image_tree *t)
{
    if (t == NULL || atomic_fetch_sub(&t->references, 1) > 1) {
        return;
    }
    for (int i = 0; i < t->len; i++) {
        if (t->height == 0) {
            image_block_unref(t->at[i]);
        } else {
            image_tree_unref(t->at[i]);
        }
    }
    mem_free(t);
}

/* ---- reading ---- */

static struct image_block *first_block(const struct image_tree *t)
{
    while (t->height > 0) {
        t = child(t, 0);
    }
    return t->at[0];
}

static int compare_entry(const struct image_tree *t, int at, const struct image_order *order,
                         const void *key)
{
    return order->compare(t->height == 0 ? t->at[at] : first_block(child(t, at)), key);
}

/* In a leaf, returns the first entry not less than the key. In an inner node, returns the child that would contain the key. */
static int entry_for(const struct image_tree *t, const struct image_order *order, const void *key)
{
    int low = t->height > 0, high = t->len; /* keys below the second child go to the first */

    while (low < high) {
        int middle = (low + high) / 2, c = compare_entry(t, middle, order, key);
        if (c < 0 || (c == 0 && t->height > 0)) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return t->height > 0 ? low - 1 : low;
}

int32_t image_tree_count(const struct image_tree *t)
{
    return t == NULL ? 0 : t->count;
}

struct image_block *image_tree_at(const struct image_tree *t, int32_t place)
{
    ASSERT(place >= 0 && place < image_tree_count(t));
    while (t->height > 0) {
        int at = 0;
        while (place >= child(t, at)->count) {
            place -= child(t, at)->count;
            at++;
        }
        t = child(t, at);
    }
    return t->at[place];
}

int32_t image_tree_lower_bound(const struct image_tree *t, const struct image_order *order,
                               const void *key)
{
    int32_t before = 0;

    if (t == NULL) {
        return 0;
    }
    for (; t->height > 0; t = child(t, entry_for(t, order, key))) {
        for (int i = 0, at = entry_for(t, order, key); i < at; i++) {
            before += child(t, i)->count;
        }
    }
    return before + entry_for(t, order, key);
}

struct image_block *image_tree_find(const struct image_tree *t, const struct image_order *order,
                                    const void *key)
{
    if (t == NULL) {
        return NULL;
    }
    while (t->height > 0) {
        t = child(t, entry_for(t, order, key));
    }
    int at = entry_for(t, order, key);
    return at < t->len && order->compare(t->at[at], key) == 0 ? t->at[at] : NULL;
}

/* ---- changing ---- */

static struct image_tree *node_new(int height)
{
    struct image_tree *t = mem_alloc(sizeof(*t));

    if (t != NULL) {
        atomic_init(&t->references, 1);
        t->height = (uint16_t)height;
        t->len = 0;
        t->count = 0;
    }
    return t;
}

/* Replaces *t with a private copy if it is shared. Returns false if out of memory. */
static bool unshare_node(struct image_tree **t)
{
    struct image_tree *old = *t;

    ASSERT(old != NULL);
    if (atomic_load(&old->references) == 1) {
        return true;
    }
    struct image_tree *copy = node_new(old->height);
    if (copy == NULL) {
        return false;
    }
    copy->len = old->len;
    copy->count = old->count;
    for (int i = 0; i < old->len; i++) {
        copy->at[i] = old->at[i];
        entry_ref(copy->height, copy->at[i]);
    }
    image_tree_unref(old);
    *t = copy;
    return true;
}

static void entry_insert(struct image_tree *t, int at, void *entry)
{
    ASSERT(t->len < FAN);
    memmove(&t->at[at + 1], &t->at[at], (size_t)(t->len - at) * sizeof(t->at[0]));
    t->at[at] = entry;
    t->len++;
}

static void entry_take_out(struct image_tree *t, int at)
{
    t->len--;
    memmove(&t->at[at], &t->at[at + 1], (size_t)(t->len - at) * sizeof(t->at[0]));
}

static void recount(struct image_tree *t)
{
    t->count = t->height == 0 ? t->len : 0;
    for (int i = 0; t->height > 0 && i < t->len; i++) {
        t->count += child(t, i)->count;
    }
}

/* Splits the full child `at`, which must not be shared. */
static bool split(struct image_tree *parent, int at)
{
    struct image_tree *left = child(parent, at), *right = node_new(left->height);

    if (right == NULL) {
        return false;
    }
    left->len = FAN / 2;
    right->len = FAN - FAN / 2;
    memcpy(right->at, &left->at[left->len], (size_t)right->len * sizeof(right->at[0]));
    recount(left);
    recount(right);
    entry_insert(parent, at + 1, right);
    return true;
}

/* Adds a new root above the full root, and splits the old one. */
static bool grow(struct image_tree **t)
{
    struct image_tree *root = node_new((*t)->height + 1);

    if (root == NULL) {
        return false;
    }
    root->at[0] = *t;
    root->len = 1;
    root->count = (*t)->count;
    *t = root;
    return split(root, 0);
}

/* Unshares all nodes on the path to the key, and records the path. With `room`, also splits full nodes so that an insert fits. */
static bool unshare_path(struct image_tree **t, const struct image_order *order, const void *key,
                         bool room, struct path *path)
{
    path->depth = 0;
    if (!unshare_node(t) || (room && (*t)->len == FAN && !grow(t))) {
        return false;
    }
    for (struct image_tree *node = *t;;) {
        int at = entry_for(node, order, key);
        if (node->height > 0) {
            if (!unshare_node((struct image_tree **)&node->at[at]) ||
                (room && child(node, at)->len == FAN && !split(node, at))) {
                return false;
            }
            at = entry_for(node, order, key);
        }
        ASSERT(path->depth < HEIGHT_MAX);
        path->node[path->depth] = node;
        path->at[path->depth++] = at;
        if (node->height == 0) {
            return true;
        }
        node = child(node, at);
    }
}

bool image_tree_put(struct image_tree **t, const struct image_order *order, struct image_block *b)
{
    return image_tree_put_at(t, order, order->key(b), b);
}

bool image_tree_put_at(struct image_tree **t, const struct image_order *order, const void *key,
                       struct image_block *b)
{
    struct path path;

    if (*t == NULL && (*t = node_new(0)) == NULL) {
        return false;
    }
    if (!unshare_path(t, order, key, true, &path)) {
        return false;
    }
    struct image_tree *leaf = path.node[path.depth - 1];
    int at = path.at[path.depth - 1];
    image_block_ref(b);
    if (at < leaf->len && order->compare(leaf->at[at], key) == 0) {
        image_block_unref(leaf->at[at]);
        leaf->at[at] = b;
        return true;
    }
    entry_insert(leaf, at, b);
    for (int i = 0; i < path.depth; i++) {
        path.node[i]->count++;
    }
    return true;
}

/* Merges the neighbour's entries into child `at`, which must not be shared. */
static void merge(struct image_tree *parent, int at, int neighbour)
{
    struct image_tree *to = child(parent, at), *from = child(parent, neighbour);
    int where = neighbour < at ? 0 : to->len;

    memmove(&to->at[where + from->len], &to->at[where],
            (size_t)(to->len - where) * sizeof(to->at[0]));
    for (int i = 0; i < from->len; i++) {
        to->at[where + i] = from->at[i];
        entry_ref(to->height, from->at[i]);
    }
    to->len = (uint16_t)(to->len + from->len);
    to->count += from->count;
    image_tree_unref(from);
    entry_take_out(parent, neighbour);
}

static void tidy_child(struct image_tree *parent, int at)
{
    struct image_tree *c = child(parent, at);

    if (c->len == 0) {
        image_tree_unref(c);
        entry_take_out(parent, at);
    } else if (at + 1 < parent->len && c->len + child(parent, at + 1)->len <= MERGE_LEN) {
        merge(parent, at, at + 1);
    } else if (at > 0 && c->len + child(parent, at - 1)->len <= MERGE_LEN) {
        merge(parent, at, at - 1);
    }
}

bool image_tree_remove(struct image_tree **t, const struct image_order *order, const void *key)
{
    struct path path;

    if (image_tree_find(*t, order, key) == NULL) {
        return true;
    }
    if (!unshare_path(t, order, key, false, &path)) {
        return false;
    }
    struct image_tree *leaf = path.node[path.depth - 1];
    image_block_unref(leaf->at[path.at[path.depth - 1]]);
    entry_take_out(leaf, path.at[path.depth - 1]);
    for (int i = path.depth - 1; i >= 0; i--) {
        path.node[i]->count--;
        if (i > 0) {
            tidy_child(path.node[i - 1], path.at[i - 1]);
        }
    }
    while (*t != NULL && ((*t)->len == 0 || ((*t)->height > 0 && (*t)->len == 1))) {
        struct image_tree *root = *t;
        *t = root->len == 0 ? NULL : image_tree_ref(child(root, 0));
        image_tree_unref(root);
    }
    return true;
}

/* ---- differences ---- */

/* A position in a tree. The current entry is a block or a whole subtree. */
struct cursor {
    const struct image_tree *node[HEIGHT_MAX];
    int at[HEIGHT_MAX];
    int depth; /* 0 if the cursor is at the end */
};

static const void *entry(const struct cursor *c)
{
    return c->depth == 0 ? NULL : c->node[c->depth - 1]->at[c->at[c->depth - 1]];
}

/* Returns the height of the cursor's current entry. Returns 0 if the entry is a block, or if the cursor is at the end. */
static int height(const struct cursor *c)
{
    return c->depth == 0 ? 0 : c->node[c->depth - 1]->height;
}

static void enter(struct cursor *c, const struct image_tree *t)
{
    if (t != NULL) {
        c->node[c->depth] = t;
        c->at[c->depth++] = 0;
    }
}

static void skip(struct cursor *c)
{
    while (c->depth > 0 && ++c->at[c->depth - 1] == c->node[c->depth - 1]->len) {
        c->depth--;
    }
}

void image_tree_differences(const struct image_tree *a, const struct image_tree *b,
                            const struct image_order *order,
                            void (*fn)(void *context, const struct image_block *in_a,
                                       const struct image_block *in_b),
                            void *context)
{
    struct cursor x = {.depth = 0}, y = {.depth = 0};

    if (a == b) {
        return;
    }
    enter(&x, a);
    enter(&y, b);
    while (x.depth > 0 || y.depth > 0) {
        if (entry(&x) == entry(&y)) {
            skip(&x);
            skip(&y);
        } else if (height(&x) > 0 && height(&x) >= height(&y)) {
            enter(&x, entry(&x));
        } else if (height(&y) > 0) {
            enter(&y, entry(&y));
        } else {
            const struct image_block *in_a = entry(&x), *in_b = entry(&y);
            int c = in_a == NULL ? 1 : in_b == NULL ? -1 : order->compare(in_a, order->key(in_b));
            fn(context, c <= 0 ? in_a : NULL, c >= 0 ? in_b : NULL);
            if (c <= 0) {
                skip(&x);
            }
            if (c >= 0) {
                skip(&y);
            }
        }
    }
}
