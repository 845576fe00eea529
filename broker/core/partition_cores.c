/* broker/core/partition_cores.c: a hash table with one writer and lock-free readers.
 *
 * GROWTH   An entry or the array of slots is replaced by a larger copy. The old allocation is freed at the next reclaim.
 * DELETED  The entries of the last DELETED_MAX deleted topics stay. A topic that is restored with its old id then returns to the cores
 *          that may still be removing its old logs.
 */
#include "broker/core/partition_cores.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/core/node.h"

enum { DELETED_MAX = 256, SLOTS_MIN = 16 };

typedef _Atomic(const struct topic_cores *) topic_slot;

/* Open addressing. At most half of the slots are used, so every search ends at an empty one. */
struct topic_slots {
    struct list_link link;
    size_t count; /* a power of two */
    size_t used, tombstones;
    topic_slot at[];
};

static_assert(offsetof(struct topic_slots, link) == 0 && offsetof(struct topic_cores, link) == 0,
              "both are freed by their links");
static_assert((int)CORE_COUNT_MAX <= (int)PARTITION_NO_CORE, "a core's index fits in one byte");

/* Fills the slot of a removed entry. No topic has the zero id. */
static const struct topic_cores tombstone;

/* Returns the topic's entry or NULL. *slot is where the entry is, or where it belongs. */
static struct topic_cores *find(struct topic_slots *s, const struct uuid *id, topic_slot **slot)
{
    if (s == NULL) {
        return NULL;
    }
    for (size_t i = bytes_hash((struct bytes){id->at, sizeof(id->at)}, 0);; i++) {
        *slot = &s->at[i & (s->count - 1)];
        const struct topic_cores *e = **slot;

        if (e == NULL || uuid_equal(e->id, *id)) {
            return (struct topic_cores *)(uintptr_t)e;
        }
    }
}

/* ---- on any core ---- */

int partition_default_core(const struct node *n, const struct uuid *topic_id, int32_t partition)
{
    struct {
        struct uuid topic_id;
        int32_t partition;
    } key = {*topic_id, partition};

    static_assert(sizeof(key) == sizeof(struct uuid) + sizeof(int32_t), "no padding is hashed");
    uint64_t hash = bytes_hash((struct bytes){(const uint8_t *)&key, sizeof(key)}, 0);
    return (int)(hash % (uint64_t)node_core_count(n));
}

int core_of_partition(const struct node *n, const struct uuid *topic_id, int32_t partition)
{
    topic_slot *slot;

    if (node_core_count(n) == 1 || uuid_is_zero(*topic_id)) {
        return 0;
    }
    const struct topic_cores *e = find(n->partition_cores.slots, topic_id, &slot);
    int core = e != NULL && partition >= 0 && partition < e->count ? e->cores[partition]
                                                                   : PARTITION_NO_CORE;

    return core != PARTITION_NO_CORE ? core : partition_default_core(n, topic_id, partition);
}

/* ---- on core 0 ---- */

/* Makes room for one more topic. Returns false if out of memory. */
static bool reserve_slot(struct partition_cores *t)
{
    struct topic_slots *old = t->slots;
    size_t count = SLOTS_MIN;

    if (old != NULL && old->used < old->count / 2) {
        return true;
    }
    while (old != NULL && count < 4 * (old->used - old->tombstones)) {
        count *= 2;
    }
    struct topic_slots *s = mem_zalloc(1, sizeof(*s) + count * sizeof(s->at[0]));
    if (s == NULL) {
        return false;
    }
    s->count = count;
    for (size_t i = 0; old != NULL && i < old->count; i++) {
        const struct topic_cores *e = old->at[i];
        topic_slot *slot = NULL;

        if (e != NULL && e != &tombstone) {
            (void)find(s, &e->id, &slot);
            *slot = e;
            s->used++;
        }
    }
    t->slots = s;
    if (old != NULL) {
        list_add_last(&t->replaced, &old->link);
    }
    return true;
}

/* Replaces the topic's entry, if it has one, by a larger one. Returns NULL if out of memory. */
static struct topic_cores *grow(struct partition_cores *t, struct uuid id, int32_t count)
{
    struct topic_cores *e = reserve_slot(t) ? mem_zalloc(1, sizeof(*e) + (size_t)count) : NULL;
    struct topic_slots *s = t->slots;
    topic_slot *slot = NULL;

    if (e == NULL) {
        return NULL;
    }
    ASSERT(s != NULL);
    struct topic_cores *old = find(s, &id, &slot);

    e->id = id;
    e->count = count;
    for (int32_t i = 0; i < count; i++) {
        e->cores[i] = old != NULL && i < old->count ? old->cores[i] : (uint8_t)PARTITION_NO_CORE;
    }
    *slot = e;
    if (old == NULL) {
        s->used++;
    } else {
        list_add_last(&t->replaced, &old->link);
    }
    return e;
}

struct topic_cores *partition_cores_edit(struct partition_cores *t, struct uuid id, int32_t count)
{
    topic_slot *slot;
    struct topic_cores *e = find(t->slots, &id, &slot);

    ASSERT(!uuid_is_zero(id));
    if (e != NULL && list_linked(&e->link)) {
        list_remove(&t->deleted, &e->link);
    }
    if (t->is_frozen) {
        return NULL;
    }
    if (e == NULL || e->count < count) {
        e = grow(t, id, count);
    }
    if (e == NULL) {
        t->is_frozen = true;
        log_warn(
            "out of memory: until a restart, new partitions may be spread unevenly over the cores",
            "partitions=%d", count);
    }
    return e;
}

void partition_cores_delete(struct partition_cores *t, struct uuid id)
{
    topic_slot *slot;
    struct topic_cores *e = find(t->slots, &id, &slot);

    if (e != NULL && !list_linked(&e->link)) {
        list_add_last(&t->deleted, &e->link);
    }
}

static void free_replaced(struct partition_cores *t)
{
    while (!list_empty(&t->replaced)) {
        mem_free(list_take(&t->replaced));
    }
}

void partition_cores_reclaim(struct partition_cores *t)
{
    struct topic_slots *s = t->slots;

    free_replaced(t);
    while (t->deleted.len > DELETED_MAX) {
        struct topic_cores *e = CONTAINER_OF(list_take(&t->deleted), struct topic_cores, link);
        topic_slot *slot = NULL;
        const struct topic_cores *found = find(s, &e->id, &slot);

        ASSERT(s != NULL && found == e);
        *slot = &tombstone;
        s->tombstones++;
        list_add_last(&t->replaced, &e->link);
    }
}

void partition_cores_free(struct partition_cores *t)
{
    struct topic_slots *s = t->slots;

    free_replaced(t);
    for (size_t i = 0; s != NULL && i < s->count; i++) {
        const struct topic_cores *e = s->at[i];

        if (e != &tombstone) {
            mem_free((void *)(uintptr_t)e);
        }
    }
    mem_free(s);
}
