/* broker/partition/leadership.c: planned leadership transfers.
 *
 * IN SYNC  The preferred replica gets leadership only if it is in sync and not corrupt. Otherwise clients would wait for it.
 * NAMED    The metadata may name a leader while it is still catching up, or during an election. So every replica remembers the named
 *          leader for LEADS_NAMED_MS, and the current leader retries the transfer until it succeeds.
 * FENCED   A broker that has lost only its link to the controller never learns that it is fenced. Its followers do, and request
 *          leadership from it. A request carries the sender's metadata version, and is ignored if that is older than the receiver's.
 *          Otherwise two nodes could keep taking a partition from each other.
 * MAINTENANCE  A broker in maintenance gives away each leadership that another replica can take, also one that it wins later. It
 *          stays the preferred leader, and gets the leaderships back when the maintenance ends.
 * FORMAT   PEER_LEADERSHIP: i64 metadata version, u64 replica id of the sender.
 * CORE     Everything runs on the partition's core.
 */
#include "broker/partition/leadership.h"

#include "broker/config/config.h"
#include "broker/controller/registration.h"
#include "broker/core/node.h"
#include "broker/image/balancer_intents.h"
#include "broker/partition/partition_observer.h"
#include "protocol/wire.h"

enum { LAG_MS = 1000, TRY_MS = 100, FENCED_LOOK_US = 1000 * 1000, REQUEST_BYTES = 16 };

static bool is_fenced(const struct image *image, int32_t node)
{
    const struct image_broker *b = image_broker_find(image, node);

    return b != NULL && b->fenced;
}

/* ---- shutdown ---- */

bool leadership_transferred(struct core *c)
{
    bool all = true;

    map_for_each(&c->partitions.by_key, link)
    {
        struct partition *p = CONTAINER_OF(link, struct partition, link);

        bool is_held = replica_is_replicated(&p->replica) && observers_hold_transfer(p, 0);

        all = !is_held && replica_retire(&p->replica) && all;
    }
    return all;
}

/* ---- the preferred replica ---- */

static bool keeps_up(const struct partition *p, uint64_t id)
{
    struct replica_sync sync;

    replica_sync(&p->replica, (struct replica_lag){.ms = LAG_MS}, &sync);
    return replica_sync_has(&sync, id);
}

static bool can_take(const struct partition *p, uint64_t id, bool leader_must_go)
{
    return replica_node(id) != p->core->node->broker_id && keeps_up(p, id) &&
           replica_is_eligible(&p->replica, id, leader_must_go) &&
           (leader_must_go || !image_in_maintenance(p->core->image, replica_node(id)));
}

static void give_to(struct partition *p, uint64_t id, bool leader_must_go)
{
    if (can_take(p, id, leader_must_go) && !observers_hold_transfer(p, id)) {
        replica_transfer_leadership(&p->replica, id);
    }
}

static void prefer(struct partition *p)
{
    const struct image_topic *topic =
        image_topic_by_id(p->core->partitions.followed, p->key.topic_id);

    if (replica_is_replicated(&p->replica) && p->replica.role.serving && !p->reassigning &&
        topic != NULL && p->key.partition < topic->partition_count &&
        !is_fenced(p->core->partitions.followed, topic->partitions[p->key.partition].replicas[0])) {
        give_to(p, image_replica_id(&topic->partitions[p->key.partition], 0), false);
    }
}

static uint64_t interval_us(const struct core *c)
{
    return (uint64_t)config_i64(c->config, CONFIG_LEADER_IMBALANCE_CHECK_INTERVAL_SECONDS) *
           US_PER_S;
}

static void balance(struct timer *t)
{
    struct core *c = CONTAINER_OF(t, struct core, partitions.leadership_timer);

    map_for_each(&c->partitions.by_key, link)
    {
        prefer(CONTAINER_OF(link, struct partition, link));
    }
    core_timer(c, t, interval_us(c));
}

