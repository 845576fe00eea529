/* storage/held_space.c: limits preallocation, and frees held space on all cores before an append is refused.
 *
 * LIMIT    All logs of all cores together preallocate at most 1/PREALLOCATED_PART of the free space.
 * REQUEST  A store that finds the disk full passes a request from core to core, as an empty job. For SHORT_US each store then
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
};

static const struct padding *padding_of(const struct list_link *link)
{
    return &CONTAINER_OF(link, const struct plog, bypass.link)->bypass.padding;
}

uint64_t held_space_allowance(const struct plog *l)
{
    const struct store *s = l->store;
    uint64_t budget = s->held.free_bytes / PREALLOCATED_PART / s->disk->count, others = 0;

    ASSERT(list_linked(&l->bypass.link));
    list_for_each (&s->bypasses, link) {
        const struct padding *p = padding_of(link);

        others += p->exists && link != &l->bypass.link ? p->size - p->from : 0;
    }
    return MIN(budget / s->bypasses.len, budget - MIN(others, budget));
}

/* -- finding held space -- */

/* True if journal files can be freed now. A journal file is freed by flushing its logs, so flushes must be working. */
static bool journal_is_releasable(const struct store *s)
{
    return s->journal.view.bytes > RESERVE_OWN_BYTES && s->flush_err == OK && s->kept_from == 0 &&
           !s->deferred.keeps_journals;
}

static bool holds_space(const struct store *s)
{
    list_for_each (&s->bypasses, link) {
        if (padding_of(link)->exists) {
            return true;
        }
    }
    return journal_is_releasable(s) || s->journal.view.spare_files > 0 ||
           s->journal.view.is_removing || !list_empty(&s->removals) || s->removing ||
           s->unlinked_file.file >= 0;
}

bool held_space_exists(const struct store *s)
{
    return s->held.others_hold || holds_space(s);
}

/* -- requests -- */

static void carry_request(struct env_job *job)
{
    (void)job; /* only the job's completion event matters */
}

/* Sends the request to the next store. A store that is closing has no lanes and drops the request, which is safe because no store
 * waits for the result then. */
static void pass_on(struct store *s, struct space_request *r)
{
    if (s->flush_lane != NULL) {
        r->job = (struct env_job){.run = carry_request,
                                  .home = s->disk->members[(s->member + 1) % s->disk->count].home};
        env_job_submit(s->env, s->flush_lane, &r->job);
    }
}

/* A startup on a nearly full disk leaves some stores without a reserve. Deleting their records still takes a journal entry, so the others release theirs. */
static bool lacks_journal_room(const struct store *s)
{
    return !s->reserve.was_made && s->reserve.free_bytes < RESERVE_OWN_BYTES;
}

/* A store's own reserve may be smaller than the floor (room.h). A failed flush keeps the journal from being freed, and so in time stops the
 * writes that would free the disk. */
static bool lacks_flush_room(const struct store *s)
{
    const struct reserve *r = &s->reserve;

    return s->flush_err == ERR_NOSPACE && r->lent && !r->there && r->free_bytes < r->scarce_bytes;
}

void held_space_request(struct store *s)
{
    struct space_request *r = &s->disk->members[s->member].request;

    s->held.is_requested = true;
    if (s->disk->count > 1 && !s->held.is_requesting) {
        s->held.is_requesting = true;
        *r = (struct space_request){.sender = s->member,
                                    .needs_reserves = lacks_journal_room(s) || lacks_flush_room(s)};
        pass_on(s, r);
    }
}

bool held_space_take_request(struct store *s, struct env_job *job)
{
    if (job->run != carry_request) {
        return false;
    }
    struct space_request *r = CONTAINER_OF(job, struct space_request, job);
    if (r != &s->disk->members[r->sender].request) {
        return false; /* it is for another disk */
    }
    if (r->sender == s->member) {
        s->held.is_requesting = false;
        s->held.others_hold = r->found_held;
    } else {
        s->held.is_requested = true;
        r->found_held = r->found_held || holds_space(s);
        if (r->needs_reserves && s->reserve.there && !s->reserve.lent && s->flush_lane != NULL) {
            reserve_lend(s);
        }
        pass_on(s, r);
    }
    return true;
}

/* -- the store that needs space -- */

void held_space_begin_reclaim(struct store *s)
{
    if (!held_space_is_reclaiming(s)) {
        s->held.reclaim_until_us = env_now_us(s->env) + RECLAIM_US;
        s->held.others_hold = s->disk->count > 1;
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

/* -- the stores that free space -- */

bool held_space_is_short(const struct store *s)
{
    return s->now_us < s->held.short_until_us;
}

/* Does nothing while earlier retired journal files still wait for removal: retiring the current file too would only take more space. */
void held_space_release_journal(struct store *s)
{
    if (journal_is_releasable(s) && !s->journal.view.is_draining && !s->erasure.retire_wanted) {
        erasure_release_journal(s);
    }
}

void held_space_run(struct store *s)
{
    struct held_space *h = &s->held;

    if (h->is_requested) {
        h->is_requested = false;
        h->short_until_us = s->now_us + SHORT_US;
        held_space_release_journal(s);
    }
    journal_sparing_set(&s->journal, s->reserve.lent || held_space_is_short(s));
    if (held_space_is_short(s)) {
        bypass_drop_padding(s);
        if (s->journal.view.spare_files > 0) {
            journal_free_spares(&s->journal);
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
    /* An idle store must wake up to let the other members of its journal use large files again. */
    uint64_t at = held_space_is_short(s) ? s->held.short_until_us : UINT64_MAX;

    return held_space_is_reclaiming(s) ? MIN(at, s->held.reclaim_until_us) : at;
}
