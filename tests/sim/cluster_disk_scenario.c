/* tests/sim/cluster_disk_scenario.c: a cluster in which one disk at a time is full, fails or is slow.
 *
 * PROMISE  The other brokers keep serving: clients make progress during the fault, and lose nothing.
 */
#include "tests/sim/cluster_stage.h"

#include "base/log.h"

enum {
    ROUNDS = 6,
    ROOM_BYTES_MAX = 256 << 10,
    SLOW_US_MAX = 400 * 1000,
    FAULT_OPS_MAX = 20,
    PAUSE_US_MAX = 500 * 1000,
    PROGRESS = 3,
    PROGRESS_US = 20 * 1000 * 1000,
    LAST_US_MAX = 3 * 1000 * 1000,
    VALUE_BYTES_MAX = 8000,
    WATCH_US = 90 * 1000 * 1000,
};

struct progress {
    struct cluster_stage *stage;
    int32_t wanted[CLUSTER_WRITERS];
};

static void make_trouble(struct cluster_stage *s, int broker)
{
    static const char *const parts[] = {NULL, "/journal/", "/topics/", "/topics/", "-0/", ".log"};
    struct sim_disk *d = sim_node_disk(s->brokers[broker].machine);
    struct sim_disk_fault f = {.path_part = parts[sim_random_below(s->random, COUNT_OF(parts))],
                               .nth = sim_random_range(s->random, 1, FAULT_OPS_MAX),
                               .for_ever = true};

    switch (sim_random_below(s->random, 3)) {
    case 0:
        sim_note(s->run->sim, "the disk of broker %d is full soon", broker);
        sim_disk_capacity_set(d, sim_disk_used(d) + sim_random_below(s->random, ROOM_BYTES_MAX));
        return;
    case 1:
        f.op = sim_random_below(s->random, 2) == 0 ? SIM_DISK_WRITE : SIM_DISK_SYNC;
        f.err = ERR_IO;
        sim_note(s->run->sim, "the disk of broker %d fails in %s", broker,
                 f.path_part == NULL ? "all files" : f.path_part);
        break;
    default:
        f.op = SIM_DISK_SYNC;
        f.path_part = NULL;
        f.slow_us = sim_random_range(s->random, SLOW_US_MAX / 10, SLOW_US_MAX);
        sim_note(s->run->sim, "the disk of broker %d is slow", broker);
    }
    sim_disk_fault_add(d, &f);
}

static bool have_got_on(void *context)
{
    const struct progress *p = context;

    cluster_stage_check_clients(p->stage);
    for (int i = 0; i < CLUSTER_WRITERS; i++) {
        if (node_writer_acked(p->stage->writers[i]) < p->wanted[i]) {
            return false;
        }
    }
    return true;
}

static void check_progress(struct cluster_stage *s, int broker)
{
    struct progress p = {.stage = s};

    for (int i = 0; i < CLUSTER_WRITERS; i++) {
        p.wanted[i] = MIN(node_writer_acked(s->writers[i]) + PROGRESS, CLUSTER_VALUES_EACH);
    }
    SCENARIO_CHECK(sim_run_until(s->run->sim, have_got_on, &p, PROGRESS_US),
                   "writers stand still at %d, %d and %d values, because of the disk of broker %d",
                   node_writer_acked(s->writers[0]), node_writer_acked(s->writers[1]),
                   node_writer_acked(s->writers[2]), broker);
}

SCENARIO(clusters_go_on_without_one_disk, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {
        .run = run, .count = 3, .pause_us_max = PAUSE_US_MAX, .value_bytes_max = VALUE_BYTES_MAX};

    cluster_stage_set(&s);
    sim_run_for(run->sim, LAST_US_MAX);
    for (int i = 0; i < ROUNDS; i++) {
        int broker = (int)sim_random_below(s.random, (uint64_t)s.count);
        struct sim_disk *d = sim_node_disk(s.brokers[broker].machine);

        make_trouble(&s, broker);
        sim_run_for(run->sim, sim_random_below(s.random, LAST_US_MAX));
        check_progress(&s, broker);
        sim_disk_faults_clear(d);
        sim_disk_capacity_set(d, sim_profile_of(run->sim)->capacity_bytes);
        cluster_stage_power_cut(&s, broker);
        sim_run_for(run->sim, sim_random_below(s.random, LAST_US_MAX));
    }
    cluster_stage_check(&s);
    cluster_stage_teardown(&s);
}

static void count_cannot_start(void *count, const char *text, size_t len)
{
    const struct bytes line = {(const uint8_t *)text, len};

    for (size_t at = 0; at < len; at++) {
        *(int *)count +=
            bytes_starts_with(bytes_slice(line, at, len), BYTES("a replica cannot start"));
    }
}

SCENARIO(a_replica_that_cannot_start_says_so_once_a_minute, SIM_FEW_SEEDS)
{
    static const char *const direct_writes[] = {"weir.stream.bytes", "1", NULL};
    struct cluster_stage s = {
        .run = run, .count = 3, .pause_us_max = PAUSE_US_MAX, .settings = direct_writes};
    const struct sim_profile calm = sim_profile_calm();
    const enum log_level level = log_level();
    int lines = 0;

    sim_profile_set(run->sim, &calm);
    cluster_stage_set(&s);
    SCENARIO_CHECK(cluster_stage_wait(&s, cluster_stage_is_settled, PROGRESS_US),
                   "there is no topic");
    log_level_set(LOG_ERROR);
    log_sink(count_cannot_start, &lines);
    sim_disk_fault_add(
        sim_node_disk(s.brokers[0].machine),
        &(struct sim_disk_fault){
            .op = SIM_DISK_SYNC, .path_part = "/topics/" NODE_TOPIC "/", .nth = 1, .err = ERR_IO});
    sim_run_for(run->sim, WATCH_US);
    log_sink(NULL, NULL);
    log_level_set(level);
    SCENARIO_CHECK(lines == 2, "%d lines in a minute and a half", lines);
    cluster_stage_power_cut(&s, 0);
    cluster_stage_check(&s);
    cluster_stage_teardown(&s);
}
