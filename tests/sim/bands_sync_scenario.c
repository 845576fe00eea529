/* tests/sim/bands_sync_scenario.c: the ids of trimmed records survive a power cut.
 *
 * bands_stage.h says what is checked throughout.
 */
#include "broker/core/node.h"
#include "tests/sim/bands_stage.h"

enum { SECOND_US = 1000 * 1000 };

#define DEDUP "weir.queue.dedup.ms", "3600000"

/* The power cut loses everything that was not synced, also the name of the log's directory. */
static void cut_power_after_trim(struct bands_stage *s)
{
    struct sim_profile profile = *sim_profile_of(s->cluster.run->sim);

    SCENARIO_CHECK(bands_stage_trim(s, 0) == KAFKA_NONE, "the trim has failed");
    profile.survive_percent = profile.tear_percent = 0;
    profile.names_apart = true;
    sim_profile_set(s->cluster.run->sim, &profile);
    cluster_stage_power_cut(&s->cluster, 0);
    s->takes = true;
    (void)bands_stage_finish(s);
    bands_stage_end(s);
}

SCENARIO(bands_sync_the_directory_of_a_new_queue, SIM_FEW_SEEDS)
{
    struct bands_stage s = bands_stage_of(run, 1);

    s.takes = false;
    bands_stage_begin(&s, DEDUP);
    bands_stage_run_for(&s, run->seed % 4 * SECOND_US + SECOND_US / 2);
    cut_power_after_trim(&s);
}

static void begin_without_ids(struct bands_stage *s)
{
    s->takes = false;
    s->ids_from = INT64_MAX;
    bands_stage_begin(s, "weir.queue.dedup.ms", "0");
    bands_stage_run_for(s, 2ULL * SECOND_US);
}

static void enable_ids(struct bands_stage *s)
{
    script_set_topic_config(s->client, BANDS_TOPIC, DEDUP);
    sim_run_for(s->cluster.run->sim, SECOND_US / 10);
    s->ids_from = plog_end(bands_stage_partition(s, 0)->log);
    bands_stage_run_for(s, 2ULL * SECOND_US);
}

/* A load stops at the first damaged block, so the blocks with ids depend on the earlier ones. */
SCENARIO(bands_sync_the_files_from_before_de_duplication_was_enabled, SIM_FEW_SEEDS)
{
    struct bands_stage s = bands_stage_of(run, 1);

    begin_without_ids(&s);
    enable_ids(&s);
    cut_power_after_trim(&s);
}

SCENARIO(bands_sync_a_block_that_a_killed_process_wrote, SIM_FEW_SEEDS)
{
    struct bands_stage s = bands_stage_of(run, 1);

    s.takes = false;
    bands_stage_begin(&s, DEDUP);
    struct sim_node *machine = s.cluster.brokers[0].machine;

    bands_stage_run_for(&s, SECOND_US / 2);
    sim_run_for(run->sim, SECOND_US);
    sim_disk_kill_in(sim_node_disk(machine), 1 + run->seed % 4);
    (void)bands_stage_trim(&s, 0);
    if (sim_node_up(machine)) { /* the trim had nothing to write */
        sim_node_kill(machine);
    }
    cluster_stage_down(&s.cluster, 0);
    (void)sim_node_restart(machine);
    (void)cluster_stage_up(&s.cluster, 0);
    sim_run_for(run->sim, SECOND_US);
    cut_power_after_trim(&s);
}

static void fail_index_syncs(const struct bands_stage *s)
{
    sim_disk_fault_add(
        sim_node_disk(s->cluster.brokers[0].machine),
        &(struct sim_disk_fault){
            .op = SIM_DISK_SYNC, .path_part = ".lanes", .nth = 1, .for_ever = true, .err = ERR_IO});
}

/* What a failed sync has dropped may still be readable, and the next sync succeeds without it. */
static void trim_after_failed_syncs(struct bands_stage *s, bool restarts)
{
    struct sim_node *machine = s->cluster.brokers[0].machine;

    SCENARIO_CHECK(bands_stage_trim(s, 0) == KAFKA_STORAGE_ERROR || s->deleted_to == 0,
                   "the trim was not refused");
    if (restarts) {
        node_stop_begin(s->cluster.brokers[0].node);
        cluster_stage_stop_end(&s->cluster, 0);
    }
    sim_disk_faults_clear(sim_node_disk(machine));
    if (restarts) {
        (void)sim_node_restart(machine);
        (void)cluster_stage_up(&s->cluster, 0);
    }
    sim_run_for(s->cluster.run->sim, 2ULL * SECOND_US);
    cut_power_after_trim(s);
}

