/* broker/metrics/metrics_tour.c: one message that goes round all cores twice and comes home with numbers.
 *
 * WHY      Nobody is stopped: each core adds what it has when the message comes by, a piece per turn, so that a page
 *          of hundreds of thousands of numbers delays no request by more than a piece.
 * PIECES   One group coordinator, or VISITS_PER_TURN partitions of the image. Coordinators come and go between turns:
 *          the next one is the one with the next higher number.
 * MEMORY   One arena. The numbers of partitions come first, then groups as long as there is room.
 * OWNER    The core it visits.
 * FAILURE  Without memory the arena is exhausted: the tour goes on to its end, quickly.
 * LIMITS   METRICS_TOUR_BYTES_MAX; VISITS_PER_TURN.
 */
#include "broker/metrics/metrics_tour.h"

#include "broker/coordinators/group_machine.h"
#include "broker/coordinators/transactions/transaction_machine.h"
#include "broker/core/node.h"
#include "broker/image/leaders.h"
#include "broker/metrics/metrics_family.h"
#include "broker/partition/in_sync.h"
#include "broker/partition/remote_log.h"
#include "broker/partition/traffic.h"
#include "broker/peers/peers.h"

enum {
    VISITS_PER_TURN = 4096,
    SERIES_OF_GROUP = 2,
    SERIES_OF_STREAMS = 4,
    SERIES_OF_POSITION = 2,
    SERIES_OF_PARTITION = 2,
    SERIES_OF_TOPIC = 5,
    LAG_VISITS = 2,
    LAG_READ_VISITS = 256,
    LATE_TRANSACTION_MS = 5 * 60 * 1000,
    ARENA_FACTOR = 2, /* blocks of an arena are not filled to their end */
};

/* ---- groups ---- */

static void take_group(void *context, const struct group_numbers *n)
{
    struct metrics_tour *t = context;
    struct metrics_group *g;

    t->group = NULL;
    t->current = NULL;
    if (!metrics_tour_has_room(t, sizeof(*g) + n->id.len + METRICS_ALIGN_BYTES,
                               SERIES_OF_GROUP + (n->streams.is_known ? SERIES_OF_STREAMS : 0))) {
        return;
    }
    g = ARENA_NEW(&t->arena, struct metrics_group);
    if (g == NULL) {
        return;
    }
    g->id = arena_copy(&t->arena, n->id);
    g->member_count = n->member_count;
    g->generation = n->generation;
    g->streams = n->streams;
    g->next = t->groups;
    t->groups = t->group = g;
}

static int32_t image_topic_index(const struct image *image, struct bytes name)
{
    int32_t at = image_topic_lower_bound(image, name);

    return at < image_topic_count(image) && bytes_equal(image_topic_at(image, at)->name, name) ? at
                                                                                               : -1;
}

static struct metrics_topic *topic_add(struct metrics_tour *t, const struct group_position *p)
{
    size_t bytes = p->of * sizeof(struct metrics_position);

    if (t->group == NULL ||
        !metrics_tour_has_room(
            t, sizeof(struct metrics_topic) + p->topic.len + bytes + 2 * METRICS_ALIGN_BYTES, 0)) {
        return NULL;
    }
    struct metrics_topic *topic = ARENA_NEW(&t->arena, struct metrics_topic);
    struct metrics_position *at = ARENA_ARRAY(&t->arena, struct metrics_position, p->of);
    if (topic == NULL || at == NULL) {
        return NULL;
    }
    topic->name = arena_copy(&t->arena, p->topic);
    topic->image_at = image_topic_index(t->image, p->topic);
    topic->lag_ms = LAG_TIME_UNKNOWN;
    topic->at = at;
    topic->next = t->group->topics;
    t->group->topics = topic;
    return topic;
}

static bool is_of_other(const struct metrics_tour *t, const struct group_position *p)
{
    if (t->current->image_at < 0 || uuid_is_zero(p->topic_id)) {
        return false;
    }
    return !uuid_equal(p->topic_id, image_topic_at(t->image, t->current->image_at)->id);
}

