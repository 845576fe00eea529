/* broker/placement/layout.c: builds the layout from a snapshot, and keeps its sums correct through each change.
 *
 * A change takes constant time. Opening a topic takes time in proportion to its replicas.
 */
#include "broker/placement/layout.h"

#include "base/sort.h"

#include <stdlib.h>

enum { NEGLIGIBLE_DIVISOR = 64 }; /* a load below this fraction of the mean is not worth a move */

bool rank_improves(struct rank *best, const struct rank *r)
{
    for (int i = 0; i < RANK_KEYS && r->keys[i] <= best->keys[i]; i++) {
        if (r->keys[i] < best->keys[i]) {
            *best = *r;
            return true;
        }
    }
    return false;
}

/* ---- sums ---- */

static void count_role(struct layout *l, const struct layout_partition *p, enum role role, int node,
                       int sign)
{
    gauge_add(&l->roles[role].topic, node, sign);
    gauge_add(&l->roles[role].load, node, sign * p->load[role]);
    gauge_add(&l->roles[role].total, node, sign);
}

/* Adds the partition to the sums that depend on the order of its replicas. A `sign` of -1 subtracts it. */
static void count_order(struct layout *l, const struct layout_partition *p, int sign)
{
    if (p->count > 0) {
        count_role(l, p, ROLE_LEADER, p->nodes[0], sign);
    }
    if (p->count > 1) {
        l->nodes[p->nodes[0]].successors[p->nodes[1]] += sign;
    }
}

static void count_replica(struct layout *l, struct layout_partition *p, int node, int sign)
{
    ASSERT(node_in(p->holders, node) == (sign < 0));
    p->holders ^= node_bit(node);
    count_role(l, p, ROLE_REPLICA, node, sign);
    l->nodes[node].replica_bytes += sign * p->bytes;
    l->nodes[node].used += sign * p->bytes;
    l->nodes[node].peak += node_in(p->stored, node) ? 0 : sign * p->bytes;
}

/* ---- building ---- */

int layout_find(const struct layout *l, int32_t id)
{
    int at = LOWER_BOUND(i, l->in->node_count, l->nodes[i].id < id);

    while (at < l->node_count && l->nodes[at].id != id) {
        at++;
    }
    return at < l->node_count ? at : NO_NODE;
}

static void add_node(struct layout *l, const struct planner_node *in)
{
    int node = l->node_count++;
    uint64_t bit = node_bit(node);
    struct layout_node *n = &l->nodes[node];

    ASSERT(node == 0 || l->nodes[node - 1].id < in->id);
    n->id = in->id;
    n->capacity = in->capacity > 0 && in->free >= 0 ? in->capacity : PLANNER_UNKNOWN;
    for (int other = 0; other < node && n->rack == 0; other++) {
        n->rack = node_in(l->nodes[other].rack, node) ? l->nodes[other].rack : 0;
    }
    for (int other = n->rack == 0 ? node : l->in->node_count; other < l->in->node_count; other++) {
        n->rack |= bytes_equal(l->in->nodes[other].rack, in->rack) ? node_bit(other) : 0;
    }
    l->up |= in->state == PLANNER_NODE_UP ? bit : 0;
    l->lost |= in->state == PLANNER_NODE_LOST ? bit : 0;
    l->leaving |= in->leaving ? bit : 0;
    l->members |= in->cordoned ? 0 : bit & ~l->lost & ~l->leaving;
    l->receivers |= in->joining || !l->in->only_to_joining ? bit & l->members & l->up : 0;
}

/* Adds an unknown id as a lost node. Returns NO_NODE if there is no room for it. */
static int find_or_add(struct layout *l, int32_t id)
{
    int node = layout_find(l, id);

    if (node == NO_NODE && l->node_count < NODE_SET_MAX) {
        node = l->node_count++;
        l->nodes[node] =
            (struct layout_node){.id = id, .rack = node_bit(node), .capacity = PLANNER_UNKNOWN};
        l->lost |= node_bit(node);
    }
    return node;
}

/* Returns false if the partition cannot be represented. The plan then leaves it as it is. */
static bool read_partition(struct layout *l, const struct planner_partition *in,
                           struct layout_partition *p)
{
    const int64_t loads[ROLE_COUNT] = {in->bytes, in->traffic};

