/* broker/partition/throttle.c: token buckets on core 0. Every core needs a grant from them before it reads for a new replica.
 *
 * CHARGING A read is charged when it is granted, and corrected when its real size is known. No read is granted while a bucket
 *          is in debt, so the rate holds for any number of partitions, with a burst of one read.
 * SETTINGS Rates are looked up at every refill, so a change takes effect at once.
 * OWNER    Core 0. A request belongs to the throttle until it is released.
 */
#include "broker/partition/throttle.h"

#include "base/mem.h"
#include "broker/config/config.h"
#include "broker/core/node.h"
#include "broker/image/balancer_intents.h"
#include "broker/image/config_view.h"
#include "broker/image/leaders.h"
#include "broker/replica/replica_id.h"

#include <stdio.h>

enum {
    LOOK_US = 10 * 1000,
    RECOUNT_US = 1000 * 1000,
    FOLLOWERS_MAX = 128,
    ID_BYTES = 16,
};

/* A token bucket. It accumulates at most LOOK_US worth of its rate. */
struct bucket {
    int64_t rate; /* bytes per second; INT64_MAX means unlimited */
    double left;  /* bytes; negative means debt */
    uint64_t refilled_us;
};

struct follower {
    int32_t node;
    struct bucket named,
        filling;      /* this broker's shares of Kafka's follower rate and of the default rate */
    int leader_count; /* number of brokers that copy data to this follower and share its rate */
    uint64_t counted_us;
};

struct throttle_state {
    struct core *zero;
    struct list waiting; /* of struct replica_throttle, in arrival order */
    struct timer timer;
    struct bucket filling, leading;
    struct follower followers[FOLLOWERS_MAX];
    int follower_count;
};

/* ---- settings ---- */

/* True if the list names this replica. The list has partition:broker pairs such as "0:1,0:2,1:2", or is "*" for all. */
static bool is_named(struct bytes list, int32_t partition, int32_t broker)
{
    for (struct bytes word; bytes_take_item(&list, ',', &word);) {
        int64_t p, b;

        if (bytes_equal(word, BYTES("*")) ||
            (bytes_to_i64(bytes_take_until(&word, ':'), &p) == OK && bytes_to_i64(word, &b) == OK &&
             p == partition && b == broker)) {
            return true;
        }
    }
    return false;
}

static struct bytes replicas_of(const struct image_topic *topic, enum topic_config_key key)
{
    return own_config((struct own_configs){topic->configs, topic->config_count},
                      bytes_of(topic_config_info(key)->name));
}

/* Returns a broker's dynamic throttle rate in bytes per second, or INT64_MAX if it has none. */
static int64_t rate_of(const struct core *zero, int32_t broker, enum config_key key)
{
    char id[ID_BYTES];
    int64_t rate;

    (void)snprintf(id, sizeof(id), "%d", broker);
    const struct image_resource *r =
        image_resource_find(zero->image, RESOURCE_BROKER, bytes_of(id));
    struct bytes text = r == NULL ? BYTES_NULL
                                  : own_config((struct own_configs){r->configs, r->config_count},
                                               bytes_of(config_info(key)->name));
    return text.at != NULL && bytes_to_i64(text, &rate) == OK ? rate : INT64_MAX;
}

static int64_t fill_rate(const struct core *zero)
{
    struct config_view view = config_view_of(zero->config, zero->image);
    int64_t of_command = image_intent_throttle(zero->image);
    int64_t rate = of_command > 0 ? of_command : config_view_i64(&view, CONFIG_WEIR_FILL_RATE);

    return rate == 0 ? INT64_MAX : rate;
}

static bool is_named_by_throttle(const struct replica_throttle *r)
{
    return r->by_leader || r->by_follower;
}

/* ---- buckets ---- */

static void refill(struct bucket *b, int64_t rate, uint64_t now_us)
{
    double per_us = (double)rate / (double)US_PER_S;

    b->left = rate == INT64_MAX ? 0
                                : MIN(b->left + per_us * (double)(now_us - b->refilled_us),
                                      per_us * (double)LOOK_US);
    b->rate = rate;
    b->refilled_us = now_us;
}

