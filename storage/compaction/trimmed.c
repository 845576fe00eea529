/* storage/compaction/trimmed.c: decides when a segment is rewritten to erase the records below the log start.
 *
 * WHY      DeleteRecords may move the log start into a segment, and so may the leader's retention on a follower. The records
 *          before it stay in the file until the whole segment goes, which on a quiet partition may be never.
 * COST     A rewrite copies the rest of the segment. So the log start must first have stayed where it is for one erase delay per
 *          whole MiB of the segment. A partition that is trimmed all the time is not rewritten; its segments go whole.
 */
#include "base/log.h"
#include "storage/storage_internal.h"

enum { BYTES_PER_DELAY = 1 << 20, DELAYS_MAX = 1 << 20, POLL_US = 200 * 1000 };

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
    if (l->trimmed.seen_start != l->start) {
        l->trimmed.seen_start = l->start;
        l->trimmed.seen_us = s->now_us;
    }
    if (l->start == l->end.offset) {
        return s->now_us; /* nothing has to be copied */
    }
    uint64_t delays = MIN(first->summary.bytes / BYTES_PER_DELAY, (uint64_t)DELAYS_MAX);

    return MAX(l->trimmed.seen_us + delays * s->config.erase_delay_us, l->compact_from_us);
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
