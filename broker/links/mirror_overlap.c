/* broker/links/mirror_overlap.c: after each reconnect, compares the last batch that was copied with the source's.
 *
 * WHY      A source that was restored from a backup uses its leader epochs again, so a fetch does not report the divergence.
 * COST     One round trip for each partition. Idle partitions get IDLE_US_MAX of a response's time. Any that are left are compared
 *          when their next records come.
 * LIMITS   If compaction has removed a batch, the one before it is tried. If none can be compared, the copying continues.
 */
#include "broker/links/mirror_query.h"

#include "base/mem.h"
#include "broker/partition/partition_read.h"
#include "protocol/batch_copy.h"
#include "storage/plog_mirror.h"

enum { BATCHES_MAX = 16, FAILURES_MAX = 3, IDLE_US_MAX = 2 * 1000 * 1000 };

enum verdict { UNDECIDED, SAME, DIFFERENT, UNKNOWN };

struct mirror_overlap {
    int64_t end; /* the batch before this offset is being compared */
    int batches; /* tried so far */
    enum { TO_READ, READING, READ, ASKING } state;
    struct partition_read local;
    struct batch_header own; /* while ASKING */
};

void mirror_overlap_end(struct mirror_partition *m)
{
    if (m->overlap != NULL && (m->overlap->state == READING || m->overlap->state == READ)) {
        m->overlap_failures++; /* an object store that is down must not stop the copying */
        partition_read_release(&m->overlap->local);
    }
    mem_free(m->overlap);
    m->overlap = NULL;
}

static void was_read(struct partition_read *r)
{
    CONTAINER_OF(r, struct mirror_overlap, local)->state = READ;
}

/* Fills o->own, which is zeroed if the log cannot be read there. ERR_LIMIT: not yet. */
static enum err read_own(struct partition *p, struct mirror_overlap *o)
{
    const struct plog_read *r = &o->local.read;

    if (o->state == TO_READ) {
        o->local = (struct partition_read){.read = {.offset = o->end - 1,
                                                    .offset_end = o->end,
                                                    .bytes_max = 1,
                                                    .first_whole = true,
                                                    .may_jump = true},
                                           .waits = true,
                                           .done = was_read};
        o->state = partition_read_start(p, &o->local) ? READ : READING;
    }
    if (o->state == READ) {
        if (r->err != OK || r->range_count == 0 ||
            batch_header_read(r->ranges[0].at, &o->own) != OK) {
            o->own = (struct batch_header){0};
        }
        o->state = r->err == ERR_LIMIT ? TO_READ : ASKING;
        partition_read_release(&o->local);
    }
    return o->state == ASKING ? OK : ERR_LIMIT;
}

static bool is_uncompacted(const struct batch_header *h)
{
    return h->record_count > h->last_offset_delta && (h->attributes & BATCH_DELETE_HORIZON) == 0;
}

/* Compaction and trims change neither the offsets nor the producer of a batch that keeps a record. */
static enum verdict compare(const struct batch_header *own, struct bytes batches)
{
    struct batch b;

    if (batch_copy_is_legacy(batches) || batch_next(&batches, &b) != OK || !batch_crc_ok(b.bytes)) {
        return UNKNOWN;
    }
    const struct batch_header *h = &b.header;

    if (h->record_count == 0 || h->base_offset >= batch_next_offset(own)) {
        return UNDECIDED;
    }
    if (h->base_offset != own->base_offset || h->last_offset_delta != own->last_offset_delta ||
        h->producer_id != own->producer_id || h->base_sequence != own->base_sequence) {
        return DIFFERENT;
    }
    if (h->crc == own->crc) {
        return SAME;
    }
    return is_uncompacted(h) && is_uncompacted(own) ? DIFFERENT : UNDECIDED;
}

/* Markers and empty batches may be the mirror's own. */
static enum err compare_next(struct mirror_partition *m, enum verdict *out)
{
    struct mirror_overlap *o = m->overlap;
    const int64_t start = MAX(m->source_start, partition_log_start_min(m->partition));
    struct bytes batches = BYTES_NULL;

    *out = UNKNOWN;
    if (o->end <= start || o->batches == BATCHES_MAX) {
        return OK;
    }
    TRY(read_own(m->partition, o));
    if (o->own.length == 0) {
        return OK;
    }
    *out = UNDECIDED;
    if (o->own.record_count > 0 && !batch_is_control(&o->own)) {
        TRY(mirror_query_batches(m, batch_next_offset(&o->own) - 1, &batches));
        *out = compare(&o->own, batches);
    }
    o->end = MIN(o->own.base_offset, o->end - 1);
    o->batches++;
    o->state = TO_READ;
    return OK;
}

static bool is_due(const struct mirror_partition *m)
{
    const struct mirror_fetcher *f = m->fetcher;

    return m->is_reconnected &&
           (f->cursor.rest.len > 0 || m->partition->core->now_us < f->sent_us + IDLE_US_MAX);
}

/* The checksum does not cover a batch's offset, so one response is no proof. */
static void report_difference(struct mirror_partition *m, int64_t offset)
{
    if (++m->doubts < FAILURES_MAX) {
        mirror_client_retry(m,
                            "The source seems to have other records than those that were copied.");
        return;
    }
    mirror_stop(m, MIRROR_STOP_DIVERGED,
                "The source has other records than those that were copied: its log differs from "
                "offset %" PRId64
                " on, or earlier. Delete the mirror topic to copy it again, or fail it over.",
                offset);
}

enum err mirror_overlap_check(struct mirror_partition *m)
{
    const struct plog *log = m->partition->log;
    enum verdict verdict = plog_mirror_source_epoch(log) < 0 || m->overlap_failures >= FAILURES_MAX
                               ? UNKNOWN
                               : UNDECIDED;
    enum err e = OK;

    if (m->overlap == NULL) {
        if (!is_due(m)) {
            return OK;
        }
        m->overlap = mem_zalloc(1, sizeof(*m->overlap));
        if (m->overlap == NULL) {
            return fail(ERR_NOMEM, "out of memory to compare the mirror with its source");
        }
        m->overlap->end = plog_end(log);
    }
    while (e == OK && verdict == UNDECIDED) {
        e = compare_next(m, &verdict);
    }
    m->overlap_failures +=
        e == ERR_CLOSED; /* an old batch that the source cannot read must not stop the copying */
    TRY(e);
    const int64_t offset = m->overlap->end;

    mirror_overlap_end(m);
    mirror_query_end(m->fetcher);
    m->is_reconnected = false;
    m->overlap_failures = 0;
    if (verdict == DIFFERENT) {
        report_difference(m, offset);
    }
    return OK;
}
