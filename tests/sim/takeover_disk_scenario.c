/* tests/sim/takeover_disk_scenario.c: partitions with two replicas on disks that are full or corrupt.
 *
 * PROMISE  One full disk does not stop writes. A corrupt replica gets its data from the intact one, never the reverse, also if it
 *          has led alone meanwhile.
 */
#include "tests/sim/takeover_stage.h"

#include "storage/scrub.h"

enum {
    BROKERS = 3,
    PAUSE_US_MAX = 900 * 1000,
    VALUE_BYTES_MAX = 8000,
    SCARCE_BYTES = 700 << 10, /* less than followers must leave free */
    FREE_BYTES = 3 << 20,     /* less than a journal file */
    FILE_BYTES_MAX = 1 << 30,
    SOME_VALUES = 30,
    AWAY_US_MAX = 10 * 1000 * 1000,
    SCRUBBED_US = 240 * 1000 * 1000,
};

/* Stalls of networks and disks would cause takeovers of their own. */
static void set_pair_stage(struct cluster_stage *s, struct scenario_run *run)
{
    /* The balancer would move a corrupt replica away while the scenario waits for its repair. */
    static const char *const settings[] = {"weir.balancer.enable", "false", NULL};
    struct sim_profile p = *sim_profile_of(run->sim);

    p.tail_ppm = p.slow_ppm = 0;
    sim_profile_set(run->sim, &p);
    *s = (struct cluster_stage){.run = run,
                                .count = BROKERS,
                                .replicas = 2,
                                .settings = settings,
                                .pause_us_max = PAUSE_US_MAX,
                                .value_bytes_max = VALUE_BYTES_MAX};
    cluster_stage_set(s);
}

/* Each replica in turn must serve all records alone. */
static void check_both_replicas(struct cluster_stage *s)
{
    int pair[CLUSTER_BROKERS_MAX + 1], unused[CLUSTER_BROKERS_MAX];

    cluster_stage_check(s);
    pair[0] = takeover_wait_whole(s, &pair[1]);
    for (int i = 0; i < 2; i++) {
        takeover_power_off(s, pair[i]);
        takeover_wait_leader(s, pair[1 - i]);
        SCENARIO_CHECK(plog_start(takeover_group(s, pair[1 - i], 0)->log) == 0,
                       "broker %d has lost its first records", pair[1 - i]);
        takeover_power_on(s, pair[i]);
        (void)takeover_wait_whole(s, unused);
        cluster_stage_read_again(s);
        cluster_stage_check(s);
    }
}

/* ---- a full disk ---- */

struct squeeze {
    struct cluster_stage *stage;
    struct sim_disk *disk;
    uint64_t free_bytes;
    int32_t goal;
};

/* Another program takes whatever the broker frees. */
static bool is_written_while_squeezed(void *context)
{
    const struct squeeze *q = context;

    cluster_stage_check_clients(q->stage);
    sim_disk_capacity_set(q->disk, sim_disk_used(q->disk) + q->free_bytes);
    return node_writer_acked(q->stage->writers[0]) >= q->goal;
}

SCENARIO(one_full_disk_of_two_does_not_stop_writes, SIM_FEW_SEEDS)
{
    struct cluster_stage s;
    int followers[CLUSTER_BROKERS_MAX];

    set_pair_stage(&s, run);
    int leader = takeover_wait_whole(&s, followers);
    int full = run->seed % 2 == 0 ? leader : followers[0];
    struct squeeze q = {.stage = &s,
                        .disk = sim_node_disk(s.brokers[full].machine),
                        .free_bytes = run->seed % 3 == 0 ? SCARCE_BYTES : FREE_BYTES,
                        .goal = CLUSTER_VALUES_EACH - SOME_VALUES};

    /* The broker now needs a new journal file and a new reserve. */
    cluster_stage_power_cut(&s, full);
    sim_disk_fault_add(q.disk, &(struct sim_disk_fault){.op = SIM_DISK_ALLOCATE,
                                                        .path_part = "/reserve-",
                                                        .nth = 1,
                                                        .for_ever = true,
                                                        .err = ERR_NOSPACE});
    SCENARIO_CHECK(sim_run_until(run->sim, is_written_while_squeezed, &q, TAKEOVER_PATIENCE_US),
                   "writes stop after %d values", node_writer_acked(s.writers[0]));
    sim_disk_faults_clear(q.disk);
    sim_disk_capacity_set(q.disk, sim_profile_of(run->sim)->capacity_bytes);
    check_both_replicas(&s);
    cluster_stage_teardown(&s);
}

/* ---- corruption ---- */

static void first_segment(const struct sim_disk *disk, char out[ENV_PATH_BYTES])
{
    struct buf files;

    out[0] = '\0';
    buf_init(&files, FILE_BYTES_MAX);
    SCENARIO_CHECK(sim_disk_files(disk, &files) == OK, "files");
    for (const char *at = (const char *)files.at; at < (const char *)files.at + files.len;
         at += strlen(at) + 1) {
        if (strstr(at, "/" NODE_TOPIC "/") != NULL &&
            strstr(at, "-0/00000000000000000000.log") != NULL) {
            SCENARIO_CHECK(bytes_to_cstr(bytes_of(at), out, ENV_PATH_BYTES) == OK, "%s", at);
        }
    }
    buf_deinit(&files);
    SCENARIO_CHECK(out[0] != '\0', "no segment");
}

