/* tests/sim/tiering_forced_reclaim_scenario.c: snapshots of a running cluster start in another network, and reclaim the store by force.
 *
 * PROMISES  Once the reclaim has succeeded, the original removes none of the copy's records, and all its nodes lose their access.
 *           Only a reclaim of its own gives the store back to the original. A node that was only unreachable regains its access.
 *           Once the copy has access, the original changes neither the backup nor the cluster's snapshots.
 */
#include "tests/sim/tiering_location_stage.h"

#include "schema/reclaim_remote_topics.h"
#include "tests/sim/script_records.h"
#include "tests/sim/site.h"

enum {
    NODES = 3,
    RECLAIMS = 6,
    PURGE_REQUESTS_MAX = 40 /* a purge that is fenced waits for ever */
};
#define SKIPPED_IDS_MIN (INT64_C(1) << 40) /* see id_skip.c; a restart leaves a smaller gap */

static void must_run(struct stage *s, const char *command, const char *brokers)
{
    const struct command how = terminal(s);
    const struct command_result r = command_run(&how, "%s -b %s", command, brokers);

    SCENARIO_CHECK(r.status == 0, "'%s' fails: %s", command, r.err);
}

static int count_with(const struct cluster_stage *cluster, enum store_access access)
{
    int count = 0;

    for (int i = 0; i < cluster->count; i++) {
        struct node *n = cluster->brokers[i].node;

        count += n != NULL && store_access(node_core(n, 0)) == access;
    }
    return count;
}

static struct site *new_site(struct stage *s, int number)
{
    static const char *const settings[] = {TIERED_SETTINGS, "weir.remote.heartbeat.interval.ms",
                                           "4000", NULL};

    return site_new(s->cluster.run, &(struct site_options){.number = number,
                                                           .count = NODES,
                                                           .settings = settings,
                                                           .bucket = s->model.bucket,
                                                           .scratch = &s->scratch});
}

static struct site *take_snapshots(struct stage *s)
{
    struct site *copy = new_site(s, 7);

    for (int i = 0; i < NODES; i++) {
        sim_disk_copy(disk_of(s, i), "/data0", site_disk(copy, i), SITE_DATA);
        for (int k = 0; k < NODES; k++) {
            sim_net_cut_both(s->cluster.brokers[k].machine, copy->stage.brokers[i].machine);
        }
    }
    return copy;
}

/* Starts the snapshots, except that of `absent`, and waits until they know that they are a copy. */
static struct site *start_snapshots(struct stage *s, int absent)
{
    struct site *copy = take_snapshots(s);

    for (int i = 0; i < NODES; i++) {
        if (i != absent) {
            site_power_on(copy, i);
        }
    }
    WAIT(s, count_with(&copy->stage, STORE_USED_BY_OTHER) == NODES - (absent >= 0));
    return copy;
}

static void count_record(void *context, const struct script_record *r)
{
    (void)r;
    ++*(int64_t *)context;
}

/* After a restart, a partition takes its log start from the store. */
static void check_records_after_restart(struct stage *s, struct site *copy)
{
    int64_t count = 0;
    struct script_reader reader = {.topic = TIERED_TOPIC, .take = count_record, .context = &count};

    site_power_off(copy, SITE_ALL);
    site_power_on(copy, SITE_ALL);
    WAIT(s, count_with(&copy->stage, STORE_GRANTED) == NODES);
    run_for(s, 5 * SECOND_US);
    script_read_all(copy->client, &reader);
    SCENARIO_CHECK(count == acked_end(s), "the copy has %" PRId64 " of %" PRId64 " records", count,
                   acked_end(s));
}

