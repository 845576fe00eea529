/* tests/sim/everything/fetch_memory.c: consumers that do not read their responses use up the memory for fetches.
 *
 * CHECKED  Always: a core lends no more than its budget and the margin above it, and no fetch stays queued while there is room.
 *          No fetch keeps waiting at a tail watch after its partition has changed.
 *          In the end: the reader that reads gets every record, although the others may never read again. The counters equal the
 *          records that the logs have really lent, and return to zero once the readers have left.
 * CROWDS   With that option, more fetches wait than fit in memory. They stay within their limit, and return their memory. In the end
 *          those readers all read the topic from its start, after a restart has emptied a leader's cache.
 */
#include "broker/core/node.h"
#include "broker/partition/fetch_wait.h"
#include "broker/partition/tail_watch.h"
#include "tests/sim/everything/bulk_reader.h"
#include "tests/sim/kafka_link.h"

enum {
    MIB = 1 << 20,
    MARGIN_BYTES_MIN = 4 * MIB,
    FIRST_RECORDS = 7, /* records per partition; together they nearly fill an allowance */
    LARGE_VALUE_BYTES = 70000,
    SMALL_VALUE_BYTES = 100,
    STALLERS = 12,
    CROWD = 12,
    BURST_MAX = 3,
    BURSTS_MAX = 3, /* per seed, because each sends megabytes through the simulated network */
    BURST_PERCENT = 12,
    LEAVE_PERCENT = 50,
    STALL_US_MAX = 12 * SECOND_US,
    SETTLE_US_MAX = 30 * SECOND_US,
    PRODUCE_TRIES_MAX = 100,
    RETRY_US = 100 * MS_US,
};

#define FOR_EVER_US (UINT64_C(86400) * SECOND_US)

struct memory {
    struct bulk_model model;
    struct bulk_reader *healthy, *stallers[STALLERS];
    struct bulk_reader *crowd[CROWD];
    int crowd_count;
    int64_t sent;
    int bursts;
    /* Each broker's highest limit so far. Adding partitions lowers the limit, but responses keep
     * the memory that they hold. */
    size_t highest_limits[CLUSTER_BROKERS_MAX];
};

static void draw(struct world *w, void *state)
{
    (void)state;
    world_pick_setting(w, "queued.max.request.bytes", 1, 1, 4000000, -1);
}

static void starting(struct world *w, void *state, int broker)
{
    (void)w;
    ((struct memory *)state)->highest_limits[broker] = 0;
}

static bool try_produce(struct world *w, struct memory *m, int32_t partition, size_t value_bytes)
{
    const struct batch_builder_record record = {
        .key = bytes_of(world_text(w, "%" PRId64, ++m->sent)),
        .value = {memset(arena_alloc(&w->scratch, value_bytes), 'v', value_bytes), value_bytes}};
    const struct script_ack ack = script_try_produce(w->admin, BULK_TOPIC, partition, &record, 1);

    if (ack.error == KAFKA_NONE) {
        bulk_model_add(&m->model, partition, ack.offset, m->sent);
    }
    return ack.error == KAFKA_NONE;
}

static void set_up(struct world *w, void *state)
{
    struct memory *m = state;

    script_create(w->admin, &(struct script_topic){.name = BULK_TOPIC,
                                                   .partitions = BULK_PARTITIONS,
                                                   .brokers = {0, 1, 2},
                                                   .replicas = w->replicas});
    for (int32_t p = 0; p < BULK_PARTITIONS; p++) {
        while (m->model.ends[p] < FIRST_RECORDS) {
            SCENARIO_CHECK(m->sent < PRODUCE_TRIES_MAX, BULK_TOPIC " cannot be written");
            if (!try_produce(w, m, p, LARGE_VALUE_BYTES)) {
                sim_run_for(w->sim, RETRY_US);
            }
        }
    }
}

static void start(struct world *w, void *state)
{
    struct memory *m = state;
    struct sim_node *machine = sim_node_add(w->sim, "10.0.7.1");

    if (world_user(w, WORLD_APP) != NULL) {
        kafka_link_user_set(machine, WORLD_APP);
    }
    m->healthy = bulk_reader_new(w, machine, &m->model);
    for (int i = 0; i < STALLERS; i++) {
        m->stallers[i] = bulk_reader_new(w, machine, &m->model);
    }
    while (world_has(w, "crowds") && m->crowd_count < CROWD) {
        m->crowd[m->crowd_count++] = bulk_reader_new(w, machine, &m->model);
    }
}

