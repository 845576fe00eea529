/* tools/admin/redrive_window.h: dead letters that have been read, and whose copies are not stored yet.
 *
 * The position in a dead-letter topic is one offset for each partition, but the copies go to many partitions and can fail
 * separately. Settling a window ends with a position that has every stored copy before it and no dead letter lost: a dead
 * letter that is in the way is appended to the dead-letter topic again, where it stays pending.
 *
 * One thread. Functions that return int print their errors and return an exit code.
 */
#pragma once

#include "tools/admin/dead_letters.h"
#include "tools/client/producer.h"

/* A topic that records are written to. The caller sets the first two fields, and keeps it as long as the window. */
struct redrive_target {
    struct metadata_response_topic topic;
    bool may_be_queue;         /* share_topic_may_be_queue() */
    struct producer *producer; /* NULL until the first write; redrive_target_close() frees it */
    struct redrive_window *window;
};

void redrive_target_close(struct redrive_target *t);

/* Dead letters before the position, by what became of them. */
struct redrive_counts {
    int64_t redriven; /* or discarded */
    int64_t gone;     /* there is nothing to send, or nowhere to send it */
    int64_t skipped;  /* refused */
};

struct redrive_window;

/* With `dry_run` nothing is written, and every copy counts as stored. NULL: out of memory. */
struct redrive_window *redrive_window_new(struct cli *c, struct dead_letters *letters,
                                          bool dry_run);
void redrive_window_free(struct redrive_window *w);

/* Each of these adds the dead letter `letter` to a window that is not full. They copy the records. False: out of memory. */

/* The key, value and headers of `body` are to go to that partition. */
bool redrive_window_send(struct redrive_window *w, const struct consumed *letter,
                         const struct consumed *body, struct redrive_target *to, int32_t partition);
/* It must not be sent, and stays pending. The caller has said why. */
bool redrive_window_skip(struct redrive_window *w, const struct consumed *letter);
bool redrive_window_gone(struct redrive_window *w, const struct consumed *letter);
bool redrive_window_discard(struct redrive_window *w, const struct consumed *letter);

bool redrive_window_is_full(const struct redrive_window *w);

/* Sends the copies and empties the window. Adds to `counts` the dead letters that are done with. After an error, it has moved
 * the positions in `letters` back to the first one that is not, and the window can only be freed. Commit the positions in both
 * cases. */
int redrive_window_settle(struct redrive_window *w, struct redrive_counts *counts);
