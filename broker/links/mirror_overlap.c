/* broker/links/mirror_overlap.c: after each reconnect, checks that the source still has the log that was copied.
 *
 * A source that was restored from a backup uses its leader epochs again, so a fetch does not report the divergence.
 *
 * OVERLAP  The offsets that both logs cover: from the later log start to the mirror's end.
 * SAMPLE   The source's last record in the overlap, which is compared with the mirror's record at that offset. One round trip finds the
 *          sample, or a binary search after compaction. If the mirror has compacted that offset, an earlier sample is taken.
 * RESULT   Copying continues if the two records are equal, or if the overlap has no sample. While either log cannot be read, the partition
 *          waits and reports the cause.
 */
#include "broker/links/mirror_query.h"

#include "base/backoff.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/partition/partition_read.h"
#include "protocol/batch_copy.h"
#include "storage/plog_mirror.h"

#include <stdio.h>

enum {
    ATTEMPTS = 3,          /* a difference or a failure must occur this often before it counts */
    ADJACENT_SAMPLES = 16, /* after this many samples, the distance between samples doubles */
    IDLE_US_MAX =
        2 * US_PER_S, /* how long a response waits for partitions that have no new records */
    READ_BYTES = 64 << 10,
    MESSAGE_BYTES = 400,
};

struct sample {
    int64_t offset; /* -1: no record */
    uint64_t hash;
    bool is_marker;
    bool is_value; /* compaction removes the record only if its key gets a newer one */
};

struct mirror_overlap {
    enum overlap_state {
        OVERLAP_START,
        OVERLAP_SEARCHING, /* the source is being read */
        OVERLAP_COMPARING, /* the mirror is being read at the sample's offset */
        OVERLAP_PASSED,
        OVERLAP_DIFFERENT,
        OVERLAP_LACKING, /* the mirror lacks the sample, and compaction does not explain that */
    } state;
    struct sample sample; /* the last record that the search has found so far */
    int64_t sample_count;
    int64_t low, high;   /* a later sample can only be in [low, high) */
    int64_t probe, next; /* the source has no record in [probe, next) */

    /* The read outlives a retry of the partition, because an object store may take longer than a response can wait. */
    enum { READ_NONE, READ_PENDING, READ_DONE } read_state;
    int64_t read_offset;
    struct partition_read read;
};

/* ---- finding the last record of a range in some batches ---- */

struct scan {
    struct batch_copy_visitor visitor;
    int64_t from, to; /* `to` is exclusive */
    struct batch batch;
    int32_t visited; /* records of `batch` */

    struct sample last;
    int64_t end;    /* the offset after the last complete batch */
    bool has_later; /* a record other than a marker follows the range */
};

static void visit(struct batch_copy_visitor *visitor, const struct record *r)
{
    struct scan *s = CONTAINER_OF(visitor, struct scan, visitor);
    const struct batch_header *h = &s->batch.header;
    const int64_t offset = h->base_offset + r->offset_delta;
    const uint64_t timestamp = (h->attributes & BATCH_LOG_APPEND_TIME) != 0
                                   ? (uint64_t)h->max_timestamp
                                   : (uint64_t)h->base_timestamp + (uint64_t)r->timestamp_delta;

    s->visited++;
    s->has_later |= offset >= s->to && !batch_is_control(h);
    if (offset >= s->from && offset < s->to) {
        const uint64_t seed = bytes_hash(r->key, timestamp) ^ (uint64_t)h->producer_id;

        s->last = (struct sample){.offset = offset,
                                  .hash = bytes_hash(r->value, bytes_hash(r->headers, seed)),
                                  .is_marker = batch_is_control(h),
                                  .is_value = !batch_is_transactional(h) && r->key.at != NULL &&
                                              r->value.at != NULL};
    }
}

static enum err scan_batches(const struct mirror_partition *m, struct scan *s, struct bytes rest)
{
    const struct batch_header *h = &s->batch.header;
    size_t bytes = 0;

    s->visitor = (struct batch_copy_visitor){visit, 2 * m->fetcher->converted.max};
    while (batch_next(&rest, &s->batch) == OK) {
        if (h->base_offset >= s->to) {
            s->has_later |= h->record_count > 0 && !batch_is_control(h);
            s->end = h->base_offset;
            continue;
        }
        s->visited = 0;
        TRY(batch_copy_visit(&s->batch, m->partition->core->compression, &bytes, &s->visitor));
        if (s->visited < h->record_count) {
            return fail(ERR_NOMEM, "a record is too large for this broker's memory");
        }
        s->end = batch_next_offset(h);
    }
    return OK;
}

