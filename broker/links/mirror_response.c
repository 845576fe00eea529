/* broker/links/mirror_response.c: checks a fetch response and appends it to the partitions' logs.
 *
 * TRUST    Nothing in a response is trusted, and a bad partition in it affects no other. A batch that fails its check is fetched again
 *          a few times before the partition stops, because the damage may have happened on the way.
 * TURNS    A call checks about SLICE_BYTES. Between calls a partition may leave its fetcher, so the cursor holds no pointer to it.
 * BLOCKED  While a log has no room, or its followers lag, the response waits. After BLOCKED_US_MAX that partition's records are dropped,
 *          so that the others can go on. Until its log takes records again, it gets only BLOCKED_AGAIN_US_MAX.
 */
#include "broker/links/mirror_internal.h"

#include "broker/links/mirror_query.h"
#include "broker/links/mirror_schemas.h"
#include "broker/partition/mirror_log.h"
#include "broker/partition/remote_log.h"
#include "protocol/batch_copy.h"

#include <stdio.h>

enum {
    SLICE_BYTES = 1 << 20,
    UNCOMMITTED_BYTES_MAX = 32 << 20, /* the limit per partition */
    BLOCKED_US_MAX = 2 * 1000 * 1000,
    BLOCKED_AGAIN_US_MAX = 50 * 1000,
    INVALID_DOUBTS = 3,
    SOURCE_EPOCHS_MAX = 100 * 1000, /* the limit per log, because each epoch takes memory */
    REASON_BYTES = 300,
};

/* ---- checking ---- */

static void invalid_batch(struct mirror_partition *m, enum err e)
{
    char why[REASON_BYTES];

    (void)snprintf(why, sizeof(why),
                   "The source's batch at offset %" PRId64 " cannot be copied: %s.",
                   mirror_position_of(m).offset, mirror_reason_of(e));
    if (e != ERR_NOMEM && ++m->doubts >= INVALID_DOUBTS) {
        mirror_stop(m, MIRROR_STOP_INVALID,
                    "%s Repair or delete it on the source, and resume the topic.", why);
    } else {
        mirror_client_retry(m, why);
    }
}

/* The checksum does not cover a batch's offset, and a gap cannot be undone. Kafka may send batches beyond the high watermark that it reports,
 * but then they follow without a gap. */
static enum err check_offset(const struct mirror_partition *m, const struct batch_header *h,
                             int64_t next)
{
    if (h->base_offset < next || h->base_offset - next > PARTITION_GAP_MAX ||
        (h->base_offset > MAX(next, m->skip_to) && h->base_offset >= m->source_end)) {
        return fail(ERR_MALFORMED, "it claims offset %" PRId64, h->base_offset);
    }
    return OK;
}

/* Takes valid batches that follow the log's end off *rest, and returns them in *out. Returns the error of the batch after them. */
static enum err check_run(struct mirror_partition *m, struct bytes *rest, size_t *work,
                          struct bytes *out)
{
    int64_t next = plog_end(m->partition->log);
    struct bytes after = *rest;
    struct batch b;

    *out = (struct bytes){rest->at, 0};
    while (rest->len > 0 && (out->len == 0 || *work < SLICE_BYTES) &&
           !batch_copy_is_legacy(*rest)) {
        TRY(batch_next(&after, &b));
        TRY(check_offset(m, &b.header, next));
        TRY(mirror_schemas_check(m, &b, work));
        *rest = after;
        out->len += b.bytes.len;
        next = batch_next_offset(&b.header);
    }
    return OK;
}

static enum err convert_run(struct mirror_fetcher *f, struct mirror_partition *m, size_t *work)
{
    struct mirror_cursor *at = &f->cursor;
    enum err e = OK;

    buf_reset(&f->converted);
    while (e == OK && f->converted.len < SLICE_BYTES / 4 && batch_copy_is_legacy(at->rest)) {
        e = batch_copy_convert(&at->rest, m->partition->core->compression, &f->converted);
    }
    struct bytes rest = buf_view(&f->converted);
    enum err checked = check_run(m, &rest, work, &at->checked);

    if (rest.len > 0) { /* the rest is fetched again */
        at->rest = BYTES("");
    }
    return checked != OK ? checked : e;
}

/* Drops the batches that the log has. Weir's compaction merges emptied batches, so an empty one may begin before the log's end and end after it.
 * A batch with records keeps its first and last offset, so if one does that, the source is another log. */