    *p = (struct layout_partition){.in = in, .bytes = MAX(in->bytes, 0)};
    if (in->wanted < 1 || MAX(in->wanted, in->replica_count) > PARTITION_REPLICA_COUNT_MAX) {
        return false;
    }
    for (int32_t i = 0; i < in->replica_count; i++) {
        int node = find_or_add(l, in->replicas[i]);

        if (node == NO_NODE || node_in(p->stored, node)) {
            return false;
        }
        p->nodes[p->count++] = (uint8_t)node;
        p->stored |= node_bit(node);
    }
    for (int role = 0; role < ROLE_COUNT; role++) {
        p->load[role] =
            loads[role] > l->roles[role].mean_load / NEGLIGIBLE_DIVISOR ? loads[role] : 0;
    }
    return true;
}

/* Until add_disk(), `used` and `peak` hold only what the running moves will change. */
static void count_partition(struct layout *l, struct layout_partition *p)
{
    uint64_t target = p->stored;

    p->stored = p->in->previous_count > 0 ? 0 : target;
    for (int32_t i = 0; i < p->in->previous_count; i++) {
        int node = find_or_add(l, p->in->previous[i]);

        p->stored |= node == NO_NODE ? 0 : node_bit(node);
    }
    for (uint64_t rest = p->stored; rest != 0;) {
        l->nodes[node_take(&rest)].used -= p->bytes;
    }
    for (int i = 0; i < p->count; i++) {
        count_replica(l, p, p->nodes[i], 1);
    }
    count_order(l, p, 1);
    p->stored |= target;
    l->has_running_moves = l->has_running_moves || p->in->previous_count > 0;
}

static void add_disk(struct layout_node *n, const struct planner_node *in)
{
    int64_t without_copies = MAX(in->capacity - in->free - MIN(in->copied, n->peak), 0);

    n->used += without_copies;
    n->peak += without_copies;
}

/* If every disk is above the limit, as on a developer's machine, no node is a better place than another. Replicas may then use 1 % of
 * the space that other files leave, so that a cluster with little data can still change. A disk that has not been reported yet
 * is not known to be a better place. */
static void set_levels(struct layout *l)
{
    int32_t percent = l->in->disk_limit_percent;
    bool all_full = true;

    for (uint64_t rest = l->up; rest != 0;) {
        const struct layout_node *n = &l->nodes[node_take(&rest)];

        all_full =
            all_full && (n->capacity == PLANNER_UNKNOWN || n->used > n->capacity / 100 * percent);
    }
    for (struct layout_node *n = l->nodes; n < l->nodes + l->node_count; n++) {
        int64_t other = MAX(n->used - n->replica_bytes, 0), limit = n->capacity / 100 * percent;
        int64_t allowance = other + (n->capacity - other) / 100, margin = MAX(limit - other, 0) / 8;
        int64_t least = all_full && !planner_pauses_copies(n->capacity,
                                                           MAX(n->capacity - allowance, 0), percent)
                            ? allowance
                            : 0;

        n->levels[LEVEL_BALANCE] = MAX(limit - margin, least);
        n->levels[LEVEL_SHED] = MAX(limit - margin / 2, least);
        n->levels[LEVEL_LIMIT] = MAX(limit, least);
        n->levels[LEVEL_REPAIR] =
            MAX(n->levels[LEVEL_LIMIT], n->capacity / 100 * PLANNER_REPAIR_LIMIT_PERCENT);
    }
}

static int compare_partitions(const void *left, const void *right)
{
    const struct layout_partition *a = left, *b = right;

    return a->bytes != b->bytes ? COMPARE(b->bytes, a->bytes) : COMPARE(a->in, b->in);
}

static int compare_topics(const void *left, const void *right)
{
    const struct layout_topic *a = left, *b = right;
    int64_t a_bytes = a->count > 0 ? a->partitions[0].bytes : 0;
    int64_t b_bytes = b->count > 0 ? b->partitions[0].bytes : 0;

    return a_bytes != b_bytes ? COMPARE(b_bytes, a_bytes) : COMPARE(a->in, b->in);
}

static bool are_coprime(int32_t a, int32_t b)
{
    while (b != 0) {
        int32_t rest = a % b;

        a = b;
        b = rest;
    }
    return a == 1;
}

static void add_topic(struct layout *l, struct layout_topic *t)
{
    for (int32_t i = 0; i < t->in->partition_count; i++) {
        if (read_partition(l, &t->in->partitions[i], &t->partitions[t->count])) {
            count_partition(l, &t->partitions[t->count++]);
        }
    }
    qsort(t->partitions, (size_t)t->count, sizeof(*t->partitions), compare_partitions);
    /* Steps of the golden ratio cover a range most evenly. A coprime stride visits every partition. */
    t->stride = (int32_t)(t->count * 0.618);
    while (!are_coprime(t->stride, t->count)) {
        t->stride++;
    }
}