SCENARIO(bands_rewrite_files_after_a_failed_sync, SIM_FEW_SEEDS)
{
    struct bands_stage s = bands_stage_of(run, 1);

    begin_without_ids(&s);
    fail_index_syncs(&s);
    enable_ids(&s);
    trim_after_failed_syncs(&s, run->seed % 2 == 0);
}

SCENARIO(bands_load_no_block_after_its_failed_sync, SIM_FEW_SEEDS)
{
    struct bands_stage s = bands_stage_of(run, 1);

    s.takes = false;
    bands_stage_begin(&s, DEDUP);
    fail_index_syncs(&s);
    bands_stage_run_for(&s, 2ULL * SECOND_US);
    trim_after_failed_syncs(&s, true);
}

static void kill_and_restart(struct bands_stage *s)
{
    struct sim_node *machine = s->cluster.brokers[0].machine;

    sim_node_kill(machine);
    cluster_stage_down(&s->cluster, 0);
    sim_disk_faults_clear(sim_node_disk(machine));
    (void)sim_node_restart(machine);
    (void)cluster_stage_up(&s->cluster, 0);
}

static void fail_index_from(const struct bands_stage *s, enum sim_disk_op op, uint64_t nth,
                            enum err e)
{
    sim_disk_fault_add(
        sim_node_disk(s->cluster.brokers[0].machine),
        &(struct sim_disk_fault){
            .op = op, .path_part = ".lanes", .nth = nth, .for_ever = true, .err = e});
}

/* The block stays in the page cache, as it does if the process dies right after the sync. */
SCENARIO(bands_trust_no_block_that_only_the_page_cache_has, SIM_FEW_SEEDS)
{
    struct bands_stage s = bands_stage_of(run, 1);

    s.takes = false;
    bands_stage_begin(&s, DEDUP);
    fail_index_syncs(&s);
    fail_index_from(&s, SIM_DISK_TRUNCATE, 2, ERR_IO);
    bands_stage_run_for(&s, 2ULL * SECOND_US);
    (void)bands_stage_trim(&s, 0);
    kill_and_restart(&s);
    sim_run_for(run->sim, 2ULL * SECOND_US);
    cut_power_after_trim(&s);
}

/* Deleting records must still free a full disk after a restart. */
SCENARIO(bands_copy_no_file_that_is_known_to_be_durable, SIM_FEW_SEEDS)
{
    struct bands_stage s = bands_stage_of(run, 1);

    s.takes = false;
    bands_stage_begin(&s, DEDUP);
    bands_stage_run_for(&s, 2ULL * SECOND_US);
    sim_run_for(run->sim, SECOND_US);
    SCENARIO_CHECK(bands_stage_trim(&s, 0) == KAFKA_NONE, "the first trim has failed");
    kill_and_restart(&s);
    struct sim_disk *disk = sim_node_disk(s.cluster.brokers[0].machine);

    sim_disk_fault_add(
        disk, &(struct sim_disk_fault){
                  .op = SIM_DISK_WRITE, .path_part = ".lanes.new", .nth = 1, .err = ERR_NOSPACE});
    sim_run_for(run->sim, 2ULL * SECOND_US);
    SCENARIO_CHECK(sim_disk_fault_count(disk) == 0, "a durable file was copied");
    cut_power_after_trim(&s);
}

SCENARIO(bands_keep_records_while_a_copy_has_no_room, SIM_FEW_SEEDS)
{
    struct bands_stage s = bands_stage_of(run, 1);

    begin_without_ids(&s);
    fail_index_from(&s, SIM_DISK_WRITE, 1 + run->seed % 2, ERR_NOSPACE);
    enable_ids(&s);
    trim_after_failed_syncs(&s, run->seed % 4 < 2);
}

SCENARIO(bands_rebuild_a_file_that_cannot_be_copied, SIM_FEW_SEEDS)
{
    struct bands_stage s = bands_stage_of(run, 1);

    begin_without_ids(&s);
    fail_index_from(&s, SIM_DISK_READ, 1, ERR_IO);
    enable_ids(&s);
    sim_disk_faults_clear(sim_node_disk(s.cluster.brokers[0].machine));
    cut_power_after_trim(&s);
}