/* A flipped bit can be repaired in place. A missing file needs a rebuild. */
static void corrupt(struct cluster_stage *s, int broker, bool removes_file)
{
    struct sim_node *machine = s->brokers[broker].machine;
    char path[ENV_PATH_BYTES];
    struct buf content;

    first_segment(sim_node_disk(machine), path);
    sim_note(s->run->sim, "broker %d: %s is damaged, removed=%d", broker, path, removes_file);
    if (removes_file) {
        SCENARIO_CHECK(env_unlink(sim_node_env(machine), path) == OK, "%s stays", path);
        *strrchr(path, '/') = '\0';
        SCENARIO_CHECK(env_sync_dir(sim_node_env(machine), path) == OK, "%s", path);
        return;
    }
    buf_init(&content, FILE_BYTES_MAX);
    SCENARIO_CHECK(sim_disk_peek(sim_node_disk(machine), path, &content) == OK &&
                       sim_disk_flip(sim_node_disk(machine), path, content.len - 1, 1),
                   "%s cannot be damaged", path);
    buf_deinit(&content);
}

struct corrupt_replica {
    struct cluster_stage *stage;
    int broker;
    uint64_t id;
};

static bool is_repaired_or_rebuilt(void *context)
{
    const struct corrupt_replica *c = context;
    const struct raft_group *g = takeover_group(c->stage, c->broker, 0);
    struct store_stats stats;

    cluster_stage_check_clients(c->stage);
    if (g == NULL) {
        return false;
    }
    store_stats(g->core->store, &stats);
    return !plog_has_corruption(g->log) &&
           (stats.mended_ranges > 0 || g->config.replica_id != c->id);
}

/* Afterwards the values exist only in segment files. Returns the result of
 * takeover_wait_whole(). */
static int write_to_segments(struct cluster_stage *s, int32_t values,
                             int followers[CLUSTER_BROKERS_MAX])
{
    takeover_wait_written(s, values);
    for (int i = 0; i < 2; i++) {
        (void)takeover_wait_whole(s, followers);
        cluster_stage_blackout(s);
    }
    return takeover_wait_whole(s, followers);
}

static void lose_data_on_one(struct scenario_run *run, bool other_is_away)
{
    struct cluster_stage s;
    int followers[CLUSTER_BROKERS_MAX];
    bool removes_file = run->seed % 4 < 2;

    set_pair_stage(&s, run);
    int leader = write_to_segments(&s, CLUSTER_VALUES_EACH / (other_is_away ? 2 : 1), followers);
    int broker = run->seed % 2 == 0 ? leader : followers[0], other = leader + followers[0] - broker;
    struct corrupt_replica c = {&s, broker, takeover_group(&s, broker, 0)->config.replica_id};
    uint64_t intact_id = takeover_group(&s, other, 0)->config.replica_id;

    corrupt(&s, broker, removes_file);
    if (other_is_away) {
        takeover_power_off(&s, other);
        takeover_wait_leader(&s, broker);
        cluster_stage_read_again(&s);
        sim_run_for(run->sim, sim_random_below(s.random, AWAY_US_MAX));
        if (run->seed % 3 == 0 && !removes_file) {
            cluster_stage_power_cut(&s, broker);
        }
        takeover_power_on(&s, other);
    }
    cluster_stage_read_again(&s);
    SCENARIO_CHECK(sim_run_until(run->sim, is_repaired_or_rebuilt, &c, SCRUBBED_US),
                   "the replica on broker %d stays corrupt", broker);
    check_both_replicas(&s);
    SCENARIO_CHECK(takeover_group(&s, other, 0)->config.replica_id == intact_id,
                   "the intact replica was replaced");
    cluster_stage_teardown(&s);
}

SCENARIO(the_intact_replica_of_two_wins, SIM_FEW_SEEDS)
{
    lose_data_on_one(run, false);
}

SCENARIO(a_corrupt_replica_that_led_alone_is_repaired, SIM_FEW_SEEDS)
{
    lose_data_on_one(run, true);
}

/* As leader, the damaged replica would start its log after the gap, and the other replica would
 * delete the only copy. */
SCENARIO(a_replica_that_led_alone_does_not_restart_without_a_segment, SIM_FEW_SEEDS)
{
    struct cluster_stage s;
    int followers[CLUSTER_BROKERS_MAX];

    set_pair_stage(&s, run);
    int leader = write_to_segments(&s, CLUSTER_VALUES_EACH / 2, followers), other = followers[0];

    takeover_power_off(&s, other);
    takeover_wait_written(&s, SOME_VALUES);
    corrupt(&s, leader, true);
    cluster_stage_power_cut(&s, leader);
    takeover_power_on(&s, other);
    takeover_check_leaderless(&s);
    SCENARIO_CHECK(plog_start(takeover_group(&s, other, 0)->log) == 0,
                   "the intact replica has deleted records");
    cluster_stage_teardown(&s);
}
