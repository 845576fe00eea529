/* broker/replica/raft_group_out.c: executes the actions that the Raft core outputs.
 *
 * TICKETS  The Raft core waits for its own ticket numbers, while storage reports durable indexes and store tickets. A table of
 *          RAFT_GROUP_TICKETS rows maps one to the other. Entries that are truncated are no longer waited for.
 * FAILURE  The Raft core cannot undo an action. So if the log refuses one, the remaining actions of the step are dropped and the
 *          replica restarts (raft_group_begin()).
 */
#include "broker/replica/raft_group_internal.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/core/directories.h"
#include "broker/core/node.h"
#include "broker/replica/replica_id.h"
#include "protocol/wire.h"
#include "storage/move/plog_move.h"
#include "storage/scrub.h"

enum {
    NOTE_VERSION = 1,
    /* Same fields as version 1; an older build rejects it and so cannot vote. */
    NOTE_VERSION_DAMAGED = 2,

    NOTE_BYTES = 29,
    /* Size of a note that includes the offset of a corrupt segment, which older versions ignore. */
    NOTE_CORRUPT_BYTES = 37,
    /* Size of a note that includes the corrupt offset (or -1), the last truncation and the
     * truncation_duty. */
    NOTE_TRUNCATION_BYTES = 54,
    ADOPTION_BYTES = 4, /* directories.adoption, which may follow a note of any size */
    CHOKES = 32,
};

/* ---- writes ---- */

static void broken(struct raft_group *g, const char *what, enum err e)
{
    const bool is_moving = e == ERR_LIMIT && plog_is_paused(g->log);

    if (!g->broken && g->cut_at == 0 && !is_moving) {
        log_error("the replica cannot write to its log and will restart",
                  "topic=%s partition=%d what=\"%s\" error=%s: %s", plog_topic(g->log),
                  g->config.key.partition, what, err_name(e), err_text(e));
    }
    g->broken = true;
}

/* Gives the Raft core a ticket that is durable when the log is durable up to `index` and the store ticket `written` is. */
static void give_ticket(struct raft_group *g, uint64_t index, uint64_t written)
{
    struct raft_group_ticket *t;

    if (g->ticket_count == RAFT_GROUP_TICKETS) {
        t = &g->tickets[RAFT_GROUP_TICKETS - 1];
    } else {
        t = &g->tickets[g->ticket_count++];
        *t = (struct raft_group_ticket){0};
    }
    t->ticket = ++g->ticket;
    t->index = MAX(t->index, index);
    t->written = MAX(t->written, written);
    raft_ticket(g->raft, t->ticket);
}

static void cut_tickets(struct raft_group *g, uint64_t from)
{
    for (int i = 0; i < g->ticket_count; i++) {
        g->tickets[i].index = MIN(g->tickets[i].index, from);
    }
}

uint32_t raft_group_adoption(const struct raft_group *g)
{
    const struct directories *all = g->core->node->directories;

    return all == NULL || g->config.persists_commit ? 0 : (uint32_t)all->adoption;
}

enum err raft_group_save_hard_state(struct raft_group *g, uint64_t *ticket)
{
    uint8_t memory[NOTE_TRUNCATION_BYTES + ADOPTION_BYTES];
    struct wire_writer w = wire_writer_of(memory, sizeof(memory));

    wire_put_u8(&w, g->damaged ? NOTE_VERSION_DAMAGED : NOTE_VERSION);
    wire_put_u64(&w, g->config.replica_id);
    wire_put_u32(&w, g->term);
    wire_put_u64(&w, g->vote);
    wire_put_u64(&w, MAX(g->noted_commit, g->noting_commit));
    if (raft_group_is_corrupt(g, g->config.replica_id)) {
        wire_put_u64(&w, (uint64_t)plog_corrupt_offset(g->log));
    } else if (g->truncation.term != 0) {
        wire_put_u64(&w, UINT64_MAX);
    }
    if (g->truncation.term != 0) {
        wire_put_u32(&w, g->truncation.term);
        wire_put_u32(&w, g->truncation.previous_term);
        wire_put_u64(&w, (uint64_t)g->truncation.offset);
        wire_put_u8(&w, g->truncation_duty);
    }
    if (raft_group_adoption(g) != 0 && !g->is_adopted) {
        wire_put_u32(&w, raft_group_adoption(g));
    }
    return plog_note_set(g->log, (struct bytes){memory, (size_t)(w.at - memory)}, ticket);
}

