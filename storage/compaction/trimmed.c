/* storage/compaction/trimmed.c: decides when a segment is rewritten to erase the records below the log start.
 *
 * WHY      DeleteRecords may move the log start into a segment, and so may the leader's retention on a follower. The records
 *          before it stay in the file until the whole segment goes, which on a quiet partition may be never.
 * COST     A rewrite copies the rest of the segment. So the log start must first have stayed where it is for one erase delay per
 *          whole MiB of the segment. A partition that is trimmed all the time is not rewritten; its segments go whole.
 * RESTART  The time of a trim is not stored. A wait that began again at each startup might never end, and no wait would rewrite all
 *          segments at once. So each log has its own instants on the wall clock, one wait apart, and uses the next one.
 */
#include "base/log.h"
#include "storage/storage_internal.h"

enum { BYTES_PER_DELAY = 1 << 20, DELAYS_MAX = 1 << 20, POLL_US = 200 * 1000 };

static uint64_t wait_us_of(const struct plog *l, const struct segment *first)
{
    return MIN(first->summary.bytes / BYTES_PER_DELAY, (uint64_t)DELAYS_MAX) *
           l->store->config.erase_delay_us;
}

/* Returns how much of the wait counts as over for a log start from before the startup. */
static uint64_t waited_before_startup_us(const struct plog *l, uint64_t wait_us)
{
    const uint64_t wall_us = (uint64_t)store_now(l->store).latest_ms * US_PER_MS;

    return wait_us == 0 ? 0 : (wall_us + plog_key_hash(&l->key) % wait_us) % wait_us;
}

/* Returns when the first segment is to be rewritten, or UINT64_MAX if it has nothing to erase or cannot be written. */
static uint64_t due_us_of(struct plog *l)
{
    const struct store *s = l->store;
    const struct list_link *link = list_first(&l->segments);
    const struct segment *first =
        link == NULL ? NULL : CONTAINER_OF(link, const struct segment, link);

    if (first == NULL || MAX(first->summary.base_offset, l->trimmed.erased_to) >= l->start ||
        l->role != PLOG_RECORDS || l->gone || l->damage != OK || l->failure != OK) {
        return UINT64_MAX;
    }
    const uint64_t wait_us = wait_us_of(l, first);

    if (l->trimmed.seen_start != l->start) {
        l->trimmed.waited_us = l->start_ticket == 0 ? waited_before_startup_us(l, wait_us) : 0;
        l->trimmed.seen_start = l->start;
        l->trimmed.seen_us = s->now_us;
    }
    if (l->start == l->end.offset) {
        return s->now_us; /* nothing has to be copied */
    }
    return MAX(l->trimmed.seen_us + wait_us - MIN(wait_us, l->trimmed.waited_us),
               l->compact_from_us);
}

uint64_t trimmed_erase_due(struct store *s)
{
    uint64_t next_us = UINT64_MAX;

    list_for_each (&s->logs, link) {
        struct plog *l = CONTAINER_OF(link, struct plog, link);
        uint64_t due_us = due_us_of(l);

        if (due_us <= s->now_us) {
            bool may_write = reserve_refusal(s, PLOG_RECORDS) == OK;

            if (may_write && s->compaction == NULL && compaction_erase_trimmed(l) != OK) {
                log_debug("cannot erase trimmed records now", "log=%s-%" PRId32 ": %s", l->topic,
                          l->key.partition, err_crumb());
            }
            due_us = s->now_us + (may_write ? (uint64_t)POLL_US : (uint64_t)RETRY_US);
        }
        next_us = MIN(next_us, due_us);
    }
    return next_us == UINT64_MAX ? 0 : next_us;
}
