/* broker/replica/raft_group_take.c: validates messages from other replicas and passes them to the Raft core.
 *
 * WHY        The Raft core never sees the entries themselves. So this file checks that they match the message header before the
 *            core acts on it. Their checksums are verified when they are appended.
 * FAILURE    A malformed message is logged and dropped. The sender will retry.
 */
#include "broker/replica/raft_group_internal.h"

#include "base/log.h"
#include "broker/replica/raft_group_offline.h"
#include "broker/replica/replica_id.h"

uint64_t raft_group_hash(const struct plog_key *key)
{
    return bytes_hash((struct bytes){key->topic_id.at, sizeof(key->topic_id.at)},
                      (uint64_t)key->partition);
}

static bool is_group(const struct map_link *link, const void *key)
{
    const struct raft_group *g = CONTAINER_OF(link, const struct raft_group, link);
    const struct plog_key *wanted = key;

    return g->config.key.partition == wanted->partition &&
           uuid_equal(g->config.key.topic_id, wanted->topic_id);
}

/* Checks that the entries match the indexes and terms in the message header. Collects the configurations among them. */
static enum err look_through(const struct raft_message_append *a, struct bytes body, int64_t delta,
                             struct raft_configuration_entry *found, uint32_t *count)
{
    struct raft_group_walk w = {.rest = body, .delta = delta};
    uint32_t run = 0;
    enum err e;

    while ((e = raft_group_walk_next(&w)) == OK) {
        const struct raft_bound *end = run < a->span.run_count ? &a->span.runs[run] : NULL;
        struct internal_batch b;

        if (end == NULL || w.at.term != end->term || w.at.index > end->index) {
            return fail(ERR_MALFORMED, "the entries do not match the message header");
        }
        run += w.at.index == end->index ? 1 : 0;
        if (!batch_is_internal(&w.entry.header)) {
            continue;
        }
        TRY(internal_batch_parse(w.entry.bytes, &b));
        if (b.kind == INTERNAL_CONFIGURATION) {
            if (*count == RAFT_GROUP_CONFIGURATIONS) {
                return fail(ERR_MALFORMED, "too many configurations in one message");
            }
            found[*count].index = w.at.index;
            TRY(raft_wire_read_configuration(b.payload, &found[(*count)++].configuration));
        }
    }
    return e == ERR_NOT_FOUND && run == a->span.run_count
               ? OK
               : fail(ERR_MALFORMED, "the message has fewer entries than its header says");
}

/* Truncates a corrupt log end. A leader was elected without this replica, so all committed entries can be copied from it. Until
 * now the bytes after the corruption may have been the only copy. */
static void give_up_hidden(struct raft_group *g, const struct raft_message *m)
{
    uint64_t ticket;

    if (plog_end_is_hidden(g->log) && m->term >= g->term &&
        plog_truncate_index(g->log, plog_bound_last(g->log).index, &ticket) != OK) {
        log_debug("cannot truncate the damaged end of the log", "partition=%d: %s",
                  g->config.key.partition, err_crumb());
    }
}

static enum err take_append(struct raft_group *g, struct raft_message *message,
                            const struct raft_wire_note *note)
{
    struct raft_configuration_entry configurations[RAFT_GROUP_CONFIGURATIONS];
    struct raft_in in = {.kind = RAFT_IN_RECV,
                         .recv = {.message = message, .configurations = configurations}};

    TRY(look_through(&message->append, g->body, note->delta, configurations,
                     &in.recv.configuration_count));
    g->body_prev = message->append.prev.index;
    g->body_delta = note->delta;
    g->body_append_ms = note->append_ms;
    g->clock.announced = message->term >= g->term ? note->slowdown : g->clock.announced;
    give_up_hidden(g, message);
    in.recv.busy = raft_group_refuses_append(g, message, &in);
    raft_group_step(g, &in);
    return OK;
}

static void log_malformed(const struct raft_group *g, int32_t node)
{
    log_warn("dropped a malformed message from another replica",
             "topic=%s partition=%d node=%d: %s", plog_topic(g->log), g->config.key.partition, node,
             err_crumb());
}

void raft_group_take_waiting(struct raft_group *g, struct raft_message *message,
                             const struct raft_wire_note *note, struct bytes entries)
{
    g->body = entries;
    if (!raft_group_is_fenced_off(g, message->from) && take_append(g, message, note) != OK) {
        log_malformed(g, replica_node(message->from));
    }
}

