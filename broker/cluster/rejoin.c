/* broker/cluster/rejoin.c: reacts to a rejected peer handshake.
 *
 * WHY      The cluster id and the quorum's term are used throughout a running node, so it restarts instead of changing them.
 * PROBE    Another empty node with different voters also has a different cluster id. So this node first checks that the other
 *          one's cluster is running. It uses a connection that names no cluster, and a request that every version understands.
 */
#include "broker/cluster/rejoin.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/cluster/formation_wire.h"
#include "broker/cluster/history_keeper.h"
#include "broker/cluster/identity.h"
#include "broker/config/config.h"
#include "broker/metadata/metadata_members.h"
#include "broker/peers/peers.h"
#include "broker/peers/quorum_term.h"
#include "storage/store.h"

#include <stdio.h>

enum { PROBE_US = 5 * 1000 * 1000, FOLDER_BYTES = 32 };

struct rejoin {
    struct core *core;
    const char *gave_up;  /* why the node has stopped for good, or NULL */
    uint32_t quorum_term; /* the term to adopt; 0 means adopt the cluster id instead */
    /* The node that is probed, and its cluster. */
    int32_t node;
    char cluster_id[CLUSTER_ID_BYTES_MAX + 1];
    struct env_endpoint at;
    struct timer timer;
    struct peer_call call;
    bool probing;
    bool has_stopped_node; /* a large metadata snapshot also restarts the node */
};

static struct rejoin *rejoin_of(struct core *c)
{
    if (c->cluster.rejoin == NULL &&
        (c->cluster.rejoin = mem_zalloc(1, sizeof(*c->cluster.rejoin))) != NULL) {
        c->cluster.rejoin->core = c;
    }
    return c->cluster.rejoin;
}

static void restart(struct core *c)
{
    c->node->rejoins = c->cluster.rejoin->has_stopped_node = true;
    mailbox_signal(c);
    if (c->node->options.owner != NULL) {
        env_wake(c->env, c->node->options.owner);
    }
}

void rejoin_give_up(struct core *zero, const char *why)
{
    if (!zero->node->rejoins && rejoin_of(zero) != NULL) {
        log_error("this node cannot take part in its cluster, and stops", "reason=\"%s\"", why);
        zero->cluster.rejoin->gave_up = why;
        zero->node->is_cut_off = true;
        restart(zero);
    }
}

enum err rejoin_outcome(const struct node *n)
{
    const struct rejoin *r = n->cores[0]->cluster.rejoin;

    return r == NULL || r->gave_up == NULL ? OK : fail(ERR_USAGE, "%s", r->gave_up);
}

/* ---- another cluster id ---- */

static bool may_adopt_id(const struct core *c)
{
    const struct node *n = c->node;
    uint64_t members[REPLICA_COUNT_MAX];

    return !n->rejoins && config_text(c->config, CONFIG_CLUSTER_ID).len == 0 &&
           (n->options.voter_count > 0 || n->options.seeds_begin != NULL) && n->quorum_term == 0 &&
           uuid_is_zero(n->founder) && metadata_members(c, members) == 0 &&
           image_version(c->image) == 0 && !c->admission.outside;
}

static void probe_answered(struct core *c, struct peer_call *call, enum err e, struct bytes answer)
{
    struct rejoin *r = CONTAINER_OF(call, struct rejoin, call);
    struct formation_message m;

    r->probing = false;
    if (e != OK || formation_read(answer, &m) != OK || replica_node(m.replica) != r->node ||
        (m.kind != FORMATION_NODE_ID && m.kind != FORMATION_IN_CLUSTER &&
         m.kind != FORMATION_FULL) ||
        !may_adopt_id(c)) {
        return;
    }
    log_info("adopting the id of the running cluster, and restarting", "cluster_id=%s node=%d",
             r->cluster_id, r->node);
    restart(c);
}

