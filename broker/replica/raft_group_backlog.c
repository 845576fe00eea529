/* broker/replica/raft_group_backlog.c: a follower keeps the appends for which its log has no room yet.
 *
 * WHY      A refused append is sent again, with all that followed it. One that waits here is answered late instead, and that slows
 *          the leader down (raft_group_window.c).
 * ORDER    A backlog holds consecutive appends of the current leader, and is dropped when the leader or the term changes.
 * BEATS    An append that is beyond the end of the log and cannot join the backlog is processed as a heartbeat. So the follower
 *          does not campaign, and its leader hears from it, however long the disk takes.
 * LIMITS   Backlogs are charged to the node's MEMORY_REPLICATION. Beyond its limit an append is refused as busy, which the windows
 *          make rare. The metadata log may always keep one append, so that it never starves.
 */
#include "base/mem.h"
#include "broker/replica/raft_group_internal.h"

struct waiting_append {
    struct list_link link;
    struct raft_message message;
    struct raft_wire_note note;
    size_t len;
    uint8_t entries[];
};

static_assert(sizeof(struct waiting_append) <= RAFT_GROUP_APPEND_OVERHEAD_BYTES,
              "leaders must not underestimate the memory of a waiting append");

static struct waiting_append *waiting_of(struct list_link *link)
{
    return link == NULL ? NULL : CONTAINER_OF(link, struct waiting_append, link);
}

static void waiting_free(struct core *c, struct waiting_append *a)
{
    memory_release(&c->memory[MEMORY_REPLICATION], sizeof(*a) + a->len);
    mem_free(a);
}

void raft_group_backlog_drop(struct raft_group *g)
{
    struct waiting_append *a;

    while ((a = waiting_of(list_take_first(&g->backlog))) != NULL) {
        waiting_free(g->core, a);
    }
    room_queue_leave(g->core, &g->room_waiter);
}

static void room_found(struct room_waiter *w);

static void await_room(struct raft_group *g)
{
    const struct waiting_append *first = waiting_of(list_first(&g->backlog));

    if (first != NULL) {
        g->room_waiter.log = g->log;
        g->room_waiter.bytes = first->len;
        g->room_waiter.ready = room_found;
        room_queue_join(g->core, &g->room_waiter);
    }
}

/* Called when the log has room. Processes as many waiting appends as fit, so that small appends share one journal write and need only
 * one wait in the room queue. */
static void room_found(struct room_waiter *w)
{
    struct raft_group *g = CONTAINER_OF(w, struct raft_group, room_waiter);
    struct waiting_append *a = waiting_of(list_first(&g->backlog));

    ASSERT(a != NULL);
    do {
        list_remove(
            &g->backlog,
            &a->link); /* remove it before the Raft step, which may drop the whole backlog */
        raft_group_take_waiting(g, &a->message, &a->note, (struct bytes){a->entries, a->len});
        waiting_free(g->core, a);
        a = waiting_of(list_first(&g->backlog));
    } while (a != NULL && plog_has_room(g->log, a->len));
    await_room(g);
}

static bool backlog_add(struct raft_group *g, const struct raft_message *m,
                        const struct raft_wire_note *note, struct bytes entries)
{
    struct memory_account *memory = &g->core->memory[MEMORY_REPLICATION];
    size_t bytes = sizeof(struct waiting_append) + entries.len;

    if (g->config.persists_commit && list_empty(&g->backlog)) {
        memory_charge(memory, bytes);
    } else if (!memory_try_charge(memory, bytes)) {
        memory->refusals++;
        return false;
    }
    struct waiting_append *a = mem_alloc(bytes);
    if (a == NULL) {
        memory_release(memory, bytes);
        return false;
    }
    *a = (struct waiting_append){.message = *m, .note = *note, .len = entries.len};
    memcpy(a->entries, entries.at, entries.len);
    list_add_last(&g->backlog, &a->link);
    await_room(g);
    if (g->is_quiesced) {
        raft_group_quiesce_wake(g);
    }
    return true;
}

static bool continues_backlog(const struct raft_group *g, const struct raft_message_append *a)
{
    const struct waiting_append *last = waiting_of(list_last(&g->backlog));

    ASSERT(last != NULL);
    const struct raft_span *span = &last->message.append.span;

    return a->prev.index == span->runs[span->run_count - 1].index;
}

bool raft_group_backlog_takes(struct raft_group *g, struct raft_message *m,
                              const struct raft_wire_note *note, struct bytes *entries)
{
    const struct waiting_append *first = waiting_of(list_first(&g->backlog));
    struct raft_message_append *a = &m->append;
    bool has_entries = a->span.run_count > 0 && entries->len > 0;

    if (m->term != g->term || m->from != g->leader) {
        return false;
    }
    if (first == NULL) {
        return has_entries && plog_state(g->log) == OK && !plog_has_room(g->log, entries->len) &&
               raft_group_follows_log(g, a) && backlog_add(g, m, note, *entries);
    }
    if (has_entries && continues_backlog(g, a) && backlog_add(g, m, note, *entries)) {
        return true;
    }
    if (has_entries || a->prev.index > plog_bound_last(g->log).index) {
        /* Turn the message into a heartbeat that seems to have been sent before the first waiting append. After the response, the
         * leader then still treats the waiting appends as in flight. */
        a->prev = first->message.append.prev;
        a->sequence = first->message.append.sequence - 1;
        a->sent_bytes = 0;
        a->span = (struct raft_span){0};
        entries->len = 0;
    }
    return false;
}