static void take_position(void *context, const struct group_position *p)
{
    struct metrics_tour *t = context;

    if (p->at == 0) {
        t->current = topic_add(t, p);
    }
    if (t->current == NULL) {
        t->left_out += SERIES_OF_POSITION;
        return;
    }
    ASSERT(t->current->count == p->at && p->at < p->of);
    t->current->at[t->current->count++] = (struct metrics_position){
        .offset = p->offset, .partition = p->partition, .of_other = is_of_other(t, p)};
}

/* The one with the next higher number. */
static const struct machine *next_coordinator(const struct core *on, int32_t after)
{
    const struct machine *best = NULL;

    for (const struct machine *m = machine_next(on, &group_machine, NULL); m != NULL;
         m = machine_next(on, &group_machine, m)) {
        int32_t at = machine_partition(m);
        if (at > after && (best == NULL || at < machine_partition(best))) {
            best = m;
        }
    }
    return best;
}

/* One coordinator; false: there is none left on this core. */
static bool gather_groups(struct core *on, struct metrics_tour *t)
{
    const struct machine *m = next_coordinator(on, t->coordinator);

    if (m == NULL || t->image == NULL) {
        return false;
    }
    t->coordinator = machine_partition(m);
    t->current = NULL;
    if (group_machine_groups(m) != NULL) {
        const struct groups_visitor v = {
            .group = take_group, .position = take_position, .context = t};
        groups_measure(group_machine_groups(m), &v);
    }
    t->loading += !machine_is_active(m) && !machine_is_elsewhere(m);
    return true;
}

/* ---- transactions ---- */

static void find_oldest_transaction(const struct core *on, struct metrics_tour *t)
{
    for (const struct machine *m = machine_next(on, &transaction_machine, NULL); m != NULL;
         m = machine_next(on, &transaction_machine, m)) {
        if (transaction_machine_txns(m) != NULL) {
            t->oldest_transaction_ms =
                MIN(t->oldest_transaction_ms, txns_oldest_open_ms(transaction_machine_txns(m)));
        }
        t->transactions_loading += !machine_is_active(m) && !machine_is_elsewhere(m);
    }
}

/* ---- partitions ---- */

int32_t metrics_leader(const struct metrics_tour *t, const struct image_topic *topic,
                       int32_t partition)
{
    const struct core *zero = t->zero;
    const struct image_broker *b = image_broker_find(t->image, leader_of(topic, partition).broker);
    const bool is_up =
        b != NULL && !b->fenced &&
        (b->id == zero->node->broker_id || zero->peers == NULL || peers_is_alive(zero, b->id));

    return is_up ? b->id : -1;
}

static bool is_moving(const struct image_partition *p)
{
    for (int32_t i = 0; i < p->replica_count; i++) {
        if (image_replica_joins(p, i) || image_replica_leaves(p, i)) {
            return true;
        }
    }
    return false;
}

/* Kafka counts a transaction as late so long after the longest time-out that a producer may have. */
static bool has_late_transaction(const struct partition *p)
{
    int64_t since_ms = producers_open_since_ms(plog_producers(p->log));
    int64_t allowed_ms =
        config_i64(p->core->config, CONFIG_TRANSACTION_MAX_TIMEOUT_MS) + LATE_TRANSACTION_MS;

    return since_ms < p->core->wall_ms - allowed_ms;
}

static void count_replica(struct metrics_replicas *r, const struct partition *p,
                          const struct image_partition *as_wanted)
{
    r->here++;
    if (p->replica.role.serving) {
        r->led++;
        r->behind += p->behind != 0;
        r->refusing += !in_sync_enough(p);
        r->moving += is_moving(as_wanted);
        r->late += has_late_transaction(p);
    }
}

static void add_usage(struct metrics_tour *t, const struct traffic *traffic, uint64_t size_bytes)
{
    if (t->usages != NULL && traffic != NULL) {
        struct metrics_usage *u = &t->usages[t->topic];

        traffic_add(&u->traffic, traffic);
        u->size_bytes += size_bytes;
        u->is_here = true;
    }
}

