/* broker/queues/bands/band_scan.c: reads the log into the band table.
 *
 * WORK     In the background, the core indexes READ_BYTES of the log per event loop iteration.
 */
#include "broker/core/core.h"
#include "broker/queues/bands/band_store.h"

enum { READ_BYTES = 256 << 10 };

void band_scan_drop_read(struct band_index *x)
{
    if (x->read_state != READ_NONE) {
        plog_read_release(&x->read);
        x->read_state = READ_NONE;
    }
    band_outcomes_drop(&x->outcomes);
}

void band_scan_drop_lookup(struct band_index *x)
{
    band_task_detach(&x->lookup_task);
    band_lookup_deinit(&x->table.lookup);
    x->lookup_bytes = 0;
}

static enum err add_batches(struct band_index *x, struct bytes rest)
{
    struct partition *p = x->partition;
    struct band_table *t = &x->table;
    const struct band_id_rules rules = band_index_id_rules(p);
    int64_t segment_end = 0;
    struct batch b;

    if (p->core->compression == NULL) {
        TRY(compression_new(&p->core->compression));
    }
    while (batch_next(&rest, &b) == OK) {
        if (band_copy_start_at_hole(x, b.header.record_count == 0 ? batch_next_offset(&b.header)
                                                                  : b.header.base_offset)) {
            return ERR_AGAIN;
        }
        /* A block must not span segments. Retention deletes whole segments, and uses the due times of a segment's blocks to decide
         * when. */
        if (t->last_is_open && b.header.base_offset >= segment_end) {
            int64_t first = band_table_at(t, band_table_count(t) - 1)->summary.first;

            segment_end = plog_stamp_at(p->log, first).end;
            if (b.header.base_offset >= segment_end) {
                band_table_seal(t);
            }
        }
        if (t->aborted != NULL && batch_is_transactional(&b.header)) {
            x->outcomes.unsaved_used_end = batch_next_offset(&b.header);
        }
        TRY(band_table_add(t, &b, &rules, p->core->compression));
    }
    return OK;
}

/* Starts searching the index files for the ids of the records that were read but not indexed
 * yet. */
static enum err look_up(struct band_index *x)
{
    struct band_table *t = &x->table;
    struct batch b;

    t->step_end = t->end + BAND_STEP_RECORDS;
    for (int i = 0; i < x->read.range_count; i++) {
        for (struct bytes rest = x->read.ranges[i].at; batch_next(&rest, &b) == OK;) {
            TRY(band_table_collect(t, &b, x->partition->core->compression));
        }
    }
    TRY(band_lookup_plan(&t->lookup, &t->saved_ids, x->partition->settings.queue.dedup_ms));
    band_store_look_up(x);
    return x->lookup_task == NULL ? fail(ERR_NOMEM, "out of memory for a lookup of ids") : OK;
}

/* Indexes the batches that were read. Returns ERR_AGAIN if the remaining batches must be read
 * again, in the next step or after a lookup of their ids. */
static enum err add_read(struct band_index *x)
{
    const bool had_lookup = x->lookup_bytes > 0;
    enum err e = OK;

    x->table.step_end = x->table.end + BAND_STEP_RECORDS;
    x->table.aborted = x->outcomes.has_lookup ? &x->outcomes.aborted : NULL;
    for (int i = 0; e == OK && i < x->read.range_count; i++) {
        e = add_batches(x, x->read.ranges[i].at);
    }
    band_scan_drop_lookup(x);
    if (x->copy.state != COPY_IDLE ||
        (e == OK && band_copy_start_at_hole(x, x->read.next_offset))) {
        return ERR_AGAIN;
    }
    /* Two lookups never follow each other directly, because ids can be spilled only between them. */
    if (e == ERR_AGAIN && x->table.end < x->table.step_end && !had_lookup) {
        TRY(look_up(x));
    }
    return e;
}

static void take_read(struct band_index *x)
{
    enum err e = x->read.err == OK ? add_read(x) : x->read.err;

    if (x->lookup_task == NULL) {
        band_scan_drop_lookup(x);
    }
    if (e == OK && x->read.next_offset <= x->read.offset) {
        e = fail(ERR_CORRUPT, "no batch at offset %" PRId64, x->read.offset);
    }
    x->scan_err = e;
    if (e == OK) {
        band_table_skip_to(&x->table, x->read.next_offset);
        x->is_stuck = false;
    } else if (e == ERR_AGAIN && x->read.err == OK) {
        x->is_stuck = false;
    } else if (x->read.offset >= plog_start(x->partition->log)) {
        band_index_fail(x, "scan", e);
        x->is_stuck = true;
    }
    band_scan_drop_read(x);
    x->needs_wake = true;
    if (x->table.lacks_id) {
        band_index_unload(x);
    }
}

static void read_done(struct plog_read *r)
{
    struct band_index *x = r->context;

    ASSERT(x->read_state == READ_WAITS);
    x->read_state = READ_READY;
    core_chore_wake(&x->chore);
}

static void read_start(struct band_index *x, int64_t end)
{
    enum err e = OK;

    if (band_outcomes_are_needed(x->partition)) {
        e = band_outcomes_list(x, &end);
    } else {
        band_outcomes_drop(&x->outcomes);
    }
    x->outcomes.has_failed = e == ERR_AGAIN ? x->outcomes.has_failed : e == ERR_IO;
    if (e == OK) {
        x->read = (struct plog_read){.log = x->partition->log,
                                     .offset = x->table.end,
                                     .offset_end = end,
                                     .bytes_max = READ_BYTES,
                                     .first_whole = true,
                                     .done = read_done,
                                     .context = x};
        x->read_state = plog_read_start(&x->read) ? READ_READY : READ_WAITS;
    } else if (e != ERR_AGAIN) {
        band_outcomes_drop(&x->outcomes);
        band_index_fail(x, "transactions", e);
        x->scan_err = ERR_AGAIN; /* the records are readable, so they are kept for their ids */
        x->is_stuck = x->needs_wake = true;
    }
}

bool band_scan_step(struct band_index *x)
{
    int64_t end = band_index_indexable_end(x);

    x->promised = band_index_promised(x);
    if (x->is_stuck && timer_pending(&x->retry)) {
        return false;
    }
    x->is_stuck = x->is_stuck && x->table.end < end;
    if (x->lookup_task != NULL || x->read_state == READ_WAITS) {
        return false;
    }
    if (x->table.end >= end) {
        band_scan_drop_lookup(x);
    }
    if (!band_memory_may_index(x, end - x->table.end)) {
        band_scan_drop_read(x);
        return false;
    }
    if (x->read_state == READ_NONE && x->table.end < end) {
        if (band_store_unsaved(x) >= BAND_UNSAVED_MAX) {
            x->is_stuck = x->is_stuck || timer_pending(&x->retry); /* the write has failed */
            x->needs_wake = x->needs_wake || x->is_stuck;
            return false;
        }
        read_start(x, end);
    }
    if (x->read_state != READ_READY) {
        return false;
    }
    take_read(x);
    return x->table.end < end;
}
