/* broker/queues/lane_block.h: a block of the lane index: priorities and due times of up to LANE_BLOCK_RECORDS consecutive offsets.
 *
 * A block's summary stays in memory. Its detail is read from disk when a reader needs it. No I/O; not thread-safe.
 */
#pragma once

#include "base/bytes.h"
#include "protocol/queue_headers.h"

enum {
    LANE_BLOCK_RECORDS = 4096,
    LANE_COUNT = QUEUE_PRIORITY_MAX + 1,
    LANE_NONE = 15, /* the lane of a duplicate or a transaction marker */
    LANE_BLOCK_HEAD_BYTES = 31,
    LANE_BLOCK_BYTES_MAX = LANE_BLOCK_HEAD_BYTES + LANE_BLOCK_RECORDS * 35,
};

struct lane_summary {
    int64_t after; /* end of the previous block; there are no records from there to `first` */
    int64_t first, end;
    int64_t due_min, due_max; /* 0: no record has a due time */
    uint16_t records[LANE_COUNT];
    uint16_t timed[LANE_COUNT]; /* how many of `records` have a due time */
};

/* The sort key of delayed records. */
struct lane_key {
    int64_t due_ms, offset;
};

static inline bool lane_key_less(struct lane_key a, struct lane_key b)
{
    return a.due_ms != b.due_ms ? a.due_ms < b.due_ms : a.offset < b.offset;
}

/* A `weir-id` that was not a duplicate. */
struct lane_id {
    uint64_t hash[2];
    int64_t timestamp_ms;
};

struct lane_detail {
    int64_t first;
    uint32_t count, timed_count, capacity;
    uint64_t *entries; /* by offset: due time << 8 | lane */
    uint16_t *order;   /* indexes of the entries with a due time, by lane and key */
    struct buf ids;    /* struct lane_id, by offset */
};

static inline int lane_at(const struct lane_detail *d, int64_t offset)
{
    return (int)(d->entries[offset - d->first] & 0xff);
}

/* The due time is 0 if the record has none. */
static inline struct lane_key lane_key_at(const struct lane_detail *d, int64_t offset)
{
    return (struct lane_key){(int64_t)(d->entries[offset - d->first] >> 8), offset};
}

/* The offset of the record at index `place` of `order`. */
static inline int64_t lane_ordered(const struct lane_detail *d, uint32_t place)
{
    return d->first + d->order[place];
}

/* Allocates an empty detail. NULL: out of memory. */
struct lane_detail *lane_detail_new(int64_t first);
/* NULL is allowed. */
void lane_detail_free(struct lane_detail *d);
/* Adds the record at s->end to a block that is not full. ERR_NOMEM: nothing was added. */
enum err lane_block_add(struct lane_summary *s, struct lane_detail *d, int lane, int64_t due_ms);
/* Binary search: the first index of `order` that does not sort before this lane and key. */
uint32_t lane_detail_search(const struct lane_detail *d, int lane, struct lane_key key);

/* Appends the stored form. ERR_LIMIT, ERR_NOMEM. */
enum err lane_block_encode(const struct lane_summary *s, const struct lane_detail *d,
                           struct buf *out);
/* Reads a block's size from its first LANE_BLOCK_HEAD_BYTES. Returns 0 if the size is invalid. */
size_t lane_block_size(const uint8_t *head);
/* `in` is exactly one block. ERR_CORRUPT, ERR_NOMEM. */
enum err lane_block_decode(struct bytes in, struct lane_summary *s, struct lane_detail **out);
