/* tests/sim/bands_sync_scenario.c: the ids of trimmed records survive a power cut.
 *
 * bands_stage.h says what is checked throughout.
 */
#include "broker/core/node.h"
#include "broker/queues/bands/band_store.h"
#include "storage/storage_internal.h"
#include "tests/sim/bands_stage.h"

#include <stdio.h>

enum { SECOND_US = 1000 * 1000 };

#define DEDUP "weir.queue.dedup.ms", "3600000"

static uint64_t losses_of(const struct bands_stage *s)
{
    return bands_stage_partition(s, 0)->core->stats.queue_index_losses;
}

/* The power cut loses everything that was not synced, also the name of the log's directory. */
static void cut_power(struct bands_stage *s)
{
    struct sim_profile profile = *sim_profile_of(s->cluster.run->sim);

    profile.survive_percent = profile.tear_percent = 0;
    profile.names_apart = true;
    sim_profile_set(s->cluster.run->sim, &profile);
    cluster_stage_power_cut(&s->cluster, 0);
}

static void cut_power_after_trim(struct bands_stage *s)
{
    SCENARIO_CHECK(bands_stage_trim(s, 0) == KAFKA_NONE, "the trim has failed");
    cut_power(s);
    SCENARIO_CHECK(plog_start(bands_stage_partition(s, 0)->log) >= s->deleted_to,
                   "the trim is lost");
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

/* The flush after a trim syncs the log's directory, which would hide that the index has not synced its names. */
SCENARIO(bands_sync_the_files_from_before_without_help_from_the_log, SIM_FEW_SEEDS)
{
    struct bands_stage s = bands_stage_of(run, 1);

    begin_without_ids(&s);
    enable_ids(&s);
    struct sim_disk *disk = sim_node_disk(s.cluster.brokers[0].machine);

    sim_disk_fault_add(disk, &(struct sim_disk_fault){.op = SIM_DISK_SYNC_DIR,
                                                      .path_part = "topics/" BANDS_TOPIC,
                                                      .nth = 1,
                                                      .for_ever = true,
                                                      .err = ERR_IO});
    (void)bands_stage_trim(&s, 0); /* it may need that sync itself */
    sim_disk_faults_clear(disk);
    cut_power(&s);
    s.takes = true;
    (void)bands_stage_finish(&s);
    bands_stage_end(&s);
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
    sim_run_for(run->sim, 2ULL * SECOND_US); /* the load retries first */
    sim_disk_faults_clear(sim_node_disk(s.cluster.brokers[0].machine));
    cut_power_after_trim(&s);
}

static const struct band_index *index_of(const struct bands_stage *s)
{
    return band_index_find(bands_stage_partition(s, 0));
}

static const char *path_of(const struct bands_stage *s, const char *name, char out[ENV_PATH_BYTES])
{
    char dir[ENV_PATH_BYTES];

    plog_dir(bands_stage_partition(s, 0)->log, dir);
    (void)snprintf(out, ENV_PATH_BYTES, "%.900s/%.40s", dir, name);
    return out;
}

static void append_up_to(struct bands_stage *s, int64_t end)
{
    s->record_count = end;
    while (plog_end(bands_stage_partition(s, 0)->log) < end) {
        bands_stage_run_for(s, SECOND_US);
    }
    sim_run_for(s->cluster.run->sim, SECOND_US);
}

static void begin_with_blocks(struct bands_stage *s, int64_t log_start)
{
    int leader = 0;

    s->takes = false;
    bands_stage_begin(s, DEDUP);
    append_up_to(s, BANDS_RECORDS_MAX);
    while (!bands_stage_partition(s, leader)->replica.role.serving) {
        leader++;
    }
    SCENARIO_CHECK(bands_stage_trim_to(s, leader, log_start) == KAFKA_NONE, "the trim has failed");
    sim_run_for(s->cluster.run->sim, SECOND_US);
}

static void reload(const struct bands_stage *s, uint64_t seconds)
{
    band_index_reload(bands_stage_partition(s, 0));
    sim_run_for(s->cluster.run->sim, seconds * SECOND_US);
}

/* A replicated index waits too, but only briefly. */
SCENARIO(bands_keep_their_ids_through_read_errors, SIM_FEW_SEEDS)
{
    struct bands_stage s = bands_stage_of(run, run->seed % 2 == 0 ? 1 : 3);

    begin_with_blocks(&s, BANDS_RECORDS_MAX - 1);
    fail_index_from(&s, SIM_DISK_READ, 1 + run->seed % 5, ERR_IO);
    reload(&s, s.cluster.count == 1 ? 30 : 1);
    SCENARIO_CHECK(band_index_has_failed(index_of(&s)), "the unreadable blocks were dropped");
    sim_disk_faults_clear(sim_node_disk(s.cluster.brokers[0].machine));
    s.takes = true;
    (void)bands_stage_finish(&s);
    SCENARIO_CHECK(losses_of(&s) == 0, "ids were lost");
    bands_stage_end(&s);
}

SCENARIO(bands_get_past_a_bad_sector, SIM_FEW_SEEDS)
{
    const enum { BY_LOG, BY_REPLICA, BY_SETTING, CURES } cure = run->seed % CURES;
    struct bands_stage s = bands_stage_of(run, cure == BY_REPLICA ? 3 : 1);
    char path[ENV_PATH_BYTES];

    s.ids_from = cure == BY_SETTING ? INT64_MAX : 0;
    begin_with_blocks(&s, cure == BY_LOG ? 0 : BAND_BLOCK_RECORDS / 2);
    ASSERT(sim_disk_bad_sector(sim_node_disk(s.cluster.brokers[0].machine),
                               path_of(&s, "00000000000000000000.lanes", path), 0, 1));
    reload(&s, 10);
    SCENARIO_CHECK(band_index_has_failed(index_of(&s)) == (cure == BY_SETTING),
                   "the index must wait only for ids that exist nowhere else");
    SCENARIO_CHECK(losses_of(&s) == (cure == BY_REPLICA), "the losses are counted wrong");
    if (cure == BY_SETTING) {
        script_set_topic_config(s.client, BANDS_TOPIC, "weir.queue.dedup.ms", "0");
    }
    s.takes = true;
    (void)bands_stage_finish(&s);
    bands_stage_end(&s);
}

/* The removal of the first file, which has no ids, would normally make the next block start a new file. */
SCENARIO(bands_leave_no_failed_append_in_an_earlier_file, SIM_FEW_SEEDS)
{
    struct bands_stage s = bands_stage_of(run, 1);

    s.record_count = BAND_BLOCK_RECORDS + 1;
    begin_without_ids(&s);
    append_up_to(&s, s.record_count);
    reload(&s, 1);
    enable_ids(&s);
    append_up_to(&s, 5LL * BAND_BLOCK_RECORDS / 2);
    fail_index_syncs(&s);
    fail_index_from(&s, SIM_DISK_TRUNCATE, 2, ERR_IO);
    append_up_to(&s, BANDS_RECORDS_MAX);
    ASSERT(bands_stage_trim_to(&s, 0, band_store_saved_end(index_of(&s))) == KAFKA_NONE);
    sim_run_for(run->sim, SECOND_US);
    sim_disk_faults_clear(sim_node_disk(s.cluster.brokers[0].machine));
    sim_run_for(run->sim, SECOND_US);
    ASSERT(bands_stage_trim_to(&s, 0, BANDS_RECORDS_MAX) == KAFKA_NONE);
    if (run->seed % 2 == 0) {
        cut_power(&s);
    }
    reload(&s, 2);
    SCENARIO_CHECK(index_of(&s)->written_end == BANDS_RECORDS_MAX, "durable blocks were lost");
    bands_stage_end(&s);
}

SCENARIO(bands_sync_the_mark_of_a_move_that_they_find, SIM_FEW_SEEDS)
{
    enum { POWER_CUTS = 6 }; /* an unsynced name may survive one */
    struct bands_stage s = bands_stage_of(run, 1);
    char dir[ENV_PATH_BYTES], path[ENV_PATH_BYTES];
    int file;

    s.record_count = 0;
    bands_stage_begin(&s, DEDUP);
    sim_run_for(run->sim, SECOND_US);
    struct sim_node *machine = s.cluster.brokers[0].machine;

    plog_dir(bands_stage_partition(&s, 0)->log, dir);
    sim_disk_put_dir(sim_node_disk(machine), dir);
    (void)path_of(&s, "moved", path);
    for (int i = 0; i < POWER_CUTS; i++) {
        struct env *env = sim_node_env(machine);

        (void)env_unlink(env, path);
        ASSERT(env_sync_dir(env, dir) == OK);
        ASSERT(env_open(env, path, ENV_OPEN_WRITE | ENV_OPEN_CREATE, &file) == OK);
        (void)env_close(env, file);
        reload(&s, 1);
        cut_power(&s);
        sim_run_for(run->sim, SECOND_US);
        SCENARIO_CHECK(sim_disk_exists(sim_node_disk(machine), path), "the mark was lost");
    }
    bands_stage_end(&s);
}