static bool skip_known(struct mirror_fetcher *f, struct mirror_partition *m)
{
    const int64_t end = plog_end(m->partition->log);
    struct mirror_cursor *at = &f->cursor;
    struct bytes after = at->rest;
    struct batch b;

    while (!batch_copy_is_legacy(after) && batch_next(&after, &b) == OK &&
           b.header.base_offset >= 0 && b.header.base_offset < end &&
           b.header.last_offset_delta >= 0 && batch_crc_ok(b.bytes)) {
        at->rest = after;
        if (batch_next_offset(&b.header) <= end) {
            continue;
        }
        if (b.header.record_count != 0) {
            mirror_stop(m, MIRROR_STOP_DIVERGED,
                        "The source has other records than those that were copied: its batch at "
                        "offset %" PRId64 " spans offset %" PRId64
                        ". Delete the mirror topic to copy it again, or fail it over.",
                        b.header.base_offset, end);
            return false;
        }
        buf_reset(&f->converted);
        if (buf_reserve(&f->converted, BATCH_HEADER_BYTES) == OK) {
            batch_empty_write(f->converted.at, end, batch_next_offset(&b.header));
            batch_stamp(f->converted.at, end, b.header.leader_epoch);
            at->checked = (struct bytes){f->converted.at, BATCH_HEADER_BYTES};
        }
        break;
    }
    return true;
}

/* Fills the cursor's `checked`, or empties its `rest`, or takes the partition out of the fetcher. */
static void check_some(struct mirror_fetcher *f, struct mirror_partition *m, size_t *work)
{
    struct mirror_cursor *at = &f->cursor;
    struct core *c = m->partition->core;
    enum err e = c->compression == NULL ? compression_new(&c->compression) : OK;

    if (!skip_known(f, m) || at->checked.len > 0) {
        return;
    }
    if (e == OK) {
        e = batch_copy_is_legacy(at->rest) ? convert_run(f, m, work)
                                           : check_run(m, &at->rest, work, &at->checked);
    }
    if (e == ERR_AGAIN) { /* the source has cut the last batch at the size limit */
        at->rest = BYTES("");
    } else if (e != OK && at->checked.len == 0) {
        invalid_batch(m, e);
    }
}

/* ---- appending ---- */

static void count_copied(struct mirror_partition *m, struct bytes batches)
{
    struct core *c = m->partition->core;
    uint64_t records = 0;
    struct batch b;

    c->stats.link_copied_bytes += batches.len;
    while (batch_next(&batches, &b) == OK) {
        records += batch_is_control(&b.header) ? 0 : (uint64_t)b.header.record_count;
        m->newest_ms = b.header.max_timestamp > 0 ? b.header.max_timestamp : m->newest_ms;
    }
    c->stats.link_copied_records += records;
}

/* Offsets are given up only before the first copied batch, or after mirror_range.c has reported their loss. */
static enum err skip_lost(struct mirror_partition *m, int64_t offset)
{
    const struct plog *log = m->partition->log;

    ASSERT(plog_mirror_source_epoch(log) == MIRROR_EPOCH_NOTHING_COPIED ||
           m->skip_to > plog_end(log));
    TRY(mirror_markers_skip(m, offset));
    ASSERT(plog_end(log) == offset);
    return OK;
}

/* A transaction that stays open across skipped offsets may get the marker of its producer's next one. So its records are deleted first. */
static enum err await_start(struct mirror_partition *m, const struct batch_header *first,
                            size_t *len)
{
    const struct partition *p = m->partition;
    const struct transactions *t = partition_transactions(p);
    const int64_t oldest = transactions_oldest(t);

    if (oldest < 0 || transactions_begun_at(t, oldest) >= m->source_start) {
        return OK;
    }
    if (m->source_start > plog_end(p->log)) { /* the start is inside this batch */
        *len = batch_size(first);
    } else if (m->source_start > replica_promised(&p->replica)) {
        return ERR_LIMIT;
    }
    mirror_follow_start(m);
    return OK;
}

static enum err append_checked(struct mirror_fetcher *f, struct mirror_partition *m)
{
    struct partition *p = m->partition;
    const struct bytes all = f->cursor.checked;
    struct batch_header first;
    size_t len = 0;

