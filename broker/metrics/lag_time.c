/* broker/metrics/lag_time.c: finds the timestamp at an offset from the index, or from the batch headers.
 *
 * If a read needs the disk, the scrape does not wait for it. The read still fills the cache, so the next scrape gets the exact result.
 */
#include "broker/metrics/lag_time.h"

#include "broker/partition/remote_log.h"
#include "storage/plog_aborted.h"
#include "storage/producers/aborted_spill.h"
#include "storage/producers/transactions.h"

enum {
    PRECISE_MS = 1000,
    RECENT_MS = 10 * 1000, /* above this age, read the log to check whether only markers remain */
    READ_BYTES = 16 << 10,
    ABORTED_BYTES_MAX = 1 << 20,
};

static int64_t age_ms(const struct partition *p, int64_t timestamp_ms)
{
    return timestamp_ms < 0 ? LAG_TIME_UNKNOWN : MAX(p->core->wall_ms - timestamp_ms, (int64_t)0);
}

static bool is_aborted(const struct partition *p, const struct batch_header *h)
{
    struct buf aborted;
    bool found = false;

    buf_init(&aborted, ABORTED_BYTES_MAX);
    if (batch_is_transactional(h) && transactions_aborted(partition_transactions(p), h->base_offset,
                                                          batch_next_offset(h), &aborted) == OK) {
        for (size_t i = 0; i < aborted_count(&aborted); i++) {
            found = found || aborted_at(&aborted, i).producer_id == h->producer_id;
        }
    }
    buf_deinit(&aborted);
    return found;
}

/* Returns false if that is not known yet. */
static bool find_spilled_abort(const struct partition *p, const struct plog_read *r,
                               const struct batch_header *h, bool *is_found)
{
    const int64_t end = MIN(r->next_offset, partition_last_stable(p));

    *is_found = false;
    if (!batch_is_transactional(h) || h->base_offset >= end ||
        aborted_files_step(aborted_spill_files(plog_producers(p->log)), h->base_offset) ==
            INT64_MAX) {
        return true;
    }
    const struct buf *aborted = plog_aborted_peek(p->log, r->offset, end);

    for (size_t i = 0; aborted != NULL && i < aborted_count(aborted) && !*is_found; i++) {
        const struct aborted_transaction a = aborted_at(aborted, i);

        *is_found = a.producer_id == h->producer_id && a.first_offset <= h->base_offset &&
                    h->base_offset < a.last_offset;
    }
    return aborted != NULL;
}

/* For an offset in the middle of a batch, uses the batch's newest timestamp. */
static int64_t timestamp_from(const struct batch_header *h, int64_t offset)
{
    bool has_own_times = (h->attributes & BATCH_LOG_APPEND_TIME) == 0;

    return has_own_times && offset <= h->base_offset ? h->base_timestamp : h->max_timestamp;
}

static int64_t age_of_first_record(const struct partition *p, const struct plog_read *r)
{
    struct batch batch;

    for (int i = 0; i < r->range_count; i++) {
        for (struct bytes rest = r->ranges[i].at;
             rest.len > 0 && batch_next(&rest, &batch) == OK;) {
            const struct batch_header *h = &batch.header;
            bool is_skipped = batch_is_control(h) || h->record_count == 0 || is_aborted(p, h);

            if (!is_skipped && !find_spilled_abort(p, r, h, &is_skipped)) {
                return LAG_TIME_UNKNOWN;
            }
            if (!is_skipped) {
                return age_ms(p, timestamp_from(h, r->offset));
            }
        }
    }
    return r->next_offset >= r->offset_end ? 0 : LAG_TIME_UNKNOWN;
}

static void never_done(struct plog_read *r)
{
    (void)r;
    UNREACHABLE();
}

static int64_t read_age(const struct partition *p, int64_t offset)
{
    struct plog_read r = {.log = p->log,
                          .offset = offset,
                          .offset_end = partition_high_watermark(p),
                          .bytes_max = READ_BYTES,
                          .first_whole = true,
                          .done = never_done};
    int64_t ms = plog_read_start(&r) && r.err == OK ? age_of_first_record(p, &r) : LAG_TIME_UNKNOWN;

    plog_read_release(&r);
    return ms;
}

int64_t lag_time_ms(const struct partition *p, int64_t committed, int *reads_left)
{
    int64_t offset = MAX(committed, partition_log_start_min(p));
    int64_t unread = partition_high_watermark(p) - offset;

    if (unread <= 0) {
        return 0;
    }
    if (offset < plog_start(p->log)) {
        return age_ms(p, partition_remote_time_bounds(p, offset).latest_ms);
    }
    struct plog_time_bounds b = plog_time_bounds(p->log, offset);
    int64_t least_ms = age_ms(p, b.latest_ms), most_ms = age_ms(p, b.earliest_ms);

    if (most_ms != LAG_TIME_UNKNOWN && most_ms - least_ms <= PRECISE_MS && most_ms <= RECENT_MS) {
        return least_ms;
    }
    if (*reads_left > 0) {
        int64_t ms = read_age(p, offset);

        (*reads_left)--;
        if (ms != LAG_TIME_UNKNOWN) {
            return ms;
        }
    }
    /* A single unread offset may be just the last transaction's marker, which some clients never commit past. */
    return unread == 1 ? LAG_TIME_UNKNOWN : least_ms;
}
