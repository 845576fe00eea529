/* storage/segment.h: one file of consecutive batches as its log sees it: place, size, samples, descriptor.
 * Storage's own; belongs to the log's core.
 */
#pragma once

#include "base/env.h"
#include "base/list.h"
#include "base/ordered_set.h"
#include "storage/index.h"
#include "storage/recovery/checkpoint.h"

struct plog;
struct store;

/* What a file's name says. Appending makes "<base>.log", compaction "<base>-<end>-<generation>c.log": what was kept of the
 * offsets before `end`. Such a file takes the place of all files that begin in this range, of an earlier generation too. */
struct segment_name {
    int64_t base;
    int64_t end;         /* 0: as it was appended */
    uint32_t generation; /* of compaction, from 1 on */
    bool part;           /* 'p' and not 'c': its last records were not looked at yet */
};

/* The recent direct reads of a segment (load_source.c). */
struct direct_reads {
    uint64_t begin, end; /* the range of the file that contains them all */
    uint64_t bytes;      /* their sum */
    uint64_t until_us;   /* they are forgotten at this time */
};

struct segment {
    struct list_link link;    /* plog.segments, by base offset */
    struct ordered_node node; /* plog.segment_tree */
    struct plog *log;         /* NULL: cut off or deleted; freed by its last user */
    struct segment_summary summary;
    struct segment_name name;
    uint64_t at;        /* position of its first byte in the log */
    struct index index; /* of an active one always whole */
    bool index_loaded;
    bool sealed;        /* nothing is appended any more */
    bool created;       /* the file is there */
    bool reported;      /* its damage was */
    bool marked;        /* it has a marker file (corrupt_marks.h) */
    bool unverified;    /* it had one at startup or is suspected, and awaits the scrubber */
    uint32_t rereads;   /* how often it was verified again after a read error */
    uint64_t reread_us; /* when that is next due (corrupt_marks.h); 0: never */
    uint32_t users;     /* jobs that work with it */
    int file;           /* -1: closed */
    bool opening;       /* a flush job opens it: the descriptor that writes is the one to keep */
    struct list_link file_lru;      /* store.files while open and not in the next list */
    struct list_link unsynced_link; /* store.unsynced_segments: written since its last sync */
    uint64_t needed_from; /* while there: the oldest journal generation with entries it got since */
    struct list_link index_lru; /* store.indexes while sealed and loaded */
    bool names_unsynced;        /* created since the last sync of its directory */
    uint32_t delta;             /* internal entries before it */
    struct list index_waiters;  /* struct read_wait: for the index to be loaded */
    struct direct_reads direct_reads;
};

/* ERR_NOMEM. At the end of the log's list. */
enum err segment_new(struct plog *l, const struct segment_summary *summary, uint64_t at,
                     struct segment **out);
/* Takes it out of its log; it goes when no job uses it any more. */
void segment_drop(struct segment *g);
static inline void segment_use(struct segment *g)
{
    g->users++;
}
void segment_unuse(struct segment *g, struct store *s);

static inline uint64_t segment_end(const struct segment *g)
{
    return g->at + g->summary.bytes;
}

static inline bool segment_name_equal(const struct segment_name *a, const struct segment_name *b)
{
    return a->base == b->base && a->end == b->end && a->generation == b->generation;
}

/* The name of its file, or with ".idx" of its index. */
void segment_path(const char *dir, const struct segment_name *name, const char *suffix,
                  char out[ENV_PATH_BYTES]);
/* ERR_NOT_FOUND: not a name of that kind. */
enum err segment_parse_name(const char *text, const char *suffix, struct segment_name *out);

/* May a flush job open one more? If need be an idle one is closed. False: all are written and not synced yet. */
bool segment_room(struct store *s);
/* A read opened it: the descriptor is kept, or closed if there is one already or no room. */
void segment_opened(struct segment *g, struct store *s, int file);
/* A flush job opened it, and there was room. */
void segment_keep(struct segment *g, struct store *s, int file);
/* A flush job wrote to it, entries of that journal generation at the oldest. It stays open until it is synced. */
void segment_written(struct segment *g, struct store *s, uint64_t generation);
/* It is durable, or will never be: it may be closed. */
void segment_settled(struct segment *g, struct store *s);
void segment_file_touch(struct segment *g, struct store *s);
/* One without records goes on as the active one: a new one would have its name. */
void segment_reopen(struct segment *g, struct store *s);
void segment_index_loaded(struct segment *g, struct store *s, struct index *taken);