static void crowd_waits(struct memory *m)
{
    for (int i = 0; i < m->crowd_count; i++) {
        bulk_reader_wait(m->crowd[i]);
    }
}

static void act(struct world *w, void *state)
{
    struct memory *m = state;

    if (m->sent < BULK_OFFSETS_MAX) {
        (void)try_produce(w, m, (int32_t)world_below(w, BULK_PARTITIONS), SMALL_VALUE_BYTES);
    }
    if (!world_chance(w, BURST_PERCENT)) {
        return;
    }
    const bool is_burst = m->bursts < BURSTS_MAX && !world_chance(w, LEAVE_PERCENT);

    m->bursts += is_burst;
    if (is_burst) {
        crowd_waits(m);
    }
    bulk_reader_replay(m->healthy, 1, 0);
    for (int i = 0; i < STALLERS; i++) {
        if (is_burst) {
            bulk_reader_replay(m->stallers[i], 1 + (int)world_below(w, BURST_MAX),
                               world_below(w, STALL_US_MAX));
        } else if (world_chance(w, LEAVE_PERCENT)) {
            bulk_reader_leave(m->stallers[i]);
        }
    }
}

static size_t with_margin(const struct fetch_memory *f, size_t limit_bytes)
{
    return limit_bytes + MAX(limit_bytes / 2, MARGIN_BYTES_MIN - f->margin_cut_bytes);
}

static void check_core(const struct fetch_memory *f, size_t highest_limit, int cores, int broker)
{
    /* On a larger node, a core may borrow up to half of all cores' limits. */
    const size_t most = cores > 2 ? highest_limit * (size_t)cores / 2 : highest_limit;

    /* The last fetch that starts below the margin may still read 1 MiB, and its first batch may exceed its share of that. */
    SCENARIO_CHECK(f->lent_bytes <= most + MAX(highest_limit / 2, (size_t)MARGIN_BYTES_MIN) + MIB +
                                        LARGE_VALUE_BYTES,
                   "a core of broker %d lends %zu bytes with a budget of %zu", broker,
                   f->lent_bytes, highest_limit);
    size_t pool_bytes = (with_margin(f, f->limit_bytes) - f->limit_bytes) / 2;

    SCENARIO_CHECK(
        list_empty(&f->express_queue) || f->is_waking || f->express_bytes + MIB > pool_bytes,
        "fast consumers on broker %d wait for memory, although their pool has room", broker);
    SCENARIO_CHECK(list_empty(&f->queue) || f->is_waking ||
                       f->lent_bytes + f->allowance_count * MIB >=
                           with_margin(f, f->limit_bytes) - pool_bytes,
                   "fetches on broker %d wait for memory and are not woken, although only %zu "
                   "bytes are lent with a budget of %zu",
                   broker, f->lent_bytes, f->limit_bytes);
}

static bool is_waiting(const struct fetch_part *part)
{
    return ((const struct fetch *)part->context)->state == FETCH_WAITING;
}

static void watch(struct world *w, void *state)
{
    struct memory *m = state;

    for (int b = 0; b < w->cluster.count; b++) {
        const struct node *n = w->cluster.brokers[b].node;

        if (n != NULL && m->crowd_count > 0) {
            const size_t waiting = memory_budget_used(&n->memory, MEMORY_WAITING_FETCHES);

            SCENARIO_CHECK(waiting <= memory_budget_limit_max(&n->memory, MEMORY_WAITING_FETCHES),
                           "waiting fetches hold %zu bytes of broker %d", waiting, b);
        }
        for (int i = 0; n != NULL && !n->closing && i < node_core_count(n); i++) {
            const struct fetch_memory *f = &node_core(n, i)->fetch_memory;

            m->highest_limits[b] = MAX(m->highest_limits[b], f->limit_bytes);
            check_core(f, m->highest_limits[b], node_core_count(n), b);
            SCENARIO_CHECK(!tail_watches_miss_change(node_core(n, i), is_waiting),
                           "a waiting fetch on broker %d was not woken", b);
        }
    }
}

static bool has_few_waiting(void *node)
{
    size_t bytes = 0;

    for (int i = 0; i < node_core_count(node); i++) {
        bytes += node_core(node, i)->memory[MEMORY_WAITING_FETCHES].bytes;
    }
    return bytes < MIB / 2;
}

