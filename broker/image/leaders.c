/* broker/image/leaders.c: four atomic words per partition.
 *
 * WHY      Every core serves metadata for every partition, but only one core learns of a new leader. An atomic word shares the
 *          update without a message or a lock, and readers always see a matching broker and epoch.
 * GROWTH   Added partitions get a new block that references the previous one. Existing entries are never copied, so an update
 *          made while core 0 builds the next image is visible in both images.
 * OWNER    Any core; this is one of the few files with atomics. Blocks are reference-counted.
 */
#include "broker/image/leaders.h"

#include "base/mem.h"
#include "broker/image/provisional.h"
#include "broker/replica/replica_id.h"

#include <stdatomic.h>

enum { EPOCH_UNREPORTED = -2, EPOCH_AWAITED = -1 }; /* of `behind`, before the first report */
enum { MASK_BITS = 16 };
_Static_assert((int)PARTITION_REPLICA_COUNT_MAX <= MASK_BITS,
               "a report has a bit for each replica");

struct words {
    atomic_uint_least64_t leader;      /* epoch and broker */
    atomic_uint_least64_t behind;      /* epoch and a bit for each replica */
    atomic_uint_least64_t offline;     /* partition epoch and a bit for each replica */
    atomic_uint_least64_t provisional; /* struct provisional_report */
};

/* The entries for partitions first .. first + count - 1. */
struct leaders {
    atomic_uint references;
    int32_t first, count;
    struct leaders *before; /* the block for lower partitions; NULL if first is 0 */
    struct words at[];
};

static uint64_t packed(struct leader l)
{
    return (uint64_t)(uint32_t)l.epoch << 32 | (uint32_t)l.broker;
}

static struct leader unpacked(uint64_t word)
{
    return (struct leader){.broker = (int32_t)(uint32_t)word, .epoch = (int32_t)(word >> 32)};
}

/* Returns NULL if the partition does not exist. */
static struct words *words_of(const struct image_topic *topic, int32_t partition)
{
    struct leaders *l = topic == NULL ? NULL : topic->leaders;

    if (l == NULL || partition < 0 || partition >= topic->partition_count) {
        return NULL;
    }
    while (partition < l->first) {
        l = l->before;
    }
    return &l->at[partition - l->first];
}

/* Stores `now` unless the word already has a later epoch. */
static void put(atomic_uint_least64_t *word, uint64_t now)
{
    uint64_t old = atomic_load_explicit(word, memory_order_relaxed);

    while (unpacked(old).epoch <= unpacked(now).epoch &&
           !atomic_compare_exchange_weak_explicit(word, &old, now, memory_order_relaxed,
                                                  memory_order_relaxed)) {
    }
}

struct leader leader_of(const struct image_topic *topic, int32_t partition)
{
    struct words *w = words_of(topic, partition);

    return w == NULL ? (struct leader){-1, -1}
                     : unpacked(atomic_load_explicit(&w->leader, memory_order_relaxed));
}

void leader_update_known(const struct image_topic *topic, int32_t partition, struct leader now)
{
    struct words *w = words_of(topic, partition);

    ASSERT(w != NULL && now.broker >= 0);
    put(&w->leader, packed(now));
}

void leader_stepped_down(const struct image_topic *topic, int32_t partition, struct leader was)
{
    struct words *w = words_of(topic, partition);

    ASSERT(w != NULL);
    uint64_t word = atomic_load_explicit(&w->leader, memory_order_relaxed);
    struct leader known = unpacked(word);
    while (known.broker == was.broker && known.epoch <= was.epoch &&
           !atomic_compare_exchange_weak_explicit(&w->leader, &word,
                                                  packed((struct leader){-1, known.epoch}),
                                                  memory_order_relaxed, memory_order_relaxed)) {
        known = unpacked(word);
    }
}

uint32_t replicas_behind(const struct image_topic *topic, int32_t partition)
{
    struct words *w = words_of(topic, partition);

    return w == NULL ? 0 : (uint32_t)atomic_load_explicit(&w->behind, memory_order_relaxed);
}

bool replicas_behind_is_known(const struct image_topic *topic, int32_t partition)
{
    struct words *w = words_of(topic, partition);

    return w != NULL && unpacked(atomic_load_explicit(&w->behind, memory_order_relaxed)).epoch >= 0;
}

void replicas_behind_await(const struct image_topic *topic, int32_t partition)
{
    replicas_behind_update(topic, partition, EPOCH_AWAITED, 0);
}

