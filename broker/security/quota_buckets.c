/* broker/security/quota_buckets.c: a set-associative table of token buckets.
 *
 * WHY      The connections of one client land on different cores, and its quota is per broker. Messages to an owning core would
 *          delay every response or let the cores overspend, so this is one of the few places with atomics.
 * RACES    A bucket's key and time are two words. While a slot is being reassigned, one charge may be lost or go to the new key.
 *          That misplaces the cost of one request, and only when the bucket had the least debt of its set.
 */
#include "broker/security/quota_buckets.h"

#include "base/mem.h"
#include "broker/core/node.h"

#include <stdatomic.h>

enum { SET_SIZE = 8, SET_COUNT = QUOTA_BUCKET_COUNT / SET_SIZE };

struct bucket {
    _Atomic uint64_t key, paid_ns;
};

struct quota_buckets {
    uint64_t seed;
    struct bucket sets[SET_COUNT][SET_SIZE];
};

struct quota_buckets *quota_buckets_table(struct core *c, enum bucket_table which)
{
    struct quota_buckets *b = atomic_load_explicit(&c->node->quota_buckets, memory_order_acquire);

    if (b != NULL) {
        return &b[which];
    }
    struct quota_buckets *made = mem_zalloc(BUCKET_TABLE_COUNT, sizeof(*made));
    if (made == NULL) {
        return NULL;
    }
    for (int i = 0; i < BUCKET_TABLE_COUNT; i++) {
        made[i].seed = env_random(c->env);
    }
    if (atomic_compare_exchange_strong(&c->node->quota_buckets, &b, made)) {
        return &made[which];
    }
    mem_free(made);
    return &b[which];
}

uint64_t quota_buckets_seed(const struct quota_buckets *b)
{
    return b->seed;
}

static struct bucket *bucket_find(struct bucket *set, uint64_t key)
{
    for (int i = 0; i < SET_SIZE; i++) {
        if (atomic_load_explicit(&set[i].key, memory_order_relaxed) == key) {
            return &set[i];
        }
    }
    return NULL;
}

/* Evicts the bucket with the least debt in the set, and assigns its slot to `key`. */
static struct bucket *bucket_claim(struct bucket *set, uint64_t key)
{
    struct bucket *least = set;

    for (int i = 1; i < SET_SIZE; i++) {
        least = atomic_load(&set[i].paid_ns) < atomic_load(&least->paid_ns) ? &set[i] : least;
    }
    if (atomic_exchange(&least->key, key) != key) {
        atomic_store(&least->paid_ns, 0);
    }
    return least;
}

uint64_t quota_bucket_charge(struct quota_buckets *b, uint64_t key, uint64_t now_ns,
                             uint64_t cost_ns, uint64_t debt_ns_max)
{
    struct bucket *set = b->sets[key % SET_COUNT], *bucket = bucket_find(set, key);

    if (cost_ns == 0) {
        return bucket == NULL ? 0 : MAX(atomic_load(&bucket->paid_ns), now_ns) - now_ns;
    }
    bucket = bucket == NULL ? bucket_claim(set, key) : bucket;
    uint64_t paid_ns = atomic_load(&bucket->paid_ns), debt_ns;
    do {
        debt_ns = MIN(MAX(paid_ns, now_ns) - now_ns + MIN(cost_ns, debt_ns_max), debt_ns_max);
    } while (!atomic_compare_exchange_weak(&bucket->paid_ns, &paid_ns, now_ns + debt_ns));
    return debt_ns;
}

void quota_buckets_free(struct core *c)
{
    mem_free(atomic_exchange(&c->node->quota_buckets, NULL));
}
