/* broker/queues/lane_index.h: keeps the lane index of a queue partition up to date, on every replica.
 *
 * The index follows the records that are committed and synced, so it never has to be truncated. Followers build it
 * too, so that a new leader can deliver at once. It also keeps retention.ms from deleting records before they were due.
 * Everything runs on the partition's core.
 */
#pragma once

#include "broker/partition/partition.h"
#include "broker/queues/lane_table.h"

struct lane_index;

/* Embedded in a reader. */
struct lane_listener {
    void (*wake)(struct lane_listener *l); /* never inside a call of this header */
    struct list_link link;
    bool is_due;
};

/* The partition's index, which is made if it has none. It lasts at least until the listener leaves or the partition is closed;
 * then the listener's link is unlinked. ERR_NOMEM. */
enum err lane_index_join(struct partition *p, struct lane_listener *l, struct lane_index **out);
void lane_index_leave(struct lane_index *x, struct lane_listener *l);

/* NULL: the partition has none. */
const struct lane_index *lane_index_find(const struct partition *p);
/* struct lane_listener. */
const struct list *lane_index_listeners(const struct lane_index *x);

/* NULL while it is loaded. *generation changes when the blocks may have other bounds than before. */
const struct lane_table *lane_index_table(const struct lane_index *x, uint64_t *generation);
/* The index will soon reach this offset without further appends. */
int64_t lane_index_goal(const struct lane_index *x);
/* The highest replica_promised() that it has seen. The current one falls when a full disk makes this replica take back records
 * that the others have committed. The same records return, so the index keeps them. */
int64_t lane_index_promised(const struct lane_index *x);
/* The last attempt to load the index or to extend it has failed. */
bool lane_index_has_failed(const struct lane_index *x);
/* The offset of the corrupt batch that it cannot get past; -1: none. */
int64_t lane_index_corrupt_offset(const struct lane_index *x);
/* The detail of a block of the table, valid until the listener's callback returns. NULL: wake() follows. */
const struct lane_detail *lane_index_detail(struct lane_index *x, const struct lane_block *b);
/* wake() follows after a pause: for a listener that has no memory. */
void lane_index_wake_later(struct lane_index *x);

/* Parts of a core (broker/core/part.h). */
void lane_index_configure(struct partition *p);
void lane_indexes_let_go(struct core *c);