    TRY(mirror_schemas_await(f, m));
    if (p->appended_bytes - p->visible_bytes > UNCOMMITTED_BYTES_MAX &&
        plog_end(p->log) > partition_high_watermark(p)) {
        return ERR_LIMIT;
    }
    if (!transactions_may_begin(partition_transactions(p)) ||
        plog_mirror_count(p->log) > SOURCE_EPOCHS_MAX) {
        return fail(ERR_NOSPACE,
                    "the partition has too many aborted transactions or leader epochs; it "
                    "continues when retention has deleted some");
    }
    TRY(batch_header_read(all, &first));
    if (m->skip_to > plog_end(p->log) && first.base_offset > plog_end(p->log) &&
        plog_mirror_source_epoch(p->log) != MIRROR_EPOCH_NOTHING_COPIED) {
        TRY(skip_lost(m, first.base_offset));
    }
    TRY(mirror_gaps_admit(m, &len));
    if (len == 0) {
        return OK;
    }
    TRY(await_start(m, &first, &len));
    ASSERT(m->stop == MIRROR_STOP_NONE && first.base_offset >= plog_end(p->log));
    struct bytes rest = bytes_slice(all, 0, len);
    enum err e = mirror_log_append(p, &rest);

    ASSERT(e != OK || (rest.len == 0 && plog_end(p->log) >= batch_next_offset(&first)));
    if (rest.len < len) {
        f->cursor.checked = bytes_slice(all, len - rest.len, SIZE_MAX);
        count_copied(m, bytes_slice(all, 0, len - rest.len));
        f->cursor.blocked_us = 0;
        f->has_records = true;
        m->is_blocked = false;
        m->failures = m->doubts = 0;
    }
    return e;
}

/* The source may lack a marker without having a gap for it, or an older version of Weir may have passed that gap.
 * A transaction that is open on the source holds its last stable offset at its first record, or at the log start
 * if that is later. Kafka reads that offset after the high watermark, so only the previous response's is certain to be covered. */
static void check_open_transactions(struct mirror_partition *m,
                                    const struct fetch_response_partition *r)
{
    const struct transactions *t = partition_transactions(m->partition);
    int64_t oldest = transactions_oldest(t),
            begun_at = oldest < 0 ? -1 : transactions_begun_at(t, oldest);

    if (begun_at >= 0 && MAX(begun_at, m->source_start) < m->source_stable &&
        plog_end(m->partition->log) >= m->source_end) {
        mirror_stop(
            m, MIRROR_STOP_INVALID,
            "The source no longer has the end of the transaction that begins at offset %" PRId64
            ". Delete the mirror topic to copy it again.",
            begun_at);
    }
    m->source_stable = r->last_stable_offset;
}

/* Runs after all of the partition's records in the response were appended. */
static enum err end_partition(struct mirror_partition *m, const struct fetch_response_partition *r)
{
    struct partition *p = m->partition;
    const int64_t offset = mirror_position_of(m).offset;

    if (m->source_end == offset && (offset > plog_end(p->log) || plog_mirror_source_epoch(p->log) ==
                                                                     MIRROR_EPOCH_NOTHING_COPIED)) {
        TRY(skip_lost(m, offset)); /* the source's log is empty */
    }
    if (r->records.len == 0) {
        m->failures = m->doubts = 0;
    }
    const struct mirror_position now = mirror_position_of(m);

    if (now.offset != m->sent.offset || now.last_epoch != m->sent.last_epoch ||
        now.is_behind != m->sent.is_behind) {
        mirror_fetcher_touch(m);
    }
    if (now.offset != m->sent.offset) {
        list_remove(&m->fetcher->partitions, &m->place);
        list_add_last(&m->fetcher->partitions, &m->place);
    }
    mirror_error_set(m, NULL);
    ASSERT(m->source_start <= now.offset); /* no record that is still to be copied is deleted */
    mirror_follow_start(m);
    check_open_transactions(m, r);
    return OK;
}

