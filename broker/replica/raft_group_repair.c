/* broker/replica/raft_group_repair.c: repairs corrupt log data with a copy from another replica.
 *
 * WHY        Committed entries have the same bytes on all replicas, so any replica can supply them, leader or not. Storage finds
 *            the corrupt range and overwrites it (plog_repair() in storage/plog_raft.h).
 * MEANWHILE  The replica keeps working. Reads of the corrupt range get a retriable error.
 * FAILURE    If a peer cannot help (it is down, lags, or compacted differently), the next one is tried. After all of them there is
 *            a pause of AGAIN_US. If their data did not fit, the replica is rebuilt (raft_group_rebuild.h).
 * OWNER      The partition's core, on both sides.
 */
#include "broker/replica/raft_group_internal.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/core/node.h"
#include "broker/replica/replica_id.h"
#include "protocol/wire.h"
#include "storage/scrub.h"

enum {
    RESPONSE_TIMEOUT_US = 10 * 1000 * 1000,
    AGAIN_US = 30 * 1000 * 1000,
    AGAIN_SOON_US = 3 * 1000 * 1000, /* shorter pause between rounds while a rebuild may be due */
    GIVEN_BYTES = 256 << 10,         /* no further read once a response has this size */
    GIVEN_BYTES_MAX = 16 << 20,
};

/* ---- the corrupt replica ---- */

static void request_from_next(struct raft_group *g);

static void time_came(struct timer *t)
{
    struct raft_group *g = CONTAINER_OF(t, struct raft_group, repair_timer);

    g->repair_tried = 0;
    request_from_next(g);
}

static void on_response(struct core *on, struct peer_call *call, enum err e, struct bytes response)
{
    struct raft_group *g = CONTAINER_OF(call, struct raft_group, repair_call);
    uint64_t index;

    (void)on;
    g->repairing = false;
    /* If the corrupt range lies before the log start, the peer may have deleted it. The range still matters, because a new replica is
     * sent the whole first segment. So an empty response counts towards a rebuild. */
    if (e == OK && response.len == 0 && plog_damage(g->log, &index) &&
        plog_offset_at(g->log, index) < plog_start(g->log)) {
        raft_group_rebuild_note_unfit(g);
    }
    e = e == OK && response.len == 0 ? ERR_NOT_FOUND : e;
    e = e == OK ? plog_repair(g->log, response) : e;
    if (e != OK && e != ERR_AGAIN) {
        request_from_next(g);
    }
}

/* Picks the next live member to request a repair from, in the configuration's order. A node that is repairing its metadata log may not
 * know the members, so it tries every known peer. Returns false when all have been tried. */
static bool next_peer(struct raft_group *g, int32_t *node)
{
    int32_t known[PEER_NODE_COUNT_MAX];
    struct raft_configuration c = {0};

    if (g->core->node->repairs) {
        bool any = g->repair_tried < peers_known(g->core, known);

        *node = any ? known[g->repair_tried++] : -1;
        return any;
    }
    if (g->raft != NULL) {
        raft_configuration_get(g->raft, &c);
    }
    while (g->repair_tried < c.count) {
        uint64_t id = c.members[g->repair_tried++].replica_id;

        *node = replica_node(id);
        if (id != g->config.replica_id && peers_is_alive(g->core, *node)) {
            return true;
        }
    }
    return false;
}

static void request_from_next(struct raft_group *g)
{
    uint8_t head[sizeof(uint64_t) + sizeof(uint32_t)];
    struct wire_writer w = wire_writer_of(head, sizeof(head));
    uint64_t index;
    int32_t node;

    if (!plog_has_corruption(g->log)) { /* its segment may have been deleted */
        raft_group_rebuild_note_repaired(g);
    }
    if (g->repairing || g->forgot || !plog_damage(g->log, &index)) {
        return;
    }
    if (!next_peer(g, &node)) {
        timer_wheel_cancel(&g->core->timers, &g->repair_timer);
        g->repair_timer.fire = time_came;
        core_timer(g->core, &g->repair_timer,
                   raft_group_rebuild_consider(g) ? AGAIN_SOON_US : AGAIN_US);
        return;
    }
    wire_put_u64(&w, index);
    if (g->truncation.term !=
        0) { /* a replica that has missed the truncation has other entries at this index */
        wire_put_u32(&w, g->truncation.term);
    }
    g->repairing = true;
    g->repair_call = (struct peer_call){.done = on_response};
    peers_call(g->core, &g->repair_call,
               &(struct peer_message){.node = node,
                                      .kind = PEER_REPAIR,
                                      .group = g->config.key.topic_id,
                                      .partition = g->config.key.partition,
                                      .head = {head, (size_t)(w.at - head)}},
               RESPONSE_TIMEOUT_US);
}

