/* broker/tiering/uploaded_sequences.c: lets a log that catches up learn the last batches of its idempotent producers.
 *
 * A producer may retry a batch that was uploaded, or continue after one. So the empty batches that fill the gap repeat the offsets and
 * sequence numbers of each producer's last batches, and every replica learns them from its log. Only the newest objects are searched.
 * An uploaded transaction has ended, so its batches are not retried.
 */
#include "broker/tiering/remote_import.h"

#include "broker/image/cluster_links.h"
#include "broker/partition/mirror_log.h"

enum { SEARCH_BYTES = 16 << 20, SEARCH_OBJECTS_MAX = 64, BATCHES_MAX = 500 };

static struct batch_header *headers_of(const struct remote_import *im, size_t *count)
{
    *count = im->last_batches.len / sizeof(struct batch_header);
    return (struct batch_header *)(void *)im->last_batches.at;
}

static bool visit(struct remote_scan *scan, const struct batch *b)
{
    struct remote_import *im = (struct remote_import *)scan;
    const struct batch_header *h = &b->header;
    size_t count, own = 0, oldest = 0;
    struct batch_header *kept = headers_of(im, &count);

    if (!batch_has_producer(h) || batch_is_transactional(h) || h->base_sequence < 0 ||
        h->base_offset < (count == 0 ? scan->from : batch_next_offset(&kept[count - 1])) ||
        batch_next_offset(h) > im->list.at[im->entry - 1].end) {
        return true;
    }
    for (size_t i = count; i > 0; i--) {
        if (kept[i - 1].producer_id == h->producer_id && ++own == PRODUCER_BATCHES_SENT) {
            oldest = i - 1;
        }
    }
    if (own == PRODUCER_BATCHES_SENT || count == BATCHES_MAX) {
        memmove(&kept[oldest], &kept[oldest + 1], (count - oldest - 1) * sizeof(*kept));
        im->last_batches.len -= sizeof(*kept);
    }
    im->err = buf_add(&im->last_batches, (struct bytes){(const uint8_t *)h, sizeof(*h)});
    return im->err == OK;
}

/* Adds empty batches from `offset` to the end of `original`. The last one has its producer. */
static enum err add_empty(struct buf *out, int64_t offset, const struct batch_header *original)
{
    uint8_t room[BATCH_HEADER_BYTES];
    struct bytes batch = {room, sizeof(room)};
    struct batch_header h;

    for (; offset < original->base_offset; offset += INT32_MAX) {
        batch_empty_write(room, offset, MIN(offset + INT32_MAX, original->base_offset));
        TRY(buf_add(out, batch));
    }
    batch_empty_write(room, original->base_offset, batch_next_offset(original));
    TRY(batch_header_read(batch, &h));
    h.producer_id = original->producer_id;
    h.producer_epoch = original->producer_epoch;
    h.base_sequence = original->base_sequence;
    batch_header_write(room, &h);
    h.crc = batch_crc(batch);
    batch_header_write(room, &h);
    return buf_add(out, batch);
}

static void scan_next(struct remote_job *j)
{
    struct remote_import *im = (struct remote_import *)j;
    const struct tiered_log *t = j->owner;
    size_t count;
    const struct batch_header *kept = headers_of(im, &count);

    if (im->err == OK && im->entry < im->list.count) {
        remote_scan_start(&im->scan, &im->list.at[im->entry++], im->common_end, visit, scan_next);
        return;
    }
    buf_reset(&t->session->sequences);
    for (size_t i = 0; i < count && im->err == OK; i++) {
        im->err = add_empty(&t->session->sequences,
                            i == 0 ? im->common_end : batch_next_offset(&kept[i - 1]), &kept[i]);
    }
    if (im->err == OK) {
        im->after_step(j);
    } else {
        remote_job_fail(j, "out of memory for the producers' last batches");
    }
}

/* The ids in the objects must not belong to other producers here. They may after a backup was put back, or if a mirror copied them. */
static bool has_own_producers(const struct remote_import *im)
{
    const struct tiered_log *t = im->scan.job.owner;
    const struct partition *p = t->partition;

    return (t->forced_term != 0 || t->session->next.range.end > im->common_end) &&
           (image_mirror(p->core->image, p->key.topic_id) == NULL ||
            plog_mirror(p->log, NULL).mode == MIRROR_LOG_PROMOTED);
}

void uploaded_sequences_find(struct remote_import *im, remote_step *done)
{
    const struct remote_list *l = &im->list;
    int64_t left = has_own_producers(im) ? SEARCH_BYTES : 0;

    im->after_step = done;
    im->entry = l->count;
    while (im->entry > 0 && l->count - im->entry < SEARCH_OBJECTS_MAX && left > 0 &&
           l->at[im->entry - 1].end > im->common_end) {
        left -= l->at[--im->entry].summary.data_bytes;
    }
    scan_next(&im->scan.job);
}