static void partition_take(struct core *on, struct metrics_tour *t, const struct image_topic *topic)
{
    struct partition *p = NULL;

    if (on->index == 0) {
        t->replicas.offline += metrics_leader(t, topic, t->partition) < 0;
    }
    if (core_of_partition(on->node, &topic->id, t->partition) == on->index) {
        p = partition_find(on, &topic->id, t->partition);
    }
    if (p != NULL) {
        count_replica(&t->replicas, p, &topic->partitions[t->partition]);
        add_usage(t, &p->traffic, plog_bytes(p->log));
        metrics_tiering_gather(t, p);
        metrics_queues_gather(t, p);
        metrics_mirrors_gather(t, p);
    }
    if (p != NULL && t->ranges != NULL && partition_end_is_known(p)) {
        t->ranges[t->topic][t->partition] =
            (struct metrics_range){partition_log_start(p), partition_high_watermark(p)};
    }
}

/* Some partitions; false: there are none left on this core. */
static bool gather_partitions(struct core *on, struct metrics_tour *t)
{
    if (t->image == NULL || t->arena.exhausted) {
        return false;
    }
    for (; t->visits_left > 0; t->visits_left--) {
        if (t->topic == image_topic_count(t->image)) {
            return false;
        }
        const struct image_topic *topic = image_topic_at(t->image, t->topic);
        if (t->partition < topic->partition_count) {
            partition_take(on, t, topic);
            t->partition++;
        } else {
            const struct topic_rejections *r = rejections_of(on, &topic->id);

            if (r != NULL && t->usages != NULL) {
                rejection_counts_add(&t->usages[t->topic].invalid, &r->counts);
            }
            add_usage(t, traffic_kept(on, &topic->id), 0);
            t->topic++;
            t->partition = 0;
        }
    }
    return true;
}

/* Room for the ends of all partitions, not known yet. */
static void ranges_new(struct metrics_tour *t)
{
    size_t topics = (size_t)image_topic_count(t->image), partitions = 0;

    for (size_t i = 0; i < topics; i++) {
        partitions += (size_t)image_topic_at(t->image, (int32_t)i)->partition_count;
    }
    if (!metrics_tour_has_room(t,
                               topics * (sizeof(struct metrics_range *) + METRICS_ALIGN_BYTES) +
                                   partitions * sizeof(struct metrics_range),
                               SERIES_OF_PARTITION * partitions)) {
        return;
    }
    struct metrics_range **ranges = ARENA_ARRAY(&t->arena, struct metrics_range *, topics);
    struct metrics_range *all = ARENA_ARRAY(&t->arena, struct metrics_range, partitions);
    if (ranges == NULL || all == NULL) {
        return;
    }
    for (size_t i = 0; i < partitions; i++) {
        all[i].end = -1;
    }
    for (size_t i = 0; i < topics; i++) {
        ranges[i] = all;
        all += image_topic_at(t->image, (int32_t)i)->partition_count;
    }
    t->ranges = ranges;
}

static void usages_new(struct metrics_tour *t)
{
    size_t topics = (size_t)image_topic_count(t->image);

    if (metrics_tour_has_room(t, topics * sizeof(struct metrics_usage), SERIES_OF_TOPIC * topics)) {
        t->usages = ARENA_ARRAY(&t->arena, struct metrics_usage, topics);
    }
}

/* ---- lag in time ---- */

static void measure_lag(struct core *on, struct metrics_tour *t, const struct metrics_position *at)
{
    struct metrics_topic *topic = t->current;

    if (topic->image_at < 0 || at->of_other || at->offset < 0) {
        return;
    }
    const struct partition *p =
        partition_find(on, &image_topic_at(t->image, topic->image_at)->id, at->partition);
    int reads = t->reads_left;

    if (p != NULL) {
        int64_t ms = lag_time_ms(p, at->offset, &t->reads_left);

        topic->lag_ms = MAX(topic->lag_ms, ms);
        t->visits_left -= LAG_VISITS + (reads - t->reads_left) * LAG_READ_VISITS;
    }
}

