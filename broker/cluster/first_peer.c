/* broker/cluster/first_peer.c: switches a single node to cluster mode.
 *
 * WHY      Users who try Weir out do not plan a cluster in advance. A single node's logs are already Raft groups of one replica
 *          (broker/replica/replica.h), so no data is copied or moved.
 * ORDER    Cluster mode is on disk before other nodes learn of it: the next startup must look for them, and no two startups may
 *          have the same startup count (broker/cluster/identity.h).
 * FAILURE  A failed write is retried when the other node reconnects.
 * OWNER    Core 0. Another core that receives the connection notifies it.
 */
#include "broker/cluster/first_peer.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/cluster/identity.h"
#include "broker/cluster/rejoin.h"
#include "broker/core/collect.h"
#include "broker/core/node.h"
#include "broker/image/peer_addresses.h"
#include "broker/partition/leadership.h"
#include "broker/peers/peer_hello.h"
#include "broker/peers/peers.h"
#include "protocol/wire.h"

struct first_peer {
    struct core *core;
    struct env_lane *lane;
    struct core_job job;
    struct identity id;
    enum err err;
    struct core_broadcast round;
    bool under_way;
};

static void joined(struct core_broadcast *r)
{
    struct first_peer *f = CONTAINER_OF(r, struct first_peer, round);

    log_info("accepting connections from other nodes", "cluster_id=%s node=%d",
             f->core->node->cluster_id, f->core->node->broker_id);
}

static void join(struct core *on, struct core_broadcast *r)
{
    if (peer_addresses_join(on) == OK) {
        if (on->index == 0) {
            peers_on_refusal(on, rejoin_refused);
        }
        (void)leadership_open(on);
        core_image_set(on, on->image); /* makes all modules re-read the image in cluster mode */
    } else {
        log_error("cannot set up connections to other nodes", "core=%d: %s", on->index,
                  err_crumb());
    }
    core_broadcast_ack(on, r);
}

static void note(struct env_job *job)
{
    struct first_peer *f =
        CONTAINER_OF(CONTAINER_OF(job, struct core_job, job), struct first_peer, job);
    const struct node *n = f->core->node;

    f->err = identity_open(n->env, n->data_dir, n->broker_id, BYTES(""), &f->id);
    f->err = f->err == OK ? identity_count_start(n->env, n->data_dir, &f->id) : f->err;
}

static void noted(struct core *c, struct core_job *job)
{
    struct first_peer *f = CONTAINER_OF(job, struct first_peer, job);

    if (f->err != OK) {
        log_warn("cannot accept another node: meta.properties was not updated", "error=%s",
                 err_name(f->err));
        f->under_way = false;
        return;
    }
    c->node->starts = (uint32_t)f->id.starts;
    c->node->options.clustered = true;
    f->round.visit = join;
    f->round.done = joined;
    core_broadcast_start(c, &f->round);
}

static void begin(struct core *zero)
{
    struct first_peer *f = zero->cluster.first_peer;

    if (zero->peers != NULL || zero->metadata == NULL || (f != NULL && f->under_way)) {
        return;
    }
    if (f == NULL) {
        f = zero->cluster.first_peer = mem_zalloc(1, sizeof(*f));
    }
    if (f == NULL || (f->lane == NULL && env_lane_new(zero->env, "neighbour", 1, &f->lane) != OK)) {
        return;
    }
    f->core = zero;
    f->under_way = true;
    f->job = (struct core_job){.job = {.run = note, .home = zero->poller}, .done = noted};
    env_job_submit(zero->env, f->lane, &f->job.job);
}

/* Runs when the notification message has returned to the core that sent it. That core may now send it again. */
static void notification_returned(struct core *on, struct message *m)
{
    (void)m;
    on->cluster.knocking = false;
}

static void notified(struct core *zero, struct message *m)
{
    struct core *from = CONTAINER_OF(m, struct core, cluster.knock);

    begin(zero);
    m->run = notification_returned;
    mailbox_send(zero, from->index, m);
}

bool first_peer_adopt(struct core *c, const struct core_handoff *s)
{
    if (c->peers != NULL || c->image == NULL || s->received.len < sizeof(uint32_t) ||
        wire_load_u32(s->received.at) != PEER_MAGIC) {
        return false;
    }
    if (!c->cluster.knocking) {
        c->cluster.knocking = true;
        c->cluster.knock.run = notified;
        mailbox_send(c, 0, &c->cluster.knock);
    }
    struct transport transport = s->transport;
    transport_close(&transport); /* the other node reconnects */
    return true;
}

void first_peer_free(struct core *c)
{
    struct first_peer *f = c->cluster.first_peer;

    if (f == NULL) {
        return;
    }
    if (f->lane != NULL) {
        env_lane_free(c->env, f->lane);
        core_jobs_drop(c);
    }
    mem_free(f);
    c->cluster.first_peer = NULL;
}
