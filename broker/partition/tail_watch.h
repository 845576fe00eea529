/* broker/partition/tail_watch.h: lets a core answer fetches at the end of a partition without visiting the partition.
 *
 * Consumers repeat nearly the same fetch, and most of its partitions have nothing new. A watch holds the offsets that a partition's
 * leader has published for one core. A part (fetch_part.h) that asks for the published end needs neither a visit nor a wait.
 *
 * A watch holds nothing about clients: every request still resolves and authorizes its topics. Whatever a watch cannot answer, such
 * as every error, is left to a visit. Watches are charged to MEMORY_SESSIONS, and none is created while that is half full.
 */
#pragma once

#include "broker/partition/fetch_part.h"

enum {
    /* A watch answers only this long after a visit or a notification. That limits the age of a log start which has moved without
     * tail_watches_publish(), as it does when remote segments expire. */
    TAIL_WATCH_TRUST_US = 1000 * 1000,
    /* A watch ends when no fetch has used it for one whole period of this length. */
    TAIL_WATCH_IDLE_US = 4 * 1000 * 1000,
};

/* ---- on the fetch's core ---- */

/* Adds the part to its partition's watch, if there is one. Until tail_watch_leave(), part->outdated() is called if an answer of
 * tail_watch_answer() no longer holds. */
void tail_watch_join(struct core *c, struct fetch_part *part);
/* Does nothing if the part has no watch. */
void tail_watch_leave(struct fetch_part *part);
/* Fills in the part's answer if there is nothing to read. Sets part->is_at_tail, and returns it. */
bool tail_watch_answer(struct fetch_part *part);
/* Fills in the part's answer and its data, if the records were sent along with a notification and fit part->budget. */
bool tail_watch_take_records(struct fetch_part *part);
/* Call after a visit. Creates a watch for later fetches if the part has reached the end of a leader's log. */
void tail_watch_note_visit(struct core *c, const struct fetch_part *part);
/* Call when no core runs any more, and all fetches have ended. */
void tail_watches_free(struct core *c);

/* ---- on the partition's core ---- */

/* Call when an offset, the role or the state of the partition may have changed, before any client can learn of the change. */
void tail_watches_publish(struct partition *p);
/* The same after `new_bytes` have become visible. A few bytes are sent along to the fetches of other cores. */
void tail_watches_publish_records(struct partition *p, uint64_t new_bytes);
/* Call before the partition is freed at shutdown. */
void tail_watches_close(struct partition *p);

/* ---- for the simulator, while no core runs ---- */

/* True if a waiting part on this core has an outdated answer, and no notification is on its way. */
bool tail_watches_miss_change(const struct core *c,
                              bool (*is_waiting)(const struct fetch_part *part));
