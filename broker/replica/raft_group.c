/* broker/replica/raft_group.c: creates and frees a Raft group, and feeds events to its Raft core.
 *
 * STEPS      A step gives one event to the Raft core, executes the resulting actions, and handles the events that those cause.
 * CALLBACKS  The owner's callbacks are deferred with a message to this core, so they never run inside one of its own calls.
 * OWNER      The partition's core.
 */
#include "broker/replica/raft_group_internal.h"

#include "base/mem.h"
#include "broker/core/node.h"
#include "broker/replica/replica_id.h"

enum {
    AGAIN_US = 200 * 1000, /* retry interval while the log is not ready for Raft to start */
    YIELD_MS = 1800,       /* time for two elections among the intact replicas */
};

/* ---- callbacks to the owner ---- */

static void group_destroy(struct raft_group *g)
{
    buf_deinit(&g->made_state);
    mem_free(g->full_disks);
    mem_free(g->first);
    mem_free(g->target_members);
    raft_group_promotion_forget(g);
    mem_free(g->raft);
    mem_free(g);
}

static void run_callbacks(struct core *on, struct message *m)
{
    struct raft_group *g = CONTAINER_OF(m, struct raft_group, notification);
    bool moved = g->notify_moved, role = g->notify_role;
    enum err e = g->notify_err;

    (void)on;
    g->notification_queued = g->notify_moved = g->notify_role = false;
    g->notify_err = OK;
    if (g->freed) {
        group_destroy(g);
        return;
    }
    if (role) {
        g->config.role_changed(g->config.context);
    }
    if (moved) {
        g->config.moved(g->config.context, e);
    }
    raft_group_confirmed_deliver(g); /* must come last, because a callback may free the group */
}

void raft_group_notify(struct raft_group *g)
{
    if (!g->notification_queued && !g->freed) {
        g->notification_queued = true;
        g->notification.run = run_callbacks;
        core_later(g->core, &g->notification);
    }
}

void raft_group_notify_moved(struct raft_group *g, enum err e)
{
    g->notify_moved = true;
    g->notify_err = g->notify_err == OK ? e : g->notify_err;
    raft_group_notify(g);
}

void raft_group_notify_role(struct raft_group *g)
{
    g->notify_role = true;
    raft_group_notify(g);
}

/* ---- the commit index ---- */

uint64_t raft_group_committed_index(const struct raft_group *g)
{
    return MIN(g->config.persists_commit ? g->noted_commit : g->commit,
               plog_bound_last(g->log).index);
}

int64_t raft_group_committed(const struct raft_group *g)
{
    return plog_offset_at(g->log, raft_group_committed_index(g));
}

static bool may_serve(const struct raft_group *g)
{
    return g->serving && (!g->config.persists_commit || g->noted_commit >= g->serve_from);
}

/* Persists the commit index before the owner acts on it. The saved index never exceeds what is durable on this disk. */
static void note_commit(struct raft_group *g)
{
    uint64_t index = MIN(g->commit, plog_durable_index(g->log));

    if (g->noting_commit != 0 && plog_is_durable(g->log, g->noting_ticket)) {
        g->noted_commit = g->noting_commit;
        g->noting_commit = 0;
        raft_group_notify_moved(g, OK);
        raft_group_notify_role(g);
    }
    if (g->noting_commit == 0 && index > g->noted_commit) {
        g->noting_commit = index;
        if (raft_group_save_hard_state(g, &g->noting_ticket) != OK) {
            g->noting_commit = 0; /* retried at the log's next on_durable() */
        }
    }
}

void raft_group_commit_moved(struct raft_group *g)
{
    if (g->config.persists_commit) {
        note_commit(g);
    } else {
        raft_group_notify_moved(g, OK);
    }
}

/* ---- time ---- */

static void timer_fired(struct timer *t);

/* Returns when the Raft core next needs a RAFT_IN_TIME event. It starts elections only on that event, so a corrupt replica gets a later
 * deadline, which lets an intact replica win. */
static uint64_t deadline_ms(const struct raft_group *g)
{
    uint64_t due_ms = raft_deadline(g->raft);
    bool is_election = due_ms != UINT64_MAX && g->leader != g->config.replica_id;

    return is_election && raft_group_yields(g, true) ? due_ms + YIELD_MS : due_ms;
}

/* Sets the group's timer for the Raft core's deadline. If the deadline has moved to a later time, the timer is left alone and set
 * again when it fires. That is cheaper than moving the timer for every message. */
