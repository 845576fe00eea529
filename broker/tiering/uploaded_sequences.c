/* broker/tiering/uploaded_sequences.c: lets a log that catches up learn the last batches of its idempotent producers.
 *
 * A producer may retry a batch that was uploaded, or continue after one. So the empty batches that fill the gap repeat the offsets and
 * sequence numbers of each producer's last batches, and every replica learns them from its log. The newest manifest lists those batches.
 * Objects are searched only if they are newer than the manifest, or if the manifest has no such list.
 * If some batches are left out, one more empty batch has their bounds, so that the replicas refuse their retries.
 * An uploaded transaction has ended, so its batches are not retried.
 */
#include "broker/tiering/remote_import.h"

#include "base/log.h"
#include "base/sort.h"
#include "broker/image/cluster_links.h"
#include "broker/image/restored_topics.h"
#include "broker/metadata/id_skip.h"
#include "broker/partition/mirror_access.h"
#include "broker/partition/mirror_log.h"
#include "protocol/batch_copy_range.h"

#include <stdlib.h>

enum {
    SEARCH_BYTES_MAX = 1 << 30,
    RESTORE_SEARCH_BYTES_MAX = 64 << 20, /* a restore searches every partition */
    UNREPORTED_SKEW_MS = 2000,           /* a manifest reports only clocks that are further ahead */
    BATCHES_MAX = REMOTE_MANIFEST_BATCHES_MAX,
};

static int64_t end_of(const struct producer_batch *b)
{
    return b->base_offset + b->last_offset_delta + 1;
}

static int by_offset(const void *a, const void *b)
{
    const struct producer_batch *x = a, *y = b;

    return COMPARE(x->base_offset, y->base_offset);
}

static int by_producer(const void *a, const void *b)
{
    const struct producer_batch *x = a, *y = b;

    return x->producer_id != y->producer_id ? COMPARE(x->producer_id, y->producer_id)
                                            : by_offset(a, b);
}

/* Returns a bound on the clients' timestamps in the objects that begin below `end`. */
static int64_t latest_timestamp(const struct remote_import *im, int64_t end)
{
    int64_t latest = 0;

    for (size_t i = 0; i < im->list.count && im->list.at[i].summary.base_offset < end; i++) {
        latest = MAX(latest, im->list.at[i].summary.max_timestamp);
    }
    return MIN(latest, INT64_MAX - im->skew_ms) + im->skew_ms;
}

static void omit(struct remote_import *im, int64_t id_max, int64_t end)
{
    forgotten_add(&im->omitted, forgotten_producer(id_max, end, 0, 0));
    im->untimed_end = MAX(im->untimed_end, end);
}

/* Keeps only the last batches of each producer, sorts them by offset, and returns their number. */
static size_t keep_last(struct remote_import *im)
{
    struct buf *batches = &im->last_batches;
    struct producer_batch *at = (struct producer_batch *)(void *)batches->at;
    size_t count = batches->len / sizeof(*at), kept = 0;

    if (count == 0) {
        return 0;
    }
    qsort(at, count, sizeof(*at), by_producer);
    for (size_t i = 0; i < count; i++) {
        if (i + PRODUCER_BATCHES_SENT >= count ||
            at[i + PRODUCER_BATCHES_SENT].producer_id != at[i].producer_id) {
            at[kept++] = at[i];
        }
    }
    qsort(at, kept, sizeof(*at), by_offset);
    count = MIN(kept, (size_t)BATCHES_MAX);
    for (size_t i = 0; i < kept - count; i++) {
        omit(im, at[i].producer_id, end_of(&at[i]));
    }
    batches->len = count * sizeof(*at);
    memmove(at, at + kept - count, batches->len);
    return count;
}

/* Returns true if only this partition has lost records, and the rest of the cluster has not gone back in time. */
static bool is_only_log_old(const struct remote_import *im)
{
    const struct tiered_log *t = im->scan.job.log;

    return t->forced_term != 0 || t->session->next.range.end > im->common_end;
}

/* Returns true if the id may belong to another producer here, whose new batch would then be dropped as a retry. The broker's own
 * producers derive their ids from offsets in other logs, which an old cluster uses again for new records. */
static bool is_ambiguous(const struct remote_import *im, int64_t producer_id)
{
    return producer_id >= COPY_RANGE_PRODUCER_MIN
               ? !is_only_log_old(im)
               : im->may_be_foreign && producer_id < PRODUCER_ID_RANDOM_MIN;
}

