/* broker/metadata/core_choice.c: spreads a topic's replicas over the cores.
 *
 * SUGGESTION  All partitions of the topic, on whichever nodes, are dealt to the cores in rounds. Within a round a partition avoids the
 *             cores that its preferred leader has already been dealt, because leaders do more work than followers. Nodes with equally
 *             many cores compute the same suggestions, and replicas on equal cores exchange messages without crossing cores.
 * CHOICE      A replica takes the suggested core unless that core has its share of the topic's replicas on this node. Preferred leaders
 *             choose first. The remaining replicas go to the cores that have the fewest.
 */
#include "broker/metadata/core_choice.h"

#include "broker/replica/replica_id.h"

/* The state of dealing a topic's partitions to the cores. Each mask has one bit per core. */
struct deal {
    int cores, next;
    uint64_t all, left; /* `left`: the cores that this round has not used */
    int leader_count;
    struct {
        int32_t node;
        uint64_t left; /* the cores that this leader has not been dealt since it last had all */
    } leaders[NODE_COUNT_MAX];
};

static uint64_t *left_for_leader(struct deal *d, int32_t node)
{
    int i = 0;

    while (i < d->leader_count && i < NODE_COUNT_MAX - 1 && d->leaders[i].node != node) {
        i++;
    }
    d->leader_count = MAX(d->leader_count, i + 1);
    d->leaders[i].node = node;
    return &d->leaders[i].left;
}

/* Returns the suggested core. Call for each partition of the topic, in order. */
static int deal_next(struct deal *d, const struct image_partition *p)
{
    uint64_t *for_leader = left_for_leader(d, p->replica_count > 0 ? p->replicas[0] : -1);

    d->left = d->left == 0 ? d->all : d->left;
    *for_leader = *for_leader == 0 ? d->all : *for_leader;
    uint64_t best = (d->left & *for_leader) != 0 ? d->left & *for_leader : d->left;
    uint64_t from_next = best & (UINT64_MAX << d->next);
    int core = __builtin_ctzll(from_next != 0 ? from_next : best);

    d->left &= ~(UINT64_C(1) << core);
    *for_leader &= ~(UINT64_C(1) << core);
    d->next = (core + 1) % d->cores;
    return core;
}

enum pass { PASS_LEADERS, PASS_FOLLOWERS, PASS_REMAINING, PASS_COUNT };

struct choice {
    const struct node *node;
    const struct image_topic *topic;
    struct topic_cores *entry;
    int32_t share;                  /* replicas per core, rounded down but at least 1 */
    int32_t missing;                /* replicas that have no core yet */
    int32_t counts[CORE_COUNT_MAX]; /* the topic's replicas on each core */
};

static bool is_here(const struct node *n, const struct image_partition *p)
{
    for (int32_t i = 0; i < p->replica_count; i++) {
        if (p->replicas[i] == n->broker_id) {
            return true;
        }
    }
    return false;
}

static int emptiest_core(const struct choice *c, int suggested)
{
    int cores = node_core_count(c->node), best = suggested;

    for (int i = 1; i < cores; i++) {
        int core = (suggested + i) % cores;

        best = c->counts[core] < c->counts[best] ? core : best;
    }
    return best;
}

static void choose(struct choice *c, enum pass pass)
{
    static_assert(CORE_COUNT_MAX == 64, "one bit per core");
    const struct node *n = c->node;
    struct deal d = {.cores = node_core_count(n),
                     .next = partition_default_core(n, &c->topic->id, 0),
                     .all = UINT64_MAX >> (CORE_COUNT_MAX - node_core_count(n))};

    for (int32_t i = 0; i < c->topic->partition_count && c->missing > 0; i++) {
        const struct image_partition *p = &c->topic->partitions[i];
        int core = deal_next(&d, p);

        if (c->entry->cores[i] != PARTITION_NO_CORE || !is_here(n, p)) {
            continue;
        }
        if (pass == PASS_REMAINING) {
            core = emptiest_core(c, core);
        } else if (c->counts[core] >= c->share ||
                   (pass == PASS_LEADERS && p->replicas[0] != n->broker_id)) {
            continue;
        }
        c->entry->cores[i] = (uint8_t)core;
        c->counts[core]++;
        c->missing--;
    }
}

static void topic_changed(void *context, const struct image_topic *old,
                          const struct image_topic *now)
{
    struct node *n = context;
    struct choice c = {.node = n, .topic = now};
    int32_t here = 0;

    if (uuid_is_zero(now == NULL ? old->id : now->id)) {
        return;
    }
    if (now == NULL) {
        partition_cores_delete(&n->partition_cores, old->id);
        return;
    }
    c.entry = partition_cores_edit(&n->partition_cores, now->id, now->partition_count);
    for (int32_t i = 0; c.entry != NULL && i < now->partition_count; i++) {
        if (!is_here(n, &now->partitions[i])) {
            continue;
        }
        here++;
        if (c.entry->cores[i] == PARTITION_NO_CORE) {
            c.missing++;
        } else {
            c.counts[c.entry->cores[i]]++;
        }
    }
    c.share = MAX(here / node_core_count(n), 1);
    for (enum pass pass = 0; pass < PASS_COUNT && c.missing > 0; pass++) {
        choose(&c, pass);
    }
    ASSERT(c.missing == 0);
}

void core_choice_follow(struct node *n, const struct image *old, const struct image *now)
{
    if (node_core_count(n) > 1) {
        partition_cores_reclaim(&n->partition_cores);
        image_topics_changed(old, now, topic_changed, n);
    }
}
