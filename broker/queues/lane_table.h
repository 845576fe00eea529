/* broker/queues/lane_table.h: the blocks of a partition's lane index in memory, and how batches are added to them.
 *
 * A block is sealed when it is full, or when the next batch is in another segment. No I/O; not thread-safe.
 */
#pragma once

#include "broker/queues/lane_files.h"
#include "protocol/compression.h"
#include "protocol/record_batch.h"

struct lane_table {
    struct buf blocks; /* struct lane_block, by offset */
    bool last_is_open;
    int64_t from, end;  /* every record between them is in a block */
    int64_t sealed_end; /* end of the last sealed block, even if it was dropped */
    size_t open_bytes;  /* total size of the batches in the open block */
    struct lane_ids ids;
};

/* Takes ownership of the blocks and ids of `files`. */
void lane_table_init(struct lane_table *t, struct lane_files *files);
void lane_table_deinit(struct lane_table *t);

static inline size_t lane_table_count(const struct lane_table *t)
{
    return t->blocks.len / sizeof(struct lane_block);
}

/* Valid until the table changes. */
static inline struct lane_block *lane_table_at(const struct lane_table *t, size_t i)
{
    return (struct lane_block *)(void *)t->blocks.at + i;
}

/* The index of the first block that ends after `offset`; lane_table_count() if there is none. */
size_t lane_table_find(const struct lane_table *t, int64_t offset);

/* Adds the records of the batch from t->end on. ERR_NOMEM: some are left; add the batch again. */
enum err lane_table_add(struct lane_table *t, const struct batch *b,
                        const struct lane_id_rules *rules, struct compression *compression);
void lane_table_seal(struct lane_table *t);
/* Advances t->end to `offset`, over a gap without records. */
void lane_table_skip_to(struct lane_table *t, int64_t offset);
/* Drops the blocks that end at or below `offset`; returns how many. */
size_t lane_table_drop_below(struct lane_table *t, int64_t offset);