/* ---- the leader that the metadata names ---- */

static void try_named(struct partition *p, const struct image_partition *now)
{
    p->lead_tries = p->replica.role.leader == now->leader ? 0 : p->lead_tries - 1;
    for (int32_t i = 0; p->replica.role.serving && i < now->replica_count; i++) {
        if (now->replicas[i] == now->leader) {
            give_to(p, image_replica_id(now, i), false);
        }
    }
}

static void try_all_named(struct timer *t)
{
    struct core *c = CONTAINER_OF(t, struct core, partitions.named_leadership_timer);
    bool again = false;

    map_for_each(&c->partitions.by_key, link)
    {
        struct partition *p = CONTAINER_OF(link, struct partition, link);
        const struct image_topic *topic =
            p->lead_tries == 0 ? NULL : image_topic_by_id(c->partitions.followed, p->key.topic_id);

        if (topic != NULL && p->key.partition < topic->partition_count) {
            try_named(p, &topic->partitions[p->key.partition]);
            again = again || p->lead_tries > 0;
        }
    }
    if (again) {
        core_timer(c, t, (uint64_t)TRY_MS * US_PER_MS);
    }
}

void leadership_follow(struct partition *p, const struct image_partition *now)
{
    struct core *c = p->core;
    bool is_news = p->image_leader_epoch != now->leader_epoch;

    p->image_leader_epoch = now->leader_epoch;
    if (!is_news || !replica_is_replicated(&p->replica)) {
        return;
    }
    p->lead_tries = LEADS_NAMED_MS / TRY_MS;
    try_named(p, now);
    if (p->lead_tries > 0 && !timer_pending(&c->partitions.named_leadership_timer)) {
        c->partitions.named_leadership_timer.fire = try_all_named;
        core_timer(c, &c->partitions.named_leadership_timer, (uint64_t)TRY_MS * US_PER_MS);
    }
}

/* The retries must end here, because the named leader may give leadership away before the next one, to shut down. */
void leadership_role_changed(struct partition *p, const struct image_topic *topic)
{
    if (topic != NULL && p->key.partition < topic->partition_count &&
        p->replica.role.leader == topic->partitions[p->key.partition].leader) {
        p->lead_tries = 0;
    }
}

/* ---- maintenance ---- */

/* Returns the metadata of a replicated partition that this replica leads, and otherwise NULL. */
static const struct image_partition *led_partition(const struct partition *p)
{
    const struct image_topic *topic =
        replica_is_replicated(&p->replica) && p->replica.role.serving
            ? image_topic_by_id(p->core->partitions.followed, p->key.topic_id)
            : NULL;

    return topic == NULL || p->key.partition >= topic->partition_count
               ? NULL
               : &topic->partitions[p->key.partition];
}

static void give_away(struct partition *p)
{
    const struct image_partition *now = led_partition(p);

    for (int32_t i = 0; now != NULL && i < now->replica_count; i++) {
        if (!is_fenced(p->core->image, now->replicas[i]) &&
            can_take(p, image_replica_id(now, i), false)) {
            give_to(p, image_replica_id(now, i), false);
            return;
        }
    }
}

static void give_back(struct core *c, int32_t node)
{
    map_for_each(&c->partitions.by_key, link)
    {
        struct partition *p = CONTAINER_OF(link, struct partition, link);
        const struct image_partition *now = led_partition(p);

        if (now != NULL && now->replicas[0] == node) {
            prefer(p);
        }
    }
}

/* ---- leaders that are fenced ---- */

static bool is_fenced_but_alive(const struct core *c, int32_t node)
{
    return node != c->node->broker_id && is_fenced(c->image, node) && peers_is_alive(c, node);
}

