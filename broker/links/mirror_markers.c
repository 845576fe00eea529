/* broker/links/mirror_markers.c: aborts the open transactions whose markers may have been in a gap of the source's log.
 *
 * Such a transaction would stay open here, and its producer's next marker would decide it. An abort marker takes one of the gap's offsets.
 *
 * COMPACTED  Compaction removes a marker only after all batches of its transaction. So the source is searched for a batch of each open
 *            transaction. If there is one, the marker will come. Otherwise the records were aborted or replaced, and an abort shows
 *            consumers what the source shows them. This needs no clock, and no state that the next leader would lack.
 * DELETED    The source no longer has the offsets before its log start, and all open transactions are aborted. If the gap is too short
 *            for that, the markers of some must follow it. The source is searched for their producers, and the others are aborted.
 */
#include "broker/links/mirror_query.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/sort.h"
#include "broker/partition/mirror_log.h"
#include "broker/partition/remote_log.h"
#include "storage/retention.h"

#include <stdlib.h>

enum { MARKER_BYTES_MAX = 256 };

struct suspect {
    struct producer_view producer;
    int64_t room; /* the offsets without records that come before the producer's next batch */
};

/* The open transactions of which no batch has been found on the source yet. */
struct marker_search {
    int64_t at;           /* the next offset to read */
    int64_t begun_before; /* later transactions were read together with the gap */
    size_t count;
    struct suspect suspects[];
};

void mirror_markers_end(struct mirror_fetcher *f)
{
    mem_free(f->search);
    f->search = NULL;
    mirror_query_end(f);
}

/* ---- searching the source ---- */

static void add_suspect(void *search, const struct producer_view *one)
{
    struct marker_search *s = search;

    if (one->begun_at >= 0 && one->begun_at < s->begun_before) {
        s->suspects[s->count++].producer = *one;
    }
}

static enum err begin_search(struct mirror_partition *m, int64_t from)
{
    const struct producers *producers = plog_producers(m->partition->log);

    if (m->fetcher->search != NULL) {
        return OK;
    }
    struct marker_search *s =
        mem_zalloc(1, sizeof(*s) + producers_count(producers) * sizeof(struct suspect));

    if (s == NULL) {
        return fail(ERR_NOMEM, "out of memory for the open transactions");
    }
    s->at = from;
    s->begun_before = m->sent.offset;
    producers_visit(producers, add_suspect, s);
    m->fetcher->search = s;
    return OK;
}

static void clear_suspect(struct marker_search *s, const struct batch_header *h)
{
    for (size_t i = 0; batch_is_transactional(h) && i < s->count; i++) {
        const struct producer_view *p = &s->suspects[i].producer;

        if (p->producer_id == h->producer_id && p->begun_at <= h->base_offset) {
            s->suspects[i] = s->suspects[--s->count];
            return;
        }
    }
}

/* Reads the source up to `end`, or until only `count` suspects are left. */
static enum err search_source(struct mirror_partition *m, int64_t end, size_t count)
{
    struct marker_search *s = m->fetcher->search;

    while (s->count > count && s->at < end) {
        struct bytes rest = BYTES("");
        int64_t from = INT64_MAX;
        struct batch b;

        for (size_t i = 0; i < s->count; i++) {
            from = MIN(from, MAX(s->at, s->suspects[i].producer.begun_at));
        }
        TRY(mirror_query_batches(m, from, &rest));
        while (s->count > count && batch_next(&rest, &b) == OK && batch_crc_ok(b.bytes)) {
            if (b.header.base_offset < end) {
                clear_suspect(s, &b.header);
            }
            s->at = MAX(s->at, batch_next_offset(&b.header));
        }
        if (s->at <= from) {
            return fail(ERR_CLOSED, "The source returns no valid batch at offset %" PRId64 ".",
                        from);
        }
    }
    return OK;
}

/* ---- aborting ---- */

/* The marker must not raise the log's largest timestamp, because mirror_marks.c treats that as the time of the source's last record. */
static enum err append_abort(struct partition *p, const struct producer_view *producer,
                             int32_t source_epoch)
{
    const struct batch_end_transaction marker = {
        .producer_id = producer->producer_id,
        .producer_epoch = (int16_t)MAX(producer->epoch, 0),
        .coordinator_epoch = MAX(producer->coordinator_epoch, 0),
        .timestamp_ms = MAX(plog_surviving_timestamp(p->log), 0)};
    struct buf batch;

    buf_init(&batch, MARKER_BYTES_MAX);
    enum err e = batch_end_transaction_build(&batch, &marker);
    struct bytes rest = buf_view(&batch);

    if (e == OK) {
        batch_stamp(batch.at, plog_end(p->log), source_epoch);
        e = mirror_log_append(p, &rest);
    }
    buf_deinit(&batch);
    return e;
}

/* Aborts the suspects, last first, with markers below `gap_end`. */
static enum err abort_suspects(struct mirror_partition *m, int64_t gap_end, int32_t source_epoch)
{
    struct marker_search *s = m->fetcher->search;
    struct partition *p = m->partition;