void raft_group_follow_deadline(struct raft_group *g)
{
    uint64_t due_ms = deadline_ms(g);

    due_ms = g->campaign_at_ms > 0 ? MIN(due_ms, g->campaign_at_ms) : due_ms;
    if (due_ms == UINT64_MAX) {
        return;
    }
    uint64_t wait_us = raft_group_clock_wait_us(g, due_ms);
    if (timer_pending(&g->timer)) {
        if (g->timer.due_us <= g->core->now_us + wait_us) {
            return;
        }
        timer_wheel_cancel(&g->core->timers, &g->timer);
    }
    g->timer.fire = timer_fired;
    core_timer(g->core, &g->timer, wait_us);
}

static void timer_fired(struct timer *t)
{
    struct raft_group *g = CONTAINER_OF(t, struct raft_group, timer);

    raft_group_clock_advance(g);
    if (g->raft == NULL) {
        raft_group_begin(g);
    } else if (g->campaign_at_ms > 0 && g->campaign_at_ms <= raft_group_now_ms(g)) {
        raft_group_campaign(g);
    } else if (deadline_ms(g) <= raft_group_now_ms(g)) {
        raft_group_step(g, &(struct raft_in){.kind = RAFT_IN_TIME});
    } else {
        raft_group_follow_deadline(g);
    }
}

/* ---- steps ---- */

static bool make_room(struct raft_group *g, const struct raft_in *in)
{
    uint32_t room = raft_room_for(g->raft, in);

    if (room <= raft_member_max(g->raft) || room > RAFT_MEMBER_MAX) {
        return true;
    }
    void *memory = mem_alloc(raft_size(room)), *old = g->raft;
    if (memory == NULL) {
        return false;
    }
    g->raft = raft_move(g->raft, memory, room);
    mem_free(old);
    return true;
}

static void step_once(struct raft_group *g, struct raft_in *in)
{
    struct raft_out out;

    raft_group_clock_advance(g);
    in->now_ms = raft_group_now_ms(g);
    if (!make_room(g, in)) {
        return; /* out of memory: drop the message, the sender will retry */
    }
    raft_step(g->raft, in);
    while (raft_next(g->raft, &out)) {
        if (out.kind == RAFT_OUT_APPEND) {
            g->newest_after = out.append.from;
            g->newest_bytes = in->kind == RAFT_IN_PROPOSE ? in->propose.bytes : 0;
        }
        raft_group_execute(g, &out);
    }
    raft_group_read_end(
        &g->hot); /* otherwise the read would keep its chunk in memory until the next append */
    raft_group_window_update(g);
}

/* Informs the Raft core if retention has moved the start of the log. */
static void see_start(struct raft_group *g)
{
    struct plog_bound first = plog_bound_first(g->log);

    if (first.index != g->start_index) {
        g->start_index = first.index;
        step_once(g, &(struct raft_in){.kind = RAFT_IN_LOG_START,
                                       .log_start.start = {first.index, (uint32_t)first.term}});
    }
}

/* A snapshot needs a configuration, but a log that began unreplicated has none at its start. The substitute has one voter that does
 * not exist, so that no receiver can campaign before it has copied the first real configuration. */
static enum err configuration_of(const struct raft_group *g, const struct plog_origin *origin,
                                 struct raft_snapshot *s)
{
    const uint64_t self = g->config.replica_id;

    if (origin->configuration.len > 0) {
        s->configuration_index = origin->configuration_index;
        return raft_wire_read_configuration(origin->configuration, &s->configuration);
    }
    s->configuration_index = origin->index;
    s->configuration.count = 1;
    s->configuration.members[0] = (struct raft_member){
        .replica_id = replica_id_make(replica_node(self), ~replica_nonce(self)),
        .roles = RAFT_VOTER,
        .priority = 1};
    return OK;
}

static void give_snapshot(struct raft_group *g, uint64_t to)
{
    struct raft_snapshot s = {0};
    struct raft_in in = {.kind = RAFT_IN_SNAPSHOT, .snapshot.to = to};
    struct plog_origin origin;

    buf_reset(&g->made_state);
    if (plog_origin_get(g->log, &g->made_state, &origin) == OK &&
        configuration_of(g, &origin, &s) == OK && origin.index <= g->commit) {
        s.bound = (struct raft_bound){origin.index, (uint32_t)origin.term};
        s.delta = origin.index - (uint64_t)origin.offset;
        s.log_start = (uint64_t)origin.log_start;
        in.snapshot.snapshot = &s;
    }
    step_once(g, &in);
}