static void crowd_reads_backlog(struct world *w, struct memory *m)
{
    const int leader = script_serving(w->admin, BULK_TOPIC, 0);

    if (leader >= 0) {
        world_restart(w, leader, SECOND_US);
    }
    for (int i = 0; i < m->crowd_count; i++) {
        bulk_reader_replay(m->crowd[i], 1, 0);
    }
}

/* The stallers never read again, so they keep their memory until the broker closes their connections. */
static void quiet(struct world *w, void *state)
{
    struct memory *m = state;

    if (m->crowd_count > 0) {
        crowd_waits(m);
        sim_run_for(w->sim, 2 * SECOND_US);
        crowd_reads_backlog(w, m);
    }
    for (int i = 0; i < STALLERS; i++) {
        bulk_reader_replay(m->stallers[i], BURST_MAX, FOR_EVER_US);
    }
    sim_run_for(w->sim, SECOND_US);
    bulk_reader_replay(m->healthy, 1, 0);
}

static const char *pending(struct world *w, void *state)
{
    const struct memory *m = state;
    int32_t partition = bulk_reader_behind(m->healthy);

    for (int i = 0; partition < 0 && i < m->crowd_count; i++) {
        partition = bulk_reader_behind(m->crowd[i]);
    }
    return partition < 0 ? NULL
                         : world_text(w, "a reader lacks records of " BULK_TOPIC "[%d]", partition);
}

struct totals {
    size_t counted_bytes, real_bytes, claims;
};

static struct totals totals_of(const struct node *n)
{
    struct totals t = {0};

    for (int i = 0; i < node_core_count(n); i++) {
        const struct core *c = node_core(n, i);

        t.counted_bytes += c->fetch_memory.lent_bytes;
        t.claims += c->fetch_memory.allowance_count + c->fetch_memory.queue.len +
                    (c->fetch_memory.reserved_bytes > 0) + (c->fetch_memory.express_bytes > 0);
        list_for_each (&c->partitions.fetches_out, link) {
            t.real_bytes += CONTAINER_OF(link, struct fetch_data, out)->source.read.bytes;
        }
    }
    return t;
}

/* The counted and the actual bytes differ while records travel between cores, and while a share
 * fetch holds a copy. */
static bool is_counted_right(void *node)
{
    const struct totals t = totals_of(node);

    return t.counted_bytes == t.real_bytes;
}

static bool is_idle(void *node)
{
    const struct totals t = totals_of(node);

    return t.counted_bytes == 0 && t.real_bytes == 0 && t.claims == 0;
}

static void await_brokers(struct world *w, bool (*done)(void *node), const char *when)
{
    for (int b = 0; b < w->cluster.count; b++) {
        struct node *n = w->cluster.brokers[b].node;
        const bool is_done = sim_run_until(w->sim, done, n, SETTLE_US_MAX);
        const struct totals t = totals_of(n);

        SCENARIO_CHECK(is_done,
                       "%s, broker %d counts %zu bytes and %zu claims, and lends %zu bytes", when,
                       b, t.counted_bytes, t.claims, t.real_bytes);
    }
}

static void verify(struct world *w, void *state)
{
    struct memory *m = state;

    await_brokers(w, is_counted_right, "with stalled readers");
    for (int i = 0; i < STALLERS; i++) {
        bulk_reader_leave(m->stallers[i]);
    }
    await_brokers(w, is_idle, "after the readers have left");
    await_brokers(w, has_few_waiting, "while fetches still hold memory for waiting");
}

static void free_readers(struct world *w, void *state)
{
    struct memory *m = state;

    (void)w;
    bulk_reader_free(m->healthy);
    for (int i = 0; i < m->crowd_count; i++) {
        bulk_reader_free(m->crowd[i]);
    }
    for (int i = 0; i < STALLERS; i++) {
        bulk_reader_free(m->stallers[i]);
    }
}

const struct part fetch_memory_part = {.state_bytes = sizeof(struct memory),
                                       .draw = draw,
                                       .starting = starting,
                                       .set_up = set_up,
                                       .start = start,
                                       .act = act,
                                       .watch = watch,
                                       .quiet = quiet,
                                       .pending = pending,
                                       .verify = verify,
                                       .free = free_readers};
