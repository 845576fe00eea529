/* storage/journal/journal.h: the files of one journal, and the group that is being written. Internal to storage.
 *
 *     journal_begin()    says where the next group goes                             (a core)
 *     journal_write()    writes: then the kernel has it; blocks                     (a helper)
 *     journal_sync()     syncs; blocks                                              (a helper)
 *     journal_end()      the group is durable; or journal_fail(): it is dropped     (a core)
 *     journal_recycle()  files whose content is safe elsewhere become free          (a core)
 *
 * Cores share a journal (member.h), and hold its lock for these calls.
 * One group is in flight at a time, so an older group is durable before a younger one is written. Files
 * come into being when needed: a journal nobody writes to has none.
 */
#pragma once

#include "base/env.h"
#include "base/list.h"
#include "storage/journal/journal_format.h"

enum {
    JOURNAL_FILE_BYTES = 8 << 20,
    JOURNAL_GROUP_BYTES_MAX = (4 << 20) - (4 << 10), /* two fit into a file beside its header */
    JOURNAL_PARTS_MAX = 32, /* of a group: one for each core that shares the journal */
    JOURNAL_KEPT_BYTES = 256 << 10,
    JOURNAL_SMALL_FILE_BYTES = 256 << 10, /* on a full disk */
};

struct journal_file {
    struct list_link link;
    uint64_t number, generation, salt;
    uint64_t bytes;   /* that groups may fill, with the header */
    uint64_t written; /* below: all of it was written before, by groups or zeroes */
    uint64_t durable; /* end of the last synced group of this use; 0: there is none */
    int file;         /* -1: to be created */
    bool abandoned;   /* after a failure: it leaves its share of bytes_max to the next file */
    bool retired;     /* removed instead of reused: it failed, or may hold deleted records */
};

/* Room for a group header, followed by entries. */
struct journal_buffer {
    uint8_t *at; /* whole pages */
    size_t room, len;
    uint32_t entries_crc, entry_count;
};

/* What a helper needs to create a file. */
struct journal_paths {
    char dir[ENV_PATH_BYTES], path[ENV_PATH_BYTES];
    char makes_way[ENV_PATH_BYTES]; /* a file that only takes room; "": none */
};

/* What a helper needs; nothing else is touched there. */
struct journal_write {
    struct env *env;
    int file;                           /* in and out */
    const struct journal_paths *create; /* of a new file; NULL: the file exists */
    uint8_t *header;        /* a block to write and sync first; NULL: the file is in use already */
    uint64_t reserve;       /* bytes of a new file; out: what it has */
    uint64_t reserve_least; /* on a full disk, when `makes_way` was removed */
    bool was_full;
    struct journal_group group; /* its header, without the count of entries */
    const struct journal_buffer *parts[JOURNAL_PARTS_MAX];
    uint32_t part_count;
    uint8_t *merged; /* `len` bytes in which to join several parts */
    bool reports_written, is_synced;
    size_t len;   /* with padding */
    size_t ahead; /* zeroes to write behind the group */
    uint64_t position;
    enum err err; /* of both steps; after a failed write nothing is synced */
};

struct journal {
    struct env *env;
    char dir[ENV_PATH_BYTES];
    uint64_t incarnation;
    uint32_t core;     /* its number on the disk; the format calls that a core */
    uint64_t promised; /* bytes for which groups must find room */
    uint64_t bytes_max, file_bytes;
    struct list used;             /* struct journal_file, oldest generation first */
    struct list spare;            /* free for another use */
    struct journal_file *current; /* the last of used, or NULL */
    uint64_t position;            /* in current: where the next group goes */
    struct list gone;             /* not to be used again: close, unlink and free them */
    uint64_t bytes;               /* of all files */
    uint64_t number_next, generation_next, sequence_next, sequence_durable;
    uint64_t recycled; /* the newest generation that was given up; 0: none */
    bool wanted;       /* an append was turned away for lack of a file */
    bool sparing;      /* the disk is full: new files are small */
    bool removing;     /* a job removes the first files of `gone` */
    struct journal_write write;
    uint8_t *header;            /* a page */
    bool busy;                  /* `write` is on its way */
    struct journal_paths paths; /* for `write` */
};

/* Keeps the content. With `is_lasting`, a large buffer is made of huge pages. ERR_NOMEM. */
enum err journal_buffer_reserve(struct journal_buffer *b, size_t need, bool is_lasting);
void journal_buffer_free(struct journal_buffer *b);

void journal_init(struct journal *j, struct env *env, const char *dir, uint32_t core,
                  uint64_t incarnation);
/* B. Closes its files. */
void journal_close(struct journal *j);
/* Memory only. */
void journal_deinit(struct journal *j);

/* What only SYNCED entries may take: whole blocks. */
static inline uint64_t journal_kept_bytes(const struct journal *j)
{
    return MIN((uint64_t)JOURNAL_KEPT_BYTES, j->file_bytes / 4) / JOURNAL_BLOCK_BYTES *
           JOURNAL_BLOCK_BYTES;
}

/* The room that ordinary entries leave: for SYNCED entries, and half as much for urgent ones. */
static inline uint64_t journal_spared_bytes(const struct journal *j)
{
    return journal_kept_bytes(j) + journal_padded(journal_kept_bytes(j) / 2);
}

/* Do so many bytes fit into the rest of the current file, a spare one, or one that may still be made? */
bool journal_fits(const struct journal *j, uint64_t need);

/* The generation of the file that takes what is added now, or of one before it. */
static inline uint64_t journal_generation(const struct journal *j)
{
    return j->current == NULL ? j->generation_next : j->current->generation;
}

/* Places a group of `len` bytes, which fits and is part of j->promised. The caller adds the parts to j->write. `makes_way` is a file to
 * remove if the disk is full, or NULL. ERR_NOMEM leaves everything as it was. */
enum err journal_begin(struct journal *j, size_t len, const char *makes_way);
enum err journal_write(struct journal_write *w);
enum err journal_sync(struct journal_write *w);
void journal_end(struct journal *j);
/* The group in flight has failed: the current file is not written any more. */
void journal_fail(struct journal *j);
/* Before journal_fail(): a full journal gets room for the next file. The caller bounds how often. */
void journal_abandon(struct journal *j);
size_t journal_abandoned_count(const struct journal *j);

/* Files of a generation below `below` are free. Those that cannot be used again go to j->gone. */
void journal_recycle(struct journal *j, uint64_t below);
/* No file that exists now is reused: spare ones go to j->gone at once, the others when they are recycled. */
void journal_retire_all(struct journal *j);
/* A retired file takes no further group, as soon as a new file can give the room that was promised. */
void journal_leave_retired(struct journal *j);
/* Spare files go to j->gone. */
void journal_discard_spares(struct journal *j);
/* Is the oldest file in use a retired one? */
bool journal_is_draining(const struct journal *j);
/* Bytes of the files in use, without abandoned ones. */
uint64_t journal_used(const struct journal *j);
void journal_path(const struct journal *j, uint64_t number, char out[ENV_PATH_BYTES]);