static void read_ended(struct raft_group_read *r)
{
    struct raft_group *g = r->group;
    struct raft_in in = {.kind = RAFT_IN_FETCHED, .fetched = {.to = r->to, .after = r->after}};

    list_remove(&g->reading, &r->link);
    (void)raft_group_window_release(r);
    if (g->raft != NULL) {
        in.fetched.result = raft_group_span(r, &in.fetched.span);
        raft_group_throttle_settle(g, r, in.fetched.span.bytes);
        g->fetched = r;
        raft_group_step(g, &in);
        g->fetched = NULL;
    }
    raft_group_read_end(r);
    mem_free(r);
}

static void read_done(struct plog_read *read)
{
    read_ended(CONTAINER_OF(read, struct raft_group_read, read));
}

void raft_group_read_start(struct raft_group *g, struct raft_group_read *r)
{
    r->read.done = read_done;
    raft_group_read_begin(g, r, r->after, r->bytes_max);
    list_add_last(&g->reading, &r->link);
    if (plog_read_start(&r->read)) {
        read_ended(r);
    }
}

/* The Raft core asks again with its next heartbeat. */
static void decline_read(struct raft_group *g, struct raft_group_read *r)
{
    struct raft_in in = {.kind = RAFT_IN_FETCHED,
                         .fetched = {.to = r->to, .after = r->after, .result = RAFT_READ_NONE}};

    mem_free(r);
    raft_group_step(g, &in);
}

/* Starts the reads and snapshots that the Raft core requested for followers during the step. */
static void start_pending_reads(struct raft_group *g)
{
    struct list_link *link;

    while ((link = list_take_first(&g->pending_reads)) != NULL) {
        struct raft_group_read *r = CONTAINER_OF(link, struct raft_group_read, link);

        if (r->bytes_max == 0) {
            give_snapshot(g, r->to);
            mem_free(r);
            continue;
        }
        if (raft_group_copy_is_paused(g, r->to)) {
            decline_read(g, r);
        } else if (!raft_group_throttle_read(g, r)) {
            raft_group_window_read(g, r);
        }
    }
}

static void drop_reads(struct raft_group *g)
{
    struct list_link *link;

    while ((link = list_take_first(&g->pending_reads)) != NULL) {
        mem_free(CONTAINER_OF(link, struct raft_group_read, link));
    }
    while ((link = list_take_first(&g->reading)) != NULL) {
        struct raft_group_read *r = CONTAINER_OF(link, struct raft_group_read, link);

        r->group = NULL; /* a throttled read is freed when the throttle releases it */
        /* A read that has started is cancelled, because a closing store would never call its done(). */
        if (raft_group_window_release(r) || r->open) {
            raft_group_read_end(r);
            mem_free(r);
        }
    }
}

/* Stops the Raft core and discards its volatile state. The replica is out of the group until raft_group_begin(). */
static void stop_raft(struct raft_group *g)
{
    raft_group_quiesce_leave(g);
    mem_free(g->raft);
    g->raft = NULL;
    g->ticket_count = 0;
    g->serving = g->broken = false;
    g->note_due = true;
    g->noting_commit = 0;
    g->leader = 0;
    raft_group_change_forget(g);
    raft_group_outbox_drop(g);
    raft_group_backlog_drop(g);
    raft_group_window_update(g);
    drop_reads(g);
    raft_group_read_end(&g->hot);
    if (!g->core->node->closing) { /* at shutdown the waiting requests are already freed */
        raft_group_confirmed(g, UINT64_MAX, false);
    }
    timer_wheel_cancel(&g->core->timers, &g->timer);
    raft_group_notify_role(g);
}

void raft_group_begin_later(struct raft_group *g)
{
    if (!timer_pending(&g->timer)) {
        g->timer.fire = timer_fired;
        core_timer(g->core, &g->timer, AGAIN_US);
    }
}

/* True if the event is an append or a response to one. Such a message does not by itself end quiescence: it was already in flight, or
 * its sender has not quiesced yet. */
static bool is_about_appends(const struct raft_in *in)
{
    return in->kind == RAFT_IN_RECV &&
           (in->recv.message->kind == RAFT_APPEND || in->recv.message->kind == RAFT_APPEND_REPLY);
}

/* True if a quiesced replica may stay quiesced after this event. For example, a leader that loses one follower has nothing to tell the
 * other followers, and stays quiesced if the remaining voters are a majority. */
static bool may_quiesce_again(const struct raft_group *g, const struct raft_in *in)
{
    return is_about_appends(in) || (in->kind == RAFT_IN_PEER && !in->peer.alive && g->serving);
}

