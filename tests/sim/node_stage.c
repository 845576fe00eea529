/* tests/sim/node_stage.c: the lifecycle of a simulated broker and its clients, and the final comparison.
 *
 * HOW      Writers share partitions in pairs, and the other partitions stay empty. Readers consume continuously from the start.
 *          At the end, a second set of readers on another machine must see the same records.
 */
#include "tests/sim/node_stage.h"

#include "tests/sim/sim_mem.h"

enum {
    PORT = 9092,
    TROUBLE_FREE_US = 120000000,
    DOWN_US_MAX = 2000000,
    STOP_US_MAX = 20000000,
};

static void broker_start(void *context);

static void start_later(struct node_stage *s)
{
    (void)sim_after(s->sim, 1 + sim_random_below(s->random, DOWN_US_MAX), broker_start, s);
}

static void broker_gone(struct node_stage *s)
{
    node_free(s->node);
    s->node = NULL;
    start_later(s);
}

/* Cleans up after a startup that hit a disk error or a power loss. */
static void start_failed(struct node_stage *s, enum err e)
{
    bool crashed = sim_node_crashed(s->machine);

    SCENARIO_CHECK(crashed || (s->start_may_fail && (e == ERR_IO || e == ERR_NOSPACE)),
                   "the broker does not start: %s: %s", err_name(e), err_crumb());
    sim_note(s->sim, "the broker does not start: %s", err_name(e));
    if (crashed) {
        sim_node_fall(s->machine);
    } else {
        sim_node_kill(s->machine);
    }
    broker_gone(s);
}

static void broker_start(void *context)
{
    struct node_stage *s = context;
    struct env *e = sim_node_up(s->machine) && sim_node_env(s->machine) != NULL
                        ? sim_node_env(s->machine)
                        : sim_node_restart(s->machine);
    struct node_options options = {
        .env = e,
        .config = s->config,
        .data_dir = BYTES("/data"),
        .core_count = (int)sim_random_range(s->random, 1, 4),
        .memory_bytes = 64 << 20,
    };

    sim_note(s->sim, "broker starts with %d cores", options.core_count);
    SCENARIO_CHECK(node_new(&options, &s->node) == OK, "node_new: %s", err_crumb());
    enum err err = node_start(s->node);
    if (err != OK) {
        start_failed(s, err);
    }
}

/* The disk's crash point took the node down. */
static void machine_down(void *context)
{
    struct node_stage *s = context;

    sim_note(s->sim, "down in the middle of a disk operation");
    broker_gone(s);
}

void node_stage_kill(struct node_stage *s)
{
    if (s->node != NULL) {
        sim_note(s->sim, "kill -9");
        sim_node_kill(s->machine);
        broker_gone(s);
    }
}

void node_stage_power_off(struct node_stage *s)
{
    if (s->node != NULL) {
        sim_note(s->sim, "power cut");
        sim_node_power_off(s->machine);
        broker_gone(s);
    }
}

/* One clean shutdown. If power fails during it, the stage has a different node afterwards, or none. */
struct stop {
    const struct node_stage *stage;
    struct node *node;
};

static bool stop_is_over(void *context)
{
    const struct stop *stop = context;

    return stop->stage->node != stop->node || node_stopped(stop->node);
}

void node_stage_stop(struct node_stage *s)
{
    struct node *n = s->node;

    if (n == NULL) {
        return;
    }
    sim_note(s->sim, "clean stop");
    node_stop_begin(n);
    bool stopped = sim_run_until(s->sim, stop_is_over, &(struct stop){s, n}, STOP_US_MAX);
    if (s->node != n) {
        return; /* power failed during the shutdown */
    }
    SCENARIO_CHECK(stopped, "the broker does not stop");
    enum err e = node_stop(n);
    if (sim_node_crashed(s->machine)) {
        sim_node_fall(s->machine);
    } else {
        SCENARIO_CHECK(e == OK || s->stop_may_fail, "node_stop: %s", err_name(e));
        sim_node_kill(s->machine);
    }
    broker_gone(s);
}

