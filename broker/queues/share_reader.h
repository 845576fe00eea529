/* broker/queues/share_reader.h: reads single batches and records of a partition by offset, and copies parts of batches.
 *
 *     share_reader_batch();  share_reader_seek();  share_reader_next() ...;  share_reader_release()
 *
 * It reads little at a time and relies on the log's cache, so the cost of a fetch depends on neither the backlog nor the fetch
 * size. Results are valid until the next share_reader_batch() or share_reader_release(). Only one reader of a core may be between
 * those two calls, because readers share the cache of open batches. Runs on the partition's core.
 */
#pragma once

#include "broker/partition/partition.h"
#include "broker/queues/share_core.h"
#include "protocol/record.h"

struct share_reader {
    struct partition *partition;
    struct share_core *shared;
    void (*wake)(struct share_reader *r); /* called when a disk read has ended */
    struct batch batch;                   /* the current batch */
    int64_t offset;                       /* as passed to the last share_reader_batch() */
    int64_t work; /* CPU cost: grows per batch, record and KiB read; the caller may reset it */

    /* Private. */
    struct plog_read read;
    enum { SHARE_READ_NONE, SHARE_READ_PENDING, SHARE_READ_HELD } read_state;
    int range;
    struct bytes rest; /* the bytes of that range after the current batch */
    int64_t from;      /* the lowest offset that can be served without a new read */
    size_t bytes_max;
    bool has_batch;
    struct share_open_batch *open; /* NULL until the records of the batch are needed */
    struct bytes records;
    struct record_reader cursor;
};

/* A record of the current batch. */
struct share_record {
    struct record record;
    int64_t offset, timestamp_ms;
};

/* Offsets from `first` to `last`. */
struct share_range {
    int64_t first, last;
};

void share_reader_init(struct share_reader *r, struct partition *p,
                       void (*wake)(struct share_reader *r));
/* Releases the log's memory. A pending disk read continues. */
void share_reader_release(struct share_reader *r);
/* Also cancels a pending disk read, so wake() is not called any more. */
void share_reader_close(struct share_reader *r);

/* Makes r->batch the batch that contains `offset`, which must be below the high watermark.
 * ERR_NOT_FOUND: retention or compaction has removed the offsets from there up to *next. ERR_AGAIN: wake() is called later.
 * ERR_CORRUPT, ERR_IO, ERR_NOMEM, ERR_LIMIT. */
enum err share_reader_batch(struct share_reader *r, int64_t offset, int64_t *next);
/* False for transaction markers, and with `read_committed` for aborted batches. ERR_NOMEM. */
enum err share_reader_is_deliverable(const struct share_reader *r, bool read_committed, bool *out);
/* Positions the reader at the first record at or after `offset`. ERR_CORRUPT, ERR_NOMEM. */
enum err share_reader_seek(struct share_reader *r, int64_t offset);
/* ERR_NOT_FOUND after the batch's last record. ERR_CORRUPT. */
enum err share_reader_next(struct share_reader *r, struct share_record *out);

/* Appends the current batch to `out`, which has room for it. If the ascending ranges have less than half of its records, only
 * those are written, uncompressed, unless that would be larger. */
void share_reader_copy(struct share_reader *r, const struct share_range *ranges, size_t count,
                       struct buf *out);