void raft_group_step(struct raft_group *g, struct raft_in *in)
{
    bool was_quiesced = g->is_quiesced;

    ASSERT(!g->stepping && g->raft != NULL);
    raft_group_quiesce_end(g);
    g->stepping = true;
    see_start(g);
    step_once(g, in);
    while (g->apply && !g->broken) {
        g->apply = false;
        step_once(g, &(struct raft_in){.kind = RAFT_IN_APPLIED, .applied.index = g->commit});
    }
    g->stepping = false;
    if (g->broken || (in->kind == RAFT_IN_TIME && raft_group_disk_hangs(g))) {
        stop_raft(g);
        raft_group_begin_later(g);
        return;
    }
    if (g->awaits_copies && (in->kind == RAFT_IN_RECV || in->kind == RAFT_IN_DURABLE)) {
        raft_group_notify_moved(g, OK);
    }
    if (!list_empty(&g->pending_reads)) {
        start_pending_reads(g);
    }
    if (g->must_replicate_start && g->fetched == NULL) {
        g->must_replicate_start = false;
        raft_group_start_replicate(g);
    }
    if (g->target_members != NULL || g->transfer_to != 0) {
        raft_group_change_continue(g);
    }
    if (g->raft == NULL ||
        (was_quiesced && may_quiesce_again(g, in) && raft_group_quiesce_again(g))) {
        return;
    }
    if (in->kind == RAFT_IN_TIME || in->kind == RAFT_IN_PEER ||
        (in->kind == RAFT_IN_RECV && in->recv.message->kind == RAFT_PRE_VOTE_REPLY)) {
        raft_group_stall_look(g);
    }
    if (was_quiesced && !is_about_appends(in)) {
        raft_group_quiesce_wake_leader(g);
    }
    if (in->kind == RAFT_IN_TIME && g->serving) {
        raft_group_quiesce_look(g);
    }
    if (!g->is_quiesced) {
        raft_group_follow_deadline(g);
    }
}

/* ---- lifecycle ---- */

static bool is_in(const uint64_t *members, int count, uint64_t id)
{
    for (int i = 0; i < count; i++) {
        if (members[i] == id) {
            return true;
        }
    }
    return false;
}

static enum err keep_members(struct raft_group *g, const uint64_t *members, int count)
{
    if (!is_in(members, count, g->config.replica_id)) {
        return OK; /* this replica joins later, and gets the members from a leader */
    }
    g->first = mem_zalloc(1, sizeof(*g->first));
    if (g->first == NULL) {
        return fail(ERR_NOMEM, "no memory for the list of replicas");
    }
    g->first->count = (uint32_t)count;
    for (int i = 0; i < count; i++) {
        g->first->members[i] = (struct raft_member){
            .replica_id = members[i], .roles = RAFT_VOTER, .priority = i == 0 ? 2 : 1};
    }
    return OK;
}

static enum err load_or_found(struct raft_group *g)
{
    if (plog_note(g->log).len > 0) {
        return raft_group_load_hard_state(g);
    }
    /* The log may be a copy from before the partition was replicated. */
    g->damaged = g->is_adopted = g->config.is_from_disk && raft_group_adoption(g) != 0;
    return g->is_adopted ? OK : keep_members(g, g->config.members, g->config.member_count);
}

enum err raft_group_new(const struct raft_group_config *config, struct raft_group **out)
{
    TRY(raft_windows_open(config->core));
    struct raft_group *g = mem_zalloc(1, sizeof(*g));

    ASSERT(config->member_count <= RAFT_MEMBER_MAX);
    if (g == NULL) {
        return fail(ERR_NOMEM, "no memory for a replica");
    }
    g->config = *config;
    g->core = config->core;
    g->log = config->log;
    buf_init(&g->made_state, RAFT_GROUP_SNAPSHOT_BYTES_MAX);
    enum err e = load_or_found(g);
    if (e != OK) {
        group_destroy(g);
        return e;
    }
    g->config.members = NULL; /* the array belongs to the caller */
    if (config->was_alone) {
        g->commit = g->noted_commit = plog_bound_last(g->log).index;
    }
    g->clock.us = g->core->now_us;
    raft_group_clock_start(g);
    map_add(&g->core->raft.groups, raft_group_hash(&g->config.key), &g->link);
    g->timer.fire = timer_fired;
    core_timer(g->core, &g->timer, 0);
    if (config->was_alone) {
        raft_group_notify_role(g); /* the replica stops serving until it is elected */
    }
    raft_group_corruption_open(g);
    *out = g;
    return OK;
}

