/* tests/sim/tiering_copy_scenario.c: a copy of a node with a tiered topic starts while the original runs.
 *
 * PROMISES  A copy beside its original changes nothing in the bucket.
 */
#include "tests/sim/tiering_backup_stage.h"

#include "broker/tiering/store_access.h"

#include <stdio.h>

#define COPY_HOST "10.0.7.1"

struct copy {
    struct sim_node *machine;
    struct config *config;
    struct node *node;
    struct node_voter voter;
};

static void copy_start(struct stage *s, struct copy *c)
{
    struct node_options options = {.env = sim_node_env(c->machine),
                                   .config = c->config,
                                   .data_dir = BYTES("/data0"),
                                   .core_count = 1,
                                   .memory_bytes = 64 << 20,
                                   .voters = &c->voter,
                                   .voter_count = 1,
                                   .clustered = true,
                                   .object_backend = bucket_backend(s->model.bucket)};

    SCENARIO_CHECK(node_new(&options, &c->node) == OK && node_start(c->node) == OK,
                   "the copy does not start: %s", err_crumb());
}

static void copy_stop(struct copy *c)
{
    sim_node_power_off(c->machine);
    node_free(c->node);
    (void)sim_node_restart(c->machine);
}

static struct copy copy_of(struct stage *s)
{
    static const char *const settings[] = {TIERED_SETTINGS,
                                           "weir.remote.heartbeat.interval.ms",
                                           "4000",
                                           "log.retention.check.interval.ms",
                                           "300",
                                           "node.id",
                                           "0",
                                           "listeners",
                                           "PLAINTEXT://10.0.7.1:9092"};
    struct copy c = {.machine = sim_node_add(s->sim, COPY_HOST), .voter = s->cluster.voters[0]};

    (void)snprintf(c.voter.at.host, sizeof(c.voter.at.host), COPY_HOST);
    ASSERT(config_new(&c.config) == OK);
    for (size_t i = 0; i < COUNT_OF(settings); i += 2) {
        ASSERT(config_set(c.config, bytes_of(settings[i]), bytes_of(settings[i + 1]),
                          CONFIG_FROM_SET) == OK);
    }
    sim_disk_copy(disk_of(s, 0), "/data0", sim_node_disk(c.machine), "/data0");
    sim_disk_attach(sim_node_disk(c.machine));
    sim_disk_keep_inode(disk_of(s, 0), sim_node_disk(c.machine), "/data0");
    return c;
}

static bool is_known_as(const struct copy *c, enum store_access access)
{
    return store_access(node_core(c->node, 0)) == access;
}

static uint64_t change_count(const struct stage *s)
{
    struct bucket_counts counts = bucket_counts(s->model.bucket);

    return counts.requests[OBJECT_PUT] + counts.requests[OBJECT_DELETE];
}

/* The copy's retention would delete everything. */
SCENARIO(tiering_copy_beside_its_original_changes_nothing, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, 1);

    alter(s, SETTINGS("retention.ms", "60000"));
    struct copy c = copy_of(s);

    alter(s, SETTINGS("retention.ms", "-1"));
    if (run->seed % 2 == 0) {
        archive(s, 3);
    }
    copy_start(s, &c);
    for (int step = 0; !is_known_as(&c, STORE_USED_BY_OTHER); step++) {
        SCENARIO_CHECK(step < PATIENCE_STEPS && !is_known_as(&c, STORE_GRANTED),
                       "the copy is not recognized");
        run_for(s, STEP_US);
    }
    archive(s, 2);
    run_for(s, 5 * SECOND_US);
    power_off(s, 0);
    copy_stop(&c);
    uint64_t changes = change_count(s);

    copy_start(s, &c);
    run_for(s, 70 * SECOND_US);
    SCENARIO_CHECK(change_count(s) == changes, "the copy has changed the bucket");
    power_on(s, 0);
    archive(s, 2);
    converge(s);
    copy_stop(&c);
    config_free(c.config);
    end(s);
}