void raft_group_log_damaged(struct raft_group *g, enum err e)
{
    raft_group_corruption_changed(g);
    if (e == ERR_CORRUPT &&
        !g->repairing) { /* not during a request, or an unresponsive node would be retried for ever */
        timer_wheel_cancel(&g->core->timers, &g->repair_timer);
        g->repair_tried = 0;
    }
    if (e == ERR_NOT_FOUND || e == ERR_IO) {
        raft_group_rebuild_note_unfit(g);
    }
    if (e == OK) {
        raft_group_rebuild_note_repaired(g);
    } else {
        request_from_next(g);
    }
}

/* ---- the replica that supplies the data ---- */

struct repair_read {
    struct list_link link; /* in group->repair_reads */
    struct plog_read read;
    struct raft_group *group;
    struct peer_request *request;
    uint64_t after,
        commit; /* index range to send; only committed entries are the same on all replicas */
    struct buf entries;
};

static void repair_read_free(struct repair_read *v)
{
    plog_read_release(&v->read);
    buf_deinit(&v->entries);
    mem_free(v);
}

/* Adds the entries of a finished read to the response. Returns false if the response is complete. */
static bool take_entries(struct repair_read *v)
{
    struct raft_group_walk w = {.delta = (int64_t)v->after - plog_offset_at(v->read.log, v->after)};
    uint64_t before = v->after;

    for (int i = 0; v->read.err == OK && i < v->read.range_count; i++) {
        w.rest = v->read.ranges[i].at;
        while (raft_group_walk_next(&w) == OK) {
            if (w.at.index > v->commit || buf_add(&v->entries, w.entry.bytes) != OK) {
                return false;
            }
            v->after = w.at.index;
        }
    }
    return v->after > before && v->after < v->commit && v->entries.len < GIVEN_BYTES;
}

static void give(struct repair_read *v)
{
    peers_respond(v->group->core, v->request, buf_view(&v->entries));
    list_remove(&v->group->repair_reads, &v->link);
    repair_read_free(v);
}

static void read_done(struct plog_read *read);

/* Reads until the response is complete. One chunk may not be enough, because the requester also needs the entry after its corrupt
 * range. */
static void read_on(struct repair_read *v)
{
    do {
        plog_read_release(&v->read);
        v->read = (struct plog_read){.log = v->group->log,
                                     .entries = true,
                                     .after = v->after,
                                     .bytes_max = GIVEN_BYTES,
                                     .first_whole = true,
                                     .done = read_done};
        if (!plog_read_start(&v->read)) {
            return;
        }
    } while (take_entries(v));
    give(v);
}

static void read_done(struct plog_read *read)
{
    struct repair_read *v = CONTAINER_OF(read, struct repair_read, read);

    if (take_entries(v)) {
        read_on(v);
    } else {
        give(v);
    }
}

void raft_groups_repair_requested(struct core *on, const struct peer_message *m,
                                  struct peer_request *q)
{
    struct wire_reader r = wire_reader_of(m->head);
    uint64_t after = wire_u64(&r);
    uint32_t truncation_term = wire_left(&r) > 0 ? wire_u32(&r) : 0;
    struct raft_group *g = raft_group_of_key(on, &(struct plog_key){m->group, m->partition});
    struct repair_read *v = g == NULL || r.err != OK || after >= g->commit ||
                                    truncation_term != g->truncation.term ||
                                    g->truncation_duty != TRUNCATION_DONE
                                ? NULL
                                : mem_zalloc(1, sizeof(*v));

    if (g != NULL && r.err == OK) {
        raft_group_corruption_infer(g, m->node);
    }
    if (v == NULL) {
        peers_respond(on, q, BYTES_NULL);
        return;
    }
    v->group = g;
    v->request = q;
    v->after = after;
    v->commit = g->commit;
    buf_init(&v->entries, GIVEN_BYTES_MAX);
    list_add_last(&g->repair_reads, &v->link);
    read_on(v);
}

void raft_group_repair_stop(struct raft_group *g)
{
    struct list_link *link;

    raft_group_rebuild_stop(g);
    timer_wheel_cancel(&g->core->timers, &g->repair_timer);
    if (g->repairing) {
        peers_call_cancel(g->core, &g->repair_call);
        g->repairing = false;
    }
    while ((link = list_take_first(&g->repair_reads)) != NULL) {
        struct repair_read *v = CONTAINER_OF(link, struct repair_read, link);

        if (!g->core->node->closing) {
            peers_respond(g->core, v->request, BYTES_NULL);
        }
        repair_read_free(v);
    }
}
