/* storage/move/move_internal.h: what the files that implement plog_move.h share.
 *
 * A move has one job at a time. Each job uses one disk and runs in that disk's lane, so a disk that hangs blocks no other.
 */
#pragma once

#include "storage/move/move_folder.h"
#include "storage/move/plog_move.h"
#include "storage/storage_internal.h"

#define MOVE_CHECKPOINT "checkpoint"

/* A part of a file on its way from one disk to the other. */
struct move_piece {
    char name[256];
    uint64_t position;
    size_t len;
    bool is_segment;
    bool is_last;     /* the copy of the file ends with it */
    bool was_written; /* false if the copy had these bytes already */
    uint64_t log_at;  /* of a segment's piece */
    uint64_t left;    /* bytes of the log that still need space */
    uint8_t *memory;  /* NULL between pieces */
    size_t memory_bytes;
};

/* A pass over the files beside the segments. */
struct move_pass {
    enum { PASS_NONE, PASS_RUNNING, PASS_DONE } state;
    struct buf names; /* that the copy should have; sorted, each with a NUL */
    size_t next;      /* in `names` */
    uint64_t position;
    size_t segment_files;  /* that the copy has */
    bool keeps_checkpoint; /* the one of move_start.c, even if the source has none */
    struct move_indexes {
        int64_t below;      /* the segments before this offset have final indexes ... */
        uint32_t cut_count; /* ... until the log is truncated */
    } listed, copied;
};

struct plog_move {
    struct plog_move_config config; /* `log` is NULL once the owner has freed the move */
    enum plog_move_state state;
    char error[200];
    struct move_folder source, copy; /* change only between jobs */
    bool needs_witness;
    int64_t log_start;                                                        /* for the witness */
    enum { REMOVE_NOTHING, REMOVE_COPY, REMOVE_SOURCE, REMOVE_BOTH } removes; /* when it is freed */

    struct store_job job;
    bool is_busy;
    enum err (*work)(struct plog_move *m);
    void (*then)(struct plog_move *m, enum err e); /* not called if the move has ended meanwhile */
    struct err_kept outcome;

    struct memory_account *memory; /* for pieces; may be NULL */
    struct move_piece piece;
    struct move_pass pass;
    struct {
        int64_t sent, saved; /* the log start that a job is writing, and that the copy has */
        bool is_awaited;     /* by a trim */
    } start;
    uint64_t written_bytes, taken_bytes;
    uint64_t round_end_at; /* what is to be copied before the next attempt to pause */
    uint64_t pause_until_us, pause_after_us;
    int pauses;
    uint64_t
        old_journal_below; /* the target's journal files with lower numbers may have entries of the log */
    uint64_t old_journal_until_us; /* the end of the wait for their removal; 0 before that wait */
    int forgets;                   /* FORGET entries in a row */
    struct move_period {
        uint64_t until_us, end_at, written_bytes; /* the last two at its beginning */
    } period;
    int slow_periods; /* in a row */
    struct list held_reads, held_tasks;
};

/* plog_move.c */
void move_submit(struct plog_move *m, struct store *on, enum err (*work)(struct plog_move *m),
                 void (*then)(struct plog_move *m, enum err e));
void move_fail(struct plog_move *m, const char *why);

/* move_copy.c. The first two start jobs, and require that none is running. */
/* Copies the next flushed bytes of the segments. Returns false if there are none. */
bool move_copy_segments(struct plog_move *m, size_t piece_bytes);
/* Begins or continues a pass. */
void move_copy_files(struct plog_move *m, size_t piece_bytes);
/* The position in the log of the first byte that is still to be copied. */
uint64_t move_copied_at(const struct plog *l);
/* Blocks. Removes the files of the copy that are not in pass.names, and syncs its folder. */
enum err move_prune_copy(struct plog_move *m);
void move_piece_free(struct plog_move *m);

/* move_start.c */
/* Starts a job and returns true if the copy lacks the log's start. */
bool move_copy_start(struct plog_move *m);
/* Call it after a job and at the end of the move. It may start the next job. */
void move_notify_trims(struct plog_move *m);

/* move_hold.c */
/* Lowering the hold resumes what has waited. */
void move_hold_set(struct plog_move *m, enum move_hold hold);
/* True if the log's files are complete and synced, and no job uses them. Otherwise starts what is missing. */
bool move_settle(struct plog *l);
/* Makes the settled log one of `to`. */
void move_hand_over(struct plog *l, struct store *to);