/* The copy's metadata names a process of the absent node, and that process still runs in the original. */
SCENARIO(tiering_copy_gives_no_access_to_a_process_of_its_original, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, NODES);
    const int absent = (int)(run->seed % NODES);
    struct site *copy = start_snapshots(s, absent);
    const struct command how = terminal(s);

    must_run(s, "remote reclaim --all --force", copy->addresses);
    WAIT(s, count_with(&s->cluster, STORE_GRANTED) == 0);
    run_for(s, 2 * LONG_WATCH_US);
    SCENARIO_CHECK(count_with(&s->cluster, STORE_GRANTED) == 0 &&
                       count_with(&copy->stage, STORE_GRANTED) == NODES - 1,
                   "the store has not stayed with the copy");
    const struct command_result r =
        command_run(&how, "remote reclaim --all -b 10.0.0.%d", absent + 1);

    SCENARIO_CHECK(r.status != 0 && strstr(r.err, "is running") != NULL,
                   "the original takes the store from a running cluster: %s", r.err);
    check_records_after_restart(s, copy);
    site_free(copy);
    end(s);
}

/* The original has not read the copy's heartbeat yet, so its nodes still have access. */
SCENARIO(tiering_forced_reclaim_fences_the_original_at_once, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, NODES);
    struct site *copy = start_snapshots(s, -1);
    const struct command how = terminal(s);

    must_run(s, "remote reclaim --all --force", copy->addresses);
    (void)command_run(&how,
                      run->seed % 2 ? "topic trim %s --to end --yes" ORIGINAL
                                    : "topic delete %s --yes" ORIGINAL,
                      TIERED_TOPIC);
    run_for(s, 2 * LONG_WATCH_US);
    check_records_after_restart(s, copy);
    site_free(copy);
    end(s);
}

static void cut_off_original(struct stage *s, bool is_cut_off)
{
    for (int i = 0; i < NODES; i++) {
        bucket_cut_off(s->model.bucket, s->cluster.brokers[i].machine, is_cut_off);
    }
}

/* The copy has replaced its original, which was only cut off from the store. So both have access when the copy reclaims. */
SCENARIO(tiering_reclaim_by_a_copy_with_access_fences_the_original, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, NODES);
    struct site *copy = take_snapshots(s);
    const struct command how = terminal(s);

    cut_off_original(s, true);
    for (int i = 0; i < NODES; i++) {
        const struct command offline = {.machine = copy->stage.brokers[i].machine,
                                        .arena = how.arena};

        (void)sim_node_restart(offline.machine);
        SCENARIO_CHECK(command_run(&offline, "cluster restore --yes -d " SITE_DATA).status == 0,
                       "the directory is not restored");
        sim_node_power_off(offline.machine);
    }
    site_power_on(copy, SITE_ALL);
    WAIT(s, count_with(&copy->stage, STORE_GRANTED) == NODES);
    (void)command_run(&how,
                      run->seed % 2 ? "topic trim %s --to end --yes" ORIGINAL
                                    : "topic delete %s --yes" ORIGINAL,
                      TIERED_TOPIC);
    must_run(s, run->seed % 4 < 2 ? "remote reclaim --all" : "remote reclaim " TIERED_TOPIC,
             copy->addresses);
    site_power_off(copy, SITE_ALL); /* before its heartbeat shows the reclaim */
    cut_off_original(s, false);
    run_for(s, 2 * LONG_WATCH_US);
    check_records_after_restart(s, copy);
    site_free(copy);
    end(s);
}

/* Jobs that began before the reclaim may read the owner file with the new term. */
SCENARIO(tiering_reclaim_does_not_fence_its_own_cluster, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, NODES);
    const struct command how = terminal(s);

    alter(s, SETTINGS("weir.remote.lag.max.ms", "0"));
    for (int i = 0; i < RECLAIMS; i++) {
        /* Only the requests that begin now are slow. */
        bucket_faults_set(s->model.bucket, (struct bucket_faults){.latency_us_min = 700 * 1000,
                                                                  .latency_us_max = 900 * 1000});
        write_batches(s, 1);
        run_for(s, (uint64_t)i * STEP_US);
        bucket_faults_set(s->model.bucket, BUCKET_CALM);
        SCENARIO_CHECK(command_run(&how, "remote reclaim " TIERED_TOPIC ORIGINAL).status == 0,
                       "the reclaim fails");
        archive(s, 1);
    }
    converge(s);
    end(s);
}