void node_stage_check_clients(struct node_stage *s)
{
    for (int i = 0; i < s->writer_count; i++) {
        const char *wrong = node_writer_wrong(s->writers[i]);
        SCENARIO_CHECK(wrong == NULL, "%s", wrong);
    }
    for (int i = 0; i < NODE_STAGE_READERS; i++) {
        const char *wrong = node_reader_wrong(s->readers[i]);
        SCENARIO_CHECK(wrong == NULL, "%s", wrong);
    }
}

static int32_t values_of(int writer)
{
    return (writer + 1) * 100;
}

bool node_stage_writer_done(const struct node_stage *s, int writer)
{
    return node_writer_acked(s->writers[writer]) == values_of(writer);
}

static bool writers_done(void *context)
{
    struct node_stage *s = context;

    node_stage_check_clients(s);
    for (int i = 0; i < s->writer_count; i++) {
        if (!node_stage_writer_done(s, i)) {
            return false;
        }
    }
    return true;
}

int32_t node_stage_partition_of(int writer)
{
    return writer % 2 == 0 ? 0 : 3; /* two writers share a partition */
}

static int64_t values_in(const struct node_stage *s, int32_t partition)
{
    int64_t count = 0;

    for (int i = 0; i < s->writer_count; i++) {
        count += node_stage_partition_of(i) == partition ? values_of(i) : 0;
    }
    return count;
}

static bool readers_done(void *context)
{
    struct node_stage *s = context;

    node_stage_check_clients(s);
    for (int i = 0; i < NODE_STAGE_READERS; i++) {
        if (node_reader_end(s->readers[i]) < values_in(s, i) ||
            node_reader_high_watermark(s->readers[i]) < 0) {
            return false;
        }
    }
    return true;
}

static void readers_new(struct node_stage *s, const char *host)
{
    struct sim_node *machine = sim_node_add(s->sim, host);

    for (int i = 0; i < NODE_STAGE_READERS; i++) {
        s->readers[i] = node_reader_new(
            sim_node_env(machine),
            &(struct node_reader_options){
                .server = "10.0.0.1", .port = PORT, .partition = i, .seed = s->seed});
    }
}

static void set(struct node_stage *s, const char *key, const char *value)
{
    SCENARIO_CHECK(config_set(s->config, bytes_of(key), bytes_of(value), CONFIG_FROM_SET) == OK,
                   "%s=%s: %s", key, value, err_crumb());
}

void node_stage_set(struct node_stage *s)
{
    /* Varies whether all, many or no appends are written directly to segments. */
    static const char *const bypass_bytes[] = {"1", "2000", "1048576"};

    s->random = sim_random(s->sim);
    s->machine = sim_node_add(s->sim, "10.0.0.1");
    sim_node_on_down(s->machine, machine_down, s);
    SCENARIO_CHECK(config_new(&s->config) == OK, "config");
    set(s, "weir.stream.bytes", bypass_bytes[s->seed % COUNT_OF(bypass_bytes)]);
    set(s, "log.roll.ms", "1500");
    set(s, "log.cleaner.backoff.ms", "1000");
    set(s, "log.cleaner.min.cleanable.ratio", "0.01");
    set(s, "log.cleaner.delete.retention.ms", "500");
    set(s, "transaction.state.log.num.partitions", "3");
    set(s, "offsets.topic.num.partitions", "3");
    broker_start(s);
    struct sim_node *clients = sim_node_add(s->sim, "10.0.1.1");
    if (s->writer_count == 0) {
        s->writer_count = (int)sim_random_range(s->random, 1, NODE_STAGE_WRITERS_MAX);
    }
    for (int i = 0; i < s->writer_count; i++) {
        s->writers[i] =
            node_writer_new(sim_node_env(clients),
                            &(struct node_writer_options){.server = "10.0.0.1",
                                                          .port = PORT,
                                                          .id = i,
                                                          .partition = node_stage_partition_of(i),
                                                          .value_count = values_of(i),
                                                          .value_bytes_max = s->value_bytes_max,
                                                          .pause_us_max = s->pause_us_max,
                                                          .seed = s->seed});
    }
    readers_new(s, "10.0.2.1");
}

