/* storage/remote_object.h: the format of an object in tiered storage, with its writer and its reader.
 *
 * An object is an immutable range of a partition's offsets: client batches byte for byte, followed by an index. All its batches have
 * one leader epoch, so the list of a partition's objects answers OffsetForLeaderEpoch without a download. Offsets may have gaps.
 *
 * The batches are divided into blocks of about REMOTE_BLOCK_BYTES. Each block has a checksum, which also covers the offsets and
 * epochs that a batch's own checksum leaves out. So any run of blocks can be downloaded and verified without the rest.
 *
 * No I/O; any thread. remote_object.c has the byte layout.
 */
#pragma once

#include "base/uuid.h"
#include "protocol/record_batch.h"
#include "storage/producers/aborted.h"

enum { REMOTE_BLOCK_BYTES = 64 << 10, REMOTE_OBJECT_BYTES_MAX = INT32_MAX };

/* What a reader must know before its first request. The list of a partition's objects stores all of it. */
struct remote_summary {
    /* The object has every batch with records from base_offset up to end_offset. */
    int64_t base_offset, end_offset;
    int64_t max_timestamp; /* the largest timestamp of any batch, or BATCH_NO_TIMESTAMP */
    uint32_t data_bytes;   /* size of the batches; 0 if the whole range is a gap */
    uint32_t index_bytes;  /* size of everything after the batches */
    uint32_t
        index_crc; /* identifies the content, so another object under the same key is detected */
    int32_t leader_epoch; /* the epoch that all batches share; -1 if there are no batches */
};

static inline size_t remote_object_bytes(const struct remote_summary *s)
{
    return (size_t)s->data_bytes + s->index_bytes;
}

/* ---- writing: remote_writer_init(), remote_writer_add() ..., remote_writer_finish(), remote_writer_deinit() ---- */

struct remote_writer {
    struct buf bytes; /* the whole object after remote_writer_finish() */
    /* Describes the batches so far; complete after remote_writer_finish(). */
    struct remote_summary summary;
    int64_t producer_id_max; /* the highest producer id of any batch, or BATCH_NO_PRODUCER_ID */
    bool is_full;            /* a batch was left for the next object */

    /* Private. */
    struct uuid topic_id;
    int32_t partition;
    size_t data_bytes_max;
    struct buf blocks; /* struct remote_block; the last one may still grow */
};

/* The object will hold at most `data_bytes_max` of batches, or one batch if that is larger. Allocates nothing yet. */
void remote_writer_init(struct remote_writer *w, struct uuid topic_id, int32_t partition,
                        int64_t base_offset, size_t data_bytes_max);
void remote_writer_deinit(struct remote_writer *w);

/* Copies whole batches, such as one range of a struct plog_read, and advances summary.end_offset. The first batch may begin before
 * base_offset, and then is trimmed to that offset. Stops and sets is_full at a batch that does not fit or has another leader epoch;
 * later calls then do nothing. Takes about 0.2 ms per MiB. Can fail with ERR_NOMEM, or ERR_MALFORMED if these are not client batches
 * in offset order. */
enum err remote_writer_add(struct remote_writer *w, struct bytes batches);
/* Declares that there are no more records below `offset`. Call it with a read's next_offset after adding its ranges, because a read
 * skips empty batches. Does nothing if the object is full. */
void remote_writer_skip_to(struct remote_writer *w, int64_t offset);
/* Appends the index. The range must not be empty. `aborted` is the result of transactions_aborted() from summary.base_offset to
 * summary.end_offset. Can fail with ERR_NOMEM or ERR_LIMIT. */
enum err remote_writer_finish(struct remote_writer *w, const struct buf *aborted);

/* ---- reading ---- */

/* A validated view of an object's last index_bytes. */
struct remote_index {
    struct remote_summary summary;
    struct uuid topic_id;
    int32_t partition;
    int64_t producer_id_max;
    uint32_t block_count, aborted_count;
    const uint8_t *blocks, *aborted; /* private */
};

struct remote_block {
    uint32_t position, end_position; /* the block's byte range in the object */
    uint32_t crc;
    int64_t end_offset; /* the offset after the block's last batch */
    int64_t max_timestamp;
};

/* `tail` is the end of an object and contains at least its whole index. Can fail with ERR_CORRUPT, or with
 * ERR_UNSUPPORTED for a newer format. */
enum err remote_index_parse(struct bytes tail, struct remote_index *out);
bool remote_summary_equal(const struct remote_summary *a, const struct remote_summary *b);

/* Returns block `i`, which must be less than block_count. */
struct remote_block remote_index_block(const struct remote_index *x, uint32_t i);
/* Returns the first block that ends after `offset`, or block_count if there is none. */
uint32_t remote_index_find(const struct remote_index *x, int64_t offset);
/* Checks the bytes of block `i` against the index. Afterwards batch_next() accepts all of them. Can fail with ERR_CORRUPT. */
enum err remote_block_verify(const struct remote_index *x, uint32_t i, struct bytes block);

/* Returns aborted transaction `i`, which must be less than aborted_count. The transactions are sorted by their markers, which may be
 * in later objects. */
struct aborted_transaction remote_index_aborted_at(const struct remote_index *x, uint32_t i);
/* Like transactions_aborted(), for offsets of this object. */
enum err remote_index_aborted(const struct remote_index *x, int64_t from, int64_t end,
                              struct buf *out);
