/* storage/load_fill.h: the part of a load (plog_load.h) that reads and verifies. It touches only the load and its chunk, so it can
 * run on a helper thread. Internal to storage; plog_load.c prepares the load and takes the result.
 */
#pragma once

#include "storage/storage_internal.h"

enum {
    LOAD_PIECE_BYTES = 256 << 10,
    LOAD_JUMP_PIECE_BYTES = 4 << 10,
    LOAD_BLOCK_BYTES = 4096,
    /* So much of a chunk may be lost when a direct read aligns its memory and its position. */
    LOAD_SLACK_BYTES = 3 * LOAD_BLOCK_BYTES,
};

enum load_source {
    LOAD_BUFFERED, /* through the page cache */
    LOAD_DIRECT,
    LOAD_UNDECIDED, /* direct, unless the job finds the bytes in the page cache */
};

struct load {
    struct store_job job;

    /* Only for the core. */
    struct plog_read_work *work; /* NULL: a read-ahead */
    struct list followers;       /* struct read_wait: other reads of the same offset */
    struct plog *log;
    struct segment *segment;
    uint32_t cut_count;
    uint32_t run_bytes;  /* of the chunk that it continues; 0: none */
    bool is_only_reader; /* it continues the last load of the log, and no other reader follows */
    bool is_backlog;     /* it runs in the backlog lane */

    /* What to load. */
    char path[ENV_PATH_BYTES];
    struct damage_place from; /* where the load begins */
    uint64_t limit;           /* file position where it ends at the latest */
    size_t bytes_max;         /* only the wanted batch may end later in the chunk */
    int64_t target;           /* the wanted offset */
    bool entries;             /* a Raft read: it wants the first entry after index `after` */
    uint64_t after;
    bool is_jump;   /* a random-access read, which stops as soon as it has the wanted batch */
    bool may_block; /* it runs on a helper */

    /* load_fill() changes these. */
    enum load_source source;
    struct chunk *chunk;
    int file;            /* the segment's, or -1; a buffered job then opens it */
    int direct_file;     /* open during direct reads; otherwise -1 */
    size_t piece_bytes;  /* size of one read call */
    uint64_t position;   /* in the file, of the chunk's first byte */
    int64_t expect;      /* offset of the batch there */
    size_t have, used;   /* bytes in the chunk: read; verified */
    size_t need;         /* size of the first batch, if it is not complete */
    size_t largest;      /* size of the largest verified batch */
    int64_t next_offset; /* offset after the verified batches */
    int32_t epoch;       /* leader epoch of all verified batches, unless has_other_epochs */
    uint64_t direct_us;  /* spent waiting for direct reads */
    bool has_other_epochs;
    bool has_missed; /* the page cache lacked a piece */
};

/* Fills the chunk with verified batches, the wanted one first. Blocks if `may_block`; otherwise a page cache miss is ERR_AGAIN.
 * ERR_LIMIT: the chunk must have d->need bytes. ERR_CORRUPT, ERR_IO. */
enum err load_fill(struct env *env, struct load *d);
/* Is the wanted batch among the verified ones? */
bool load_has_wanted(const struct load *d);
