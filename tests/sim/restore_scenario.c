/* tests/sim/restore_scenario.c: every disk of a cluster is lost, and its tiered topic is restored from the bucket.
 *
 * PROMISES  What a leader reported as uploaded comes back at its offsets. The restored topic takes no write before its end, even though
 *           producers run during the restore. Its epochs are higher than before, and a group's offset is never beyond the end.
 */
#include "tests/sim/tiered_model.h"

#include "base/log.h"
#include "broker/core/node.h"
#include "broker/image/restored_topics.h"
#include "broker/tiering/cluster_files.h"
#include "schema/find_coordinator.h"
#include "schema/list_remote_topics.h"
#include "schema/offset_commit.h"
#include "schema/restore_remote_snapshot.h"
#include "schema/restore_remote_topic.h"
#include "tests/sim/nemesis.h"

enum {
    SECOND_US = 1000 * 1000,
    STEP_US = 250 * 1000,
    PATIENCE_STEPS = 600,
    SCRATCH_BYTES = 256 << 20,
    BROKERS = 3,
    PARTITIONS = 2,
    FAR_OFFSET = 1000000,
    GENERATIONS = 3,
};

struct stage {
    struct cluster_stage cluster;
    struct tiered_model model;
    struct arena scratch;
    struct scenario_run *run;
    enum log_level log_level;
    struct bytes folder, source;
    int64_t uploaded[PARTITIONS];
    int32_t epochs[PARTITIONS];
};