static bool is_open(const struct bucket *b)
{
    return b->rate == INT64_MAX || (b->rate > 0 && b->left >= 0);
}

static bool joins(const struct image_partition *p, int32_t node)
{
    for (int32_t i = 0; p->memberships != NULL && i < p->replica_count; i++) {
        if (p->replicas[i] == node && image_replica_joins(p, i)) {
            return true;
        }
    }
    return false;
}

/* Counts the brokers that lead a partition which is being copied to `node`, including this one. */
static int count_leaders(const struct core *zero, int32_t node)
{
    int32_t seen[FOLLOWERS_MAX] = {zero->node->broker_id};
    int count = 1;

    for (int32_t t = 0; t < image_topic_count(zero->image); t++) {
        const struct image_topic *topic = image_topic_at(zero->image, t);

        for (int32_t i = 0; i < topic->partition_count && count < FOLLOWERS_MAX; i++) {
            int32_t leader = joins(&topic->partitions[i], node) ? leader_of(topic, i).broker : -1;
            int at = 0;

            while (at < count && seen[at] != leader) {
                at++;
            }
            if (at == count && leader >= 0 && leader != node) {
                seen[count++] = leader;
            }
        }
    }
    return count;
}

static struct follower *find_follower(struct throttle_state *s, int32_t node)
{
    for (int i = 0; i < s->follower_count; i++) {
        if (s->followers[i].node == node) {
            return &s->followers[i];
        }
    }
    if (s->follower_count ==
        FOLLOWERS_MAX) { /* start over: most entries are nodes that were replaced */
        s->follower_count = 0;
    }
    s->followers[s->follower_count] = (struct follower){.node = node};
    return &s->followers[s->follower_count++];
}

static int64_t share_of(const struct follower *f, int64_t rate)
{
    return rate == INT64_MAX || rate <= 0 ? rate : MAX(rate / f->leader_count, 1);
}

static struct follower *refilled_follower(struct throttle_state *s, int32_t node)
{
    struct follower *f = find_follower(s, node);
    uint64_t now_us = s->zero->now_us;

    if (f->leader_count > 0 && f->named.refilled_us == now_us) {
        return f;
    }
    if (f->leader_count == 0 || now_us - f->counted_us >= RECOUNT_US) {
        f->leader_count = count_leaders(s->zero, node);
        f->counted_us = now_us;
    }
    int64_t rate = rate_of(s->zero, node, CONFIG_FOLLOWER_REPLICATION_THROTTLED_RATE);

    refill(&f->named, share_of(f, rate), now_us);
    refill(&f->filling, share_of(f, fill_rate(s->zero)), now_us);
    return f;
}

/* Fills `out` with the buckets that a read is charged to, and returns their number. */
static int buckets_of(struct throttle_state *s, const struct replica_throttle *r,
                      struct bucket *out[2])
{
    int count = 0;

    if (r->by_leader) {
        out[count++] = &s->leading;
    }
    if (r->by_follower) {
        out[count++] = &refilled_follower(s, r->node)->named;
    }
    if (!is_named_by_throttle(r)) {
        out[count++] = &s->filling;
        out[count++] = &refilled_follower(s, r->node)->filling;
    }
    return count;
}

static void charge(struct throttle_state *s, const struct replica_throttle *r)
{
    struct bucket *buckets[2];

    for (int i = buckets_of(s, r, buckets) - 1; i >= 0; i--) {
        buckets[i]->left -= (double)r->bytes;
    }
}

/* Grants a read at most one second's worth of the rate, so that low rates give an even flow. Returns false if the read has to wait. */
static bool grant(struct throttle_state *s, struct replica_throttle *r)
{
    struct bucket *buckets[2];
    int64_t bytes = r->bytes;

    ASSERT(!r->is_settlement && r->bytes > 0);
    for (int i = buckets_of(s, r, buckets) - 1; i >= 0; i--) {
        if (!is_open(buckets[i])) {
            return false;
        }
        bytes = MIN(bytes, buckets[i]->rate);
    }
    r->bytes = bytes;
    charge(s, r);
    return true;
}

