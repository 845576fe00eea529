/* broker/controller/readiness.c: derives readiness from what core 0 already knows.
 *
 * QUORUM   To decide whether there is a quorum, the node counts the voters that answer its heartbeats. A known controller proves
 *          nothing: the image names the last controller until a new one is elected, and a follower still names a leader that has
 *          stepped down.
 * OWNER    Core 0. A probe that arrives on another core makes one round trip to core 0.
 */
#include "broker/controller/readiness.h"

#include "base/log.h"
#include "broker/controller/registration.h"
#include "broker/core/directories.h"
#include "broker/core/node.h"
#include "broker/image/leaders.h"
#include "broker/metadata/metadata_internal.h"
#include "broker/peers/peers.h"

#include <stdlib.h>

static bool reaches_quorum(const struct core *zero)
{
    const struct replica *r = &zero->metadata->replica;
    struct replica_member members[REPLICA_COUNT_MAX];
    bool settled;
    int count = replica_members(r, members, &settled), voters = 0, alive = 0;

    for (int i = 0; i < count; i++) {
        voters += members[i].voter;
        alive += members[i].voter && peers_is_alive(zero, replica_node(members[i].id));
    }
    return r->group == NULL ||
           (r->role.leader >= 0 && peers_is_alive(zero, r->role.leader) && 2 * alive > voters);
}

static bool is_up(const struct core *zero, int32_t broker)
{
    const struct image_broker *b = image_broker_find(zero->image, broker);

    return b != NULL && !b->fenced && (zero->peers == NULL || peers_is_alive(zero, broker));
}

/* Counts of the partitions that have a replica on this node. */
struct tally {
    int64_t led, leaderless;
    int64_t electing; /* leaderless, although a majority of the replicas is up */
    int64_t behind;   /* has a leader, but this node's replica is out of sync */
};

static void count_partition(const struct core *zero, const struct image_topic *topic, int32_t at,
                            struct tally *t)
{
    const struct image_partition *p = &topic->partitions[at];
    int32_t own = 0, up = 0;

    while (own < p->replica_count && p->replicas[own] != zero->node->broker_id) {
        own++;
    }
    /* Ignore a replica that a reassignment adds or removes. A replica that is marked as both joining and leaving is the replacement
     * for a replica on a lost disk, and is counted. */
    if (own >= MIN(p->replica_count, PARTITION_REPLICA_COUNT_MAX) ||
        image_replica_joins(p, own) != image_replica_leaves(p, own)) {
        return;
    }
    if (is_up(zero, leader_of(topic, at).broker)) {
        t->led++;
        t->behind += image_replica_joins(p, own) || (replicas_behind(topic, at) >> own & 1) != 0;
        return;
    }
    for (int32_t i = 0; i < p->replica_count; i++) {
        up += is_up(zero, p->replicas[i]);
    }
    t->leaderless++;
    t->electing += 2 * up > p->replica_count;
}

/* A single node has no other node to send its clients to, so it stays ready while it can serve any partition. */
static bool waits_for_space(const struct core *zero, const struct tally *t)
{
    int64_t deferred = 0;

    core_for_each_store (zero, s) {
        deferred += (int64_t)store_deferred_on_disk(s);
    }
    return deferred > 0 && (zero->peers != NULL || deferred >= t->led + t->leaderless);
}

static enum readiness_state state_of_partitions(const struct core *zero)
{
    bool starting = zero->now_us - zero->readiness.opened_us < READINESS_STARTUP_US;
    struct tally t = {0};

    for (int32_t i = 0; i < image_topic_count(zero->image); i++) {
        const struct image_topic *topic = image_topic_at(zero->image, i);

        for (int32_t at = 0; at < topic->partition_count; at++) {
            count_partition(zero, topic, at, &t);
        }
    }
    if (waits_for_space(zero, &t)) {
        return READINESS_DISK_FULL;
    }
    if ((t.leaderless > 0 && t.led == 0) || (starting && t.electing > 0)) {
        return READINESS_NO_LEADERS;
    }
    return t.behind > 0 ? READINESS_CATCHING_UP : READINESS_READY;
}

enum readiness_state readiness_of(struct core *zero)
{
    ASSERT_ON_CORE(zero);
    ASSERT(zero->index == 0);
    if (zero->stop_begun) {
        return READINESS_STOPPING;
    }
    if (zero->image == NULL) {
        return READINESS_READY; /* a node without storage, in tests */
    }
    if (zero->peers != NULL) {
        if (!registration_is_known(zero)) {
            return READINESS_NOT_JOINED;
        }
        if (!reaches_quorum(zero)) {
            return READINESS_NO_QUORUM;
        }
        if (!registration_is_active(zero)) {
            return READINESS_FENCED;
        }
    }
    return state_of_partitions(zero);
}

/* ---- probes over the Kafka protocol ---- */

/* A readiness probe in progress. It is allocated in the request's arena. */
struct probe {
    struct message message;
    struct request *rq;
    struct api_versions_response_supported_feature *answer;
};

static void probe_returned(struct core *on, struct message *message)
{
    struct probe *p = CONTAINER_OF(message, struct probe, message);

    ASSERT(on == p->rq->core);
    request_release(p->rq);
}

static void probe_arrived(struct core *zero, struct message *message)
{
    struct probe *p = CONTAINER_OF(message, struct probe, message);

    p->answer->max_version = (int16_t)readiness_of(zero);
    p->message.run = probe_returned;
    mailbox_send(zero, p->rq->core->index, &p->message);
}

void readiness_report(struct request *rq, const struct api_versions_request *in,
                      struct api_versions_response *out)
{
    if (!bytes_equal(in->client_software_name, READINESS_CLIENT)) {
        return;
    }
    struct probe *p = ARENA_NEW(rq->arena, struct probe);
    out->supported_features = api_versions_response_supported_features_new(rq->arena, 1);
    if (p == NULL || out->supported_features.len != 1) {
        return; /* the arena is exhausted, which ends the connection */
    }
    *p = (struct probe){
        .message.run = probe_arrived, .rq = rq, .answer = &out->supported_features.at[0]};
    p->answer->name = READINESS_FEATURE;
    request_hold(rq);
    mailbox_send(rq->core, 0, &p->message);
}

/* ---- startup ---- */

void readiness_announce(void)
{
    /* Tests wait for Kafka's words. docker/startup prints them instead if it has topics to create first. */
    if (getenv("WEIR_STARTUP_PENDING") != NULL) {
        log_info("serving", "startup=pending");
        return;
    }
    log_info("serving", "state=\"Transitioning from RECOVERY to RUNNING\"");
}

enum err readiness_open(struct core *c)
{
    c->readiness = (struct readiness){.opened_us = env_now_us(c->env),
                                      .started_in_cluster = c->node->options.clustered};
    return OK;
}

void readiness_image_changed(struct core *c, const struct image *old)
{
    (void)old;
    if (c->index == 0 && c->readiness.started_in_cluster && !c->readiness.announced &&
        registration_is_active(c)) {
        c->readiness.announced = true;
        readiness_announce();
    }
}