static bool is_from_leader(const struct raft_group *g, const struct raft_message *m)
{
    return (m->kind == RAFT_APPEND || m->kind == RAFT_SNAPSHOT) && m->term >= g->term;
}

static enum err receive(struct raft_group *g, const struct peer_message *m)
{
    struct raft_message message;
    struct raft_snapshot snapshot;
    struct raft_wire_note note;

    TRY(raft_wire_read(m->head, &message, &note, &snapshot));
    if (message.to != g->config.replica_id || replica_node(message.from) != m->node) {
        return OK; /* addressed to an earlier replica on this node, or the sender does not match */
    }
    if (raft_group_is_fenced_off(g, message.from) || raft_group_restore_drops(g, &message)) {
        return OK;
    }
    if (g->is_adopted && !g->forgot && is_from_leader(g, &message)) {
        raft_group_request_replacement(g);
        return OK;
    }
    if (g->forgot) {
        g->wants_new_id = g->wants_new_id || (message.kind == RAFT_APPEND &&
                                              raft_group_may_be_replaced(g, message.term));
        raft_group_notify_role(g);
        return OK;
    }
    if (!raft_group_truncation_matches(g, message.from, &note.truncation)) {
        return OK;
    }
    if (message.kind == RAFT_TIMEOUT_NOW && raft_group_declines_leadership(g, m->node)) {
        return OK;
    }
    g->body = m->body_count > 0 ? m->body[0] : (struct bytes){m->head.at, 0};
    if (message.kind == RAFT_APPEND) {
        return raft_group_backlog_takes(g, &message, &note, &g->body)
                   ? OK
                   : take_append(g, &message, &note);
    }
    if (message.kind == RAFT_SNAPSHOT && snapshot.bound.index > g->commit &&
        !g->config.may_begin(g->config.context, (int64_t)snapshot.log_start, m->node)) {
        return OK;
    }
    raft_group_step(g, &(struct raft_in){.kind = RAFT_IN_RECV, .recv.message = &message});
    return OK;
}

struct raft_group *raft_group_of_key(struct core *on, const struct plog_key *key)
{
    struct map_link *link = map_find(&on->raft.groups, raft_group_hash(key), is_group, key);

    return link == NULL ? NULL : CONTAINER_OF(link, struct raft_group, link);
}

/* Starts a replica at once when it receives a message. After startup it takes a while until thousands of replicas have started, and the
 * leader would repeat a dropped message only with its next heartbeat. */
static void begin_if_overdue(struct raft_group *g)
{
    if (g->raft == NULL && timer_pending(&g->timer) && g->timer.due_us < g->core->now_us) {
        timer_wheel_cancel(&g->core->timers, &g->timer);
        raft_group_begin(g);
    }
}

void raft_groups_take(struct core *on, const struct peer_message *m)
{
    struct raft_group *g = raft_group_of_key(on, &(struct plog_key){m->group, m->partition});

    if (g != NULL) {
        begin_if_overdue(g);
        raft_group_report_full_disk(g, m->node);
    }
    if (g != NULL && (g->raft != NULL || g->forgot) && receive(g, m) != OK) {
        log_malformed(g, m->node);
    }
}

static void peer_changed(struct raft_group *g, const struct raft_member *m, bool alive)
{
    if (g->serving && (m->roles & RAFT_LEARNER) != 0) {
        raft_group_notify_moved(g, OK); /* a learner is promoted only while its node is alive */
    }
    raft_group_step(g, &(struct raft_in){.kind = RAFT_IN_PEER,
                                         .peer = {m->replica_id, alive, g->assignment.successor}});
}

void raft_groups_peer_changed(struct core *on, int32_t node, bool alive)
{
    map_for_each(&on->raft.groups, link)
    {
        struct raft_group *g = CONTAINER_OF(link, struct raft_group, link);
        struct raft_configuration c = {0};

        if (alive) {
            raft_group_corruption_greet(g, node);
        }
        if (g->raft == NULL && alive) {
            raft_group_quiesce_repeat_leave(g, node);
        }
        /* A quiesced follower watches only its leader's node. */
        if (g->raft != NULL && (!g->is_quiesced || g->serving || replica_node(g->leader) == node)) {
            raft_configuration_get(g->raft, &c);
        }
        for (uint32_t i = 0; i < c.count && g->raft != NULL; i++) {
            if (replica_node(c.members[i].replica_id) == node) {
                peer_changed(g, &c.members[i], alive);
            }
        }
    }
}