/* ---- the states, in order ---- */

/* Begins the search for the source's last record before `end`. */
static void begin_search(const struct mirror_partition *m, int64_t end)
{
    struct mirror_overlap *o = m->overlap;

    o->low = MAX(m->source_start, partition_log_start_min(m->partition));
    o->high = end;
    o->probe = o->next = end - 1;
    o->sample.offset = -1;
    o->state = o->low < o->high ? OVERLAP_SEARCHING : OVERLAP_PASSED;
}

static bool is_compacted(const struct mirror_partition *m)
{
    return (m->partition->settings.cleanup & CLEANUP_COMPACT) != 0;
}

static enum err scan_source(struct mirror_partition *m, struct scan *s)
{
    struct buf *converted = &m->fetcher->converted;
    struct bytes batches = BYTES_NULL;

    TRY(mirror_query_batches(m, s->from, &batches));
    if (batch_copy_is_legacy(batches)) {
        buf_reset(converted);
        if (batch_copy_convert(&batches, m->partition->core->compression, converted) != OK) {
            return fail(ERR_MALFORMED, "the source's message cannot be converted");
        }
        batches = buf_view(converted);
    }
    if (batches.len == 0 && is_compacted(m) && m->source_end >= s->to) {
        s->end = s->to; /* Kafka may leave no batch at the end of a compacted log */
    }
    TRY(scan_batches(m, s, batches));
    return s->end > s->from
               ? OK
               : fail(ERR_CLOSED, "the source returns no batch at offset %" PRId64, s->from);
}

static enum err search(struct mirror_partition *m)
{
    struct mirror_overlap *o = m->overlap;
    struct scan s = {.from = o->next, .to = o->high, .last.offset = -1};

    ASSERT(o->state == OVERLAP_SEARCHING && o->low <= o->probe && o->next < o->high);
    TRY(scan_source(m, &s));
    if (s.last.offset >= 0) {
        o->sample = s.last;
        o->low = MIN(MAX(s.end, s.last.offset + 1), o->high);
    } else if (s.end >= o->high) {
        o->high = o->probe;
    } else {
        o->next = s.end;
        return OK;
    }
    o->probe = o->next = o->low + (o->high - o->low) / 2;
    if (o->low == o->high) {
        o->state = o->sample.offset >= 0 ? OVERLAP_COMPARING : OVERLAP_PASSED;
    }
    return OK;
}

static void release_read(struct mirror_overlap *o)
{
    if (o->read_state != READ_NONE) {
        partition_read_release(&o->read);
        o->read_state = READ_NONE;
    }
}

static void read_ended(struct partition_read *r)
{
    struct mirror_overlap *o = CONTAINER_OF(r, struct mirror_overlap, read);

    ASSERT(o->read_state == READ_PENDING);
    o->read_state = READ_DONE;
}

/* Returns ERR_LIMIT if the read has not ended yet. */
static enum err scan_mirror(const struct mirror_partition *m, struct scan *s)
{
    struct mirror_overlap *o = m->overlap;

    if (o->read_state == READ_NONE || o->read_offset != s->from) {
        release_read(o);
        o->read_offset = s->from;
        o->read = (struct partition_read){.read = {.offset = s->from,
                                                   .offset_end = plog_end(m->partition->log),
                                                   .bytes_max = READ_BYTES,
                                                   .first_whole = true,
                                                   .may_jump = true},
                                          .waits = true,
                                          .done = read_ended};
        o->read_state = partition_read_start(m->partition, &o->read) ? READ_DONE : READ_PENDING;
    }
    if (o->read_state == READ_PENDING) {
        return ERR_LIMIT;
    }
    enum err e = o->read.read.err;

    for (int i = 0; e == OK && i < o->read.read.range_count; i++) {
        e = scan_batches(m, s, o->read.read.ranges[i].at);
    }
    release_read(o);
    if (e == OK || e == ERR_LIMIT) {
        return e;
    }
    err_crumbs_reset();
    return fail(ERR_IO, "offset %" PRId64 " is unreadable here (%s)", s->from, err_text(e));
}

static enum err compare(struct mirror_partition *m)
{
    struct mirror_overlap *o = m->overlap;
    struct scan own = {.from = o->sample.offset, .to = o->sample.offset + 1, .last.offset = -1};

    ASSERT(o->state == OVERLAP_COMPARING);
    TRY(scan_mirror(m, &own));
    const bool has_record = own.last.offset >= 0;
    const bool may_be_repair = own.last.is_marker && is_compacted(m); /* see mirror_markers.c */