int64_t raft_group_saved_corrupt_offset(const struct raft_group *g)
{
    struct bytes note = plog_note(g->log);

    return note.len < NOTE_CORRUPT_BYTES ? -1 : (int64_t)wire_load_u64(note.at + NOTE_BYTES);
}

/* An operator may restore a copy from before a reassignment, which has another replica id. It then counts as an older copy of this
 * replica's log. Its hard state must be saved under the new id, because the mark of the restore expires with the next record. */
static enum err claim_restored_log(struct raft_group *g)
{
    if (g->config.persists_commit || !plog_end_was_lost(g->log)) {
        return fail(ERR_CORRUPT,
                    "the log of partition %d belongs to another replica; put its own folder back, "
                    "or mark this one as restored (docs/recovery.md)",
                    g->config.key.partition);
    }
    g->note_due = true;
    return OK;
}

enum err raft_group_load_hard_state(struct raft_group *g)
{
    struct wire_reader r = wire_reader_of(plog_note(g->log));
    uint8_t version = wire_u8(&r);
    uint64_t id = wire_u64(&r);

    g->term = wire_u32(&r);
    g->vote = wire_u64(&r);
    g->noted_commit = wire_u64(&r);
    g->damaged = version == NOTE_VERSION_DAMAGED;
    if (plog_note(g->log).len >= NOTE_CORRUPT_BYTES) {
        (void)wire_u64(&r);
    }
    if (plog_note(g->log).len >= NOTE_TRUNCATION_BYTES) {
        g->truncation.term = wire_u32(&r);
        g->truncation.previous_term = wire_u32(&r);
        g->truncation.offset = wire_i64(&r);
        g->truncation_duty = wire_u8(&r);
    }
    if (r.err != OK || (version != NOTE_VERSION && !g->damaged)) {
        return fail(ERR_CORRUPT, "the term and vote of partition %d are corrupt",
                    g->config.key.partition);
    }
    TRY(id == g->config.replica_id ? OK : claim_restored_log(g));
    g->is_adopted = raft_group_adoption(g) != 0 &&
                    (wire_left(&r) < ADOPTION_BYTES || wire_u32(&r) != raft_group_adoption(g));
    g->damaged = g->damaged || g->is_adopted;
    return OK;
}

static void hard_state(struct raft_group *g, const struct raft_out *out)
{
    uint64_t written = 0;

    g->term = out->hard_state.term;
    g->vote = out->hard_state.vote;
    g->campaign_at_ms = g->campaign_pause_ms =
        0; /* the election has begun, so the first campaign needs no retry */
    enum err e = raft_group_save_hard_state(g, &written);
    if (e != OK) {
        broken(g, "save the vote", e);
    }
    give_ticket(g, 0, written);
}

/* The part of the message's entries that follows the boundary `from`. */
static enum err part_after(const struct raft_group *g, uint64_t from, struct bytes *out)
{
    struct raft_group_walk w = {.rest = g->body, .delta = g->body_delta};

    *out = g->body;
    if (g->body_prev == from) {
        return OK;
    }
    while (raft_group_walk_next(&w) == OK) {
        *out = w.rest;
        if (w.at.index >= from) {
            return w.at.index == from && w.rest.len > 0
                       ? OK
                       : fail(ERR_MALFORMED, "no entry ends at index %" PRIu64, from);
        }
    }
    return fail(ERR_MALFORMED, "the entries of the message end before index %" PRIu64, from);
}

