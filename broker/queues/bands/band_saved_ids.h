/* broker/queues/bands/band_saved_ids.h: the de-duplication ids that are in the index files.
 *
 * The files have the ids of every written block, so the ids in memory (band_ids.h) are only a cache of the newest ones. A block whose ids
 * are no longer in memory is *spilled*. A record that could repeat one of its ids is indexed only after a lookup in the files. So replicas
 * find the same duplicates, however much memory each has. No I/O; not thread-safe. Zeroed structs are empty.
 */
#pragma once

#include "base/array.h"
#include "broker/queues/bands/band_ids.h"

struct band_id_block {
    struct band_place place;
    int64_t end;       /* the offset after the block */
    int64_t newest_ms; /* the largest timestamp of the block's ids */
    uint32_t count;
};

struct band_saved_ids {
    ARRAY_OF(struct band_id_block) blocks; /* oldest first */
    int64_t count;                         /* total number of ids in `blocks` */
    int32_t spilled;                       /* number of oldest blocks whose ids are only on disk */
    int64_t spilled_newest_ms;             /* no spilled id has a larger timestamp */
};

/* Adds a written block, and drops the blocks that the rules no longer need. May return ERR_NOMEM. */
enum err band_saved_ids_add(struct band_saved_ids *s, const struct band_block *b,
                            const struct band_id_rules *rules);
/* Drops the oldest blocks if their records are deleted and their window has passed. */
void band_saved_ids_trim(struct band_saved_ids *s, int64_t log_start,
                         const struct band_id_rules *rules);
/* Marks the first `blocks` blocks as spilled. */
void band_saved_ids_spill(struct band_saved_ids *s, int32_t blocks);
/* The number of ids in the spilled blocks whose window is still open. */
int64_t band_saved_ids_live(const struct band_saved_ids *s, const struct band_id_rules *rules);
void band_saved_ids_deinit(struct band_saved_ids *s);

/* A search of the spilled blocks for the ids of the next records. */
struct band_lookup {
    struct band_ids wanted; /* an id that is found gets the timestamp that the files have */
    /* For each wanted id, 1 + the number of spilled ids newer than it, or 0 if it was not found. */
    uint32_t *ages;
    struct band_id_block *blocks;
    int32_t block_count;
};

/* Call when l->wanted is complete and not empty: selects the blocks to search. May return ERR_NOMEM. */
enum err band_lookup_plan(struct band_lookup *l, const struct band_saved_ids *s, int64_t window_ms);
size_t band_lookup_bytes(const struct band_lookup *l);
void band_lookup_deinit(struct band_lookup *l);