static void probe(struct timer *t)
{
    struct rejoin *r = CONTAINER_OF(t, struct rejoin, timer);
    const struct node *n = r->core->node;
    const struct formation_message m = {
        .kind = FORMATION_REQUEST_NODE_ID, .node = n->broker_id, .directory = n->directory_id};
    uint8_t memory[FORMATION_BYTES_MAX];

    (void)peers_know(r->core, PEER_WITHOUT_CLUSTER,
                     &r->at); /* if this fails, so does the call below */
    r->call = (struct peer_call){.done = probe_answered};
    peers_call(r->core, &r->call,
               &(struct peer_message){.node = PEER_WITHOUT_CLUSTER,
                                      .kind = PEER_FORMATION,
                                      .head = {memory, formation_write(&m, memory)}},
               PROBE_US);
}

static void met_other_cluster(struct core *c, const struct peer_refusal *refusal)
{
    struct rejoin *r = refusal->dialled == NULL || !may_adopt_id(c) ? NULL : rejoin_of(c);

    if (r == NULL || r->probing ||
        bytes_to_cstr(refusal->cluster_id, r->cluster_id, sizeof(r->cluster_id)) != OK) {
        return;
    }
    r->probing = true;
    r->node = refusal->node;
    r->at = *refusal->dialled;
    r->timer.fire = probe;
    core_timer(c, &r->timer, 0);
}

void rejoin_image_changed(struct core *c, const struct image *old)
{
    (void)old;
    if (c->cluster.rejoin != NULL && !may_adopt_id(c)) {
        peers_forget(c, PEER_WITHOUT_CLUSTER);
    }
}

/* ---- common to cluster id and quorum term ---- */

void rejoin_refused(struct core *c, const struct peer_refusal *refusal)
{
    const struct node *n = c->node;

    if (refusal->knows_later_state) {
        history_keeper_contradicted(c, refusal->node);
        return;
    }
    if (n->rejoins || refusal->cluster_id.len == 0) {
        return;
    }
    if (!bytes_equal(refusal->cluster_id, bytes_of(n->cluster_id))) {
        met_other_cluster(c, refusal);
    } else if (quorum_generation(refusal->quorum_term) > quorum_generation(n->quorum_term) &&
               rejoin_of(c) != NULL) {
        log_warn("fenced: the metadata quorum was rebuilt; restarting to fetch its metadata",
                 "node=%d term=%" PRIu32, refusal->node, refusal->quorum_term);
        c->cluster.rejoin->quorum_term = refusal->quorum_term;
        restart(c);
    }
}

enum err rejoin_open(struct core *c)
{
    if (c->index == 0 && c->peers != NULL) {
        peers_on_refusal(c, rejoin_refused);
    }
    return OK;
}

enum err rejoin_save(const struct node *n)
{
    const struct rejoin *r = n->cores[0]->cluster.rejoin;
    struct identity id;

    if (r == NULL || !r->has_stopped_node || r->gave_up != NULL) {
        return OK;
    }
    TRY(identity_read(n->env, n->data_dir, &id));
    if (r->quorum_term > 0) {
        id.quorum_term = r->quorum_term;
        id.is_quorum_source = false;
    } else if (
        uuid_is_zero(
            id.founder)) { /* check again: the node may have agreed to a founder during shutdown */
        memcpy(id.cluster_id, r->cluster_id, sizeof(id.cluster_id));
    }
    return identity_write(n->env, n->data_dir, &id);
}

void rejoin_set_aside(const struct node *n, struct identity *id)
{
    char folder[FOLDER_BYTES];

    if (n->repairs || id->set_aside_term == id->quorum_term) {
        return;
    }
    (void)snprintf(folder, sizeof(folder), "set-aside-%" PRIu32, id->quorum_term);
    enum err e = store_recover_set_aside(n->recovery, folder);
    if (e == OK) {
        id->set_aside_term = id->quorum_term;
        e = identity_write(n->env, n->data_dir, id);
    }
    if (e != OK) {
        log_error("cannot set aside unassigned replicas; will retry at the next startup",
                  "error=%s: %s", err_name(e), err_cause(e));
    }
}

void rejoin_free(struct core *c)
{
    struct rejoin *r = c->cluster.rejoin;

    if (r != NULL) {
        timer_wheel_cancel(&c->timers, &r->timer);
        mem_free(r);
        c->cluster.rejoin = NULL;
    }
}
