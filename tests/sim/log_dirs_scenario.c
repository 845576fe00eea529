/* tests/sim/log_dirs_scenario.c: brokers with three disks, of which one fails, fills up, or is missing at a startup.
 *
 * log_dirs_stage.h has the model.
 */
#include "broker/core/directories.h"
#include "broker/image/cordon.h"
#include "protocol/election_type.h"
#include "schema/elect_leaders.h"
#include "tests/sim/log_dirs_stage.h"
#include "tests/sim/sim_disk_copy.h"
#include "tests/sim/sim_mount.h"

enum { HANG_US = 40 * SECOND_US };

enum fault { ERRORS, HANG, UNMOUNTED, LEFT_OUT, OLDER_COPY, FAULT_COUNT };

static void stop(struct disks *d)
{
    if (sim_random_below(d->stage.random, 2) == 0) {
        node_stop_begin(d->stage.brokers[0].node);
        cluster_stage_stop_end(&d->stage, 0);
    } else {
        sim_node_power_off(d->stage.brokers[0].machine);
        cluster_stage_down(&d->stage, 0);
    }
}

static void lose_disk(struct disks *d, enum fault fault)
{
    if (fault == ERRORS || fault == HANG) {
        sim_mount_break(d->a[0], fault == ERRORS ? ERR_IO : OK, fault == HANG ? HANG_US : 0);
        return;
    }
    if (fault == OLDER_COPY) {
        sim_disk_copy(d->a[0], "/a", d->a[0], "/older");
        disks_check_sole(d, true);
        script_sleep(d->client, (uint64_t)4 * SECOND_US);
    }
    stop(d);
    if (fault == OLDER_COPY) {
        sim_disk_copy(d->a[0], "/a", d->a[0], "/newer");
        sim_disk_copy(d->a[0], "/older", d->a[0], "/a");
    }
    sim_mount_set(d->stage.brokers[0].machine, d->a[0], fault != UNMOUNTED);
    disks_start(d, fault == LEFT_OUT ? "/data0,/b" : ALL_DIRS);
}

SCENARIO(log_dirs_lose_only_the_replicas_of_a_failed_disk, SIM_FEW_SEEDS)
{
    static const char *const impatient[] = {"log.dir.failure.timeout.ms", "2000", NULL};
    const enum fault fault = (enum fault)(run->seed % FAULT_COUNT);
    const int32_t replicas = run->seed % 3 == 0 ? 2 : BROKERS;
    struct disks d = disks_of(run);

    d.stage.settings = impatient;
    disks_begin(&d, replicas);
    lose_disk(&d, fault);
    if (fault == ERRORS && replicas == BROKERS) {
        disks_check_leaders_move(&d, IDLE);
    }
    script_sleep(d.client, (uint64_t)3 * SECOND_US);
    disks_wait_until_whole(&d);
    disks_check_sole(&d, false);
    if (fault != HANG) { /* a second startup must not forget that the disk is missing */
        stop(&d);
        disks_start(&d, d.list);
        disks_wait_until_whole(&d);
        disks_check_sole(&d, false);
    }
    stop(&d);
    sim_disk_faults_clear(d.a[0]);
    sim_mount_set(d.stage.brokers[0].machine, d.a[0], true);
    if (fault == OLDER_COPY) {
        sim_disk_copy(d.a[0], "/newer", d.a[0], "/a");
        sim_disk_touch_one(d.a[0], "/a/meta.properties"); /* it stands for the original disk */
    }
    disks_start(&d, "/b,/a/,/data0");
    disks_wait_until_whole(&d);
    disks_check_sole(&d, true);
    cluster_stage_check(&d.stage);
    script_client_end(d.client);
}

SCENARIO(log_dirs_that_fail_together_keep_their_replicas, SIM_FEW_SEEDS)
{
    struct disks d = disks_of(run);

    disks_begin(&d, BROKERS);
    for (int i = 0; i < BROKERS; i++) {
        sim_mount_break(d.a[i], ERR_IO, 0);
        sim_mount_break(d.b[i], i == 0 ? OK : ERR_IO, 0);
    }
    script_sleep(d.client, (uint64_t)15 * SECOND_US);
    for (int i = 0; i < BROKERS; i++) {
        sim_disk_faults_clear(d.a[i]);
        sim_disk_faults_clear(d.b[i]);
    }
    cluster_stage_blackout(&d.stage);
    disks_wait_until_whole(&d);
    disks_check_sole(&d, true);
    cluster_stage_check(&d.stage);
    script_client_end(d.client);
}