/* Timestamps tell the retries of such producers from the batches of new ones. That does not work for the broker's own producers. */
static void omit_ambiguous(struct remote_import *im, int64_t id_max, int64_t end)
{
    if (id_max >= 0 && id_max < COPY_RANGE_PRODUCER_MIN) {
        omit(im, id_max, end);
    }
}

static void add_batch(struct remote_import *im, struct producer_batch b, int64_t end)
{
    int64_t restored_end = restored_start_due(im->scan.job.log->partition);

    end = restored_end != 0 ? MIN(end, restored_end) : end;
    if (b.producer_id < 0 || b.epoch < 0 || b.base_sequence < 0 || b.last_offset_delta < 0 ||
        b.last_offset_delta == INT32_MAX || b.base_offset < im->sequences_from ||
        b.base_offset >= end - b.last_offset_delta) {
        return;
    }
    if (is_ambiguous(im, b.producer_id)) {
        omit_ambiguous(im, b.producer_id, end);
        return;
    }
    if (im->last_batches.len / sizeof(b) == 2 * (size_t)BATCHES_MAX) {
        (void)keep_last(im);
    }
    im->err = buf_add(&im->last_batches, (struct bytes){(const uint8_t *)&b, sizeof(b)});
}

static bool visit(struct remote_scan *scan, const struct batch *b)
{
    struct remote_import *im = import_at(&scan->job, IMPORT_FINDING_PRODUCERS);
    const struct batch_header *h = &b->header;

    if (batch_has_producer(h) && h->max_timestamp >= 0 && h->base_timestamp > h->max_timestamp &&
        (h->attributes & (BATCH_LOG_APPEND_TIME | BATCH_DELETE_HORIZON)) == BATCH_LOG_APPEND_TIME) {
        im->skew_ms = MAX(im->skew_ms, h->base_timestamp - h->max_timestamp);
    }
    if (!batch_is_transactional(h)) {
        add_batch(im,
                  (struct producer_batch){h->producer_id, h->base_offset, h->base_sequence,
                                          h->last_offset_delta, h->producer_epoch},
                  im->list.at[im->entry - 1].end);
    }
    return im->err == OK;
}

/* Adds empty batches from `offset` to the end of `original`. The last one has the original's producer and sequence. */
static enum err add_empty(struct buf *out, int64_t offset, const struct producer_batch *original)
{
    uint8_t room[BATCH_HEADER_BYTES];
    struct bytes batch = {room, sizeof(room)};
    struct batch_header h;

    for (; offset < original->base_offset; offset += INT32_MAX) {
        batch_empty_write(room, offset, MIN(offset + INT32_MAX, original->base_offset));
        TRY(buf_add(out, batch));
    }
    batch_empty_write(room, original->base_offset, end_of(original));
    TRY(batch_header_read(batch, &h));
    h.producer_id = original->producer_id;
    h.producer_epoch = original->epoch;
    h.base_sequence = original->base_sequence;
    batch_header_write(room, &h);
    h.crc = batch_crc(batch);
    batch_header_write(room, &h);
    return buf_add(out, batch);
}

/* Adds the batch with the bounds of the omitted batches at *offset, if there are any, and if that offset is below `end`. Each omitted
 * batch of the gap leaves such a free offset. */
static enum err add_omitted(struct remote_import *im, int64_t *offset, int64_t end)
{
    uint8_t room[BATCH_HEADER_BYTES];
    struct bytes batch = {room, sizeof(room)};
    struct batch_header h;

    if (im->omitted.end <= *offset || *offset >= end ||
        (im->omitted.id_max < 0 && !im->omitted.has_copies)) {
        return OK;
    }
    batch_empty_write(room, *offset, *offset + 1);
    TRY(batch_header_read(batch, &h));
    forgotten_to_header(&im->omitted, &h);
    batch_header_write(room, &h);
    h.crc = batch_crc(batch);
    batch_header_write(room, &h);
    im->omitted = (struct forgotten){0};
    ++*offset;
    return buf_add(&im->scan.job.log->session->sequences, batch);
}

static remote_step manifest_read, scan_next;
static void search_objects(struct remote_import *im);