static enum err append_entries(struct raft_group *g, const struct raft_out *out)
{
    int64_t now_ms = g->core->wall_ms;
    struct plog_appended at;
    struct bytes entries;

    if (out->append.source == RAFT_ENTRY_MESSAGE) {
        TRY(part_after(g, out->append.from, &entries));
        return plog_append_admitted_copy(g->log, entries, g->body_append_ms, &at);
    }

    uint8_t memory[RAFT_WIRE_BYTES_MAX];
    struct plog_internal entry = {.kind = INTERNAL_TERM_START,
                                  .payload = {memory, 0},
                                  .term = (int32_t)out->append.last.term,
                                  .wall_ms = now_ms};

    if (out->append.source == RAFT_ENTRY_CONFIGURATION) {
        entry.kind = INTERNAL_CONFIGURATION;
        entry.payload.len = raft_wire_write_configuration(out->append.configuration, memory);
    }
    return plog_append_internal(g->log, &entry, &at);
}

static void append(struct raft_group *g, const struct raft_out *out)
{
    uint64_t written = 0;
    enum err e = OK;

    raft_group_read_end(&g->hot);
    if (out->append.truncate) {
        e = plog_truncate_index(g->log, out->append.from, &written);
        g->cut_at = e == ERR_AGAIN ? out->append.from : 0;
        cut_tickets(g, out->append.from);
    }
    if (e == OK &&
        out->append.source != RAFT_ENTRY_PROPOSAL) { /* a proposal is in the log already */
        e = append_entries(g, out);
    }
    if (e != OK) {
        broken(g, "append", e);
    } else if (plog_bound_last(g->log).index != out->append.last.index) {
        ASSERT(out->append.source == RAFT_ENTRY_MESSAGE);
        g->fatal = g->restore.is_inconsistent = true;
        broken(g, "append", fail(ERR_CORRUPT, "the replicas are inconsistent"));
    }
    give_ticket(g, out->append.last.index, written);
}

static void install(struct raft_group *g, const struct raft_snapshot *s)
{
    uint8_t memory[RAFT_WIRE_BYTES_MAX];
    size_t len = raft_wire_write_configuration(&s->configuration, memory);
    uint64_t written = 0;
    const struct plog_origin origin = {.offset = (int64_t)(s->bound.index - s->delta),
                                       .index = s->bound.index,
                                       .term = (int32_t)s->bound.term,
                                       .log_start = (int64_t)s->log_start,
                                       .configuration = {memory, len},
                                       .configuration_index = s->configuration_index,
                                       .producers = g->body};

    raft_group_read_end(&g->hot);
    enum err e = plog_reset(g->log, &origin, &written);
    cut_tickets(g, 0);
    if (e != OK) {
        broken(g, "install a snapshot", e);
    }
    give_ticket(g, 0, written);
}

/* ---- messages ---- */

void raft_group_outbox_drop(struct raft_group *g)
{
    struct list_link *link;

    while ((link = list_take_first(&g->outbox)) != NULL) {
        mem_free(CONTAINER_OF(link, struct raft_group_held_message, link));
    }
}

static struct peer_message addressed(const struct raft_group *g, int32_t node, struct bytes head)
{
    return (struct peer_message){.node = node,
                                 .kind = PEER_RAFT,
                                 .group = g->config.key.topic_id,
                                 .partition = g->config.key.partition,
                                 .head = head};
}

/* Acknowledgements are cumulative, so the leader needs only the last of those that become durable together. */
static bool is_superseded(const struct raft_group *g, const struct raft_group_held_message *l,
                          uint64_t ticket)
{
    const struct list_link *link = list_next(&g->outbox, &l->link);

    if (link == NULL || l->acknowledged == 0) {
        return false;
    }
    const struct raft_group_held_message *next =
        CONTAINER_OF(link, const struct raft_group_held_message, link);

    return next->ticket <= ticket && next->term == l->term && next->acknowledged > l->acknowledged;
}

