/* broker/queues/bands/band_block.h: a block of the band index: priorities and due times of up to BAND_BLOCK_RECORDS consecutive offsets.
 *
 * A band is the set of records with one priority (bands.h). A block has two parts. Its summary has counts per band, and stays in
 * memory. Its detail has an entry per record, and is read from disk when a reader needs it. This code does no I/O and is not
 * thread-safe.
 */
#pragma once

#include "base/bytes.h"
#include "protocol/queue_headers.h"

enum {
    BAND_BLOCK_RECORDS = 4096,
    BAND_COUNT = QUEUE_PRIORITY_MAX + 1,
    BAND_NONE = 15, /* the band of a duplicate, an aborted record with an id, or a marker */
    BAND_BLOCK_HEAD_BYTES = 31,
    BAND_BLOCK_BYTES_MAX = BAND_BLOCK_HEAD_BYTES + BAND_BLOCK_RECORDS * 35,
};

struct band_summary {
    int64_t
        after; /* end of the previous block; the log has no records between `after` and `first` */
    int64_t first, end;
    int64_t due_min, due_max; /* both are 0 if no record has a due time */
    uint16_t records[BAND_COUNT];
    uint16_t timed[BAND_COUNT]; /* how many of `records` have a due time */
};

/* The sort key of delayed records. */
struct band_key {
    int64_t due_ms, offset;
};

static inline bool band_key_less(struct band_key a, struct band_key b)
{
    return a.due_ms != b.due_ms ? a.due_ms < b.due_ms : a.offset < b.offset;
}

/* The hash and timestamp of a `weir-id` header value that was not a duplicate. */
struct band_id {
    uint64_t hash[2];
    int64_t timestamp_ms;
};

struct band_detail {
    int64_t first;
    uint32_t count, timed_count, capacity;
    uint64_t *entries; /* one per offset, holding due time << 8 | band */
    uint16_t *order; /* indexes of the entries that have a due time, sorted by band and band_key */
    struct buf ids;  /* array of struct band_id, sorted by offset */
};

struct band_place {
    int64_t file; /* the offset in the file's name */
    uint32_t position, bytes;
};

struct band_block {
    struct band_summary summary;
    struct band_place place;    /* all zero until the block is written */
    struct band_detail *detail; /* NULL if the detail is only on disk */
};

static inline uint32_t band_id_count(const struct band_detail *d)
{
    return (uint32_t)(d->ids.len / sizeof(struct band_id));
}

static inline const struct band_id *band_id_at(const struct band_detail *d, uint32_t i)
{
    return (const struct band_id *)(const void *)d->ids.at + i;
}

/* Returns the bytes of memory that a detail uses, not counting its ids. */
static inline size_t band_detail_bytes(const struct band_detail *d)
{
    return sizeof(*d) + d->capacity * (sizeof(*d->entries) + sizeof(*d->order));
}

static inline int band_at(const struct band_detail *d, int64_t offset)
{
    return (int)(d->entries[offset - d->first] & 0xff);
}

/* Returns the sort key of the record at `offset`. The key's due time is 0 if the record has none. */
static inline struct band_key band_key_at(const struct band_detail *d, int64_t offset)
{
    return (struct band_key){(int64_t)(d->entries[offset - d->first] >> 8), offset};
}

/* The offset of the record at index `place` of `order`. */
static inline int64_t band_ordered(const struct band_detail *d, uint32_t place)
{
    return d->first + d->order[place];
}

/* Allocates an empty detail. Returns NULL if out of memory. */
struct band_detail *band_detail_new(int64_t first);
/* `d` may be NULL. */
void band_detail_free(struct band_detail *d);
/* Adds the record at offset s->end to the block, which must not be full. If it returns ERR_NOMEM, nothing was added. */
enum err band_block_add(struct band_summary *s, struct band_detail *d, int band, int64_t due_ms);
/* Binary search: the first index of `order` that does not sort before this band and key. */
uint32_t band_detail_search(const struct band_detail *d, int band, struct band_key key);

/* Appends the block's on-disk form to `out`. May return ERR_LIMIT or ERR_NOMEM. */
enum err band_block_encode(const struct band_summary *s, const struct band_detail *d,
                           struct buf *out);
/* Reads a block's size from its first BAND_BLOCK_HEAD_BYTES. Returns 0 if the size is invalid. */
size_t band_block_size(const uint8_t *head);
/* Decodes `in`, which must be exactly one block. May return ERR_CORRUPT or ERR_NOMEM. */
enum err band_block_decode(struct bytes in, struct band_summary *s, struct band_detail **out);