void uploaded_sequences_find(struct remote_import *im, remote_step *done)
{
    struct remote_job *j = &im->scan.job;
    const struct partition *p = j->log->partition;
    bool is_mirror = image_mirror(p->core->image, p->key.topic_id) != NULL &&
                     plog_mirror(p->log, NULL).mode != MIRROR_LOG_PROMOTED;

    im->step = IMPORT_FINDING_PRODUCERS;
    im->after_step = done;
    im->sequences_from = im->common_end;
    im->skew_ms = p->settings.log_append_time ? UNREPORTED_SKEW_MS : 0;
    im->may_be_foreign =
        j->folder->reclaim_term != 0 || !tiered_log_is_owned(j->log) ||
        im->common_end < image_restored_end(j->image, p->key.topic_id, p->key.partition);
    if (is_mirror || im->common_end == im->state.range.end ||
        (restored_start_due(p) != 0 && !tiered_log_is_owned(j->log))) {
        done(j);
    } else if (im->newest.name.revision != 0) {
        remote_job_get_manifest(j, j->log->partition->key.partition, im->newest, manifest_read);
    } else {
        search_objects(im);
    }
}

static void manifest_read(struct remote_job *j)
{
    struct remote_import *im = import_at(j, IMPORT_FINDING_PRODUCERS);
    struct remote_manifest m = {0};
    struct producer_batch b;
    bool is_usable = remote_job_parse_manifest(j, &m) == OK &&
                     m.range.history == im->state.range.history &&
                     m.range.end <= im->state.range.end;

    if (j->task.arena->exhausted) {
        remote_job_fail(j, "out of memory");
        return;
    }
    im->may_be_foreign |= is_usable && !bytes_equal(m.cluster_id, image_cluster_id(j->image));
    /* Ambiguous producers need only a bound on their timestamps. With LogAppendTime, only their batches have those. */
    const bool skips_ambiguous = im->may_be_foreign && !j->log->partition->settings.log_append_time;

    if (is_usable && (m.producers.at != NULL ||
                      m.range.producer_id_max < (skips_ambiguous ? PRODUCER_ID_RANDOM_MIN : 0))) {
        forgotten_add(&im->omitted, remote_manifest_omitted(&m));
        while (im->err == OK && remote_manifest_next_batch(&m.producers, &b)) {
            add_batch(im, b, m.range.end);
        }
        omit_ambiguous(im, m.producers.at == NULL ? m.range.producer_id_max : -1, m.range.end);
        im->sequences_from = MAX(im->sequences_from, m.range.end);
    }
    search_objects(im);
}

static void search_objects(struct remote_import *im)
{
    const struct partition *p = im->scan.job.log->partition;
    size_t first = remote_list_find(&im->list, im->sequences_from);
    int64_t left = restored_start_due(p) != 0 ? RESTORE_SEARCH_BYTES_MAX : SEARCH_BYTES_MAX;

    im->entry = im->list.count;
    while (im->entry > first && left > 0) {
        left -= im->list.at[--im->entry].summary.data_bytes;
    }
    if (im->entry > first) {
        const int64_t end = im->list.at[im->entry].summary.base_offset;

        /* Only the unread batches have the clients' timestamps. */
        if (p->settings.log_append_time) {
            im->omitted.timestamp_max = INT64_MAX;
        }
        omit(im, im->state.range.producer_id_max, end);
        omit(im, MIN(im->state.range.producer_id_max, COPY_RANGE_PRODUCER_MIN - 1), end);
        log_warn(
            "the manifest lists no producers, so a retry of a batch before this offset is refused",
            "topic=%.*s partition=%d offset=%" PRId64, BYTES_ARG(p->topic), p->key.partition, end);
    }
    scan_next(&im->scan.job);
}

static void scan_next(struct remote_job *j)
{
    struct remote_import *im = import_at(j, IMPORT_FINDING_PRODUCERS);
    const struct tiered_log *t = j->log;

    if (im->err == OK && im->entry < im->list.count) {
        remote_scan_start(&im->scan, &im->list.at[im->entry++], im->sequences_from, visit,
                          scan_next);
        return;
    }
    size_t count = keep_last(im);
    const struct producer_batch *kept = (const void *)im->last_batches.at;
    int64_t offset = im->common_end;

    im->omitted.timestamp_max =
        MAX(im->omitted.timestamp_max, latest_timestamp(im, im->untimed_end));
    for (size_t i = 0; i < count && im->err == OK; i++) {
        im->err = add_omitted(im, &offset, kept[i].base_offset);
        if (im->err == OK && kept[i].base_offset >= offset) {
            im->err = add_empty(&t->session->sequences, offset, &kept[i]);
            offset = end_of(&kept[i]);
        }
    }
    const int64_t restored_end = restored_start_due(t->partition);

    im->err = im->err == OK ? add_omitted(im, &offset, restored_end != 0 ? restored_end : INT64_MAX)
                            : im->err;
    if (im->err == OK) {
        im->after_step(j);
    } else {
        remote_job_fail(j, "out of memory for the producers' last batches");
    }
}