    for (; s->count > 0 && plog_end(p->log) < gap_end; s->count--) {
        const struct producer_view *producer = &s->suspects[s->count - 1].producer;

        ASSERT(transactions_begun_at(partition_transactions(p), producer->producer_id) ==
               producer->begun_at);
        TRY(append_abort(p, producer, source_epoch));
        log_info("a mirror aborted a transaction whose records its source no longer has",
                 "topic=%.*s partition=%d producer=%" PRId64 " from=%" PRId64, BYTES_ARG(p->topic),
                 p->key.partition, producer->producer_id, producer->begun_at);
    }
    return OK;
}

/* ---- a gap from compaction ---- */

/* Counts the offsets without a batch of records, from the log's end up to the producer's next batch in the response. */
static int64_t room_for(const struct mirror_partition *m, int64_t producer_id)
{
    struct bytes checked = m->fetcher->cursor.checked, rest = m->fetcher->cursor.rest;
    int64_t next = plog_end(m->partition->log), room = 0;
    struct batch b;

    while (batch_next(checked.len > 0 ? &checked : &rest, &b) == OK &&
           batch_next_offset(&b.header) > next) {
        const int64_t end = batch_next_offset(&b.header);

        room += MAX(b.header.record_count == 0 ? end : MIN(b.header.base_offset, end), next) - next;
        if (b.header.record_count != 0 && b.header.producer_id == producer_id) {
            break;
        }
        next = end;
    }
    return room;
}

static int most_room_first(const void *a, const void *b)
{
    const struct suspect *x = a, *y = b;

    return x->room != y->room ? COMPARE(y->room, x->room)
                              : COMPARE(y->producer.begun_at, x->producer.begun_at);
}

/* The suspects that do not fit in this gap are found again at the next one, which must come before their producers' next batches. */
static bool order_by_room(struct mirror_partition *m)
{
    struct marker_search *s = m->fetcher->search;

    for (size_t i = 0; i < s->count; i++) {
        s->suspects[i].room = room_for(m, s->suspects[i].producer.producer_id);
    }
    qsort(s->suspects, s->count, sizeof(s->suspects[0]), most_room_first);
    for (size_t i = 0; i < s->count; i++) {
        if (s->suspects[i].room < (int64_t)(s->count - i)) {
            mirror_stop(m, MIRROR_STOP_INVALID,
                        "The source has compacted the transaction that begins at offset %" PRId64
                        ", and the mirror has no free offset to abort it. Delete the mirror topic "
                        "to copy it again.",
                        s->suspects[i].producer.begun_at);
            return false;
        }
    }
    return true;
}

enum err mirror_markers_repair(struct mirror_partition *m, const struct batch_header *first)
{
    struct mirror_fetcher *f = m->fetcher;

    TRY(begin_search(m, m->source_start));
    /* Without compaction, batches that are gone were before the log start, and that says nothing about the marker. */
    for (size_t i = f->search->count; m->tombstone_ms == INT64_MAX && i > 0; i--) {
        if (f->search->suspects[i - 1].producer.begun_at < m->source_start) {
            f->search->suspects[i - 1] = f->search->suspects[--f->search->count];
        }
    }
    TRY(search_source(m, plog_end(m->partition->log), 0));
    if (f->search->count == 0 || !order_by_room(m)) {
        return OK;
    }
    f->cursor.checked = f->cursor.rest = BYTES("");
    return abort_suspects(m,
                          first->record_count == 0 ? batch_next_offset(first) : first->base_offset,
                          first->leader_epoch);
}

/* ---- a gap before the source's log start ---- */

static void count_open(void *count, const struct producer_view *one)
{
    *(int64_t *)count += one->begun_at >= 0;
}

/* A transaction that stays open across the gap may get the marker of its producer's next one. So its records are deleted first, as they
 * are on the source. */
static enum err delete_undecided(struct partition *p, int64_t room)
{
    const int64_t start = partition_log_start_min(p), end = plog_end(p->log);
    int64_t open = 0;

    producers_visit(plog_producers(p->log), count_open, &open);
    if (open <= room || start >= end) {
        return OK;
    }
    if (start < mirror_kept_end(image_mirror(p->core->image, p->key.topic_id), p->key.partition)) {
        return fail(ERR_CLOSED,
                    "The lost records may have aborted transactions that are open here. Save the "
                    "records before offset %" PRId64
                    ", which only this cluster has, and trim them.",
                    end);
    }
    enum err e = replica_promised(&p->replica) < end ? OK : mirror_move_start(p, end);

    return e == OK || e == ERR_AGAIN ? ERR_LIMIT : e;
}

enum err mirror_markers_skip(struct mirror_partition *m, int64_t offset)
{
    struct mirror_fetcher *f = m->fetcher;
    const int64_t room = offset - plog_end(m->partition->log);

    ASSERT(room >= 0);
    TRY(f->search == NULL ? delete_undecided(m->partition, room) : OK);
    TRY(begin_search(m, m->sent.offset));
    TRY(search_source(m, m->source_end, (size_t)room));
    if (f->search->count > (size_t)room && f->cursor.stable_end <= m->sent.offset) {
        return fail(ERR_CLOSED,
                    "The lost records are skipped when the source's open transactions have ended.");
    }
    TRY(abort_suspects(m, offset, MIRROR_EPOCH_UNKNOWN));
    mirror_markers_end(f);
    return mirror_log_skip(m->partition, offset);
}
