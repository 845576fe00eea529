/* broker/image/cluster_view.c: picks broker addresses according to the client's listener and connection.
 *
 * WHY      A broker has one address per listener. An empty host or port means the one that the client connected to.
 *          Most partitions have only healthy replicas; for those, the image's own array is returned without a copy.
 * MOVED    A node at a new address may be a copy, whose metadata has the addresses of the running original. So it gives clients an address
 *          from before its own registration only after it has reached the process that registered it. For itself it gives the new one.
 * OWNER    The request's core.
 */
#include "broker/image/cluster_view.h"

#include "base/sort.h"
#include "broker/image/cluster_identity.h"
#include "broker/image/own_endpoints.h"
#include "broker/image/provisional.h"
#include "broker/peers/peer_identity.h"
#include "broker/peers/peers.h"

int32_t controller_view(const struct request *rq)
{
    int32_t id = image_controller_id(rq->image);
    const struct image_broker *b = image_broker_find(rq->image, id);

    return id < 0 || (b != NULL && b->only_controls) ? rq->core->node->broker_id : id;
}

static bool is_process(const struct node *n, const struct image_broker *b, uint64_t incarnation)
{
    return b != NULL && incarnation != 0 &&
           uuid_equal(b->incarnation, cluster_incarnation_id(bytes_of(n->cluster_id), incarnation));
}

/* A fenced broker is only shown to operators. */
static bool is_unconfirmed(const struct request *rq, const struct image_broker *b)
{
    const struct node *n = rq->core->node;

    if (!n->has_moved || b->fenced) {
        return false;
    }
    const struct image_broker *own = image_broker_find(rq->image, n->broker_id);

    return !(is_process(n, own, n->incarnation) && b->epoch >= own->epoch) &&
           !is_process(n, b, peers_incarnation(rq->core, b->id));
}

bool broker_view(const struct request *rq, const struct image_broker *b, struct broker_view *out)
{
    struct image_endpoint own[OWN_ENDPOINTS_MAX];
    struct image_broker moved;

    if (b != NULL && is_unconfirmed(rq, b)) {
        moved = *b;
        moved.endpoints = own;
        moved.endpoint_count = own_endpoints(rq->core->node, false, own);
        b = b->id == rq->core->node->broker_id ? &moved : NULL;
    }
    const struct image_endpoint *at = b == NULL ? NULL : endpoint_for_client(rq, b);

    if (at == NULL) {
        return false;
    }
    *out = (struct broker_view){.id = b->id,
                                .host = at->host.len == 0 ? bytes_of(rq->local.host) : at->host,
                                .port = at->port == 0 ? rq->local.port : at->port,
                                .rack = b->rack};
    return true;
}

/* ---- outages ---- */

static bool is_silent(const struct core *c, int32_t broker)
{
    return c->peers != NULL && !peers_is_alive(c, broker) && peers_knows(c, broker);
}

/* Returns true if more than one node is unreachable, so that there may be no controller. A single unreachable node may be just a
 * broken link, and if the node is really down, the controller fences it. */
static bool sees_outage(const struct core *c, const struct image *image)
{
    int32_t count = image_broker_count(image), silent = 0;

    for (int32_t i = 0; i < count; i++) {
        silent += is_silent(c, image_broker_at(image, i)->id);
    }
    return silent > 1 || (silent == 1 && count == 2);
}

/* The replicas that a reassignment adds may not vote yet, so the original ones are also counted by themselves. */
static struct leader leader_view(const struct core *c, const struct image *image,
                                 const struct image_topic *topic, int32_t partition)
{
    const struct image_partition *p = &topic->partitions[partition];
    struct leader leader = leader_of(topic, partition);
    int32_t silent = 0, originals = 0, silent_originals = 0;

    if (leader.broker < 0 || !is_silent(c, leader.broker)) {
        return leader;
    }
    for (int32_t i = 0; i < p->replica_count; i++) {
        const bool is_down = is_silent(c, p->replicas[i]);

        silent += is_down;
        originals += !replica_is_provisional(p, i);
        silent_originals += is_down && !replica_is_provisional(p, i);
    }
    if ((silent * 2 >= p->replica_count || silent_originals * 2 >= originals) &&
        sees_outage(c, image)) {
        leader.broker = -1;
    }
    return leader;
}

/* ---- replicas ---- */

struct broker_state {
    int32_t broker;
    bool alive, reachable;
    bool lost; /* unreachable during an outage, whether fenced or not */
};

struct broker_states {
    const struct broker_state *at; /* sorted by broker id */
    int32_t count;
    bool has_reports; /* leaders report their provisional replicas */
};

struct broker_states *broker_states_of(const struct request *rq)
{
    int32_t count = image_broker_count(rq->image);
    struct broker_state *at = ARENA_ARRAY(rq->arena, struct broker_state, count);
    struct broker_states *s = ARENA_NEW(rq->arena, struct broker_states);

    if (at == NULL || s == NULL) {
        return NULL;
    }
    bool outage = sees_outage(rq->core, rq->image);

