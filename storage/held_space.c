/* storage/held_space.c: limits preallocation, and frees held space on all cores before an append is refused.
 *
 * LIMIT    All streams of all cores together preallocate one part in PREALLOCATED_PART of the free space at most.
 * REQUEST  A store that finds the disk full counts up a shared number and wakes the others. For SHORT_US each of them then
 *          preallocates nothing, uses small journal files and removes deleted segments without delay.
 * RECLAIM  Meanwhile the store has released its reserve (reserve.c), and its appends wait. That ends when the reserve exists again.
 *          Appends are refused only if there is no room for it although no store holds space, or after RECLAIM_US.
 */
#include "storage/held_space.h"

#include "storage/storage_internal.h"

enum {
    PREALLOCATED_PART = 8,
    SHORT_US = 10 * 1000 * 1000,
    RECLAIM_US = 3 * 1000 * 1000,
    RECLAIM_RETRY_US = 20 * 1000,
    RECENTLY_US = 1000 * 1000, /* the space may have been freed after the write failed */
};

static const struct padding *padding_of(const struct list_link *link)
{
    return &CONTAINER_OF(link, const struct plog, stream.link)->stream.padding;
}

uint64_t held_space_allowance(const struct plog *l)
{
    const struct store *s = l->store;
    uint64_t budget = s->held.free_bytes / PREALLOCATED_PART / s->group->count, others = 0;

    ASSERT(list_linked(&l->stream.link));
    list_for_each (&s->streams, link) {
        const struct padding *p = padding_of(link);

        others += p->exists && link != &l->stream.link ? p->size - p->from : 0;
    }
    return MIN(budget / s->streams.len, budget - MIN(others, budget));
}

/* -- who holds space -- */

/* A journal file is freed by flushing its logs, so flushes must work. */
static bool journal_is_releasable(const struct store *s)
{
    return s->journal.bytes > RESERVE_OWN_BYTES && s->flush_err == OK && s->kept_from == 0 &&
           !s->deferred.keeps_journals;
}

static bool holds_space(const struct store *s)
{
    list_for_each (&s->streams, link) {
        if (padding_of(link)->exists) {
            return true;
        }
    }
    return journal_is_releasable(s) || !list_empty(&s->journal.spare) || s->journal.removing ||
           !list_empty(&s->removals) || s->removing || s->unlinked_file.file >= 0;
}

void held_space_publish(struct store *s)
{
    bool holds = holds_space(s);

    if (holds != (atomic_load(&s->member->held_until_us) == UINT64_MAX)) {
        atomic_store(&s->member->held_until_us, holds ? UINT64_MAX : s->now_us);
    }
}

static bool was_held_after(const struct store *s, uint64_t us)
{
    for (uint32_t i = 0; i < s->group->count; i++) {
        if (atomic_load(&s->group->members[i].held_until_us) > us) {
            return true;
        }
    }
    return false;
}

bool held_space_exists(const struct store *s)
{
    return was_held_after(s, UINT64_MAX - 1);
}

/* -- the store that needs space -- */

void held_space_request(struct store *s)
{
    if (s->flush_lane == NULL) {
        return; /* it is being closed, and the others may be gone */
    }
    (void)atomic_fetch_add(&s->group->requests, 1);
    for (uint32_t i = 0; i < s->group->count; i++) {
        if (&s->group->members[i] != s->member) {
            env_wake(s->env, s->group->members[i].home);
        }
    }
}

void held_space_begin_reclaim(struct store *s)
{
    uint64_t now_us = env_now_us(s->env);

    if (s->held.reclaim_until_us == 0 &&
        was_held_after(s, now_us - MIN(now_us, (uint64_t)RECENTLY_US))) {
        s->held.reclaim_until_us = now_us + RECLAIM_US;
    }
}

void held_space_end_reclaim(struct store *s)
{
    s->held.reclaim_until_us = 0;
    store_state_changed(s, "reserve");
}

bool held_space_is_reclaiming(const struct store *s)
{
    return s->held.reclaim_until_us != 0;
}

uint64_t held_space_retry_us(const struct store *s)
{
    return held_space_is_reclaiming(s) ? (uint64_t)RECLAIM_RETRY_US : (uint64_t)RETRY_US;
}

/* -- the stores that free it -- */

bool held_space_is_short(const struct store *s)
{
    return s->now_us < s->held.short_until_us;
}

/* While retired files wait, retiring the new one too would only take more space. */
void held_space_release_journal(struct store *s)
{
    if (journal_is_releasable(s) && !journal_is_draining(&s->journal)) {
        erasure_release_journal(s);
    }
}

void held_space_run(struct store *s)
{
    struct held_space *h = &s->held;
    uint32_t requests = atomic_load(&s->group->requests);

    if (requests != h->requests_seen) {
        h->requests_seen = requests;
        h->short_until_us = s->now_us + SHORT_US;
        held_space_release_journal(s);
    }
    s->journal.sparing = s->reserve.lent || held_space_is_short(s);
    if (held_space_is_short(s)) {
        stream_drop_padding(s);
        if (journal_discard_spares(&s->journal)) {
            trash_journals(s);
        }
    }
    if (held_space_is_reclaiming(s) &&
        (s->now_us >= h->reclaim_until_us || (!s->reserve.lent && s->flush_err == OK))) {
        held_space_end_reclaim(s);
    }
}

uint64_t held_space_deadline_us(const struct store *s)
{
    return held_space_is_reclaiming(s) ? s->held.reclaim_until_us : UINT64_MAX;
}