/* The deletion comes before the controller has recorded the reclaim, or after. The reclaim may also end there. */
static void delete_during_reclaim(struct stage *s, bool is_interrupted)
{
    const uint64_t seed = s->cluster.run->seed;
    struct script_client *admin = script_client_new(&s->cluster, "10.0.6.2", NULL);
    const struct reclaim_remote_topics_request request = {.names.len = -1,
                                                          .ignores_heartbeat = true};
    struct reclaim_remote_topics_response response;

    script_client_arena_set(admin, s->cluster.run->arena);
    bucket_faults_set(s->model.bucket,
                      (struct bucket_faults){.latency_us_min = STEP_US, .latency_us_max = STEP_US});
    script_post(admin, (int)(seed % NODES), API_RECLAIM_REMOTE_TOPICS, &request);
    run_for(s, (1 + seed % 8) * STEP_US);
    if (is_interrupted) {
        script_client_free(admin);
        run_for(s, SECOND_US);
    }
    (void)tiered_delete(&s->model, TIERED_TOPIC); /* it may time out, but takes effect */
    if (!is_interrupted) {
        SCENARIO_CHECK(script_await(admin, API_RECLAIM_REMOTE_TOPICS, &response) &&
                           response.error_code == KAFKA_NONE,
                       "the reclaim fails");
        script_client_free(admin);
    }
    bucket_faults_set(s->model.bucket, BUCKET_CALM);
    WAIT(s, bucket_object_count(s->model.bucket) <= 1); /* the owner file may remain */
    end(s);
}

SCENARIO(tiering_topic_that_is_deleted_during_a_reclaim_is_erased, SIM_FEW_SEEDS)
{
    delete_during_reclaim(begin_with_heartbeats(run, NODES), draw_option(run, "interrupted", 50));
}

/* The restarted nodes have no access yet. */
SCENARIO(tiering_topic_that_is_deleted_during_an_early_reclaim_is_erased, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, NODES);

    all_off(s);
    all_on(s);
    set(s, SETTINGS("segment.ms", "7000000"));
    delete_during_reclaim(s, draw_option(run, "interrupted", 50));
}

/* The owner file has a term that the backup lacks, and without heartbeats the backup has access at once. */
SCENARIO(tiering_backup_from_before_a_reclaim_continues_without_heartbeats, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, NODES);

    back_up(s);
    must_run(s, "remote reclaim --all", "10.0.0.1");
    archive(s, 2);
    all_off(s);
    for (int i = 0; i < NODES; i++) {
        cluster_stage_configure(&s->cluster, i, "weir.remote.heartbeat.interval.ms", "0");
    }
    put_back(s);
    WAIT(s, has_moved(s));
    write_batches(s, 1);
    confirm(s, false);
    archive(s, 2);
    tiered_check_records(&s->model, 0);
    end(s);
}

/* A new pack or page of the backup is harmless until a head names it. */
static void count_change(void *context, struct bytes key, struct bytes content)
{
    *(int *)context += content.at == NULL || memmem(key.at, key.len, "/data/", 6) == NULL;
}

