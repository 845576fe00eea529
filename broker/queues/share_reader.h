/* broker/queues/share_reader.h: reads single batches and records of a partition by offset, and cuts batches down.
 *
 *     share_reader_batch();  share_reader_seek();  share_reader_next() ...;  share_reader_rest()
 *
 * It reads little at a time and relies on the log's cache, so the cost of a fetch depends on neither the backlog nor the fetch
 * size. Views are valid until the next share_reader_batch() or share_reader_rest(). Only one reader of a core may be between
 * share_reader_batch() and share_reader_rest(), because they share the cache of open batches. The partition's core.
 */
#pragma once

#include "broker/partition/partition.h"
#include "broker/queues/share_core.h"
#include "protocol/record.h"

struct share_reader {
    struct partition *partition;
    struct share_core *shared;
    void (*wake)(struct share_reader *r); /* a disk read has ended */
    struct batch batch;                   /* the current one */
    int64_t offset;                       /* of the last share_reader_batch() */
    int64_t work; /* rises with every batch, record and KiB that is read; the user may reset it */

    /* Private. */
    struct plog_read read;
    enum { SHARE_READ_NONE, SHARE_READ_PENDING, SHARE_READ_HELD } read_state;
    int range;
    struct bytes rest; /* of that range, after the current batch */
    int64_t from;      /* offsets from here on lie in or before the current batch, or after it */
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
/* Releases the log's memory. A disk read that is under way goes on. */
void share_reader_rest(struct share_reader *r);
/* The same, and wake() is not called any more. */
void share_reader_close(struct share_reader *r);

/* Makes r->batch the batch that contains `offset`, which is below the high watermark.
 * ERR_NOT_FOUND: retention or compaction has removed the offsets from there up to *next. ERR_AGAIN: wake() follows.
 * ERR_CORRUPT, ERR_IO, ERR_NOMEM, ERR_LIMIT. */
enum err share_reader_batch(struct share_reader *r, int64_t offset, int64_t *next);
/* False for transaction markers, and with `read_committed` for aborted batches. ERR_NOMEM. */
enum err share_reader_is_deliverable(const struct share_reader *r, bool read_committed, bool *out);
/* The next record is the first one at or after `offset`. ERR_CORRUPT, ERR_NOMEM. */
enum err share_reader_seek(struct share_reader *r, int64_t offset);
/* ERR_NOT_FOUND after the batch's last record. ERR_CORRUPT. */
enum err share_reader_next(struct share_reader *r, struct share_record *out);

/* Appends the current batch to `out`, which has room for it. If the ascending ranges have less than half of its records, only
 * those are written, uncompressed, unless that would be larger. */
void share_reader_copy(struct share_reader *r, const struct share_range *ranges, size_t count,
                       struct buf *out);