SCENARIO(tiering_copy_at_level_4_stays_read_only_after_a_restart, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with(
        run, 1, &(struct script_topic){TIERED_TOPIC, 1, {0}, 1, {TIERED_FOR_EVER}}, hold_level_4);
    const struct command how = terminal(s);
    const bool upgrades = run->seed % 2;

    power_off(s, 0);
    cluster_stage_configure(&s->cluster, 0, "weir.remote.heartbeat.interval.ms", "4000");
    power_on(s, 0);
    archive(s, 3);
    struct copy c = copy_of(s);

    ASSERT(config_set(c.config, BYTES("weir.feature.level.max"), BYTES("4"), CONFIG_FROM_SET) ==
           OK);
    copy_start(s, &c);
    WAIT(s, is_known_as(&c, STORE_USED_BY_OTHER));
    run_for(s, 5 * SECOND_US);
    power_off(s, 0);
    copy_stop(&c);
    const uint64_t changes = change_count(s);

    ASSERT(config_set(c.config, BYTES("weir.feature.level.max"), bytes_of(upgrades ? "5" : "4"),
                      CONFIG_FROM_SET) == OK);
    copy_start(s, &c);
    run_for(s, 70 * SECOND_US);
    SCENARIO_CHECK(change_count(s) == changes, "the copy has changed the bucket");
    const struct command_result r =
        command_run(&how, "%s -b " COPY_HOST,
                    upgrades ? "remote reclaim --all" : "config unset " REMOTE_COPY_SETTING);

    SCENARIO_CHECK(r.status == 0, "the override fails: %s", r.err);
    WAIT(s, is_known_as(&c, STORE_GRANTED));
    copy_stop(&c);
    config_free(c.config);
    power_on(s, 0);
    end(s);
}

/* A volume snapshot looks like the original, so only its longer watch lets the original come first. */
SCENARIO(tiering_original_comes_before_a_snapshot_after_an_outage, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, 1);

    set_down(s, true);
    power_off(s, 0);
    struct copy c = copy_of(s);

    sim_disk_touch_one(sim_node_disk(c.machine), "/data0/clock");
    copy_start(s, &c);
    power_on(s, 0);
    run_for(s, 3 * SECOND_US);
    bucket_cut_off(s->model.bucket, s->cluster.brokers[0].machine, true);
    set_down(s, false);
    run_for(s, 2 * SECOND_US);
    bucket_cut_off(s->model.bucket, s->cluster.brokers[0].machine, false);
    for (int step = 0; !is_known_as(&c, STORE_USED_BY_OTHER); step++) {
        SCENARIO_CHECK(step < PATIENCE_STEPS && !is_known_as(&c, STORE_GRANTED),
                       "the snapshot has taken the store");
        run_for(s, STEP_US);
    }
    archive(s, 2);
    converge(s);
    copy_stop(&c);
    config_free(c.config);
    end(s);
}

/* The copy is a snapshot on a disk that looks like the original, so nothing tells it from a moved directory. */
SCENARIO(tiering_copy_gives_way_when_its_original_reaches_the_store_again, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, 1);

    bucket_cut_off(s->model.bucket, s->cluster.brokers[0].machine, true);
    write_batches(s, 2);
    struct copy c = copy_of(s);

    sim_disk_touch_one(sim_node_disk(c.machine), "/data0/clock");
    write_batches(s, 2);
    copy_start(s, &c);
    WAIT(s, is_known_as(&c, STORE_GRANTED));
    run_for(s, 5 * SECOND_US);
    bucket_cut_off(s->model.bucket, s->cluster.brokers[0].machine, false);
    WAIT(s, is_known_as(&c, STORE_USED_BY_OTHER));
    archive(s, 2);
    WAIT(s, status(s).failure == NULL);
    tiered_check_bucket(&s->model);
    tiered_check_records(&s->model, 0);
    copy_stop(&c);
    config_free(c.config);
    end(s);
}