static void request_leadership(const struct partition *p)
{
    uint8_t head[REQUEST_BYTES];
    struct wire_writer w = wire_writer_of(head, sizeof(head));

    wire_put_u64(&w, (uint64_t)image_version(p->core->image));
    wire_put_u64(&w, p->replica.id);
    /* A lost request is repeated in the next round. */
    (void)peers_send(p->core, PEER_CONTROL,
                     &(struct peer_message){.node = p->replica.role.leader,
                                            .kind = PEER_LEADERSHIP,
                                            .group = p->key.topic_id,
                                            .partition = p->key.partition,
                                            .head = {head, sizeof(head)}});
}

static void relieve_fenced(struct timer *t);

/* The timer runs only while some broker is fenced and alive, or this one is in maintenance. */
static void watch_fenced(struct core *c, uint64_t delay_us)
{
    struct timer *t = &c->partitions.fenced_leadership_timer;
    const bool in_maintenance = image_in_maintenance(c->image, c->node->broker_id);

    for (int32_t i = 0; !timer_pending(t) && i < image_broker_count(c->image); i++) {
        if (in_maintenance || is_fenced_but_alive(c, image_broker_at(c->image, i)->id)) {
            t->fire = relieve_fenced;
            core_timer(c, t, delay_us);
        }
    }
}

static void relieve_fenced(struct timer *t)
{
    struct core *c = CONTAINER_OF(t, struct core, partitions.fenced_leadership_timer);
    const bool in_maintenance = image_in_maintenance(c->image, c->node->broker_id);

    if (registration_is_active(c) && image_allows(c->image, FEATURE_LEVEL_1)) {
        map_for_each(&c->partitions.by_key, link)
        {
            struct partition *p = CONTAINER_OF(link, struct partition, link);

            if (is_fenced_but_alive(c, p->replica.role.leader)) {
                request_leadership(p);
            } else if (in_maintenance) {
                give_away(p);
            }
        }
    }
    watch_fenced(c, FENCED_LOOK_US);
}

void leadership_image_changed(struct core *c, const struct image *old)
{
    /* Long enough for a broker that is starting up to be unfenced. */
    uint64_t delay_us = FENCED_LOOK_US;

    if (c->peers == NULL || old == NULL) {
        return;
    }
    for (int32_t i = 0; i < image_broker_count(old); i++) {
        const struct image_broker *before = image_broker_at(old, i);

        delay_us = !before->fenced && is_fenced_but_alive(c, before->id) ? 0 : delay_us;
        if (image_in_maintenance(old, before->id) && !image_in_maintenance(c->image, before->id)) {
            give_back(c, before->id);
        }
    }
    watch_fenced(c, delay_us);
}

void leadership_peer_changed(struct core *on, int32_t node, bool alive)
{
    if (alive && on->image != NULL && is_fenced(on->image, node)) {
        watch_fenced(on, FENCED_LOOK_US);
    }
}

void leadership_requested(struct core *on, const struct peer_message *m)
{
    struct partition *p = partition_find(on, &m->group, m->partition);
    struct wire_reader r = wire_reader_of(m->head);
    int64_t version = (int64_t)wire_u64(&r);
    uint64_t id = wire_u64(&r);

    if (p != NULL && p->replica.role.serving && r.err == OK && id != 0 &&
        replica_node(id) == m->node && version >= image_version(on->image)) {
        give_to(p, id, true);
    }
}

/* ---- lifecycle ---- */

enum err leadership_open(struct core *c)
{
    if (c->node->options.clustered && config_bool(c->config, CONFIG_AUTO_LEADER_REBALANCE_ENABLE)) {
        c->partitions.leadership_timer.fire = balance;
        core_timer(c, &c->partitions.leadership_timer, interval_us(c));
    }
    return OK;
}

void leadership_free(struct core *c)
{
    timer_wheel_cancel(&c->timers, &c->partitions.leadership_timer);
    timer_wheel_cancel(&c->timers, &c->partitions.named_leadership_timer);
    timer_wheel_cancel(&c->timers, &c->partitions.fenced_leadership_timer);
}
