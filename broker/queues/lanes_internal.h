/* broker/queues/lanes_internal.h: the private types and functions of a reader, shared by the lanes*.c files. */
#pragma once

#include "broker/queues/lane_index.h"
#include "broker/queues/lanes.h"

enum { LANES_DUE_RUN_MAX = 128, LANES_RUN_MAX = 512, LANES_SKEW_MS_MAX = 60 * 1000 };

enum { PREVIEW_KEYS_MAX = 24 };

/* A cache of a block's earliest-due skipped records, from when its detail was last read. Some may have been yielded since. */
struct preview {
    int count;
    bool has_more;
    int64_t due_ms[PREVIEW_KEYS_MAX];
    uint16_t at[PREVIEW_KEYS_MAX]; /* offset in the block */
};

/* The records of one block that a lane has skipped and not yet yielded. */
struct skipped {
    int64_t block;           /* the block's first offset */
    struct lane_key next;    /* a lower bound of the records' keys */
    int32_t count;           /* an upper bound while next.due_ms is 0 (not counted yet) */
    struct preview *preview; /* owned; may be NULL */
};

struct lane_state {
    struct buf skipped;  /* struct skipped, by block */
    int64_t next_due_ms; /* no skipped record is due earlier */
};

struct lanes_reader {
    struct partition *partition;
    struct lanes_position position;
    bool is_merging;   /* its position has priorities, but it yields in offset order */
    int64_t queue_end; /* the log end when a switch to LANES_PLAIN was first tried, or 0 */
    void (*wake)(void *context);
    void *context;

    struct lane_index *index; /* NULL: plain */
    struct lane_listener listener;
    uint64_t generation; /* the index generation for which `lanes` was built; 0: not built */
    struct lane_state lanes[LANES_MAX];
    bool has_uncounted;    /* some `skipped` entries may not be counted exactly yet */
    int64_t awaited_end;   /* the index must reach this offset before the next run; 0: none */
    uint64_t caught_up_us; /* when it last reached it */
    int64_t run_block, run_due_ms[LANES_DUE_RUN_MAX]; /* the last run that became due */
};

/* The arguments of one peek into one lane. */
struct look {
    struct lanes_reader *reader;
    const struct lane_table *table;
    int lane;
    struct lane_position *at;
    struct lane_state *state;
    int64_t now_ms, end;
    struct lanes_run *out;
};

static inline size_t skipped_count(const struct lane_state *l)
{
    return l->skipped.len / sizeof(struct skipped);
}

static inline struct skipped *skipped_at(const struct lane_state *l, size_t i)
{
    return (struct skipped *)(void *)l->skipped.at + i;
}

static inline struct lane_key lane_point(const struct lane_position *at)
{
    return (struct lane_key){at->due_ms, at->due_offset};
}

/* Does a lane at this position still have to yield this record? This defines what a position means. */
static inline bool lane_owes(const struct lane_position *at, struct lane_key key)
{
    return key.offset >= at->offset ||
           (key.due_ms != 0 && !lane_key_less(key, lane_point(at)) &&
            (key.due_ms >= at->pass_ms || key.offset >= at->pass_offset));
}

/* The lowest offset that the reader may still yield. */
static inline int64_t lanes_floor(const struct lanes_reader *r)
{
    return MAX(r->position.floor, plog_start(r->partition->log));
}

/* Is a record of this priority in the reader's lane? */
static inline bool lane_holds(const struct lanes_reader *r, int lane, int priority)
{
    return r->position.order == LANES_PRIORITY ? priority == lane : priority != LANE_NONE;
}

/* ---- lanes.c ---- */

/* How many records of the block are in the lane, and how many of these the reader treats as delayed. */
int lane_records(const struct lanes_reader *r, int lane, const struct lane_summary *s);
int lane_timed(const struct lanes_reader *r, int lane, const struct lane_summary *s);
/* The index's table, with r->lanes built for it. NULL: not ready; wake() is called later. */
const struct lane_table *lanes_table(struct lanes_reader *r);
/* Moves the reader to another position. ERR_NOMEM: nothing has changed. */
enum err lanes_adopt(struct lanes_reader *r, const struct lanes_position *position);

/* ---- lanes_skipped.c ---- */

/* Blocks are added in ascending order. ERR_NOMEM. */
enum err skipped_add(struct lane_state *l, struct skipped more);
/* Removes all blocks and frees their previews. */
void skipped_clear(struct lane_state *l);
/* Derives r->lanes[lane] from the position and the summaries. ERR_NOMEM. */
enum err skipped_build(struct lanes_reader *r, const struct lane_table *t, int lane);
/* The next skipped records that are due. The errors of lanes_peek(). After ERR_NOT_FOUND a pass may be waiting for the clock. */
enum err skipped_peek(const struct look *k);
void skipped_take(struct lanes_reader *r, const struct lanes_run *run, int64_t count);
/* Counts the skipped records of blocks whose count is unknown. Blocks on disk are read one at a time; each wake() continues. */
void lanes_count_skipped(struct lanes_reader *r);
/* NULL: the block was dropped. */
const struct lane_block *lanes_block_of(const struct lane_table *t, const struct skipped *s);

/* ---- lanes_reorder.c ---- */

/* lanes_peek() for a reader that is merging its lanes. ERR_NOT_FOUND also if the merge has just finished. */
enum err lanes_merge_peek(struct lanes_reader *r, const struct lane_table *t, int64_t end,
                          struct lanes_run *out);
void lanes_merge_take(struct lanes_reader *r, int64_t next);
