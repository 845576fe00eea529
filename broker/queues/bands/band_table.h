/* broker/queues/bands/band_table.h: the blocks of a partition's band index in memory, and how batches are added to them.
 *
 * A block is sealed when it is full, or when the next batch is in another segment. No I/O; not thread-safe.
 */
#pragma once

#include "broker/queues/bands/band_files.h"
#include "protocol/compression.h"
#include "protocol/record_batch.h"

/* The most records that the index adds before it checks its memory again. */
enum { BAND_STEP_RECORDS = 8 * BAND_BLOCK_RECORDS };

struct band_table {
    struct buf blocks; /* array of struct band_block, sorted by offset */
    bool last_is_open;
    int64_t from, end;  /* every record between these two offsets is in a block */
    int64_t sealed_end; /* end of the last sealed block, even if it was dropped */
    size_t open_bytes;  /* total size of the batches in the open block */
    int64_t step_end;   /* no record is added or collected from this offset on */
    /* The aborted transactions of the batches that are being added; all others are committed. If NULL, the ids of transactional records
     * are ignored. Not owned. */
    const struct buf *aborted;

    struct band_ids ids;
    struct band_saved_ids saved_ids;
    /* The lookup for the ids of the next records; valid until more blocks are spilled. */
    struct band_lookup lookup;
    bool has_new_ids; /* set when an id is added */
    bool lacks_id;    /* an id could not be added to its block, so the table must be discarded */
};

/* Takes ownership of the blocks and ids of `files`. */
void band_table_init(struct band_table *t, struct band_files *files);
void band_table_deinit(struct band_table *t);

static inline size_t band_table_count(const struct band_table *t)
{
    return t->blocks.len / sizeof(struct band_block);
}

/* Returns block number `i`. The pointer is valid until the table changes. */
static inline struct band_block *band_table_at(const struct band_table *t, size_t i)
{
    return (struct band_block *)(void *)t->blocks.at + i;
}

/* The index of the first block that ends after `offset`; band_table_count() if there is none. */
size_t band_table_find(const struct band_table *t, int64_t offset);

/* Adds the batch's records, starting at offset t->end. After an error some records are missing, and the caller must add the same
 * batch again. Returns ERR_AGAIN at step_end, or at a record whose id must be looked up first. May return ERR_NOMEM. */
enum err band_table_add(struct band_table *t, const struct batch *b,
                        const struct band_id_rules *rules, struct compression *compression);
/* Adds the ids of the batch's records between t->end and t->step_end to t->lookup.wanted. May return ERR_NOMEM. */
enum err band_table_collect(struct band_table *t, const struct batch *b,
                            struct compression *compression);
/* Adds the part of another replica's block from t->end on, which must be inside the block, and seals it. After ERR_NOMEM the table must be
 * discarded. */
enum err band_table_adopt(struct band_table *t, const struct band_block *b,
                          const struct band_id_rules *rules);
/* Frees all that the table knows about ids. */
void band_table_forget_ids(struct band_table *t);
void band_table_seal(struct band_table *t);
/* Advances t->end to `offset`, over a gap without records. */
void band_table_skip_to(struct band_table *t, int64_t offset);
/* Drops the blocks that end at or below `offset`; returns how many. */
size_t band_table_drop_below(struct band_table *t, int64_t offset);
