/* tools/admin/redrive_window.h: a batch ("window") of dead letters that have been read but not yet written back.
 *
 * The redrive position is one offset per dead-letter partition, but the copies go to many partitions and can fail separately.
 * After redrive_window_settle(), the position is past every dead letter whose copy was stored, and none is lost: an unsent dead
 * letter that the position must pass is appended to the dead-letter topic again, where it stays pending.
 *
 * One thread. Functions that return int print their errors and return an exit code.
 */
#pragma once

#include "tools/admin/dead_letters.h"
#include "tools/client/producer.h"

/* A topic that records are written to. The caller sets the first two fields, and keeps it as long as the window. */
struct redrive_target {
    struct metadata_response_topic topic;
    bool may_be_queue;         /* the result of share_topic_may_be_queue() */
    struct producer *producer; /* NULL until the first write; redrive_target_close() frees it */
    struct redrive_window *window;
};

void redrive_target_close(struct redrive_target *t);

/* Counts of the dead letters that the position has passed, by outcome. */
struct redrive_counts {
    int64_t redriven; /* includes discarded ones */
    int64_t gone;     /* the original record or its topic no longer exists */
    int64_t skipped;  /* could not be redriven */
};

struct redrive_window;

/* With `dry_run` nothing is written, and every copy is treated as stored. Returns NULL if out of memory. */
struct redrive_window *redrive_window_new(struct cli *c, struct dead_letters *letters,
                                          bool dry_run);
void redrive_window_free(struct redrive_window *w);

/* Each of these adds the dead letter `letter` to a window that is not full. They copy the records. False: out of memory. */

/* Queues the key, value and headers of `body` for the given topic and partition. */
bool redrive_window_send(struct redrive_window *w, const struct consumed *letter,
                         const struct consumed *body, struct redrive_target *to, int32_t partition);
/* Adds a dead letter that must not be sent; it stays pending. The caller has already printed the reason. */
bool redrive_window_skip(struct redrive_window *w, const struct consumed *letter);
/* It was not chosen, and stays pending. Settle before adding a chosen one: a stop may leave the position before this one. */
bool redrive_window_keep(struct redrive_window *w, const struct consumed *letter);
bool redrive_window_gone(struct redrive_window *w, const struct consumed *letter);
bool redrive_window_discard(struct redrive_window *w, const struct consumed *letter);

bool redrive_window_is_full(const struct redrive_window *w);

/* Sends the copies, empties the window, and adds the finished dead letters to `counts`. On error, the positions in `letters` are
 * rewound to the first unfinished dead letter, and the window can only be freed. The caller must commit the positions in both
 * cases. */
int redrive_window_settle(struct redrive_window *w, struct redrive_counts *counts);