static void begin_group(struct metrics_tour *t, struct metrics_group *g)
{
    t->group = g;
    t->current = g == NULL ? NULL : g->topics;
    t->position = 0;
}

/* Some committed offsets; false: there are none left. */
static bool gather_lags(struct core *on, struct metrics_tour *t)
{
    if (t->arena.exhausted) {
        return false;
    }
    for (; t->visits_left > 0 && t->group != NULL; t->visits_left--) {
        if (t->current == NULL) {
            begin_group(t, t->group->next);
        } else if (t->position < t->current->count) {
            measure_lag(on, t, &t->current->at[t->position++]);
        } else {
            t->current = t->current->next;
            t->position = 0;
        }
    }
    return t->group != NULL;
}

/* ---- the way ---- */

/* A core was left, or none was visited yet. */
static void begin_core(struct metrics_tour *t)
{
    t->coordinator = -1;
    t->topic = t->partition = 0;
    begin_group(t, t->groups);
}

static bool first_visit(struct core *on, struct core_collect *tour)
{
    struct metrics_tour *t = CONTAINER_OF(tour, struct metrics_tour, tour);

    if (t->coordinator == -1) {
        find_oldest_transaction(on, t);
    }
    if (gather_groups(on, t)) {
        return true;
    }
    metrics_clients_gather_summaries(&t->clients, on);
    begin_core(t);
    return false;
}

static bool second_visit(struct core *on, struct core_collect *tour)
{
    struct metrics_tour *t = CONTAINER_OF(tour, struct metrics_tour, tour);

    t->visits_left = VISITS_PER_TURN;
    if (gather_partitions(on, t) || gather_lags(on, t)) {
        return true;
    }
    metrics_clients_gather_points(&t->clients, on);
    begin_core(t);
    t->reads_left += LAG_TIME_READS_MAX / node_core_count(on->node);
    return false;
}

static void second_done(struct core_collect *tour)
{
    struct metrics_tour *t = CONTAINER_OF(tour, struct metrics_tour, tour);

    t->done(t);
}

static void first_done(struct core_collect *tour)
{
    /* The first core gets at least half of the reads. Each later core gets an equal share, and what the earlier ones left. */
    CONTAINER_OF(tour, struct metrics_tour, tour)->reads_left =
        LAG_TIME_READS_MAX / MIN(node_core_count(tour->home->node), 2);
    tour->visit = second_visit;
    tour->done = second_done;
    core_collect_start(tour->home, tour);
}

static void summarized(struct node_summary *summary)
{
    struct metrics_tour *t = CONTAINER_OF(summary, struct metrics_tour, summary);

    if (t->zero->image != NULL) {
        t->image = image_ref(t->zero->image);
        ranges_new(t);
        usages_new(t);
    }
    core_collect_start(t->zero, &t->tour);
}

void metrics_tour_start(struct core *zero, struct metrics_tour *t,
                        void (*done)(struct metrics_tour *t))
{
    ASSERT_ON_CORE(zero);
    memset(t, 0, sizeof(*t));
    t->tour = (struct core_collect){.visit = first_visit, .done = first_done};
    t->zero = zero;
    t->done = done;
    t->oldest_transaction_ms = INT64_MAX;
    t->coordinator = -1;
    t->taken_max = MIN((size_t)METRICS_TOUR_BYTES_MAX, memory_scrape_bytes_max(zero) / 2);
    arena_init(&t->arena,
               (size_t)ARENA_FACTOR * (METRICS_TOUR_BYTES_MAX + METRICS_CLIENTS_BYTES_MAX));
    metrics_clients_init(&t->clients, zero->config, &t->arena);
    node_summary_start(zero, &t->summary, summarized);
}

void metrics_tour_deinit(struct metrics_tour *t)
{
    node_summary_cancel(&t->summary);
    arena_deinit(&t->arena);
    if (t->image != NULL) {
        image_unref(t->image);
        t->image = NULL;
    }
}
