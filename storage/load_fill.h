/* storage/load_fill.h: the part of a load (plog_load.h) that reads and verifies. It touches only the load and its chunk, so it can
 * run on a helper thread. Internal to storage; plog_load.c prepares the load and takes the result.
 */
#pragma once

#include "storage/storage_internal.h"

enum { LOAD_PIECE_BYTES = 256 << 10, LOAD_JUMP_PIECE_BYTES = 4 << 10 };

struct load {
    struct store_job job;
    struct plog_read_work *work;
    struct plog *log;
    struct segment *segment;
    struct chunk *chunk;
    int file;
    int64_t target, expect; /* offset wanted; offset of the batch at `position` */
    bool entries;           /* a Raft read: it wants the first entry after index `after` */
    uint64_t after;
    uint64_t position,
        limit;           /* file positions of the chunk's first byte, and of the end of the data */
    size_t have, used;   /* bytes in the chunk: read; verified */
    size_t piece_bytes;  /* size of one read call; LOAD_PIECE_BYTES for direct reads */
    size_t need;         /* size of the first batch, if it is not complete */
    int64_t next_offset; /* offset after the verified batches */
    int32_t epoch;       /* leader epoch of all verified batches, unless has_other_epochs */
    bool has_other_epochs;
    bool may_block, has_missed; /* it runs on a helper; the page cache lacked a piece */
    uint8_t **
        stage; /* store_loads.stage, if page cache misses are read with direct I/O; otherwise NULL */
    bool wants_huge_stage;    /* a disk fills one huge page faster than many small ones */
    int direct_file;          /* descriptor for those direct reads; -1: none */
    struct damage_place from; /* where the load began, for locating corruption */
    uint32_t cut_count;
    bool is_only_reader; /* it continues the last load of the log, and no other reader follows */
    bool is_jump;        /* a random-access read, which stops as soon as it has the wanted batch */
    char path[ENV_PATH_BYTES];
};

/* Fills the chunk with verified batches, the wanted one first. Blocks if `may_block`; otherwise a page cache miss is ERR_AGAIN.
 * ERR_LIMIT: the chunk must have d->need bytes. ERR_CORRUPT, ERR_IO. */
enum err load_fill(struct env *env, struct load *d);
/* Is the wanted batch among the verified ones? */
bool load_has_wanted(const struct load *d);
