/* storage/move/plog_move.h: moves an open log to another store of its core. storage/README.md describes the steps.
 *
 * The log stays open, and its tickets stay valid. It is not compacted while it is copied. At the end it is paused: it has no room for
 * appends, and reads from its files wait. During the two renames, all its writes fail with ERR_LIMIT. on_durable() follows each pause.
 * Everything runs on the log's core, and nothing blocks.
 */
#pragma once

#include "storage/store.h"

enum { PLOG_MOVE_PIECE_BYTES = 2 << 20 };

struct plog_move;

struct plog_move_config {
    struct plog *log; /* may be freed during the move, which then fails */
    struct store *to;
    int64_t id; /* random and not negative, or that of an interrupted move to the same disk */
    void (*wake)(
        void *context); /* a job has ended; call plog_move_step() soon, but not from here */
    void *context;
};

enum plog_move_state {
    MOVE_PREPARING,
    MOVE_READY, /* the next startup would find it; it holds nothing until the next step */
    MOVE_COPYING,
    MOVE_PAUSED, /* call plog_move_step() about every millisecond */
    MOVE_COMMITTING,
    MOVE_DONE,
    MOVE_FAILED, /* the log is where it was, or has been freed */
    MOVE_UNSURE, /* a disk failed during the commit. The log is offline, and the next startup finds out where it is */
};

/* Can fail with ERR_NOMEM. */
enum err plog_move_new(const struct plog_move_config *config, struct plog_move **out);
/* Continues the move, with pieces of at most this size. 0 starts nothing new, unless the log is paused.
 * Call it after wake(), and several times a second. */
void plog_move_step(struct plog_move *m, size_t piece_bytes);
/* Returns the bytes that were written since the last call. */
uint64_t plog_move_take_written(struct plog_move *m);
/* Call it after each step. True every 10 seconds while the log is written faster than it is copied; other moves may then go first.
 * After half an hour of that the move fails, because it keeps the log from being compacted. It also fails if a full source
 * cannot flush the log. */
bool plog_move_yields(struct plog_move *m);
/* Only checks whether the log and both disks still work, and returns the state. */
enum plog_move_state plog_move_check(struct plog_move *m);
/* True from MOVE_DONE on. Unlike plog_move_check(), it changes nothing. */
bool plog_move_has_ended(const struct plog_move *m);
/* The reason for MOVE_FAILED or MOVE_UNSURE. */
const char *plog_move_error(const struct plog_move *m);
/* The size of the copy, and an estimate of the offsets that it lacks. */
void plog_move_progress(const struct plog_move *m, int64_t *bytes, int64_t *lag);
/* Cancels an unfinished move, and removes the unused copy. Must not be called in MOVE_COMMITTING. */
void plog_move_free(struct plog_move *m);
/* Frees the move in any state, at shutdown. All files stay for the next startup. */
void plog_move_close(struct plog_move *m);

/* True if the log has no unfinished copy, or if that copy durably starts at `offset` or later. Otherwise the copy gets the log's start
 * soon, and on_durable() follows. */
bool plog_move_save_start(struct plog *l, int64_t offset);
/* True while the store works on a freed move of the log, whose unused folder an operator could still mistake for a current copy. False if
 * the store is offline. No event follows. */
bool store_has_unused_copy(const struct store *s, const struct plog *l);
/* True while the store removes a folder of any move. */
bool store_is_discarding(const struct store *s);
bool plog_is_paused(const struct plog *l);