void raft_group_outbox_open(struct raft_group *g, uint64_t ticket)
{
    struct list_link *link;

    while ((link = list_first(&g->outbox)) != NULL) {
        struct raft_group_held_message *l =
            CONTAINER_OF(link, struct raft_group_held_message, link);
        struct peer_message m = addressed(g, l->node, (struct bytes){l->head, l->len});

        if (l->ticket > ticket) {
            return;
        }
        if (!is_superseded(g, l, ticket)) {
            (void)peers_send(g->core, PEER_CONTROL, &m); /* Raft tolerates lost messages */
        }
        list_remove(&g->outbox, link);
        mem_free(l);
    }
}

/* Holds a message until `ticket` is durable. A message with entries is dropped instead. Such a message has to wait only while its term
 * is not yet durable. */
static void keep(struct raft_group *g, const struct raft_message *message,
                 const struct peer_message *m, uint64_t ticket)
{
    struct raft_group_held_message *l = mem_zalloc(1, sizeof(*l) + m->head.len);

    if (l == NULL || m->body_count > 0) {
        mem_free(l);
        return;
    }
    l->ticket = ticket;
    l->node = m->node;
    l->term = message->term;
    l->acknowledged = message->kind == RAFT_APPEND_REPLY ? message->reply.durable : 0;
    l->len = m->head.len;
    memcpy(l->head, m->head.at, m->head.len);
    if (g->outbox.len == RAFT_GROUP_OUTBOX_MAX) {
        mem_free(CONTAINER_OF(list_take_first(&g->outbox), struct raft_group_held_message, link));
    }
    list_add_last(&g->outbox, &l->link);
}

/* Fills `body` with the entries of an append message, from the fetched read or from g->hot. Returns the number of ranges,
 * and sets *last to the chunk of the last one. */
static int entries_of(struct raft_group *g, const struct raft_message_append *a,
                      struct bytes body[PLOG_READ_RANGES], struct chunk **last, int64_t *delta)
{
    const struct raft_group_read *r =
        g->fetched != NULL && g->fetched->after == a->prev.index ? g->fetched : &g->hot;
    uint32_t left = a->span.bytes;
    int count = 0;

    *delta = (int64_t)a->prev.index - plog_offset_at(g->log, a->prev.index);
    if (left == 0) {
        return 0;
    }
    ASSERT(r->open && r->after == a->prev.index);
    for (int i = 0; i < r->read.range_count && left > 0; i++) {
        body[count] = bytes_slice(r->read.ranges[i].at, 0, left);
        left -= (uint32_t)body[count].len;
        *last = r->read.ranges[i].hold;
        count++;
    }
    ASSERT(left == 0);
    return count;
}

/* Sends a copy of a heartbeat on the control channel. On the bulk channel a heartbeat waits behind earlier entries, possibly for longer
 * than an election timeout. The copy refers to an index that the follower is known to have, and repeats the sequence number of an
 * answered append. So the follower cannot reject it, and after the response the leader still treats the entries as in flight. */
static void send_control_copy(struct raft_group *g, const struct raft_message *heartbeat,
                              const struct raft_peer_view *p)
{
    uint8_t head[RAFT_WIRE_BYTES_MAX];
    struct raft_message copy = *heartbeat;
    uint32_t term = (uint32_t)plog_term_at(g->log, p->match);
    const struct raft_wire_note note = {.truncation = g->truncation,
                                        .slowdown = raft_group_clock_announce(g)};

    copy.append.prev = term == 0 || p->match == 0 ? (struct raft_bound){0, 0}
                                                  : (struct raft_bound){p->match, term};
    copy.append.sequence -= p->in_flight;
    copy.append.sent_bytes = 0;
    const struct peer_message m = addressed(
        g, replica_node(copy.to), (struct bytes){head, raft_wire_write(&copy, &note, head)});

    (void)peers_send(g->core, PEER_CONTROL, &m);
}

