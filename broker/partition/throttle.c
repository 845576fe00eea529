/* broker/partition/throttle.c: a desk on core 0 where the cores ask before they read for a new replica.
 *
 * HOW      What was sent is paid for with the next question: the rate's time must have passed then. So no piece is split, and one
 *          that turns out small costs little.
 * SETTINGS Are looked at each time: a change is felt at once.
 * OWNER    Core 0; a question belongs to the desk until it is let go.
 */
#include "broker/partition/throttle.h"

#include "base/mem.h"
#include "broker/config/config.h"
#include "broker/core/node.h"
#include "broker/image/config_view.h"
#include "broker/replica/replica_id.h"

#include <stdio.h>

enum { LOOK_US = 10 * 1000, FOLLOWERS_MAX = 128, ID_BYTES = 16 };

/* Bytes that may be sent, below 0 what is still to be waited for. It saves up no more than the time between two looks brings. */
struct purse {
    int32_t node;
    int64_t left;
    uint64_t at_us;
};

struct throttle_state {
    struct core *zero;
    struct list waiting; /* struct replica_throttle, in order */
    struct timer timer;
    struct purse filling, leading, following[FOLLOWERS_MAX];
    int following_count;
};

/* ---- settings ---- */

/* "0:1,0:2,1:2", partition and broker; or "*" for all. */
static bool is_named(struct bytes list, int32_t partition, int32_t broker)
{
    while (list.len > 0) {
        ptrdiff_t comma = bytes_find(list, ',');
        size_t len = comma < 0 ? list.len : (size_t)comma;
        struct bytes word = bytes_trim(bytes_slice(list, 0, len));
        ptrdiff_t colon = bytes_find(word, ':');
        int64_t p, b;

        if (bytes_equal(word, BYTES("*")) ||
            (colon > 0 && bytes_to_i64(bytes_slice(word, 0, (size_t)colon), &p) == OK &&
             bytes_to_i64(bytes_slice(word, (size_t)colon + 1, word.len), &b) == OK &&
             p == partition && b == broker)) {
            return true;
        }
        list = bytes_slice(list, len + 1, list.len);
    }
    return false;
}

static struct bytes replicas_of(const struct image_topic *topic, enum topic_config_key key)
{
    return own_config((struct own_configs){topic->configs, topic->config_count},
                      bytes_of(topic_config_info(key)->name));
}

/* Bytes a second; INT64_MAX: as fast as it goes. These settings are each broker's own. */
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
    int64_t rate = config_view_i64(&view, CONFIG_WEIR_FILL_RATE);

    return rate == 0 ? INT64_MAX : rate;
}

static bool is_named_by_throttle(const struct replica_throttle *r)
{
    return r->by_leader || r->by_follower;
}

/* ---- the desk ---- */

/* False: its time has not come. */
static bool may_pay(struct purse *p, int64_t rate, uint64_t now_us)
{
    if (rate == INT64_MAX) {
        *p = (struct purse){.node = p->node, .at_us = now_us};
        return true;
    }
    uint64_t passed_us = MIN(now_us - p->at_us, (uint64_t)US_PER_S);
    double per_us = (double)rate / US_PER_S;

    p->left = (int64_t)MIN((double)p->left + per_us * (double)passed_us, per_us * LOOK_US);
    p->at_us = now_us;
    return p->left >= 0 && rate > 0;
}

static struct purse *follower(struct throttle_state *d, int32_t node)
{
    for (int i = 0; i < d->following_count; i++) {
        if (d->following[i].node == node) {
            return &d->following[i];
        }
    }
    if (d->following_count == FOLLOWERS_MAX) { /* nodes that were replaced: they begin anew */
        d->following_count = 0;
    }
    d->following[d->following_count] = (struct purse){.node = node, .at_us = d->zero->now_us};
    return &d->following[d->following_count++];
}

