/* storage/compaction/admission.c: grants memory to passes in the order of their requests.
 *
 * One pass can always run, so that a node that is short of memory still compacts.
 */
#include "storage/compaction/admission.h"

#include "base/memory_budget.h"
#include "storage/storage_internal.h"

enum {
    /* Divisors of the largest amount that the memory budget can give to compaction. Requests and caches need the rest. */
    ONE_MAP_PART = 8,
    ALL_PASSES_PART = 3,
    WITH_URGENT_PART = 2,
    PLACE_KEPT_US = 1000 * 1000,
};

void compaction_admission_init(struct compaction_admission *a)
{
    *a = (struct compaction_admission){0};
    mutex_init(&a->lock);
    list_init(&a->queue);
}

static size_t limit_of(const struct store *s, size_t part)
{
    const struct memory_budget *b =
        s->config.memory == NULL ? NULL : s->config.memory[MEMORY_COMPACTION].budget;

    return b == NULL ? SIZE_MAX / part
                     : MIN(memory_budget_limit_max(b, MEMORY_COMPACTION) / part,
                           memory_budget_limit(b, MEMORY_COMPACTION));
}

size_t compaction_map_bytes_max(const struct store *s)
{
    return limit_of(s, ONE_MAP_PART);
}

/* The caller holds the lock. */
static void set_grant(struct store *s, size_t bytes)
{
    struct compaction_admission *a = &s->disk->compactions;
    struct compaction_claim *own = &s->compaction_claim;

    if (list_linked(&own->link)) {
        list_remove(&a->queue, &own->link);
    }
    a->passes = a->passes + (bytes > 0) - (own->bytes > 0);
    a->bytes = a->bytes + bytes - own->bytes;
    if (s->config.memory != NULL && bytes != own->bytes) {
        s->config.memory[MEMORY_COMPACTION].bytes = bytes;
        memory_settle(&s->config.memory[MEMORY_COMPACTION]);
    }
    own->bytes = bytes;
}

/* Queues the claim `own`, and drops abandoned claims. Returns true if `own` is first in the queue. */
static bool take_place(struct compaction_admission *a, struct compaction_claim *own,
                       uint64_t now_us)
{
    own->asked_us = now_us;
    if (!list_linked(&own->link)) {
        list_add_last(&a->queue, &own->link);
    }
    list_for_each (&a->queue, link) {
        if (CONTAINER_OF(link, struct compaction_claim, link)->asked_us + PLACE_KEPT_US < now_us) {
            list_remove(&a->queue, link);
        }
    }
    return list_first(&a->queue) == &own->link;
}

bool compaction_admit(struct store *s, size_t bytes, bool is_urgent)
{
    struct compaction_admission *a = &s->disk->compactions;
    const size_t limit = limit_of(s, is_urgent ? WITH_URGENT_PART : ALL_PASSES_PART);
    const uint64_t now_us = env_now_us(s->env);

    ASSERT(bytes > 0 && s->compaction_claim.bytes == 0);
    mutex_lock(&a->lock);
    const bool is_next = take_place(a, &s->compaction_claim, now_us) || is_urgent;
    const bool is_admitted = is_next && (a->passes == 0 || a->bytes + bytes <= limit);

    if (is_admitted) {
        set_grant(s, bytes);
    }
    mutex_unlock(&a->lock);
    return is_admitted;
}

uint32_t compaction_grant_update(struct store *s, size_t bytes)
{
    struct compaction_admission *a = &s->disk->compactions;

    ASSERT(s->compaction_claim.bytes > 0);
    mutex_lock(&a->lock);
    set_grant(s, MAX(bytes, s->compaction_claim.bytes));
    const uint32_t passes = a->passes;
    mutex_unlock(&a->lock);
    return passes;
}

void compaction_grant_return(struct store *s)
{
    mutex_lock(&s->disk->compactions.lock);
    set_grant(s, 0);
    mutex_unlock(&s->disk->compactions.lock);
}