/* Chooses the channel for a message. A large append switches the follower to the bulk channel. The follower stays there while entries
 * are in flight, so that a later append cannot overtake an earlier one. */
static enum peer_channel channel_of(struct raft_group *g, const struct raft_message *m)
{
    struct raft_peer_view p;

    if (m->kind != RAFT_APPEND) {
        return m->kind == RAFT_SNAPSHOT ? PEER_BULK : PEER_CONTROL;
    }
    uint32_t bytes = m->append.span.bytes, i = 0;

    if (bytes < RAFT_GROUP_BULK_BYTES && g->bulk_peers == 0) {
        return PEER_CONTROL;
    }
    while (raft_peer_get(g->raft, i, &p) && p.replica_id != m->to) {
        i++;
    }
    uint64_t bit = UINT64_C(1) << i;

    if (bytes < RAFT_GROUP_BULK_BYTES &&
        ((g->bulk_peers & bit) == 0 || p.in_flight_bytes <= bytes)) {
        g->bulk_peers &= ~bit;
        return PEER_CONTROL;
    }
    g->bulk_peers |= bit;
    if (bytes == 0) {
        send_control_copy(g, m, &p);
    }
    return PEER_BULK;
}

static uint32_t choke_of(const struct raft_message *m)
{
    return 1U << (uint32_t)replica_node(m->to) % CHOKES;
}

/* Sends a message. Once an append has been dropped because the queue was full, the follower would reject each later append and restart
 * replication every time. So no more entries are sent to that follower until the Raft core probes its position with an empty append. */
static void send_now(struct raft_group *g, const struct raft_message *message,
                     enum peer_channel channel, const struct peer_message *m)
{
    if (m->body_count == 0) {
        g->choked &= ~choke_of(message);
    } else if ((g->choked & choke_of(message)) != 0) {
        return;
    }
    if (peers_send(g->core, channel, m) != OK && m->body_count > 0) {
        g->choked |= choke_of(message);
    }
}

static void deliver(struct raft_group *g, const struct raft_out *out)
{
    const struct raft_message *message = &out->send.message;
    uint8_t head[RAFT_WIRE_BYTES_MAX];
    struct bytes body[PLOG_READ_RANGES];
    struct raft_wire_note note = {.truncation = g->truncation};
    struct peer_message m = addressed(g, replica_node(message->to), BYTES_NULL);
    size_t bytes = 0;

    if (message->kind == RAFT_APPEND) {
        m.body_count = entries_of(g, &message->append, body, &m.chunk, &note.delta);
        bytes = message->append.span.bytes;
        note.slowdown = raft_group_clock_announce(g);
        if (bytes > 0 && g->core->feature_level >= FEATURE_LEVEL_1) {
            note.append_ms =
                plog_stamp_at(g->log, (int64_t)message->append.prev.index - note.delta).append_ms;
        }
    } else if (message->kind == RAFT_SNAPSHOT) {
        body[0] = buf_view(&g->made_state);
        m.body_count = body[0].len > 0 ? 1 : 0;
    }
    m.body = body;
    m.head = (struct bytes){head, raft_wire_write(message, &note, head)};
    if (out->send.after_ticket != 0) {
        keep(g, message, &m, out->send.after_ticket);
    } else {
        send_now(g, message, channel_of(g, message), &m);
    }
    if (bytes > 0) {
        raft_group_window_update(g);
    }
}

/* ---- other actions ---- */

static void role(struct raft_group *g, const struct raft_out *out)
{
    g->term = MAX(g->term, out->role.term);
    g->leader = out->role.leader;
    g->serving = false;
    if (out->role.role == RAFT_FOLLOWER || out->role.role == RAFT_HALTED) {
        raft_group_change_forget(g);
    }
    g->core->stats.elections += out->role.role == RAFT_CANDIDATE;
    g->core->stats.elections_won += out->role.role == RAFT_LEADER;
    raft_group_notify_role(g);
}