#define WAIT(s_, done_)                                                    \
    for (int step_ = 0; !(done_); step_++) {                               \
        SCENARIO_CHECK(step_ < PATIENCE_STEPS, "not in time: %s", #done_); \
        run_for((s_), STEP_US);                                            \
    }

static void run_for(struct stage *s, uint64_t us)
{
    sim_run_for(s->run->sim, us);
    arena_reset(&s->scratch);
}

static int any_broker(const struct stage *s)
{
    return (int)sim_random_range(s->cluster.random, 0, BROKERS - 1);
}

static struct stage *begin(struct scenario_run *run)
{
    static const char *const settings[] = {TIERED_SETTINGS,
                                           "weir.remote.heartbeat.interval.ms",
                                           "8000",
                                           "weir.remote.snapshot.interval.ms",
                                           "15000",
                                           "weir.remote.object.bytes",
                                           "4096",
                                           "offsets.topic.num.partitions",
                                           "2",
                                           "log.retention.check.interval.ms",
                                           "300",
                                           NULL};
    struct stage *s = ARENA_NEW(run->arena, struct stage);

    s->run = run;
    s->log_level = log_level();
    log_level_set(run->is_traced ? LOG_INFO : LOG_OFF);
    arena_init(&s->scratch, SCRATCH_BYTES);
    s->cluster = (struct cluster_stage){
        .run = run, .count = BROKERS, .settings = settings, .bucket = bucket_new(run->sim)};
    s->model.stage = &s->cluster;
    s->model.bucket = s->cluster.bucket;
    s->model.partition_count = PARTITIONS;
    s->model.client = script_client_begin(&s->cluster);
    script_client_arena_set(s->model.client, &s->scratch);
    script_create(
        s->model.client,
        &(struct script_topic){TIERED_TOPIC,
                               PARTITIONS,
                               {SCRIPT_SPREAD},
                               run->seed % 4 == 0 ? 1 : BROKERS,
                               {"remote.storage.enable", "true", "retention.ms", "-1",
                                "local.retention.ms", "1", "weir.remote.lag.max.ms", "300"}});
    return s;
}

static void end(struct stage *s)
{
    script_client_end(s->model.client);
    arena_deinit(&s->scratch);
    log_level_set(s->log_level);
}

static void act_with_faults(struct stage *s, uint64_t us)
{
    struct nemesis *nemesis =
        cluster_stage_nemesis_of(&s->cluster, NEMESIS_ALL & ~(1U << NEMESIS_WALL_JUMP),
                                 3 * (uint64_t)SECOND_US, 3 * (uint64_t)SECOND_US);

    bucket_faults_set(s->model.bucket, tiered_faults());
    for (uint64_t end_us = sim_now(s->run->sim) + us; sim_now(s->run->sim) < end_us;) {
        run_for(s, sim_random_range(s->cluster.random, 0, STEP_US));
        tiered_act(&s->model);
    }
    sim_net_heal_all(s->run->sim);
    nemesis_calm(nemesis);
    nemesis_free(nemesis);
    bucket_faults_set(s->model.bucket, BUCKET_CALM);
}

static bool commit(struct stage *s, int64_t offset)
{
    struct bytes group = BYTES("billing");
    struct find_coordinator_request find = {.coordinator_keys = {&group, 1}};
    struct find_coordinator_response found;
    struct offset_commit_request_partition partition = {.committed_offset = offset,
                                                        .committed_leader_epoch = -1};
    struct offset_commit_request_topic topic = {
        .topic_id = script_topic_id(s->model.client, TIERED_TOPIC), .partitions = {&partition, 1}};
    struct offset_commit_request rq = {
        .group_id = group, .generation_id_or_member_epoch = -1, .topics = {&topic, 1}};
    struct offset_commit_response rs;

    return script_call(s->model.client, any_broker(s), API_FIND_COORDINATOR, &find, &found) &&
           found.coordinators.at[0].error_code == KAFKA_NONE &&
           script_call(s->model.client, found.coordinators.at[0].node_id, API_OFFSET_COMMIT, &rq,
                       &rs) &&
           rs.topics.at[0].partitions.at[0].error_code == KAFKA_NONE;
}

/* Returns how many snapshots of offsets the bucket has. */
static int find_offsets(const struct stage *s, struct bytes *newest)
{
    int count = 0;

    for (uint32_t i = 0; i < bucket_object_count(s->model.bucket); i++) {
        if (cluster_backup_time(bucket_key_at(s->model.bucket, i), BACKUP_OFFSETS) >= 0) {
            *newest = bucket_key_at(s->model.bucket, i);
            count++;
        }
    }
    return count;
}

static bool is_backed_up(struct stage *s, int64_t offset)
{
    struct bytes key = BYTES_NULL;
    struct offsets_backup backup;

    return find_offsets(s, &key) > 0 &&
           cluster_file_read(bucket_read(s->model.bucket, key), &s->scratch,
                             &offsets_backup_message, &backup) == OK &&
           backup.groups.len == 1 && backup.groups.at[0].offsets.at[0].offset == offset;
}

static void back_up(struct stage *s, int64_t offset)
{
    WAIT(s, commit(s, offset));
    WAIT(s, is_backed_up(s, offset));
}

static bool has_formed(const struct stage *s)
{
    for (int i = 0; i < BROKERS; i++) {
        const struct image *image = node_core(s->cluster.brokers[i].node, 0)->image;

        if (!image_allows(image, FEATURE_LEVEL_3) || image_host_count(image) < BROKERS) {
            return false;
        }
    }
    return true;
}

static void replace_cluster(struct stage *s)
{
    for (int i = 0; i < BROKERS; i++) {
        sim_node_power_off(s->cluster.brokers[i].machine);
        cluster_stage_down(&s->cluster, i);
    }
    /* The old cluster's Raft promises do not bind the new cluster. */
    promises_free(s->cluster.promises);
    s->cluster.promises = promises_new();
    for (int i = 0; i < BROKERS; i++) {
        s->cluster.brokers[i].disks++;
        (void)sim_node_restart(s->cluster.brokers[i].machine);
        (void)cluster_stage_up(&s->cluster, i);
    }
    WAIT(s, has_formed(s));
}

static void lose_every_disk(struct stage *s)
{
    for (int32_t i = 0; i < PARTITIONS; i++) {
        WAIT(s, tiered_write(&s->model, i, 1) && tiered_status(&s->model, i).is_loaded);
        struct tiering_status status = tiered_status(&s->model, i);

        /* A trim beyond the uploaded records moves the end before a manifest says so. */
        s->uploaded[i] = status.end > status.start ? status.end : 0;
        s->epochs[i] = tiered_leader(&s->model, i)->replica.role.epoch;
    }
    replace_cluster(s);
}

static bool is_listed_as(struct stage *s, const char *state)
{
    struct list_remote_topics_request rq = {.names.len = -1};
    struct list_remote_topics_response rs;

    if (!script_call(s->model.client, any_broker(s), API_LIST_REMOTE_TOPICS, &rq, &rs) ||
        rs.error_code != KAFKA_NONE) {
        return false;
    }
    SCENARIO_CHECK(rs.topics.len == 1 && rs.clusters.len == 1, "%d topics and %d clusters",
                   rs.topics.len, rs.clusters.len);
    s->folder = arena_copy(s->run->arena, rs.topics.at[0].folder);
    s->source = arena_copy(s->run->arena, rs.topics.at[0].cluster);
    return bytes_equal(rs.topics.at[0].state, bytes_of(state));
}

static enum kafka_error try_restore(struct stage *s)
{
    struct restore_remote_topic_request rq = {.folder = s->folder, .replication_factor = -1};
    struct restore_remote_topic_response rs;

    return script_try(s->model.client, any_broker(s), API_RESTORE_REMOTE_TOPIC, &rq, &rs)
               ? rs.error_code
               : KAFKA_NETWORK_EXCEPTION;
}

static const struct restored_topic_record *restored(const struct stage *s)
{
    const struct restored_topic_record *r = NULL;

    for (int i = 0; i < BROKERS && r == NULL; i++) {
        r = image_restored_topic(node_core(s->cluster.brokers[i].node, 0)->image,
                                 script_topic_id(s->model.client, TIERED_TOPIC));
    }
    return r;
}

/* Requests may time out and take effect later, and brokers lose power in between. */
static void restore_with_faults(struct stage *s)
{
    bucket_faults_set(s->model.bucket, tiered_faults());
    for (int attempt = 0; restored(s) == NULL; attempt++) {
        SCENARIO_CHECK(attempt < PATIENCE_STEPS, "the topic is not restored");
        (void)try_restore(s);
        if (attempt < BROKERS && sim_random_range(s->cluster.random, 0, 2) == 0) {
            cluster_stage_power_cut(&s->cluster, any_broker(s));
        }
    }
    for (int32_t i = 0; i < PARTITIONS; i++) {
        struct tiered_partition *p = &s->model.partitions[i];
        int64_t at = restored(s)->partitions.at[i].end_offset;

        SCENARIO_CHECK(at >= s->uploaded[i], "partition %d ends at %" PRId64 ", not %" PRId64, i,
                       at, s->uploaded[i]);
        memset(&p->serials[at], 0, sizeof(p->serials) - (size_t)at * sizeof(*p->serials));
        p->acked_end = p->restored_end = s->uploaded[i] = at;
        p->read_at = p->trim_acked = 0; /* the last trim may not have reached the manifest */
    }
    if (s->run->seed % 2 == 0) {
        cluster_stage_power_cut(&s->cluster, any_broker(s));
    }
    for (int32_t i = 0; i < PARTITIONS; i++) {
        WAIT(s, tiered_write(&s->model, i, 1));
        SCENARIO_CHECK(s->model.partitions[i].acked_end > s->uploaded[i],
                       "a write got a restored offset");
        SCENARIO_CHECK(script_describe(s->model.client,
                                       script_leader(s->model.client, TIERED_TOPIC, i),
                                       TIERED_TOPIC, i)
                               .leader_epoch > s->epochs[i],
                       "the leader epoch has not risen");
    }
    bucket_faults_set(s->model.bucket, BUCKET_CALM);
}

static int64_t restored_offset(struct stage *s, int32_t corrupt_count)
{
    struct restore_remote_snapshot_request rq = {
        .cluster = s->source, .reads_offsets = true, .validate_only = true};
    struct restore_remote_snapshot_response rs;
    struct offsets_backup backup;

    WAIT(s, script_call(s->model.client, any_broker(s), API_RESTORE_REMOTE_SNAPSHOT, &rq, &rs));
    struct wire_reader r = wire_reader_of(rs.offsets);

    SCENARIO_CHECK(rs.error_code == KAFKA_NONE && rs.corrupt_count == corrupt_count &&
                       message_read(&r, &s->scratch, &offsets_backup_message, 0, &backup) == OK &&
                       backup.groups.len == 1 && backup.groups.at[0].offsets.len == 1,
                   "no offset: error %d, %d corrupt snapshots", rs.error_code, rs.corrupt_count);
    return backup.groups.at[0].offsets.at[0].offset;
}

/* The only replica comes back empty. It must continue after the newest object, not at the restored end. */
static void lose_one_disk(struct stage *s)
{
    struct tiered_partition *p = &s->model.partitions[0];

    WAIT(s, tiered_write(&s->model, 0, 1));
    WAIT(s, tiered_status(&s->model, 0).end == p->acked_end);
    int64_t uploaded = p->acked_end;

    cluster_stage_empty(&s->cluster, script_leader(s->model.client, TIERED_TOPIC, 0));
    WAIT(s, tiered_write(&s->model, 0, 1));
    SCENARIO_CHECK(p->acked_end > uploaded, "offset %" PRId64 " is used again", p->acked_end - 1);
    tiered_check_records(&s->model, 0);
}

static int metadata_snapshot_count(const struct stage *s)
{
    int count = 0;

    for (uint32_t i = 0; i < bucket_object_count(s->model.bucket); i++) {
        count += cluster_backup_time(bucket_key_at(s->model.bucket, i), BACKUP_METADATA) >= 0;
    }
    return count;
}

SCENARIO(restore_snapshots_follow_the_metadata_and_go_with_the_last_topic, SIM_FEW_SEEDS)
{
    struct stage *s = begin(run);
    struct bytes newest = BYTES_NULL;

    WAIT(s, find_offsets(s, &newest) > 0);
    int before = metadata_snapshot_count(s);

    WAIT(s, script_try_set_group(
                s->model.client, any_broker(s), "workers",
                (const char *const[]){"share.auto.offset.reset", "earliest", NULL}) == KAFKA_NONE);
    run_for(s, 8 * (uint64_t)SECOND_US);
    SCENARIO_CHECK(metadata_snapshot_count(s) > before, "a changed setting waits for the interval");
    WAIT(s, tiered_delete(&s->model, TIERED_TOPIC) == KAFKA_NONE);
    WAIT(s, bucket_object_count(s->model.bucket) == 0);
    end(s);
}

/* The cluster is lost before it has emptied the folder. A heartbeat with older metadata then replaces the last one. With even
 * seeds it is from a dead or a paused writer. With odd ones the cluster was put back, and has taken it over or found it missing. */
SCENARIO(restore_knows_a_deletion_that_the_heartbeat_lacks, SIM_FEW_SEEDS)
{
    struct stage *s = begin(run);
    struct bucket *bucket = s->model.bucket;
    struct bytes newest = BYTES_NULL;

    WAIT(s, tiered_write(&s->model, 0, 1));
    WAIT(s, tiered_status(&s->model, 0).end > 0 && find_offsets(s, &newest) > 0);
    const uint32_t count = bucket_object_count(bucket);
    struct bytes *saved = ARENA_ARRAY(run->arena, struct bytes, 2 * count);
    struct cluster_heartbeat h;

    for (size_t i = 0; i < count; i++) {
        saved[2 * i] = arena_copy(run->arena, bucket_key_at(bucket, (uint32_t)i));
        saved[2 * i + 1] = arena_copy(run->arena, bucket_read(bucket, saved[2 * i]));
        if (bytes_ends_with(saved[2 * i], BYTES("/heartbeat"))) {
            ASSERT(cluster_file_read(saved[2 * i + 1], run->arena, &cluster_heartbeat_message,
                                     &h) == OK);
            h.takeovers += run->seed % 4 == 1;
            h.written_ms += run->seed % 4 > 1 ? 20000 : 0;
            h.processes.at[0] ^= run->seed % 4 != 2;
            saved[2 * i + 1] = cluster_file_write(run->arena, &cluster_heartbeat_message, &h);
        }
    }
    s->model.awaits_trims = true;
    SCENARIO_CHECK(tiered_delete(&s->model, TIERED_TOPIC) == KAFKA_NONE, "the deletion fails");
    replace_cluster(s);
    run_for(s, 30 * (uint64_t)SECOND_US);
    for (size_t i = 0; i < count; i++) {
        bucket_write(bucket, saved[2 * i], saved[2 * i + 1]);
    }
    WAIT(s, is_listed_as(s, run->seed % 2 == 0 ? "deleted" : "restorable"));
    end(s);
}

SCENARIO(restore_after_the_loss_of_every_disk, SIM_WITH_NET_ERRORS | SIM_FEW_SEEDS)
{
    struct stage *s = begin(run);

    act_with_faults(s, 8 * (uint64_t)SECOND_US);
    /* A restore uses a snapshot of offsets only if the records before it were uploaded. */
    for (int32_t i = 0; i < PARTITIONS; i++) {
        WAIT(s, tiered_write(&s->model, i, 1));
        WAIT(s, tiered_status(&s->model, i).end >= s->model.partitions[i].acked_end);
    }
    back_up(s, FAR_OFFSET);
    lose_every_disk(s);
    WAIT(s, is_listed_as(s, "restorable"));
    restore_with_faults(s);
    act_with_faults(s, 4 * (uint64_t)SECOND_US);
    WAIT(s, is_listed_as(s, "restored") && try_restore(s) == KAFKA_NONE);
    for (int32_t i = 0; i < PARTITIONS; i++) {
        tiered_check_records(&s->model, i);
    }
    SCENARIO_CHECK(restored_offset(s, 0) == s->uploaded[0],
                   "the group's offset is not lowered to the restored end");
    if (run->seed % 4 == 0) {
        lose_one_disk(s);
    }
    end(s);
}

SCENARIO(restore_waits_for_the_heartbeat_and_skips_a_corrupt_snapshot, SIM_FEW_SEEDS)
{
    struct stage *s = begin(run);
    struct bytes newest = BYTES_NULL;

    WAIT(s, tiered_write(&s->model, 0, 10) && tiered_status(&s->model, 0).end > 10);
    for (int64_t offset = 1; offset <= GENERATIONS + 1; offset++) {
        back_up(s, offset);
    }
    WAIT(s, find_offsets(s, &newest) == GENERATIONS);
    newest = arena_copy(run->arena, newest);
    run_for(s, 20 * (uint64_t)SECOND_US);
    struct bytes later = BYTES_NULL;

    SCENARIO_CHECK(find_offsets(s, &later) == GENERATIONS && bytes_equal(later, newest),
                   "a snapshot was written although nothing had changed");
    lose_every_disk(s);
    bucket_flip_bit(s->model.bucket, newest, 0);
    WAIT(s, is_listed_as(s, "in-use") && try_restore(s) == KAFKA_POLICY_VIOLATION);
    WAIT(s, try_restore(s) == KAFKA_NONE);
    run_for(s, SECOND_US);
    SCENARIO_CHECK(restored_offset(s, 1) == GENERATIONS, "the previous snapshot is not used");
    end(s);
}

static void restart_all_with_store(struct stage *s, struct bucket *bucket)
{
    s->cluster.bucket = bucket;
    cluster_stage_blackout(&s->cluster);
    s->cluster.bucket = s->model.bucket;
}

static bool is_restored(void *stage)
{
    return restored(stage) != NULL;
}

SCENARIO(restored_partition_does_not_start_over_in_a_wrong_store, SIM_FEW_SEEDS)
{
    struct stage *s = begin(run);
    struct bucket *wrong = bucket_new(run->sim);

    WAIT(s, tiered_write(&s->model, 0, 10) && tiered_status(&s->model, 0).end > 10);
    lose_every_disk(s);
    WAIT(s, is_listed_as(s, "restorable"));
    WAIT(s, try_restore(s) == KAFKA_NONE || restored(s) != NULL);
    SCENARIO_CHECK(sim_run_until(run->sim, is_restored, s, 60 * (uint64_t)SECOND_US), "no topic");
    restart_all_with_store(s, wrong); /* usually before the list of objects is imported */
    run_for(s, 15 * (uint64_t)SECOND_US);
    restart_all_with_store(s, s->model.bucket);
    WAIT(s, tiered_status(&s->model, 0).is_loaded);
    SCENARIO_CHECK(tiered_status(&s->model, 0).start == 0, "the restored records are gone");
    bucket_free(wrong);
    end(s);
}

SCENARIO(restore_downloads_a_large_snapshot_once, SIM_FEW_SEEDS)
{
    enum { GROUPS = 100000 };
    struct stage *s = begin(run);
    struct offsets_backup backup = {.groups = offsets_backup_groups_new(&s->scratch, GROUPS)};
    struct bytes file = cluster_file_write(&s->scratch, &offsets_backup_message, &backup);
    struct restore_remote_snapshot_request rq = {
        .cluster = BYTES("lost"), .reads_offsets = true, .validate_only = true};
    struct restore_remote_snapshot_response rs;

    bucket_write(s->model.bucket, cluster_backup_key(&s->scratch, rq.cluster, BACKUP_OFFSETS, 1),
                 file);
    SCENARIO_CHECK(script_call(s->model.client, 0, API_RESTORE_REMOTE_SNAPSHOT, &rq, &rs) &&
                       rs.error_code == KAFKA_NONE && rs.written_ms == 1,
                   "the snapshot is not read");
    SCENARIO_CHECK(bucket_counts(s->model.bucket).bytes_got < file.len * 11 / 10,
                   "a part of the snapshot was downloaded again");
    end(s);
}