SCENARIO(log_dirs_fill_up_alone, SIM_FEW_SEEDS)
{
    struct disks d = disks_of(run);

    disks_begin(&d, BROKERS);
    script_create(d.client,
                  &(struct script_topic){"written", PARTITIONS, {0, 1, 2}, BROKERS, {NULL}});
    sim_disk_fault_add(d.a[0],
                       &(struct sim_disk_fault){
                           .op = SIM_DISK_WRITE, .nth = 1, .for_ever = true, .err = ERR_NOSPACE});
    sim_disk_fill(d.a[0], 100);
    for (int32_t i = 0; i < PARTITIONS; i++) { /* only a write meets the error */
        (void)disks_write_to(&d, 0, "written", i);
    }
    disks_check_leaders_move(&d, "written");
    script_sleep(d.client, SECOND_US);
    script_create(d.client, &(struct script_topic){"later", PARTITIONS, {0}, 1, {NULL}});
    for (int32_t i = 0; i < PARTITIONS; i++) {
        SCENARIO_CHECK(disks_write_to(&d, 0, "later", i).error == KAFKA_NONE,
                       "partition %d is on the full disk", i);
    }
    sim_disk_faults_clear(d.a[0]);
    sim_disk_fill(d.a[0], 0);
    disks_wait_until_whole(&d);
    disks_check_sole(&d, true);
    cluster_stage_check(&d.stage);
    script_client_end(d.client);
}

SCENARIO(log_dirs_cordon_a_broker_only_together, SIM_FEW_SEEDS)
{
    struct disks d = disks_of(run);

    disks_begin(&d, BROKERS);
    for (int all = 0; all < 2; all++) {
        script_set_broker_config(d.client, 0, "cordoned.log.dirs", all ? ALL_DIRS : "/a,/b");
        script_sleep(d.client, SECOND_US);
        SCENARIO_CHECK(cordon_is_set(node_core(d.stage.brokers[1].node, 0)->image, 0) == (all == 1),
                       "wrong cordon");
    }
    script_client_end(d.client);
}

/* Power fails at a random operation of each startup that adds the directories. */
SCENARIO(log_dirs_are_added_despite_crashes, SIM_FEW_SEEDS)
{
    struct disks d = disks_of(run);

    d.list = "/data0";
    cluster_stage_set(&d.stage);
    sim_run_for(run->sim, (uint64_t)3 * SECOND_US);
    d.list = ALL_DIRS;
    for (int i = 0; i < 4 * BROKERS; i++) {
        const int at = i % BROKERS;
        struct sim_node *machine = d.stage.brokers[at].machine;
        struct sim_disk *disks[] = {sim_node_disk(machine), d.a[at], d.b[at]};

        sim_node_power_off(machine);
        cluster_stage_down(&d.stage, at);
        (void)sim_node_restart(machine);
        sim_disk_crash_in(disks[sim_random_below(d.stage.random, 3)],
                          sim_random_range(d.stage.random, 1, 40));
        (void)cluster_stage_up(&d.stage, at);
    }
    cluster_stage_blackout(&d.stage);
    SCENARIO_CHECK(cluster_stage_wait(&d.stage, cluster_stage_is_settled, PATIENCE_US),
                   "no cluster");
    for (int i = 0; i < 4; i++) {
        cluster_stage_move(&d.stage);
        sim_run_for(run->sim, sim_random_below(d.stage.random, (uint64_t)4 * SECOND_US));
        cluster_stage_power_cut(&d.stage, i % BROKERS);
    }
    cluster_stage_check(&d.stage);
    for (int i = 0; i < BROKERS * 3; i++) {
        SCENARIO_CHECK(!directory_status(d.stage.brokers[i / 3].node, i % 3).is_offline,
                       "a directory is offline");
    }
    cluster_stage_teardown(&d.stage);
}

/* ---- idle leaders on a full disk ---- */

static int32_t sum_of_epochs(struct disks *d, const char *topic)
{
    int32_t sum = 0;

    for (int32_t i = 0; i < PARTITIONS; i++) {
        sum += script_replica(d->client, script_leader(d->client, topic, i), topic, i)
                   ->replica.role.epoch;
    }
    return sum;
}