/* Called when a damaged replica has caught up with everything that it may have acknowledged. If saving that fact fails, the replica
 * has to catch up again after a restart. */
static void unfenced(struct raft_group *g)
{
    uint64_t written;

    g->damaged = g->is_adopted = false;
    (void)raft_group_save_hard_state(g, &written);
}

/* Queues a read for a follower, which starts after the step. bytes_max 0 requests a snapshot. */
static void queue_read(struct raft_group *g, uint64_t to, uint64_t after, uint32_t bytes_max)
{
    struct raft_group_read *r = mem_zalloc(1, sizeof(*r));

    if (r == NULL) {
        broken(g, "read for a follower",
               ERR_NOMEM); /* the Raft core would wait for the result for ever */
        return;
    }
    r->to = to;
    r->after = after;
    r->bytes_max = bytes_max;
    list_add_last(&g->pending_reads, &r->link);
}

/* Drops an action because an earlier action of the same step has failed. A dropped write must still be given its ticket. */
static void ignore(struct raft_group *g, const struct raft_out *out)
{
    if (out->kind == RAFT_OUT_HARD_STATE || out->kind == RAFT_OUT_APPEND ||
        out->kind == RAFT_OUT_INSTALL) {
        give_ticket(g, 0, 0);
    }
}

void raft_group_execute(struct raft_group *g, const struct raft_out *out)
{
    if (g->broken) {
        ignore(g, out);
        return;
    }
    switch (out->kind) {
    case RAFT_OUT_ROLE:
        role(g, out);
        raft_group_backlog_drop(g);
        break;
    case RAFT_OUT_HARD_STATE:
        hard_state(g, out);
        break;
    case RAFT_OUT_APPEND:
        append(g, out);
        break;
    case RAFT_OUT_INSTALL:
        install(g, out->install.snapshot);
        break;
    case RAFT_OUT_SEND:
        deliver(g, out);
        break;
    case RAFT_OUT_FETCH:
        queue_read(g, out->fetch.to, out->fetch.after, out->fetch.bytes_max);
        break;
    case RAFT_OUT_SNAPSHOT:
        queue_read(g, out->snapshot.to, 0, 0);
        break;
    case RAFT_OUT_COMMIT:
        g->commit = out->commit.index;
        plog_committed_set(g->log, g->commit);
        g->apply = !g->serving;
        raft_group_commit_moved(g);
        break;
    case RAFT_OUT_BARRIER:
        raft_group_confirmed(g, out->barrier.ticket, out->barrier.ok);
        break;
    case RAFT_OUT_SERVE:
        g->serving = g->must_replicate_start = true;
        g->serve_from = g->commit;
        raft_group_notify_role(g);
        break;
    case RAFT_OUT_SUSPECT:
        log_error("a follower has lost entries that it had acknowledged",
                  "topic=%s partition=%d node=%d", plog_topic(g->log), g->config.key.partition,
                  replica_node(out->suspect.replica_id));
        break;
    case RAFT_OUT_FATAL:
        log_error("the replicas are inconsistent; this one is offline: see 'weir cluster health'",
                  "topic=%s partition=%d reason=\"%s\"", plog_topic(g->log),
                  g->config.key.partition, out->fatal.why);
        g->fatal = g->restore.is_inconsistent = true;
        break;
    case RAFT_OUT_CONFIGURATION:
        raft_group_notify_moved(g, OK);
        break;
    case RAFT_OUT_CHANGE:
        raft_group_change_ended(g, out->change.reason);
        break;
    case RAFT_OUT_TRANSFER:
        raft_group_transfer_leadership_ended(g, out->transfer.reason);
        break;
    case RAFT_OUT_UNFENCED:
        unfenced(g);
        break;
    case RAFT_OUT_REFUSED:
        break;
    }
}