    for (int32_t i = 0; i < count; i++) {
        const struct image_broker *b = image_broker_at(rq->image, i);
        at[i] = (struct broker_state){
            .broker = b->id,
            .lost = outage && is_silent(rq->core, b->id),
            .alive = !b->fenced,
            .reachable = !b->fenced && image_broker_endpoint(b, rq->caller.listener) != NULL};
    }
    *s = (struct broker_states){
        .at = at, .count = count, .has_reports = image_allows(rq->image, FEATURE_LEVEL_8)};
    return s;
}

static struct broker_state state_of(const struct broker_states *s, int32_t broker)
{
    int32_t low = LOWER_BOUND(i, s->count, s->at[i].broker < broker);

    return low < s->count && s->at[low].broker == broker ? s->at[low]
                                                         : (struct broker_state){.broker = broker};
}

/* True if the replica is out of sync unless the leader reports otherwise. */
static bool needs_report(const struct broker_states *s, const struct image_partition *p, int32_t at)
{
    return image_replica_joins(p, at) || (s->has_reports && replica_is_provisional(p, at));
}

struct replicas_view replicas_view(const struct request *rq, const struct broker_states *states,
                                   const struct image_topic *topic, int32_t partition)
{
    const struct leader leader = leader_view(rq->core, rq->image, topic, partition);
    const struct image_partition *p = &topic->partitions[partition];
    const uint32_t offline = replicas_offline(topic, partition);
    const uint32_t behind = replicas_behind_is_awaited(topic, partition)
                                ? UINT32_MAX
                                : replicas_behind(topic, partition) | offline;
    struct int32_array all = {(int32_t *)(uintptr_t)p->replicas, p->replica_count};
    struct replicas_view out = {.leader = leader, .all = all, .in_sync = all, .offline = {NULL, 0}};
    /* The report of a leader that is named is trusted. */
    const bool is_led = leader_error(rq, leader.broker) != KAFKA_LEADER_NOT_AVAILABLE;
    bool plain = behind == 0 && is_led;

    for (int32_t i = 0; plain && states != NULL && i < all.len; i++) {
        struct broker_state s = state_of(states, all.at[i]);

        plain = s.reachable && !s.lost && !needs_report(states, p, i);
    }
    if (plain) {
        return out;
    }
    out.in_sync = int32_array_new(rq->arena, all.len);
    out.offline = int32_array_new(rq->arena, all.len);
    if (rq->arena->exhausted) {
        return (struct replicas_view){.leader = leader, .all = all};
    }
    out.in_sync.len = out.offline.len = 0;
    const uint32_t reported = provisional_in_sync(topic, partition) & ~offline;

    for (int32_t i = 0; i < all.len; i++) {
        struct broker_state s = state_of(states, all.at[i]);
        bool lost = s.lost && !is_led;
        /* The leader is in sync even if its report omits it, or is for another replica list. */
        const uint32_t in_sync = all.at[i] == leader.broker   ? ~offline
                                 : needs_report(states, p, i) ? reported
                                                              : ~behind;

        if (is_led && s.alive && (in_sync >> i & 1) != 0) {
            out.in_sync.at[out.in_sync.len++] = all.at[i];
        }
        if (!s.reachable || lost || (offline >> i & 1) != 0) {
            out.offline.at[out.offline.len++] = all.at[i];
        }
    }
    return out;
}

/* ---- leaders ---- */

enum kafka_error leader_error(const struct request *rq, int32_t leader)
{
    const struct image_broker *b = image_broker_find(rq->image, leader);

    if (b == NULL || b->fenced || is_unconfirmed(rq, b)) {
        return KAFKA_LEADER_NOT_AVAILABLE;
    }
    return image_broker_endpoint(b, rq->caller.listener) == NULL ? KAFKA_LISTENER_NOT_FOUND
                                                                 : KAFKA_NONE;
}

static void hint_add(struct leader_hints *hints, const struct request *rq, int32_t broker)
{
    const struct image_broker *b = image_broker_find(rq->image, broker);

    for (int32_t i = 0; i < hints->count; i++) {
        if (hints->at[i].id == broker) {
            return;
        }
    }
    if (hints->at == NULL) {
        hints->at = ARENA_ARRAY(rq->arena, struct broker_view, image_broker_count(rq->image));
    }
    if (hints->at != NULL && broker_view(rq, b, &hints->at[hints->count])) {
        hints->count++;
    }
}

struct leader leader_hint(struct leader_hints *hints, const struct request *rq,
                          const struct image_topic *topic, int32_t partition)
{
    struct leader l = leader_of(topic, partition);

    /* The defaults omit the tag. For a Fetch hint without a leader, librdkafka takes partition, leader and epoch from
     * uninitialized memory, and can crash or stop fetching. If it cannot reach the leader, it skips that epoch's truncation check. */
    if (leader_error(rq, l.broker) != KAFKA_NONE) {
        return (struct leader){-1, -1};
    }
    hint_add(hints, rq, l.broker);
    return l;
}
