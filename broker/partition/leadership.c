/* broker/partition/leadership.c: leads go to other replicas on purpose.
 *
 * IN SYNC  The preferred replica gets the lead only when it has kept up: else clients would wait for it.
 * NAMED    The metadata may name a leader while it still catches up, or while no replica serves. So every replica keeps the
 *          name for LEADS_NAMED_MS, and the one that serves tries again until the named one leads.
 * OWNER    The core of the partitions.
 */
#include "broker/partition/leadership.h"

#include "broker/config/config.h"
#include "broker/core/node.h"
#include "broker/peers/peers.h"

enum { LAG_MS = 1000, TRY_MS = 100 };

/* ---- the end of the node ---- */

bool leadership_transferred(struct core *c)
{
    bool all = true;

    map_for_each(&c->partitions, link)
    {
        struct partition *p = CONTAINER_OF(link, struct partition, link);

        all = replica_retire(&p->replica) && all;
    }
    return all;
}

/* ---- the preferred replica ---- */

static bool keeps_up(const struct partition *p, uint64_t id)
{
    struct replica_sync sync;

    replica_sync(&p->replica, LAG_MS, &sync);
    for (int i = 0; i < sync.behind_count; i++) {
        if (sync.behind[i] == id) {
            return false;
        }
    }
    return peers_is_alive(p->core, replica_node(id));
}

static void give_to(struct partition *p, uint64_t id)
{
    if (replica_node(id) != p->core->node->broker_id && keeps_up(p, id)) {
        replica_transfer_leadership(&p->replica, id);
    }
}

static void prefer(struct partition *p)
{
    const struct image_topic *topic = image_topic_by_id(p->core->followed, p->key.topic_id);

    if (p->replica.group != NULL && p->replica.role.serving && !p->reassigning && topic != NULL &&
        p->key.partition < topic->partition_count) {
        give_to(p, image_replica_id(&topic->partitions[p->key.partition], 0));
    }
}

static uint64_t interval_us(const struct core *c)
{
    return (uint64_t)config_i64(c->config, CONFIG_LEADER_IMBALANCE_CHECK_INTERVAL_SECONDS) *
           US_PER_S;
}

static void balance(struct timer *t)
{
    struct core *c = CONTAINER_OF(t, struct core, leadership_timer);

    map_for_each(&c->partitions, link)
    {
        prefer(CONTAINER_OF(link, struct partition, link));
    }
    core_timer(c, t, interval_us(c));
}

/* ---- the leader that the metadata name ---- */

static void try_named(struct partition *p, const struct image_partition *now)
{
    p->lead_tries = p->replica.role.leader == now->leader ? 0 : p->lead_tries - 1;
    for (int32_t i = 0; p->replica.role.serving && i < now->replica_count; i++) {
        if (now->replicas[i] == now->leader) {
            give_to(p, image_replica_id(now, i));
        }
    }
}

static void try_all_named(struct timer *t)
{
    struct core *c = CONTAINER_OF(t, struct core, named_leadership_timer);
    bool again = false;

    map_for_each(&c->partitions, link)
    {
        struct partition *p = CONTAINER_OF(link, struct partition, link);
        const struct image_topic *topic =
            p->lead_tries == 0 ? NULL : image_topic_by_id(c->followed, p->key.topic_id);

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
    if (!is_news || p->replica.group == NULL) {
        return;
    }
    p->lead_tries = LEADS_NAMED_MS / TRY_MS;
    try_named(p, now);
    if (p->lead_tries > 0 && !timer_pending(&c->named_leadership_timer)) {
        c->named_leadership_timer.fire = try_all_named;
        core_timer(c, &c->named_leadership_timer, (uint64_t)TRY_MS * US_PER_MS);
    }
}

/* ---- life ---- */

enum err leadership_open(struct core *c)
{
    if (c->node->options.clustered && config_bool(c->config, CONFIG_AUTO_LEADER_REBALANCE_ENABLE)) {
        c->leadership_timer.fire = balance;
        core_timer(c, &c->leadership_timer, interval_us(c));
    }
    return OK;
}

void leadership_free(struct core *c)
{
    timer_wheel_cancel(&c->timers, &c->leadership_timer);
    timer_wheel_cancel(&c->timers, &c->named_leadership_timer);
}