/* Checks that the partition has every value of every writer once, in order, and nothing else. */
static void check_partition(const struct node_stage *s, int32_t partition)
{
    const struct node_reader *r = s->readers[partition];
    int32_t next[NODE_STAGE_WRITERS_MAX] = {0};

    SCENARIO_CHECK(node_reader_end(r) == values_in(s, partition),
                   "partition %d: %lld values, not %lld", partition, (long long)node_reader_end(r),
                   (long long)values_in(s, partition));
    for (int64_t at = 0; at < node_reader_end(r); at++) {
        struct node_value v = node_reader_value(r, at);
        SCENARIO_CHECK(v.writer >= 0 && v.writer < s->writer_count, "a value of writer %d",
                       v.writer);
        SCENARIO_CHECK(v.n == next[v.writer],
                       "partition %d offset %lld: value %d of writer %d, not %d", partition,
                       (long long)at, v.n, v.writer, next[v.writer]);
        SCENARIO_CHECK(node_writer_offset(s->writers[v.writer], v.n) == at,
                       "value %d of writer %d was acknowledged at %lld and is at %lld", v.n,
                       v.writer, (long long)node_writer_offset(s->writers[v.writer], v.n),
                       (long long)at);
        next[v.writer]++;
    }
}

/* Checks that this reader sees what an earlier reader saw. */
static void check_same(const struct node_reader *old, const struct node_reader *now)
{
    for (int64_t at = 0; at < node_reader_end(old); at++) {
        struct node_value a = node_reader_value(old, at), b = node_reader_value(now, at);
        SCENARIO_CHECK(a.writer == b.writer && a.n == b.n, "offset %lld changed", (long long)at);
    }
}

static void readers_wait(struct node_stage *s)
{
    if (sim_run_until(s->sim, readers_done, s, TROUBLE_FREE_US)) {
        return;
    }
    for (int i = 0; i < NODE_STAGE_READERS; i++) {
        sim_note(s->sim, "reader of %d: %d of %d, high watermark %d, %s", i,
                 (int)node_reader_end(s->readers[i]), (int)values_in(s, i),
                 (int)node_reader_high_watermark(s->readers[i]),
                 kafka_error_info(node_reader_error(s->readers[i]))->name);
    }
    SCENARIO_CHECK(false, "readers do not come to the end");
}

static void writers_wait(struct node_stage *s)
{
    if (sim_run_until(s->sim, writers_done, s, TROUBLE_FREE_US)) {
        return;
    }
    for (int i = 0; i < s->writer_count; i++) {
        sim_note(s->sim, "writer %d: %d of %d", i, (int)node_writer_acked(s->writers[i]),
                 (int)values_of(i));
    }
    SCENARIO_CHECK(false, "writers do not come to their end");
}

void node_stage_check(struct node_stage *s)
{
    struct node_reader *old[NODE_STAGE_READERS];

    writers_wait(s);
    readers_wait(s);
    memcpy(old, s->readers, sizeof(old));
    readers_new(s, "10.0.2.2");
    readers_wait(s);
    for (int i = 0; i < NODE_STAGE_READERS; i++) {
        check_partition(s, i);
        check_same(old[i], s->readers[i]);
        node_reader_free(old[i]);
    }
}

void node_stage_teardown(struct node_stage *s)
{
    sim_disk_crash_in(sim_node_disk(s->machine), 0);
    if (s->node != NULL) {
        sim_node_kill(s->machine);
        node_free(s->node);
    }
    for (int i = 0; i < s->writer_count; i++) {
        node_writer_free(s->writers[i]);
    }
    for (int i = 0; i < NODE_STAGE_READERS; i++) {
        node_reader_free(s->readers[i]);
    }
    config_free(s->config);
}