/* Writes to /a until a write fails or waits. Returns how long that one took, in microseconds. */
static uint64_t fill(struct disks *d, int broker, const char *topic)
{
    static const uint8_t value[256 << 10] = {0};
    const struct batch_builder_record record = {.value = {value, sizeof(value)}};

    sim_disk_capacity_set(d->a[broker], sim_disk_used(d->a[broker]));
    for (int i = 0;; i++) {
        const int64_t began_ms = script_wall_ms(d->client);

        SCENARIO_CHECK(i < 1000, "the disk does not fill up");
        if (script_try_produce(d->client, topic, 0, &record, 1).error != KAFKA_NONE) {
            return (uint64_t)(script_wall_ms(d->client) - began_ms) * US_PER_MS;
        }
    }
}

/* On each full disk, only one core writes. */
SCENARIO(log_dirs_that_are_full_lose_their_idle_leaders, SIM_FEW_SEEDS)
{
    static const char *const own[BROKERS] = {"own0", "own1", "own2"};
    const int full = run->seed % 2 == 0 ? 1 : BROKERS;
    struct disks d = disks_of(run);

    for (int i = 0; i < BROKERS; i++) {
        d.stage.brokers[i].cores = 3;
    }
    disks_begin_steady(&d, BROKERS);
    cluster_stage_check(&d.stage); /* stops the stage's writers */
    for (int i = 0; i < BROKERS; i++) {
        script_set_broker_config(d.client, i, "cordoned.log.dirs", "/data0,/b");
        script_sleep(d.client, SECOND_US);
        script_create(d.client, &(struct script_topic){own[i], 1, {i}, 1, {NULL}});
    }
    script_create(d.client, &(struct script_topic){"all", PARTITIONS, {0, 1, 2}, BROKERS, {NULL}});
    script_sleep(d.client, (uint64_t)10 * SECOND_US);
    for (int i = 0; i < full; i++) {
        const uint64_t since_error_us = fill(&d, i, own[i]);

        if (full == 1) {
            disks_check_leaders_move_in(&d, "all", (uint64_t)2 * SECOND_US - since_error_us);
        }
    }
    script_sleep(d.client, (uint64_t)5 * SECOND_US);
    const int32_t epochs = sum_of_epochs(&d, "all");

    script_sleep(d.client, (uint64_t)40 * SECOND_US);
    SCENARIO_CHECK(directory_status(d.stage.brokers[0].node, 1).is_full, "the disk is not full");
    SCENARIO_CHECK(sum_of_epochs(&d, "all") == epochs, "the leaders keep moving");
    script_client_end(d.client);
}

/* ---- lost disks ---- */

static enum kafka_error elect(struct disks *d, const char *topic, int32_t partition,
                              enum election_type type)
{
    struct elect_leaders_request in;
    struct elect_leaders_response out;

    elect_leaders_request_init(&in);
    in.election_type = (int8_t)type;
    in.topic_partitions =
        elect_leaders_request_topic_partitions_new(script_client_arena(d->client), 1);
    in.topic_partitions.at[0].topic = bytes_of(topic);
    in.topic_partitions.at[0].partitions = (struct int32_array){&partition, 1};
    SCENARIO_CHECK(script_call(d->client, 1, API_ELECT_LEADERS, &in, &out) &&
                       out.error_code == KAFKA_NONE,
                   "no election");
    return out.replica_election_results.at[0].partition_result.at[0].error_code;
}

static void give_up_sole(struct disks *d)
{
    for (int32_t i = 0; i < PARTITIONS; i++) {
        SCENARIO_CHECK(elect(d, SOLE, i, ELECTION_UNCLEAN) != KAFKA_NONE,
                       "given up without --force");
        SCENARIO_CHECK(elect(d, SOLE, i, ELECTION_UNCLEAN_EVEN_UNFILLED) ==
                           (d->is_on_a[i] ? KAFKA_NONE : KAFKA_ELECTION_NOT_NEEDED),
                       "partition %d", i);
        d->ends[i] = d->is_on_a[i] ? 0 : d->ends[i];
    }
    script_sleep(d->client, SECOND_US);
    disks_check_sole(d, true);
    SCENARIO_CHECK(script_describe(d->client, 1, SOLE, disks_first_on_a(d)).leader_epoch >=
                       FORCED_TERM_GAP,
                   "the epoch hides the loss");
}

