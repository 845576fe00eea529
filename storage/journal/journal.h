/* storage/journal/journal.h: one core's journal while it runs: its files, the group that collects, the group that is
 * being written. Storage's own.
 *
 *     journal_add()      copies an entry into the open group                        (the core)
 *     journal_begin()    closes it and says what to write where                     (the core)
 *     journal_write()    writes: then the kernel has it; blocks                     (a helper)
 *     journal_sync()     syncs; blocks                                              (a helper)
 *     journal_end()      the group is durable; or journal_fail(): it is dropped     (the core)
 *     journal_recycle()  files whose content is safe elsewhere become free          (the core)
 *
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
    bool abandoned;   /* after an I/O error: it leaves its share of bytes_max to the next file */
    bool retired;     /* removed instead of reused: it failed, or may hold deleted records */
};

struct journal_buffer {
    uint8_t *at; /* whole pages */
    size_t room, len;
    uint32_t entries_crc, entry_count;
};

/* What a helper needs; nothing else is touched there. */
struct journal_write {
    struct env *env;
    char dir[ENV_PATH_BYTES], path[ENV_PATH_BYTES];
    int file;               /* in and out */
    bool create;            /* a new file */
    uint8_t *header;        /* a block to write and sync first; NULL: the file is in use already */
    uint64_t reserve;       /* bytes of a new file; out: what it has */
    uint64_t reserve_least; /* on a full disk, when `makes_way` was removed */
    char makes_way[ENV_PATH_BYTES]; /* a file that only takes room; "": none */
    bool was_full;
    const uint8_t *group;
    size_t len;
    size_t ahead; /* zeroes to write behind the group */
    uint64_t position;
    enum err err; /* of both steps; after a failed write nothing is synced */
};

struct journal {
    struct env *env;
    const char *dir;
    const char *makes_way; /* path of a file to remove when the disk is full; NULL: none */
    uint64_t incarnation;
    uint32_t core;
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
    bool has_deletion; /* an entry that deletes records was added; erasure.c clears it */
    bool removing;     /* a job removes the first files of `gone` */
    struct journal_buffer open, flying;
    struct journal_write write;
    uint8_t *header;    /* a page */
    bool busy;          /* flying is on its way */
    bool kept;          /* flying failed and waits for another file */
    uint64_t kept_from; /* generation of the file where it was written first; until it is durable */
};

/* dir must outlive it. */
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

/* Is there room for an entry that can wait? That leaves some room for those that cannot. If a free file is lacking, j->wanted says so
 * until files are recycled. */
bool journal_wants(struct journal *j, size_t payload);
/* ERR_LIMIT: no room, for lack of a free file or because the group is full; ERR_NOMEM. Nothing changed then. */
enum err journal_add(struct journal *j, const struct journal_entry *entry);

/* The generation of the file that takes what is added now, or of one before it. */
static inline uint64_t journal_generation(const struct journal *j)
{
    if (j->kept_from != 0) {
        return j->kept_from;
    }
    return j->current == NULL ? j->generation_next : j->current->generation;
}

/* Closes the open group; j->write says what to do. False: nothing to write, no file is free, or one is in
 * flight. ERR_NOMEM leaves everything as it was. */
enum err journal_begin(struct journal *j, bool *begun);
enum err journal_write(struct journal_write *w);
enum err journal_sync(struct journal_write *w);
void journal_end(struct journal *j);
/* After a failure: the current file is not written any more. The open group is dropped, the one in flight as
 * well unless `keep`: then the next journal_begin() writes it into another file. */
void journal_fail(struct journal *j, bool keep);
/* Before journal_fail(), after an I/O error: a full journal gets room for the next file. The caller bounds how often. */
void journal_abandon(struct journal *j);

/* Files of a generation below `below` are free; not the current one unless `current_too`. Those that
 * cannot be used again go to j->gone. */
void journal_recycle(struct journal *j, uint64_t below, bool current_too);
/* No file that exists now is reused: spare ones go to j->gone at once, the others when they are recycled. False: nothing was
 * done, because entries in memory would reach a newer file; call again after journal_begin(). */
bool journal_retire_all(struct journal *j);
/* Spare files go to j->gone. False: there were none. */
bool journal_discard_spares(struct journal *j);
/* Is the oldest file in use a retired one? */
bool journal_is_draining(const struct journal *j);
/* Bytes of the files in use, without abandoned ones. */
uint64_t journal_used(const struct journal *j);
/* Gives back buffers while nothing is collected or written. True: there were some. */
bool journal_shrink(struct journal *j);
void journal_path(const struct journal *j, uint64_t number, char out[ENV_PATH_BYTES]);
