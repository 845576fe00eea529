/* broker/controller/placement.c: greedy placement, one replica at a time.
 *
 * WHY      Round robin stays balanced only while nothing is deleted, added or reassigned. This file chooses brokers by their current
 *          load, which stays balanced in those cases too. It costs O(brokers * replicas) per partition.
 * OWNER    Core 0, inside a metadata decide() callback. Memory comes from the arena.
 */
#include "broker/controller/placement.h"

#include "broker/image/broker_loads.h"
#include "broker/image/cordon.h"

struct candidate {
    int32_t broker, rack;
    bool live;
    bool taken; /* already has a replica of the current partition */
    int32_t here,
        here_first; /* the broker's replicas of this topic, and how many of them are preferred leaders */
    int32_t everywhere, everywhere_first;
};

struct placement {
    struct candidate *at; /* sorted by broker id */
    int32_t count, live_count;
    int32_t *in_rack; /* per rack: replicas of the current partition */
    int32_t rack_count;
    int32_t
        spare; /* replicas of the current partition that may still go to brokers that are down */
};

/* Returns the index of the rack. All brokers without broker.rack count as one rack. */
static int32_t rack_of(struct placement *p, const struct image *image, struct bytes rack)
{
    for (int32_t i = 0; i < p->count; i++) {
        if (bytes_equal(image_broker_find(image, p->at[i].broker)->rack, rack)) {
            return p->at[i].rack;
        }
    }
    return p->rack_count++;
}

static struct candidate *candidate_of(struct placement *p, int32_t broker)
{
    for (int32_t i = 0; i < p->count; i++) {
        if (p->at[i].broker == broker) {
            return &p->at[i];
        }
    }
    return NULL;
}

static void count_topic(struct placement *p, const struct image_topic *topic)
{
    for (int32_t i = 0; i < topic->partition_count; i++) {
        for (int32_t j = 0; j < topic->partitions[i].replica_count; j++) {
            struct candidate *c = candidate_of(p, topic->partitions[i].replicas[j]);
            if (c != NULL) {
                c->here++;
                c->here_first += j == 0;
            }
        }
    }
}

struct placement *placement_new(const struct image *image, const struct image_topic *topic,
                                struct arena *arena)
{
    struct placement *p = ARENA_NEW(arena, struct placement);
    int32_t count = image_broker_count(image);
    struct candidate *at = ARENA_ARRAY(arena, struct candidate, count);
    int32_t *in_rack = ARENA_ARRAY(arena, int32_t, count);

    if (p == NULL || at == NULL || in_rack == NULL) {
        return NULL;
    }
    *p = (struct placement){.at = at, .in_rack = in_rack};
    for (int32_t i = 0; i < count; i++) {
        const struct image_broker *b = image_broker_at(image, i);
        struct broker_load load = broker_load_of(image_broker_loads(image), b->id);
        if (b->only_controls || cordon_is_set(image, b->id)) {
            continue;
        }
        int32_t rack = rack_of(p, image, b->rack);
        at[p->count++] = (struct candidate){.broker = b->id,
                                            .rack = rack,
                                            .live = image_broker_is_live(b),
                                            .everywhere = load.replicas,
                                            .everywhere_first = load.first};
        p->live_count += image_broker_is_live(b);
    }
    if (topic != NULL) {
        count_topic(p, topic);
    }
    return p;
}

int32_t placement_count(const struct placement *p)
{
    return p->count;
}

int32_t placement_live_count(const struct placement *p)
{
    return p->live_count;
}

/* Is `a` a better choice than `b` for the next replica? */
static bool is_better(const struct placement *p, const struct candidate *a,
                      const struct candidate *b)
{
    bool same_spread = p->in_rack[a->rack] == p->in_rack[b->rack];

    if (a->live != b->live && (same_spread || p->spare <= 0)) {
        return a->live;
    }
    if (!same_spread) {
        return p->in_rack[a->rack] < p->in_rack[b->rack];
    }
    if (a->here != b->here) {
        return a->here < b->here;
    }
    return a->everywhere < b->everywhere;
}

static struct candidate *take_best(struct placement *p)
{
    struct candidate *best = NULL;

    for (int32_t i = 0; i < p->count; i++) {
        struct candidate *c = &p->at[i];
        if (!c->taken && (best == NULL || is_better(p, c, best))) {
            best = c;
        }
    }
    ASSERT(best != NULL);
    best->taken = true;
    best->here++;
    best->everywhere++;
    p->in_rack[best->rack]++;
    p->spare -= !best->live;
    return best;
}

static void begin_partition(struct placement *p, int32_t spare)
{
    memset(p->in_rack, 0, (size_t)p->rack_count * sizeof(*p->in_rack));
    for (int32_t i = 0; i < p->count; i++) {
        p->at[i].taken = false;
    }
    p->spare = spare;
}

static bool leadership_better(const struct candidate *a, const struct candidate *b)
{
    if (a->live != b->live) {
        return a->live;
    }
    return a->here_first != b->here_first ? a->here_first < b->here_first
                                          : a->everywhere_first < b->everywhere_first;
}

/* The first follower takes over when the leader fails, so rotate the followers to spread that role. */
static void rotate(int32_t *followers, int32_t count, int32_t steps)
{
    for (int32_t left = count < 2 ? 0 : steps % count; left > 0; left--) {
        int32_t first = followers[0];

        memmove(&followers[0], &followers[1], (size_t)(count - 1) * sizeof(*followers));
        followers[count - 1] = first;
    }
}

void placement_next(struct placement *p, int32_t count, int32_t *brokers)
{
    struct candidate *leader = NULL;
    int32_t leader_at = 0, live = 0;

    ASSERT(count <= p->count && p->live_count > 0);
    begin_partition(p, (count - 1) / 2);
    for (int32_t i = 0; i < count; i++) {
        struct candidate *c = take_best(p);
        int32_t at =
            c->live ? live++ : count - 1 - (i - live); /* brokers that are down come last */

        brokers[at] = c->broker;
        if (leader == NULL || leadership_better(c, leader)) {
            leader = c;
            leader_at = at;
        }
    }
    if (leader != NULL) {
        memmove(&brokers[1], &brokers[0], (size_t)leader_at * sizeof(*brokers));
        brokers[0] = leader->broker;
        rotate(&brokers[1], live - 1, leader->everywhere_first);
        leader->here_first++;
        leader->everywhere_first++;
    }
}

int32_t placement_extend(struct placement *p, int32_t *brokers, int32_t count, int32_t wanted)
{
    int32_t unused = p->live_count;

    begin_partition(p, 0);
    for (int32_t i = 0; i < count; i++) {
        struct candidate *c = candidate_of(p, brokers[i]);

        if (c != NULL) {
            c->taken = true;
            p->in_rack[c->rack]++;
            unused -= c->live;
        }
    }
    for (; count < wanted && unused > 0; unused--) {
        brokers[count++] = take_best(p)->broker;
    }
    return count;
}