/* Sets the mean loads, and returns the number of partitions. */
static int64_t measure(struct layout *l)
{
    int64_t count = 0, bytes = 0, traffic = 0;

    for (int32_t t = 0; t < l->in->topic_count; t++) {
        for (int32_t i = 0; i < l->in->topics[t].partition_count; i++, count++) {
            bytes += MAX(l->in->topics[t].partitions[i].bytes, 0);
            traffic += MAX(l->in->topics[t].partitions[i].traffic, 0);
        }
    }
    l->roles[ROLE_REPLICA].mean_load = bytes / MAX(count, 1);
    l->roles[ROLE_LEADER].mean_load = traffic / MAX(count, 1);
    return count;
}

struct layout *layout_new(const struct planner_input *in, struct arena *arena)
{
    struct layout *l = ARENA_NEW(arena, struct layout);

    ASSERT(in->node_count <= NODE_SET_MAX);
    if (l == NULL) {
        return NULL;
    }
    l->in = in;
    l->topics = ARENA_ARRAY(arena, struct layout_topic, in->topic_count);
    struct layout_partition *partitions = ARENA_ARRAY(arena, struct layout_partition, measure(l));
    if (l->topics == NULL || partitions == NULL) {
        return NULL;
    }
    for (int32_t i = 0; i < in->node_count; i++) {
        add_node(l, &in->nodes[i]);
    }
    for (int32_t t = 0; t < in->topic_count; t++) {
        l->topics[t] = (struct layout_topic){.in = &in->topics[t], .partitions = partitions};
        add_topic(l, &l->topics[t]);
        partitions += l->topics[t].count;
    }
    for (int32_t i = 0; i < in->node_count; i++) {
        add_disk(&l->nodes[i], &in->nodes[i]);
    }
    set_levels(l);
    qsort(l->topics, (size_t)in->topic_count, sizeof(*l->topics), compare_topics);
    return l;
}

/* ---- the open topic ---- */

static void count_open_topic(struct layout *l, int sign)
{
    for (int32_t i = 0; i < l->open->count; i++) {
        const struct layout_partition *p = &l->open->partitions[i];

        for (int j = 0; j < p->count; j++) {
            gauge_add(&l->roles[ROLE_REPLICA].topic, p->nodes[j], sign);
        }
        if (p->count > 0) {
            gauge_add(&l->roles[ROLE_LEADER].topic, p->nodes[0], sign);
        }
    }
}

static bool have_same_shares(const struct layout_topic *a, const struct layout_topic *b)
{
    bool same = a->count == b->count;

    for (int32_t i = 0; same && i < a->count; i++) {
        same = a->partitions[i].in->wanted == b->partitions[i].in->wanted;
    }
    return same;
}

void layout_open(struct layout *l, struct layout_topic *t)
{
    if (l->open == t) {
        return;
    }
    if (l->open != NULL && have_same_shares(l->open, t)) { /* a shortcut for many small topics */
        count_open_topic(l, -1);
        l->open = t;
    } else {
        l->roles[ROLE_REPLICA].topic = l->roles[ROLE_LEADER].topic = (struct gauge){0};
        l->open = t;
        shares_set_topic(l);
    }
    count_open_topic(l, 1);
}

struct layout_partition *layout_sample(const struct layout_topic *t, int64_t i)
{
    return &t->partitions[(t->count / 2 + i * t->stride) % t->count];
}

/* ---- changes ---- */

static int position_of(const struct layout_partition *p, int node)
{
    const uint8_t *at = memchr(p->nodes, node, p->count);

    ASSERT(at != NULL);
    return (int)(at - p->nodes);
}

static void note_change(struct layout *l, struct layout_partition *p, struct cause why)
{
    ASSERT(p >= l->open->partitions && p < l->open->partitions + l->open->count);
    p->cause = p->changed ? p->cause : why;
    p->changed = true;
    l->changes++;
}

void layout_move(struct layout *l, struct layout_partition *p, int from, int to, struct cause why)
{
    count_order(l, p, -1);
    int at = from == NO_NODE ? p->count++ : position_of(p, from);

    ASSERT(at < PARTITION_REPLICA_COUNT_MAX);
    if (from != NO_NODE) {
        count_replica(l, p, from, -1);
    }
    if (to != NO_NODE) {
        p->nodes[at] = (uint8_t)to;
        count_replica(l, p, to, 1);
    } else {
        p->count--;
        memmove(&p->nodes[at], &p->nodes[at + 1], (size_t)(p->count - at));
    }
    ASSERT(p->count > 0);
    /* The reason for a copy says more than that for a new order. */
    p->cause =
        why.reason < p->cause.reason || p->cause.reason >= PLANNER_REASON_LEADERS ? why : p->cause;
    count_order(l, p, 1);
    note_change(l, p, why);
}