    if (has_record && own.last.hash == o->sample.hash) {
        o->state = OVERLAP_PASSED;
    } else if (has_record && !may_be_repair) {
        o->state = OVERLAP_DIFFERENT;
    } else if (o->sample_count == 0 && o->sample.is_value && own.has_later) {
        /* Compaction removes records in the order in which they were replaced, so two copies cannot each lack one of the other's. */
        o->state = m->accepts_loss ? OVERLAP_PASSED : OVERLAP_LACKING;
    } else {
        o->sample_count++;
        begin_search(
            m, own.to - (int64_t)backoff(1, (uint64_t)own.to, o->sample_count - ADJACENT_SAMPLES));
    }
    return OK;
}

static void conclude(struct mirror_partition *m)
{
    const enum overlap_state result = m->overlap->state;
    const int64_t offset = m->overlap->sample.offset;

    ASSERT(result >= OVERLAP_PASSED);
    mirror_overlap_end(m);
    mirror_query_end(m->fetcher);
    m->overlap_failures = 0;
    if (result == OVERLAP_PASSED) {
        m->is_reconnected = false;
    } else if (++m->doubts < ATTEMPTS) { /* the checksum does not cover a batch's offset */
        mirror_client_retry(m,
                            "The source seems to have other records than those that were copied.");
    } else if (result == OVERLAP_DIFFERENT) {
        mirror_stop(
            m, MIRROR_STOP_DIVERGED,
            "The source has other records than those that were copied: its log differs from "
            "offset %" PRId64
            " on, or earlier. Delete the mirror topic to copy it again, or fail it over.",
            offset);
    } else {
        mirror_stop(
            m, MIRROR_STOP_RECORDS_LOST,
            "The mirror lacks the source's record at offset %" PRId64
            ", so the source may have been restored from a backup. Delete the mirror topic to copy "
            "it again. Or resume it with --accept-loss, and check it with 'weir link verify'.",
            offset);
    }
}

/* ---- for the fetcher ---- */

static enum err advance(struct mirror_partition *m)
{
    struct mirror_overlap *o = m->overlap;
    const struct plog *log = m->partition->log;
    struct core *c = m->partition->core;

    if (m->accepts_loss && m->overlap_failures >= ATTEMPTS) {
        log_warn("a mirror continues without being compared with its source",
                 "topic=%.*s partition=%d", BYTES_ARG(m->partition->topic),
                 m->partition->key.partition);
        o->state = OVERLAP_PASSED;
    } else if (o->state == OVERLAP_START) {
        TRY(c->compression == NULL ? compression_new(&c->compression) : OK);
        o->sample_count = 0;
        begin_search(
            m, plog_mirror_source_epoch(log) == MIRROR_EPOCH_NOTHING_COPIED ? 0 : plog_end(log));
    }
    while (o->state < OVERLAP_PASSED) {
        TRY(o->state == OVERLAP_SEARCHING ? search(m) : compare(m));
    }
    conclude(m);
    return OK;
}

enum err mirror_overlap_check(struct mirror_partition *m)
{
    struct mirror_fetcher *f = m->fetcher;

    if (!m->is_reconnected) {
        return OK;
    }
    if (m->overlap == NULL && f->cursor.rest.len == 0 && f->has_compared &&
        m->partition->core->now_us >= f->sent_us + IDLE_US_MAX) {
        f->must_reset = true; /* the next response then has this partition again */
        return OK;
    }
    if (m->overlap == NULL && (m->overlap = mem_zalloc(1, sizeof(*m->overlap))) == NULL) {
        return fail(ERR_NOMEM, "out of memory to compare the mirror with its source");
    }
    f->has_compared = true;
    return advance(m);
}

void mirror_overlap_retry(struct mirror_partition *m, const char *cause)
{
    char why[MESSAGE_BYTES];

    (void)snprintf(why, sizeof(why),
                   "The mirror cannot be compared with its source. To continue unchecked, pause "
                   "the topic and resume it with --accept-loss. The cause: %s",
                   cause);
    m->overlap_failures++;
    mirror_client_retry(m, why);
}

void mirror_overlap_restart(struct mirror_partition *m)
{
    if (m->overlap != NULL) {
        m->overlap->state = OVERLAP_START;
    }
}

void mirror_overlap_end(struct mirror_partition *m)
{
    if (m->overlap != NULL) {
        release_read(m->overlap);
        mem_free(m->overlap);
        m->overlap = NULL;
    }
}