SCENARIO(log_dirs_give_up_replicas_only_when_forced, SIM_FEW_SEEDS)
{
    struct disks d = disks_of(run);

    disks_begin_steady(&d, BROKERS);
    for (int i = 0; i < BROKERS; i++) {
        script_set_broker_config(d.client, i, "cordoned.log.dirs", "/data0,/b");
    }
    script_sleep(d.client, SECOND_US);
    script_create(d.client, &(struct script_topic){
                                "all", 1, {0, 1, 2}, 2 + (int32_t)(run->seed % 2), {NULL}});
    (void)disks_write_to(&d, script_leader(d.client, "all", 0), "all", 0);
    for (int i = 0; i < BROKERS; i++) {
        sim_mount_break(d.a[i], ERR_IO, 0);
    }
    script_sleep(d.client, (uint64_t)6 * SECOND_US);
    give_up_sole(&d);
    SCENARIO_CHECK(elect(&d, "all", 0, ELECTION_UNCLEAN_EVEN_UNFILLED) == KAFKA_NONE,
                   "not recovered");
    for (int64_t offset = 0; offset < 2; offset++) { /* the old disks come back in between */
        script_sleep(d.client, (uint64_t)5 * SECOND_US);
        const struct script_ack ack =
            disks_write_to(&d, script_leader(d.client, "all", 0), "all", 0);

        SCENARIO_CHECK(ack.error == KAFKA_NONE && ack.offset == offset &&
                           script_describe(d.client, 0, "all", 0).isr_nodes.len >= 2,
                       "error %d at %" PRId64, ack.error, ack.offset);
        disks_check_sole(&d, true);
        for (int i = 0; i < BROKERS; i++) {
            sim_disk_faults_clear(d.a[i]);
        }
        cluster_stage_blackout(&d.stage);
    }
    cluster_stage_check(&d.stage);
    script_client_end(d.client);
}

static bool stops_itself(void *stage)
{
    return ((struct cluster_stage *)stage)->brokers[0].node->rejoins;
}

static void start_on_new_home(struct disks *d, const char *list)
{
    d->stage.brokers[0].disks = 1;
    disks_start(d, list);
    SCENARIO_CHECK(cluster_stage_wait(&d->stage, stops_itself, PATIENCE_US),
                   "the node keeps running");
}

SCENARIO(log_dirs_that_are_all_unmounted_are_not_new, SIM_FEW_SEEDS)
{
    struct disks d = disks_of(run);

    disks_begin(&d, BROKERS);
    stop(&d);
    start_on_new_home(&d, "/data1,/empty");
    SCENARIO_CHECK(script_replica(d.client, 0, SOLE, 0) == NULL, "a sole replica is back, empty");
    sim_node_power_off(d.stage.brokers[0].machine);
    cluster_stage_down(&d.stage, 0);
    script_sleep(d.client, sim_random_below(d.stage.random, (uint64_t)10 * SECOND_US));
    d.stage.brokers[0].disks = 0;
    disks_start(&d, ALL_DIRS);
    disks_wait_until_whole(&d);
    disks_check_sole(&d, true);
    cluster_stage_check(&d.stage);
    script_client_end(d.client);
}

SCENARIO(log_dirs_outlive_the_disk_with_the_metadata, SIM_FEW_SEEDS)
{
    struct disks d = disks_of(run);

    disks_begin_steady(&d, BROKERS);
    for (int32_t i = 0; i < PARTITIONS; i++) { /* here the home is the lost disk */
        d.is_on_a[i] = disks_is_in(script_replica(d.client, 0, SOLE, i), "/data0");
    }
    stop(&d);
    sim_disk_put(sim_node_disk(d.stage.brokers[0].machine), "/data1/new-disk", BYTES(""));
    start_on_new_home(&d, "/data1,/a,/b");
    if (run->seed % 2 == 0) {
        sim_node_power_off(d.stage.brokers[0].machine);
        cluster_stage_down(&d.stage, 0);
        start_on_new_home(&d, d.list);
    }
    cluster_stage_stop_end(&d.stage, 0);
    for (int i = 0; i < 2; i++) {
        disks_start(&d, d.list);
        disks_wait_until_whole(&d);
        disks_check_sole(&d, false);
        stop(&d);
    }
    disks_start(&d, d.list);
    disks_wait_until_whole(&d);
    give_up_sole(&d);
    cluster_stage_check(&d.stage);
    script_client_end(d.client);
}
