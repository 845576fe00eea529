/* broker/tiering/cut_transactions.c: finds the transactions whose markers came after the last object, and builds them again.
 *
 * Only stable records are uploaded, so each such transaction had ended: it was aborted if its object's index says so, and otherwise
 * committed. The search begins at the manifest's closed_end. If the manifest has none, it covers the longest transaction timeout.
 */
#include "broker/tiering/remote_import.h"

#include "protocol/batch_builder.h"

enum {
    SEARCH_BYTES_MIN = 64 << 20,
    SEARCH_OBJECTS_MIN = 64,
    ABORT_DELAY_MS = 60 * 1000, /* from a transaction's timeout to its marker */
    /* A longer pause between two objects may be an outage, during which no transaction is aborted. */
    PAUSE_MS_MAX = 60 * 1000,
};

/* Returns true if the producer has a transaction that began before `end` and was aborted at or after `end`. */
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

static size_t first_entry(const struct remote_import *im)
{
    const struct remote_list *l = &im->list;
    int64_t left_ms =
        im->state.range.producer_id_max == BATCH_NO_PRODUCER_ID
            ? 0
            : config_i64(im->scan.job.core->config, CONFIG_TRANSACTION_MAX_TIMEOUT_MS) +
                  ABORT_DELAY_MS;
    int64_t left_bytes = SEARCH_BYTES_MIN;
    size_t i = l->count;

    if (im->state.range.closed_end != 0) {
        return remote_list_find(l, im->state.range.closed_end);
    }
    while (i > 0 && (left_ms > 0 || (left_bytes > 0 && l->count - i < SEARCH_OBJECTS_MIN))) {
        left_bytes -= l->at[--i].summary.data_bytes;
        if (i > 0 && l->at[i].append_ms > l->at[i - 1].append_ms) {
            left_ms -= (int64_t)MIN((uint64_t)l->at[i].append_ms - (uint64_t)l->at[i - 1].append_ms,
                                    (uint64_t)PAUSE_MS_MAX);
        }
    }
    return i;
}

static void scan_next(struct remote_job *j);
static bool visit(struct remote_scan *scan, const struct batch *b);

void cut_transactions_find(struct remote_import *im, remote_step *done)
{
    im->step = IMPORT_FINDING_MARKERS;
    im->after_step = done;
    im->entry = first_entry(im);
    scan_next(&im->scan.job);
}

/* An object that cannot be read is skipped, because it stops every reader anyway. */
static void scan_next(struct remote_job *j)
{
    struct remote_import *im = import_at(j, IMPORT_FINDING_MARKERS);
    struct buf *markers = &j->log->session->markers;

    if (im->err == OK && im->entry < im->list.count) {
        remote_scan_start(&im->scan, &im->list.at[im->entry++], im->state.range.closed_end, visit,
                          scan_next);
        return;
    }
    buf_reset(markers);
    for (int32_t i = 0; i < im->open.len && im->err == OK; i++) {
        im->err = batch_end_transaction_build(markers, &im->open.at[i]);
    }
    if (im->err == OK) {
        im->after_step(j);
    } else {
        remote_job_fail(j, "out of memory for the open transactions");
    }
}

static bool visit(struct remote_scan *scan, const struct batch *b)
{
    struct remote_import *im = import_at(&scan->job, IMPORT_FINDING_MARKERS);
    const struct batch_header *h = &b->header;
    int32_t i = 0;

    if (!batch_is_transactional(h) || h->base_offset >= im->list.at[im->entry - 1].end) {
        return true;
    }
    while (i < im->open.len && im->open.at[i].producer_id != h->producer_id) {
        i++;
    }
    if (i < im->open.len) {
        im->open.at[i] = im->open.at[--im->open.len];
    }
    if (!batch_is_control(h)) {
        struct batch_end_transaction *marker = ARRAY_ADD(ARRAY_HEAP, &im->open);

        if (marker == NULL) {
            im->err = ERR_NOMEM;
            return false;
        }
        *marker = (struct batch_end_transaction){
            .commit = !is_aborted_after(&scan->index, h->producer_id, im->state.range.end),
            .producer_id = h->producer_id,
            .producer_epoch = h->producer_epoch,
            .timestamp_ms = scan->job.core->wall_ms};
    }
    return true;
}