static bool may_go(struct throttle_state *d, const struct replica_throttle *r)
{
    struct core *zero = d->zero;

    if (!is_named_by_throttle(r)) {
        return may_pay(&d->filling, fill_rate(zero), zero->now_us);
    }
    bool leading = !r->by_leader || may_pay(&d->leading,
                                            rate_of(zero, zero->node->broker_id,
                                                    CONFIG_LEADER_REPLICATION_THROTTLED_RATE),
                                            zero->now_us);
    bool following =
        !r->by_follower ||
        may_pay(follower(d, r->node),
                rate_of(zero, r->node, CONFIG_FOLLOWER_REPLICATION_THROTTLED_RATE), zero->now_us);

    return leading && following;
}

static void goes(struct core *on, struct message *m)
{
    struct replica_throttle *r = CONTAINER_OF(m, struct replica_throttle, message);

    ASSERT_ON_CORE(on);
    r->go(r);
}

static void look(struct timer *t)
{
    struct throttle_state *d = CONTAINER_OF(t, struct throttle_state, timer);

    list_for_each (&d->waiting, link) {
        struct replica_throttle *r = CONTAINER_OF(link, struct replica_throttle, link);
        if (may_go(d, r)) {
            list_remove(&d->waiting, link);
            r->message.run = goes;
            mailbox_send(d->zero, r->core, &r->message);
        }
    }
    if (!list_empty(&d->waiting)) {
        core_timer(d->zero, t, LOOK_US);
    }
}

static struct throttle_state *desk_of(struct core *zero)
{
    if (zero->throttle_state == NULL &&
        (zero->throttle_state = mem_zalloc(1, sizeof(struct throttle_state)))) {
        zero->throttle_state->zero = zero;
        zero->throttle_state->timer.fire = look;
    }
    return zero->throttle_state;
}

static void arrives(struct core *zero, struct message *m)
{
    struct replica_throttle *r = CONTAINER_OF(m, struct replica_throttle, message);
    struct throttle_state *d = desk_of(zero);

    if (d == NULL) { /* without memory nothing is slowed down */
        m->run = goes;
        mailbox_send(zero, r->core, m);
        return;
    }
    d->filling.left -= is_named_by_throttle(r) ? 0 : r->sent_bytes;
    d->leading.left -= r->by_leader ? r->sent_bytes : 0;
    if (r->by_follower) {
        follower(d, r->node)->left -= r->sent_bytes;
    }
    list_add_last(&d->waiting, &r->link);
    if (!timer_pending(&d->timer)) {
        core_timer(zero, &d->timer, 0);
    }
}

/* ---- the partition's side ---- */

void throttle_follow(struct partition *p, const struct image_topic *topic)
{
    replica_throttle_set(
        &p->replica,
        replicas_of(topic, TOPIC_CONFIG_LEADER_REPLICATION_THROTTLED_REPLICAS).len > 0 ||
            replicas_of(topic, TOPIC_CONFIG_FOLLOWER_REPLICATION_THROTTLED_REPLICAS).len > 0);
}

bool throttle_asked(const struct partition *p, struct replica_throttle *r)
{
    const struct image_topic *topic = image_topic_by_id(p->core->followed, p->key.topic_id);

    if (topic == NULL) {
        return false;
    }
    r->by_leader = is_named(replicas_of(topic, TOPIC_CONFIG_LEADER_REPLICATION_THROTTLED_REPLICAS),
                            p->key.partition, p->core->node->broker_id);
    r->by_follower =
        is_named(replicas_of(topic, TOPIC_CONFIG_FOLLOWER_REPLICATION_THROTTLED_REPLICAS),
                 p->key.partition, r->node);
    if (!is_named_by_throttle(r) && !r->is_old) {
        return false;
    }
    r->core = p->core->index;
    r->message.run = arrives;
    mailbox_send(p->core, 0, &r->message);
    return true;
}

void throttle_free(struct core *zero)
{
    if (zero->throttle_state != NULL) { /* what waits belongs to replicas */
        timer_wheel_cancel(&zero->timers, &zero->throttle_state->timer);
        mem_free(zero->throttle_state);
        zero->throttle_state = NULL;
    }
}