enum err raft_group_found(struct raft_group *g, const uint64_t *members, int count)
{
    struct plog_entry_note known[2];

    ASSERT(count > 0 && count <= RAFT_MEMBER_MAX);
    if (g->first != NULL || plog_configurations(g->log, known) > 0) {
        return OK;
    }
    TRY(keep_members(g, members, count));
    if (g->raft != NULL) {
        stop_raft(g);
    }
    raft_group_begin_later(g);
    return OK;
}

void raft_group_free(struct raft_group *g)
{
    if (g == NULL) {
        return;
    }
    g->freed = true;
    g->core->raft.copy_count -= g->assignment.is_copy;
    map_remove(&g->core->raft.groups, &g->link);
    raft_group_repair_stop(g);
    raft_group_corruption_close(g);
    stop_raft(g);
    raft_group_clock_stop(g);
    if (!g->notification_queued) {
        group_destroy(g);
    } else if (g->core->node->closing) { /* the core's message queue still points to the group */
        list_add_last(&g->core->raft.gone, &g->gone_link);
    }
}

bool replicas_turn_end(struct core *c)
{
    bool has_appended = room_queue_turn_end(c);

    return raft_windows_turn_end(c) || has_appended;
}

void replicas_free(struct core *c)
{
    struct list_link *link;

    while ((link = list_take_first(&c->raft.gone)) != NULL) {
        group_destroy(CONTAINER_OF(link, struct raft_group, gone_link));
    }
    while ((link = list_take_first(&c->raft.throttled)) != NULL) {
        mem_free(CONTAINER_OF(link, struct raft_group_read, throttled_link));
    }
    map_deinit(&c->raft.groups);
    mem_free(c->raft.windows);
    c->raft.windows = NULL;
}

/* ---- events ---- */

static uint64_t durable_ticket(struct raft_group *g)
{
    uint64_t index = plog_durable_index(g->log), ticket = 0;
    int passed = 0;

    while (passed < g->ticket_count && g->tickets[passed].index <= index &&
           plog_is_durable(g->log, g->tickets[passed].written)) {
        ticket = g->tickets[passed++].ticket;
    }
    g->ticket_count -= passed;
    memmove(&g->tickets[0], &g->tickets[passed], (size_t)g->ticket_count * sizeof(g->tickets[0]));
    return ticket;
}

void raft_group_log_moved(struct raft_group *g, enum err e)
{
    if (e != OK) {
        if (g->raft != NULL) {
            stop_raft(g);
        }
        raft_group_notify_moved(g, e);
        raft_group_begin_later(g);
        return;
    }
    if (g->raft == NULL) {
        raft_group_begin(g);
        return;
    }
    if (g->config.persists_commit) {
        note_commit(g);
    }
    uint64_t ticket = durable_ticket(g);
    if (ticket != 0) {
        raft_group_outbox_open(g, ticket);
        raft_group_step(g, &(struct raft_in){.kind = RAFT_IN_DURABLE, .durable.ticket = ticket});
    }
}

enum err raft_group_may_append(const struct raft_group *g, bool has_records)
{
    if (!may_serve(g) || g->transfer_to != 0) {
        return fail(ERR_NOT_LEADER,
                    "this replica is not the leader, or is transferring leadership");
    }
    if (has_records && raft_group_lacks_space(g)) {
        return fail(ERR_NOSPACE, "the disks of too many replicas are full");
    }
    return OK;
}

enum err raft_group_propose(struct raft_group *g, enum err appended, size_t bytes)
{
    if (appended == ERR_IO || appended == ERR_NOSPACE) {
        raft_groups_disk_refuses(g->core);
    }
    TRY(appended);
    raft_group_step(
        g, &(struct raft_in){.kind = RAFT_IN_PROPOSE,
                             .propose = {plog_bound_last(g->log).index, (uint32_t)bytes, g->term}});
    return OK;
}

enum err raft_group_append(struct raft_group *g, struct bytes batches, struct plog_appended *out)
{
    TRY(raft_group_may_append(g, true));
    enum err e = plog_append(g->log, batches, (int32_t)g->term, g->core->wall_ms, out);

    return raft_group_propose(g, e, batches.len);
}

/* ---- queries ---- */

struct raft_group_role raft_group_role(const struct raft_group *g)
{
    return (struct raft_group_role){.leader = g->leader == 0 ? -1 : replica_node(g->leader),
                                    .term = (int32_t)g->term,
                                    .serving = may_serve(g),
                                    .wants_new_id = g->wants_new_id};
}
