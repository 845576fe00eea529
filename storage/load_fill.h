/* storage/load_fill.h: the part of a load (plog_load.h) that reads and verifies. It touches only the load and its chunk, so it can
 * run on a helper thread. Internal to storage; plog_load.c prepares the load and takes the result.
 */
#pragma once

#include "storage/storage_internal.h"

enum {
    LOAD_PIECE_BYTES = 256 << 10,
    LOAD_JUMP_PIECE_BYTES = 4 << 10,
    LOAD_BLOCK_BYTES = 4096,
    /* A direct read must align its memory and its file position, which can leave this many bytes of a chunk unused. */
    LOAD_SLACK_BYTES = 3 * LOAD_BLOCK_BYTES,
};

enum load_source {
    LOAD_BUFFERED, /* through the page cache */
    LOAD_DIRECT,
    LOAD_UNDECIDED, /* direct, unless the job finds the bytes in the page cache */
};

struct load {
    struct store_job job;
    struct background_job place; /* used only if is_backlog is set */

    /* Only the log's core uses these fields. */
    struct plog_read_work *work; /* the read that needs this load; NULL for a read-ahead */
    struct list followers;       /* struct read_wait: other reads of the same offset */
    struct plog *log;
    struct segment *segment;
    uint32_t cut_count;
    /* Bytes of the sequential run in the chunk that this load continues; 0 if none. */
    uint32_t run_bytes;

    bool is_only_reader; /* this load continues the log's last load, and no other reader follows */
    bool is_backlog;     /* the load yields to writes (background.h) */

    /* What to load. */
    char path[ENV_PATH_BYTES];
    struct damage_place from; /* where the load begins */
    uint64_t limit;           /* the load does not read beyond this file position */
    /* Size limit of the chunk's contents, which only the wanted batch may exceed. */
    size_t bytes_max;

    int64_t target; /* the wanted offset */
    bool entries;   /* this is a Raft read, which wants the first entry after index `after` */
    uint64_t after;
    bool is_jump;   /* a random-access read, which stops as soon as it has the wanted batch */
    bool may_block; /* the load runs on a helper thread */

    /* load_fill() changes these. */
    enum load_source source;
    struct chunk *chunk;
    int file; /* the segment's descriptor; if -1, a job that reads through the page cache opens the file */
    int direct_file;    /* open during direct reads; otherwise -1 */
    size_t piece_bytes; /* size of one read call */
    uint64_t position;  /* file position of the chunk's first byte */
    int64_t expect;     /* expected offset of the batch at `position` */
    /* Bytes in the chunk that have been read, and bytes that have been verified. */
    size_t have, used;

    size_t need;         /* size of the first batch, if it is not complete */
    size_t largest;      /* size of the largest verified batch */
    int64_t next_offset; /* offset after the verified batches */
    int32_t epoch;       /* leader epoch of all verified batches, unless has_other_epochs */
    uint64_t direct_us;  /* time spent waiting for direct reads */
    bool has_other_epochs;
    bool has_missed; /* the page cache lacked a piece */
};

/* Fills the chunk with verified batches, starting with the wanted one. Blocks if `may_block` is set, and otherwise returns ERR_AGAIN on
 * a page cache miss. Returns ERR_LIMIT if the chunk is too small, and d->need is then the required size. Can also fail with ERR_CORRUPT or
 * ERR_IO. */
enum err load_fill(struct env *env, struct load *d);
/* True if the wanted batch is among the verified batches. */
bool load_has_wanted(const struct load *d);