/* The original reads its heartbeat so rarely that it keeps its access. The copy is off, so each change is the original's. */
SCENARIO(tiering_original_spares_the_backup_and_snapshots_after_a_reclaim, SIM_FEW_SEEDS)
{
    static const char *const misuses[][2] = {
        {"backup disable", "backup purge --all --yes"},
        {"topic delete plain --yes", "backup purge plain --yes"},
        {"quota set --user ann consumer_byte_rate=100000", "topic create other"},
        {"topic delete " TIERED_TOPIC " --yes", "topic create other"}};
    const size_t kind = run->seed % COUNT_OF(misuses);
    struct stage *s = begin_with_heartbeats(run, NODES);
    struct command how = terminal(s);
    int changes = 0;

    all_off(s);
    for (int i = 0; i < NODES; i++) {
        cluster_stage_configure(&s->cluster, i, "weir.remote.heartbeat.interval.ms", "600000");
    }
    all_on(s);
    WAIT(s, all_have(s, STORE_GRANTED));
    must_run(s, "topic create plain", "10.0.0.1");
    must_run(s, kind < 2 ? "backup enable" : "topic list", "10.0.0.1");
    run_for(s, LONG_WATCH_US);
    struct site *copy = take_snapshots(s);

    site_power_on(copy, SITE_ALL);
    WAIT(s, command_run(&how, "remote reclaim --all --force -b %s", copy->addresses).status == 0);
    WAIT(s, count_with(&copy->stage, STORE_GRANTED) == NODES);
    site_free(copy);
    run_for(s, SECOND_US);
    bucket_watch(s->model.bucket, count_change, &changes);
    must_run(s, misuses[kind][0], "10.0.0.1");
    how.dies_at = PURGE_REQUESTS_MAX;
    (void)command_run(&how, "%s" ORIGINAL, misuses[kind][1]);
    run_for(s, 3 * LONG_WATCH_US);
    SCENARIO_CHECK(changes == 0, "the original has changed %d objects", changes);
    bucket_watch(s->model.bucket, NULL, NULL);
    end(s);
}

/* The operator takes the store back before, or after, the original has recorded that it only reads. */
SCENARIO(tiering_forced_reclaim_can_be_undone, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, NODES);
    struct site *copy = start_snapshots(s, -1);

    must_run(s, "remote reclaim --all --force", copy->addresses);
    run_for(s, run->seed % 2 * LONG_WATCH_US);
    must_run(s, "remote reclaim --all --force", "10.0.0.1");
    WAIT(s, count_with(&copy->stage, STORE_GRANTED) == 0 && all_have(s, STORE_GRANTED));
    archive(s, 2);
    converge(s);
    site_free(copy);
    end(s);
}

/* The copy stops before the original has seen enough heartbeats to record that it only reads. */
SCENARIO(tiering_original_does_not_take_the_store_back_from_a_stopped_copy, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, NODES);
    struct site *copy = start_snapshots(s, -1);
    const struct command how = terminal(s);
    const bool restarts = run->seed % 2 == 0;

    if (restarts) {
        all_off(s);
    }
    must_run(s, "remote reclaim --all --force", copy->addresses);
    WAIT(s, count_with(&copy->stage, STORE_GRANTED) == NODES);
    site_power_off(copy, SITE_ALL);
    if (restarts) {
        all_on(s);
    }
    WAIT(s, all_have(s, STORE_USED_BY_OTHER));
    const uint64_t changes = change_count(s);
    const struct command_result r = command_run(&how, "remote list" ORIGINAL);

    SCENARIO_CHECK(strstr(r.out, "taken") != NULL, "the topic is not shown as taken: %s", r.out);
    SCENARIO_CHECK(
        strstr(command_run(&how, "remote reclaim " TIERED_TOPIC ORIGINAL).err, "--all") != NULL,
        "the reclaim of one topic gives the original the whole store");
    must_run(s,
             run->seed % 4 < 2 ? "topic delete " TIERED_TOPIC " --yes"
                               : "topic trim " TIERED_TOPIC " --to end --yes",
             "10.0.0.1");
    run_for(s, 3 * LONG_WATCH_US);
    SCENARIO_CHECK(strstr(command_run(&how, "remote list" ORIGINAL).out, "deleted") == NULL,
                   "the copy's topic is shown as deleted");
    SCENARIO_CHECK(change_count(s) == changes, "the original has changed the bucket");
    check_records_after_restart(s, copy);
    site_free(copy);
    end(s);
}

