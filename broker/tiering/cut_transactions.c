/* broker/tiering/cut_transactions.c: finds the transactions whose markers came after the last object, and builds them again.
 *
 * Only stable records are uploaded, so each such transaction had ended: it was aborted if its object's index says so, and otherwise
 * committed. The search begins at the manifest's closed_end. If the manifest has none, it covers only the newest objects.
 */
#include "broker/tiering/cut_transactions.h"

#include "base/log.h"
#include "broker/tiering/remote_import.h"
#include "protocol/batch_builder.h"

enum { KNOWN_BYTES_MAX = 1 << 30, UNKNOWN_BYTES_MAX = 64 << 20, UNKNOWN_OBJECTS_MAX = 64 };

static struct batch_end_transaction *open_of(const struct remote_import *im, size_t *count)
{
    *count = im->open.len / sizeof(struct batch_end_transaction);
    return (struct batch_end_transaction *)(void *)im->open.at;
}

/* Only a marker at or after `end` matters, and those are the last ones of the index. */
static bool is_aborted_after(const struct remote_index *index, int64_t producer_id, int64_t end)
{
    for (uint32_t i = index->aborted_count; i > 0; i--) {
        struct aborted_transaction a = remote_index_aborted_at(index, i - 1);

        if (a.last_offset < end) {
            break;
        }
        if (a.producer_id == producer_id && a.first_offset < end) {
            return true;
        }
    }
    return false;
}

static bool visit(struct remote_scan *scan, const struct batch *b)
{
    struct remote_import *im = (struct remote_import *)scan;
    const struct batch_header *h = &b->header;
    size_t count, i = 0;
    struct batch_end_transaction *open = open_of(im, &count);

    if (!batch_is_transactional(h) || h->base_offset >= im->list.at[im->entry - 1].end) {
        return true;
    }
    while (i < count && open[i].producer_id != h->producer_id) {
        i++;
    }
    if (i < count) {
        open[i] = open[count - 1];
        im->open.len -= sizeof(*open);
    }
    if (!batch_is_control(h)) {
        struct batch_end_transaction marker = {
            .commit = !is_aborted_after(&scan->index, h->producer_id, im->state.range.end),
            .producer_id = h->producer_id,
            .producer_epoch = h->producer_epoch,
            .timestamp_ms = scan->job.core->wall_ms};

        im->err = buf_add(&im->open, (struct bytes){(const uint8_t *)&marker, sizeof(marker)});
    }
    return im->err == OK;
}

/* An object that cannot be read is skipped, because it stops every reader anyway. */
static void scan_next(struct remote_job *j)
{
    struct remote_import *im = (struct remote_import *)j;
    struct buf *markers = &((struct tiered_log *)j->owner)->session->markers;
    size_t count;
    const struct batch_end_transaction *open = open_of(im, &count);

    if (im->err == OK && im->entry < im->list.count) {
        remote_scan_start(&im->scan, &im->list.at[im->entry++], im->state.range.closed_end, visit,
                          scan_next);
        return;
    }
    buf_reset(markers);
    for (size_t i = 0; i < count && im->err == OK; i++) {
        im->err = batch_end_transaction_build(markers, &open[i]);
    }
    if (im->err == OK) {
        im->after_step(j);
    } else {
        remote_job_fail(j, "out of memory for the open transactions");
    }
}

static size_t first_entry(const struct remote_list *l, int64_t closed_end)
{
    size_t first = closed_end != 0 ? remote_list_find(l, closed_end)
                                   : l->count - MIN(l->count, (size_t)UNKNOWN_OBJECTS_MAX);
    int64_t left = closed_end != 0 ? KNOWN_BYTES_MAX : UNKNOWN_BYTES_MAX;
    size_t i = l->count;

    while (i > first && left > 0) {
        left -= l->at[--i].summary.data_bytes;
    }
    return i;
}

bool cut_transactions_are_limited(const struct remote_list *l, const struct remote_range *range)
{
    return range->producer_id_max != BATCH_NO_PRODUCER_ID &&
           first_entry(l, range->closed_end) > remote_list_find(l, range->closed_end);
}

void cut_transactions_find(struct remote_import *im, remote_step *done)
{
    const struct partition *p = ((struct tiered_log *)im->scan.job.owner)->partition;

    if (cut_transactions_are_limited(&im->list, &im->state.range)) {
        log_warn(CUT_TRANSACTIONS_LIMITED, "topic=%.*s partition=%d", BYTES_ARG(p->topic),
                 p->key.partition);
    }
    im->after_step = done;
    im->entry = first_entry(&im->list, im->state.range.closed_end);
    scan_next(&im->scan.job);
}