bool replicas_behind_is_awaited(const struct image_topic *topic, int32_t partition)
{
    struct words *w = words_of(topic, partition);

    return w != NULL &&
           unpacked(atomic_load_explicit(&w->behind, memory_order_relaxed)).epoch == EPOCH_AWAITED;
}

void replicas_behind_update(const struct image_topic *topic, int32_t partition, int32_t epoch,
                            uint32_t behind)
{
    struct words *w = words_of(topic, partition);

    ASSERT(w != NULL);
    put(&w->behind, packed((struct leader){(int32_t)behind, epoch}));
}

uint32_t provisional_bits(const struct image_partition *p, uint32_t mask)
{
    return mask == 0 ? 0 : (uint32_t)(uint16_t)p->epoch << MASK_BITS | mask;
}

struct provisional_report provisional_report_of(const struct image_topic *topic, int32_t partition)
{
    struct words *w = words_of(topic, partition);

    if (w == NULL) {
        return (struct provisional_report){-1, 0};
    }
    const uint64_t word = atomic_load_explicit(&w->provisional, memory_order_relaxed);

    return (struct provisional_report){unpacked(word).epoch, (uint32_t)word};
}

void provisional_report_update(const struct image_topic *topic, int32_t partition,
                               struct provisional_report report)
{
    struct words *w = words_of(topic, partition);

    ASSERT(w != NULL);
    put(&w->provisional, packed((struct leader){(int32_t)report.bits, report.leader_epoch}));
}

uint32_t provisional_in_sync(const struct image_topic *topic, int32_t partition)
{
    const struct provisional_report report = provisional_report_of(topic, partition);
    const struct leader leader = leader_of(topic, partition);
    const uint32_t mask = (uint16_t)report.bits;
    const bool is_current = leader.broker >= 0 && leader.epoch == report.leader_epoch &&
                            report.bits == provisional_bits(&topic->partitions[partition], mask);

    return is_current ? mask : 0;
}

uint32_t replicas_offline(const struct image_topic *topic, int32_t partition)
{
    struct words *w = words_of(topic, partition);
    const uint64_t word = w == NULL ? 0 : atomic_load_explicit(&w->offline, memory_order_relaxed);

    return w != NULL && unpacked(word).epoch == topic->partitions[partition].epoch ? (uint32_t)word
                                                                                   : 0;
}

void replicas_offline_add(const struct image_topic *topic, int32_t partition, int32_t epoch,
                          uint32_t mask)
{
    struct words *w = words_of(topic, partition);
    const uint64_t now = packed((struct leader){(int32_t)mask, epoch});

    ASSERT(w != NULL);
    uint64_t old = atomic_load(&w->offline);

    while (unpacked(old).epoch <= epoch &&
           !atomic_compare_exchange_weak(&w->offline, &old,
                                         unpacked(old).epoch == epoch ? old | now : now)) {
    }
}

void replicas_offline_forget(const struct image_topic *topic, int32_t node)
{
    for (int32_t i = 0; i < topic->partition_count; i++) {
        const struct image_partition *p = &topic->partitions[i];
        struct words *w = words_of(topic, i);

        for (int32_t k = 0; w != NULL && k < p->replica_count; k++) {
            if (p->replicas[k] == node) {
                atomic_fetch_and(&w->offline, ~(UINT64_C(1) << k));
            }
        }
    }
}

struct leaders *leaders_grown(struct leaders *old, int32_t count)
{
    int32_t first = old == NULL ? 0 : old->first + old->count;

    if (old != NULL) {
        atomic_fetch_add(&old->references, 1);
        if (count <= first) {
            return old;
        }
    }
    struct leaders *l = mem_alloc(sizeof(*l) + (size_t)(count - first) * sizeof(l->at[0]));
    if (l == NULL) {
        leaders_unref(old);
        return NULL;
    }
    atomic_init(&l->references, 1);
    l->first = first;
    l->count = count - first;
    l->before = old;
    for (int32_t i = 0; i < l->count; i++) {
        atomic_init(&l->at[i].leader, packed((struct leader){-1, -1}));
        atomic_init(&l->at[i].behind, packed((struct leader){0, EPOCH_UNREPORTED}));
        atomic_init(&l->at[i].offline, packed((struct leader){0, -1}));
        atomic_init(&l->at[i].provisional, packed((struct leader){0, -1}));
    }
    return l;
}

void leaders_unref(struct leaders *l)
{
    while (l != NULL && atomic_fetch_sub(&l->references, 1) == 1) {
        struct leaders *before = l->before;

        mem_free(l);
        l = before;
    }
}