/* ---- requests ---- */

static void released(struct core *on, struct message *m)
{
    struct replica_throttle *r = CONTAINER_OF(m, struct replica_throttle, message);

    ASSERT_ON_CORE(on);
    r->go(r);
}

static void release(struct core *zero, struct replica_throttle *r)
{
    r->message.run = released;
    mailbox_send(zero, r->core, &r->message);
}

static void look(struct timer *t)
{
    struct throttle_state *s = CONTAINER_OF(t, struct throttle_state, timer);
    struct core *zero = s->zero;

    refill(&s->filling, fill_rate(zero), zero->now_us);
    refill(&s->leading,
           rate_of(zero, zero->node->broker_id, CONFIG_LEADER_REPLICATION_THROTTLED_RATE),
           zero->now_us);
    list_for_each (&s->waiting, link) {
        struct replica_throttle *r = CONTAINER_OF(link, struct replica_throttle, link);

        if (grant(s, r)) {
            list_remove(&s->waiting, link);
            release(zero, r);
        }
    }
    if (!list_empty(&s->waiting)) {
        core_timer(zero, t, LOOK_US);
    }
}

static struct throttle_state *state_of(struct core *zero)
{
    if (zero->partitions.throttle_state == NULL &&
        (zero->partitions.throttle_state = mem_zalloc(1, sizeof(struct throttle_state)))) {
        zero->partitions.throttle_state->zero = zero;
        zero->partitions.throttle_state->timer.fire = look;
    }
    return zero->partitions.throttle_state;
}

static void arrives(struct core *zero, struct message *m)
{
    struct replica_throttle *r = CONTAINER_OF(m, struct replica_throttle, message);
    struct throttle_state *s = state_of(zero);

    if (s == NULL) { /* out of memory: let the read proceed unthrottled */
        release(zero, r);
        return;
    }
    if (r->is_settlement) {
        charge(s, r);
        release(zero, r);
    } else {
        list_add_last(&s->waiting, &r->link);
    }
    timer_wheel_cancel(&zero->timers, &s->timer);
    core_timer(zero, &s->timer, 0);
}

/* ---- the partition's side ---- */

void throttle_follow(struct partition *p, const struct image_topic *topic)
{
    replica_throttle_set(
        &p->replica,
        replicas_of(topic, TOPIC_CONFIG_LEADER_REPLICATION_THROTTLED_REPLICAS).len > 0 ||
            replicas_of(topic, TOPIC_CONFIG_FOLLOWER_REPLICATION_THROTTLED_REPLICAS).len > 0);
}

/* Records which of Kafka's throttles list this replica. Returns false if the read is not throttled at all. */
static bool classify(const struct partition *p, struct replica_throttle *r)
{
    const struct image_topic *topic =
        image_topic_by_id(p->core->partitions.followed, p->key.topic_id);

    if (topic == NULL || p->key.partition >= topic->partition_count) {
        return false;
    }
    r->by_leader = is_named(replicas_of(topic, TOPIC_CONFIG_LEADER_REPLICATION_THROTTLED_REPLICAS),
                            p->key.partition, p->core->node->broker_id);
    r->by_follower =
        is_named(replicas_of(topic, TOPIC_CONFIG_FOLLOWER_REPLICATION_THROTTLED_REPLICAS),
                 p->key.partition, r->node);
    return is_named_by_throttle(r) ||
           (r->is_old && joins(&topic->partitions[p->key.partition], r->node));
}

bool throttle_submit(const struct partition *p, struct replica_throttle *r)
{
    if (!r->is_settlement && !classify(p, r)) {
        return false;
    }
    r->core = p->core->index;
    r->message.run = arrives;
    mailbox_send(p->core, 0, &r->message);
    return true;
}

void throttle_free(struct core *zero)
{
    if (zero->partitions.throttle_state !=
        NULL) { /* waiting requests are owned by their replicas */
        timer_wheel_cancel(&zero->timers, &zero->partitions.throttle_state->timer);
        mem_free(zero->partitions.throttle_state);
        zero->partitions.throttle_state = NULL;
    }
}