void layout_reorder(struct layout *l, struct layout_partition *p, int node, int position,
                    struct cause why)
{
    count_order(l, p, -1);
    p->nodes[position_of(p, node)] = p->nodes[position];
    p->nodes[position] = (uint8_t)node;
    count_order(l, p, 1);
    note_change(l, p, why);
}

/* ---- what is allowed ---- */

int layout_in_rack(const struct layout *l, uint64_t nodes, int node)
{
    return node_count_of(nodes & l->nodes[node].rack);
}

static int64_t room_on(const struct layout_node *n, const struct planner_disk *d, enum level level)
{
    return (int64_t)((double)n->levels[level] / (double)n->capacity * (double)d->capacity) -
           (d->capacity - d->free);
}

/* True if one of the node's disks has room for `bytes`, wherever the other running and planned copies go. */
static bool fits_one_disk(const struct layout *l, int node, int64_t bytes, enum level level)
{
    const struct planner_node *in = &l->in->nodes[node];
    int64_t others = l->nodes[node].peak - (in->capacity - in->free);

    for (int32_t i = 0; i < in->disk_count; i++) {
        const int64_t spare = room_on(&l->nodes[node], &in->disks[i], level) - bytes;

        if (spare > 0 && spare >= others) {
            return true;
        }
        others -= MAX(spare, 0);
    }
    return in->disk_count == 0;
}

int64_t layout_room(const struct layout *l, int node, enum level level)
{
    const int64_t in_all = MAX(l->nodes[node].levels[level] - l->nodes[node].peak, 0);
    int64_t low = l->in->nodes[node].disk_count == 0 ? in_all : 0, high = in_all;

    while (low < high) {
        const int64_t middle = high - (high - low) / 2;

        if (fits_one_disk(l, node, middle, level)) {
            low = middle;
        } else {
            high = middle - 1;
        }
    }
    return low;
}

bool layout_fits(const struct layout *l, const struct layout_partition *p, int node,
                 enum level level)
{
    const struct layout_node *n = &l->nodes[node];

    if (n->capacity == PLANNER_UNKNOWN) {
        return p->stored == 0; /* a new partition */
    }
    return node_in(p->stored, node)
               ? n->used + p->bytes <= n->levels[level]
               : n->peak + p->bytes <= n->levels[level] && fits_one_disk(l, node, p->bytes, level);
}

uint64_t layout_candidates(const struct layout_partition *p, uint64_t nodes)
{
    bool is_full = node_count_of(p->stored | p->holders) >= PARTITION_REPLICA_COUNT_MAX;

    return (is_full ? nodes & p->stored : nodes) & ~p->holders;
}

uint64_t layout_targets(const struct layout *l, const struct layout_partition *p, int from)
{
    uint64_t targets = layout_candidates(p, l->receivers | (p->stored & l->members & l->up));
    uint64_t others = p->holders & ~node_bit(from);
    int neighbours = layout_in_rack(l, others, from);

    for (uint64_t rest = others & ~l->nodes[from].rack; rest != 0;) {
        int n = node_take(&rest);

        if (layout_in_rack(l, others, n) > neighbours) {
            targets &= ~l->nodes[n].rack;
        }
    }
    return targets;
}

bool layout_is_movable(const struct layout *l, const struct layout_partition *p)
{
    return !p->in->pinned && p->in->previous_count == 0 && p->in->leader != PLANNER_NO_NODE &&
           p->in->bytes != PLANNER_UNKNOWN && (p->holders & (l->lost | l->leaving)) == 0;
}

uint64_t layout_sources(const struct layout *l, const struct layout_partition *p, enum role role)
{
    if (!layout_is_movable(l, p) || (p->holders & ~l->up) != 0) {
        return 0;
    }
    bool balances = l->in->scope == PLANNER_BALANCE;

    if (role ==
        ROLE_LEADER) { /* a partition that moves anyway gets the best order in every scope */
        return balances || p->holders != p->stored ? node_bit(p->nodes[0]) & l->members : 0;
    }
    return balances && !p->in->settling ? p->holders & l->members : 0;
}
