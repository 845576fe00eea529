/* broker/replica/room_queue.c: gives room to waiting appends, once per event loop iteration.
 *
 * WHY    Storage does not report when room is freed. That happens when a job completes or a journal group is committed, so the
 *        queue is checked at the end of each iteration.
 * ORDER  Logs differ in what they need, for example when one bypasses the journal. So a waiter without room is passed over.
 */
#include "broker/replica/room_queue.h"

#include "broker/core/core.h"
#include "storage/plog.h"

enum { LOOKS_PER_TURN = 256 };

void room_queue_join(struct core *c, struct room_waiter *w)
{
    if (!list_linked(&w->link)) {
        list_add_last(&c->raft.room_queue, &w->link);
    }
}

void room_queue_leave(struct core *c, struct room_waiter *w)
{
    if (list_linked(&w->link)) {
        list_remove(&c->raft.room_queue, &w->link);
    }
}

bool room_queue_turn_end(struct core *c)
{
    struct list_link *link = list_first(&c->raft.room_queue);
    bool has_served = false;

    for (int looks = 0; link != NULL && looks < LOOKS_PER_TURN; looks++) {
        struct room_waiter *w = CONTAINER_OF(link, struct room_waiter, link);

        if (plog_state(w->log) == OK && !plog_has_room(w->log, w->bytes)) {
            link = list_next(&c->raft.room_queue, link);
            continue;
        }
        list_remove(&c->raft.room_queue, link);
        w->ready(w);
        has_served = true;
        link = list_first(&c->raft.room_queue); /* ready() may have removed any other waiter */
    }
    return has_served;
}
