/* broker/metadata/metadata_repair.c: retries until a damaged log range is repaired or covered by a fetched snapshot.
 *
 * SOURCES  Log entries are fetched as for any partition (broker/replica/raft_group_repair.c). Peers may have deleted them, or the
 *          local snapshots may be damaged, so a newer snapshot is also requested from each node in turn.
 * SAFETY   Both sources supply only committed data. The term, vote and log end are kept, so the replica keeps its id. It receives no
 *          Raft messages meanwhile, because the node is not listening.
 * FAILURE  Retries until the node is stopped, and logs a warning periodically.
 */
#include "broker/metadata/metadata_repair.h"

#include "base/log.h"
#include "broker/core/node.h"
#include "broker/metadata/metadata_fetch.h"
#include "storage/plog_raft.h"
#include "storage/store.h"

enum { POLL_US = 200 * 1000, POLLS_PER_FETCH = 5, POLLS_PER_WARNING = 50 };

/* Returns a number that increases with each repaired range and each new snapshot. */
static uint64_t progress(const struct metadata *m)
{
    struct store_stats stats;

    store_stats(m->core->store, &stats);
    return stats.mended_ranges + (uint64_t)metadata_snapshots_last(m->snapshots);
}

/* Requests a snapshot of the rebuilt quorum. Each call tries the next live node. */
static void resynchronise(struct metadata *m)
{
    int32_t nodes[PEER_NODE_COUNT_MAX];
    uint32_t count = peers_known(m->core, nodes);

    m->repair.polls++;
    for (uint32_t i = 0; i < count; i++) {
        int32_t node = nodes[(m->repair.polls + i) % count];

        if (peers_is_alive(m->core, node)) {
            metadata_fetch_from(m, node);
            break;
        }
    }
    if (m->repair.polls % POLLS_PER_WARNING == 0) {
        log_warn("waiting for the metadata of the rebuilt quorum", "advice=\"%s\"",
                 "start the node that it was rebuilt from, or pass its address with --seed");
    }
}

static void poll_repair(struct timer *t)
{
    struct metadata *m = CONTAINER_OF(t, struct metadata, repair.timer);
    struct core *c = m->core;
    int32_t nodes[PEER_NODE_COUNT_MAX];

    if (m->repair.resynchronises ? m->repair.has_fetched : progress(m) > m->repair.progress) {
        mailbox_signal(c);
        if (c->node->options.owner != NULL) {
            env_wake(c->env, c->node->options.owner);
        }
        return;
    }
    core_timer(c, t, POLL_US);
    if (m->repair.resynchronises) {
        resynchronise(m);
        return;
    }
    plog_look_for_damage(m->replica.log);
    if (++m->repair.polls % POLLS_PER_FETCH == 0) {
        uint32_t count = peers_known(c, nodes);

        metadata_fetch_from(m, nodes[m->repair.polls / POLLS_PER_FETCH % count]);
    }
    if (m->repair.polls % POLLS_PER_WARNING == 0) {
        log_warn("the metadata of this node is still damaged",
                 "advice=\"start the other nodes, or pass the address of one with --seed. If they "
                 "are running, %s\"",
                 METADATA_LOST_ADVICE);
    }
}

enum err metadata_repair_open(struct core *c)
{
    const struct node_options *o = &c->node->options;
    struct metadata *m = c->metadata;
    int32_t nodes[PEER_NODE_COUNT_MAX];

    if (m == NULL) {
        return OK;
    }
    for (int i = 0; i < o->seed_count; i++) {
        TRY(peers_know(c, -1 - i, &o->seeds[i]));
    }
    if (peers_known(c, nodes) == 0) {
        return fail(
            ERR_CORRUPT,
            "the metadata is damaged or out of date: to fetch it from another node, start with "
            "--seed and its address");
    }
    m->repair.progress = progress(m);
    m->repair.timer.fire = poll_repair;
    core_timer(c, &m->repair.timer, POLL_US);
    return OK;
}

void metadata_repair_stop(struct core *c)
{
    if (c->metadata != NULL) {
        timer_wheel_cancel(&c->timers, &c->metadata->repair.timer);
    }
}