/* Returns false if the response has nothing more for this partition. */
static bool begin_partition(struct mirror_fetcher *f, struct mirror_partition *m,
                            const struct fetch_response_partition *r)
{
    if (r->error_code == KAFKA_OFFSET_OUT_OF_RANGE) {
        m->confirmed_us = mirror_confirmed_us(m);
        m->is_answered = false;
        m->is_out_of_range = f->has_out_of_range = true;
        return false;
    }
    if (r->error_code != KAFKA_NONE) {
        mirror_client_retry_after(m, r->error_code);
        return false;
    }
    if (r->diverging_epoch.end_offset >= 0) {
        mirror_stop(
            m, MIRROR_STOP_DIVERGED,
            "The source has lost records that were copied: its log differs from offset %" PRId64
            " on, or earlier. Delete the mirror topic to copy it again, or fail it over.",
            MIN(r->diverging_epoch.end_offset, m->sent.offset));
        return false;
    }
    if (r->high_watermark < 0 || r->log_start_offset > MAX(r->high_watermark, m->sent.offset)) {
        mirror_client_retry(m, "The source reports invalid offsets.");
        return false;
    }
    f->cursor.is_first = m->sent.offset > plog_end(m->partition->log) ||
                         partition_log_start_min(m->partition) >= m->sent.offset;
    f->cursor.stable_end = r->last_stable_offset;
    mirror_marks_note(m, r->high_watermark, f->cursor.is_first);
    mirror_note_source(m, r);
    /* The start is read before the records, so a valid start is not after the offset that was served. */
    m->source_start = MIN(m->source_start, m->sent.offset);
    f->cursor.rest = r->records;
    f->cursor.has_begun = true;
    return true;
}

/* ERR_LIMIT means that the response has waited too long for the partition. */
static void retry_after_error(struct mirror_partition *m, enum err e, bool awaits_schema)
{
    if (m->overlap != NULL) {
        mirror_overlap_retry(m, e == ERR_LIMIT ? "the mirror's last records are still being read"
                                               : mirror_reason_of(e));
    } else if (e != ERR_LIMIT) {
        mirror_client_retry(m, mirror_reason_of(e));
    } else if (awaits_schema) {
        mirror_client_retry(m, "The next records wait for their schema.");
    } else {
        mirror_client_retry(m, "The partition's disk or its followers do not keep up.");
    }
}

static enum mirror_progress apply_partition(struct mirror_fetcher *f, struct mirror_partition *m,
                                            const struct fetch_response_partition *r, size_t *work)
{
    struct mirror_cursor *at = &f->cursor;
    const uint64_t now_us = m->partition->core->now_us;

    if (!at->has_begun && !begin_partition(f, m, r)) {
        return MIRROR_RESPONSE_DONE;
    }
    enum err e = mirror_overlap_check(m);

    while (e == OK && m->fetcher == f && at->checked.len + at->rest.len > 0) {
        if (at->checked.len > 0) {
            e = append_checked(f, m);
        } else if (*work >= SLICE_BYTES) {
            return MIRROR_RESPONSE_MORE;
        } else {
            check_some(f, m, work);
            at->unscanned = at->awaits_schema ? at->checked : BYTES("");
        }
    }
    if (e == OK && m->fetcher == f) {
        e = end_partition(m, r);
    }
    if (mirror_query_is_pending(f)) {
        return MIRROR_RESPONSE_BLOCKED;
    }
    if (e == ERR_LIMIT) {
        at->blocked_us = at->blocked_us == 0 ? now_us : at->blocked_us;
        if (now_us - at->blocked_us < (m->is_blocked ? BLOCKED_AGAIN_US_MAX : BLOCKED_US_MAX)) {
            return MIRROR_RESPONSE_BLOCKED;
        }
        m->is_blocked = true;
    }
    if (e != OK) {
        retry_after_error(m, e, at->awaits_schema);
    }
    return MIRROR_RESPONSE_DONE;
}

enum mirror_progress mirror_response_apply(struct mirror_fetcher *f)
{
    struct mirror_cursor *at = &f->cursor;
    size_t work = 0;

    for (; at->topic < f->response.responses.len;
         *at = (struct mirror_cursor){.topic = at->topic + 1}) {
        const struct fetch_response_topic *topic = &f->response.responses.at[at->topic];

        for (; at->partition < topic->partitions.len;
             *at = (struct mirror_cursor){.topic = at->topic, .partition = at->partition + 1}) {
            const struct fetch_response_partition *r = &topic->partitions.at[at->partition];
            struct mirror_partition *m =
                mirror_client_find(f->client, topic->topic_id, topic->topic, r->partition_index);
            enum mirror_progress progress = m != NULL && m->fetcher == f && m->is_sent
                                                ? apply_partition(f, m, r, &work)
                                                : MIRROR_RESPONSE_DONE;

            if (progress != MIRROR_RESPONSE_DONE) {
                return progress;
            }
            mirror_markers_end(f);
        }
    }
    return MIRROR_RESPONSE_DONE;
}