/* Only the heartbeat shows that the original has lost the store, because the copy has no owner file in this topic's folder. */
SCENARIO(tiering_reclaim_of_a_later_topic_finds_the_running_copy, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, NODES);
    struct site *copy = start_snapshots(s, -1);
    const struct command how = terminal(s);

    must_run(s, "topic create late -c remote.storage.enable=true", "10.0.0.1");
    run_for(s, SECOND_US);
    must_run(s, "remote reclaim --all --force", copy->addresses);
    WAIT(s, count_with(&copy->stage, STORE_GRANTED) > 0);
    const struct command_result r = command_run(&how, "remote reclaim late" ORIGINAL);

    SCENARIO_CHECK(r.status != 0 && strstr(r.err, "POLICY_VIOLATION") != NULL,
                   "the original takes the store from a running cluster: %s", r.err);
    check_records_after_restart(s, copy);
    site_free(copy);
    end(s);
}

/* The copy is lost before its first heartbeat, so the original keeps the store, and its heartbeat reports the deletion. */
SCENARIO(tiering_deletion_in_the_original_leaves_a_reclaimed_topic_restorable, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, NODES);
    struct site *copy = start_snapshots(s, -1);
    const struct command how = terminal(s);

    must_run(s, "topic create late -c remote.storage.enable=true", "10.0.0.1");
    must_run(s, "remote reclaim --all --force", copy->addresses);
    site_free(copy);
    run_for(s, LONG_WATCH_US);
    SCENARIO_CHECK(all_have(s, STORE_GRANTED), "the copy has written a heartbeat");
    must_run(s, "topic delete " TIERED_TOPIC " --yes", "10.0.0.1");
    run_for(s, LONG_WATCH_US);
    all_off(s);
    struct site *spare = new_site(s, 8);
    int64_t count = 0;
    struct script_reader reader = {.topic = TIERED_TOPIC, .take = count_record, .context = &count};

    site_power_on(spare, SITE_ALL);
    WAIT(s, command_run(&how, "remote restore " TIERED_TOPIC " --read-only -b %s", spare->addresses)
                    .status == 0);
    script_read_all(spare->client, &reader);
    SCENARIO_CHECK(count == acked_end(s), "the restore has %" PRId64 " records", count);
    site_free(spare);
    end(s);
}

/* Such a backup is identical to an original that has lost the store, so it needs the operator too. */
SCENARIO(tiering_backup_from_before_a_forced_reclaim_needs_a_reclaim, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, NODES);

    back_up(s);
    struct site *copy = start_snapshots(s, -1);

    must_run(s, "remote reclaim --all --force", copy->addresses);
    WAIT(s, count_with(&s->cluster, STORE_GRANTED) == 0);
    site_free(copy);
    put_back(s);
    WAIT(s, has_moved(s) && all_have(s, STORE_USED_BY_OTHER));
    write_batches(s, 1);
    confirm(s, false);
    archive(s, 2);
    converge(s);
    end(s);
}

/* To the restarted nodes, the isolated one looks like a node of their original. It may still think that it writes the heartbeat. */
SCENARIO(tiering_node_that_the_writer_has_not_reached_regains_its_access, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, NODES);
    struct sim_node *isolated = s->cluster.brokers[2].machine;

    make_writer(s, run->seed % 2 ? 2 : 0);
    const int64_t producer_id = new_producer_id(s);

    for (int i = 0; i < 2; i++) {
        power_off(s, i);
        sim_net_cut_both(s->cluster.brokers[i].machine, isolated);
        power_on(s, i);
    }
    run_for(s, 3 * LONG_WATCH_US);
    sim_net_heal_all(s->sim);
    make_writer(s, 2);
    WAIT(s, all_have(s, STORE_GRANTED));
    archive(s, 2);
    converge(s);
    const int64_t gap = new_producer_id(s) - producer_id;

    SCENARIO_CHECK(gap < SKIPPED_IDS_MIN,
                   "producer ids have skipped %" PRId64 ", as if the metadata were old", gap);
    end(s);
}
