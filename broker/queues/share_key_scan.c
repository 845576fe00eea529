/* broker/queues/share_key_scan.c: rereads records that the group's bands have already yielded.
 *
 * It reads through a second bands_reader, because only the band index knows which records are duplicates.
 */
#include "broker/queues/share_key_scan.h"

#include "broker/queues/share_decision.h"
#include "broker/queues/share_keys.h"

struct scan {
    struct share_partition *sp;
    int64_t from, at; /* the search has seen all records between these offsets */
    int64_t work_max;
    bool has_enough;
};

/* Returns the hash of the record's key if the record may be deferred, or else 0. The group's filter is not applied to a postponed
 * record here, but when the record is delivered. */
static uint64_t deferring_key(const struct share_partition *sp, const struct share_record *record)
{
    if (record->record.key.at != NULL && offset_set_has(&sp->state.postponed, record->offset)) {
        return share_key_hash(record->record.key);
    }
    return sp->state.keys.unmarked > 0 ? share_decision_of(sp, record, NULL, 0).key_hash : 0;
}

static enum err scan_batch(struct scan *scan, int64_t end)
{
    struct share_partition *sp = scan->sp;
    struct share_record record;
    int64_t next = 0;
    bool is_deliverable = false;
    enum err e = share_reader_batch(&sp->reader, scan->at, &next);

    if (e == ERR_NOT_FOUND) {
        scan->at = MIN(next, end);
        return OK;
    }
    TRY(e);
    end = MIN(end, batch_next_offset(&sp->reader.batch.header));
    TRY(share_reader_is_deliverable(&sp->reader, sp->settings.read_committed, &is_deliverable));
    if (is_deliverable) {
        TRY(share_reader_seek(&sp->reader, scan->at));
    }
    while (is_deliverable && (e = share_reader_next(&sp->reader, &record)) == OK &&
           record.offset < end) {
        uint64_t hash = deferring_key(sp, &record);

        scan->at = record.offset + 1;
        sp->reader.work += share_decision_work(sp, &record);
        end = sp->reader.work > 2 * scan->work_max ? scan->at : end;
        if (hash != 0 && !share_keys_scan_found(&sp->state, scan->from, hash, record.offset)) {
            scan->has_enough = true;
            return OK;
        }
    }
    TRY(e == ERR_NOT_FOUND ? OK : e);
    scan->at = end;
    return OK;
}

static enum err scan_bands(struct scan *scan)
{
    struct share_partition *sp = scan->sp;
    int64_t reached = bands_position_end(bands_position(sp->bands));
    int64_t end = MIN(reached, partition_high_watermark(sp->partition));
    struct bands_run run;

    /* Reuse a reader that has waited for the index, so that it does not have to wait again. */
    if (sp->scan_bands == NULL || bands_position(sp->scan_bands)->floor != scan->from) {
        TRY(share_partition_open_scan(sp, scan->from));
    }
    while (!scan->has_enough && sp->reader.work < scan->work_max && !sp->state.failed) {
        enum err e = bands_peek(sp->scan_bands, end, &run);

        if (e == ERR_NOT_FOUND) {
            /* The index may lag the group's position. Offsets that it has not reached were not searched. */
            scan->at = bands_position(sp->scan_bands)->bands[0].offset;
            return scan->at < reached ? ERR_AGAIN : OK;
        }
        TRY(e);
        scan->at = run.offset;
        TRY(scan_batch(scan, run.offset + run.count));
        bands_take(sp->scan_bands, &run, scan->at - run.offset);
    }
    return OK;
}

enum err share_key_scan(struct share_partition *sp, int64_t work_max)
{
    enum err e = OK;
    int64_t from;

    while (e == OK && sp->reader.work < work_max && !sp->state.failed &&
           (from = share_keys_scan_begin(&sp->state)) >= 0) {
        struct scan scan = {.sp = sp, .from = from, .at = from, .work_max = work_max};

        e = scan_bands(&scan);
        share_keys_scan_end(&sp->state, scan.at);
        if (e != ERR_AGAIN || scan.at > from) {
            bands_close(sp->scan_bands);
            sp->scan_bands = NULL;
        }
        /* A closed reader never calls wake(), so continue: the next iteration reopens it at the new offset. */
        e = e == ERR_AGAIN && scan.at > from ? OK : e;
    }
    sp->scan_is_interrupted = e == ERR_AGAIN;
    return e;
}
