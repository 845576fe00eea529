/* tests/sim/tiering_outage_scenario.c: a tiered partition is restarted, restored or recovered while the store is down.
 *
 * PROMISES  A partition that is known to be restored or recovered waits for the store. If another one reuses offsets, the bucket keeps
 *           both histories.
 */
#include "tests/sim/tiering_backup_stage.h"

#include "broker/tiering/store_access.h"

static bool accepts_writes(void *stage)
{
    const struct partition *p = tiered_leader(&((const struct stage *)stage)->model, 0);

    return p != NULL && !p->holds_writes;
}

SCENARIO(tiering_interrupted_leader_leaves_the_catch_up_to_the_next, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, 3);

    back_up(s);
    archive(s, 3);
    set_down(s, true);
    put_back(s);
    run_for(s, (run->seed % 2 == 0 ? 150 : 20) * SECOND_US);
    int leader = script_leader(s->model.client, TIERED_TOPIC, 0);

    for (int i = 1; run->seed % 2 != 0 && i < s->cluster.count; i++) {
        cluster_stage_power_cut(&s->cluster, (leader + i) % s->cluster.count);
        run_for(s, 8 * SECOND_US);
    }
    power_off(s, leader);
    set_down(s, false);
    SCENARIO_CHECK(sim_run_until(s->sim, accepts_writes, s, PATIENCE_STEPS * STEP_US) &&
                       has_moved(s),
                   "the new leader gives out uploaded offsets");
    power_on(s, leader);
    write_batches(s, 1);
    converge(s);
    end(s);
}

/* Neither an election nor a restart ends the wait, even after the followers have begun to trust their leader. */
static void check_waits_for_store(struct stage *s)
{
    for (int round = 0; round < 3; round++) {
        run_for(s, (round == 0 ? 150 : 20) * SECOND_US);
        SCENARIO_CHECK(!accepts_writes(s) && is_failing_with(s, "clients wait for the store"),
                       "uploaded offsets would be used again in round %d", round);
        int leader = script_leader(s->model.client, TIERED_TOPIC, 0);

        power_off(s, leader);
        run_for(s, 5 * SECOND_US);
        power_on(s, leader);
    }
}

/* Once a leader has compared the log with the store, a restart during an outage is an ordinary one. */
static void check_waits_only_once(struct stage *s)
{
    WAIT(s, accepts_writes(s) && status(s).is_loaded && status(s).failure == NULL);
    run_for(s, 5 * SECOND_US);
    set_down(s, true);
    cluster_stage_power_cut(&s->cluster, script_leader(s->model.client, TIERED_TOPIC, 0));
    write_batches(s, 1);
    set_down(s, false);
    WAIT(s, status(s).is_loaded && status(s).failure == NULL);
}

SCENARIO(tiering_restored_node_waits_for_the_store, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, run->seed / 2 % 2 == 0 ? 1 : 3);

    back_up(s);
    archive(s, 3);
    set_down(s, true);
    put_back(s);
    for (int i = 0; i < s->cluster.count; i++) {
        power_off(s, i);
    }
    for (int i = 0; i < s->cluster.count; i++) {
        const struct command offline = {.machine = s->cluster.brokers[i].machine,
                                        .arena = run->arena};

        SCENARIO_CHECK(command_run(&offline, "cluster restore --yes -d /data0").status == 0,
                       "the directory is not restored");
        power_on(s, i);
    }
    check_waits_for_store(s);
    if (run->seed % 2 == 0) {
        WAIT(s, tiered_alter(&s->model, TIERED_TOPIC,
                             SETTINGS("remote.log.copy.disable", "true", "local.retention.ms",
                                      "-2")) == KAFKA_NONE);
        WAIT(s, accepts_writes(s));
    }
    set_down(s, false);
    WAIT(s, has_moved(s));
    check_waits_only_once(s);
    tiered_check_records(&s->model, 0);
    end(s);
}

static struct stage *begin_three(struct scenario_run *run, bool is_level_4)
{
    struct stage *s =
        begin_with(run, 3, &(struct script_topic){TIERED_TOPIC, 1, {0, 1, 2}, 3, {TIERED_FOR_EVER}},
                   is_level_4 ? hold_level_4 : NULL);

    archive(s, 3);
    return s;
}

/* From level 5 on, this holds even if the directory does not show that the clock is behind. */
SCENARIO(tiering_node_restored_under_a_slow_clock_waits_for_the_store, SIM_FEW_SEEDS)
{
    enum { BEHIND_MS = 24 * 3600 * 1000 };
    const bool is_level_4 = run->seed % 2 == 0;
    struct stage *s = begin_three(run, is_level_4);

    back_up(s);
    archive(s, 3);
    set_down(s, true);
    put_back(s);
    for (int i = 0; i < s->cluster.count; i++) {
        const struct command offline = {.machine = s->cluster.brokers[i].machine,
                                        .arena = run->arena};

        power_off(s, i);
        if (!is_level_4) {
            sim_disk_remove(disk_of(s, i), "/data0/clock");
        }
        sim_node_wall_jump(offline.machine, -BEHIND_MS);
        SCENARIO_CHECK(command_run(&offline, "cluster restore --yes -d /data0").status == 0,
                       "the directory is not restored");
        sim_node_wall_jump(offline.machine, BEHIND_MS);
    }
    for (int i = 0; i < s->cluster.count; i++) {
        power_on(s, i);
    }
    check_waits_for_store(s);
    set_down(s, false);
    WAIT(s, has_moved(s));
    tiered_check_records(&s->model, 0);
    end(s);
}

SCENARIO(tiering_node_left_empty_in_a_restore_waits_for_the_store, SIM_FEW_SEEDS)
{
    enum { EMPTY = 0, ELECTIONS_MAX = 30 };
    struct stage *s = begin_three(run, run->seed % 2 == 0);

    back_up(s);
    archive(s, 3);
    set_down(s, true);
    put_back(s);
    for (int i = 0; i < s->cluster.count; i++) {
        const struct command offline = {.machine = s->cluster.brokers[i].machine,
                                        .arena = run->arena};

        power_off(s, i);
        SCENARIO_CHECK(command_run(&offline, "cluster restore --yes -d /data0").status == 0,
                       "the directory is not restored");
    }
    s->cluster.brokers[EMPTY].disks++;
    for (int i = 0; i < s->cluster.count; i++) {
        power_on(s, i);
    }
    run_for(s, 60 * SECOND_US);
    for (int i = 0, leader; (leader = script_leader(s->model.client, TIERED_TOPIC, 0)) != EMPTY;
         i++) {
        SCENARIO_CHECK(i < ELECTIONS_MAX, "the empty node is never elected");
        power_off(s, leader);
        run_for(s, 5 * SECOND_US);
        power_on(s, leader);
        run_for(s, 5 * SECOND_US);
    }
    check_waits_for_store(s);
    set_down(s, false);
    WAIT(s, has_moved(s));
    tiered_check_records(&s->model, 0);
    end(s);
}

SCENARIO(tiering_health_says_that_a_reclaim_needs_level_5, SIM_FEW_SEEDS)
{
    const bool is_level_4 = run->seed % 2 == 0;
    struct stage *s = begin_three(run, is_level_4);
    struct tiered_partition *p = &s->model.partitions[0];
    struct command how = terminal(s);
    const char *health = "";

    back_up(s);
    int64_t kept = p->acked_end - BATCH_RECORDS;

    archive(s, 4);
    set_down(s, true);
    put_back(s);
    memset(&p->serials[kept], 0, (size_t)(p->acked_end - kept) * sizeof(p->serials[0]));
    write_batches(s, 2);
    set_down(s, false);
    WAIT(s, is_failing_with(s, "two histories"));
    WAIT(s, strstr(health = command_run(&how, "cluster health -o json" ORIGINAL).out,
                   "two histories") != NULL);
    SCENARIO_CHECK((strstr(health, "once the upgrade to feature level 5 is finished") != NULL) ==
                       is_level_4,
                   "wrong advice: %s", health);
    SCENARIO_CHECK(strstr(store_access_failure(STORE_USED_BY_OTHER), "level 5") != NULL &&
                       strstr(store_access_failure(STORE_KEEPS_MORE), "level 5") != NULL,
                   "the advice names no level");
    end(s);
}

/* The list of objects ends with the log, but the survivor cannot know that the list is current. */
SCENARIO(tiering_forced_recovery_waits_for_the_store, SIM_FEW_SEEDS)
{
    struct stage *s =
        begin(run, 5, &(struct script_topic){TIERED_TOPIC, 1, {0, 1, 2}, 3, {TIERED_FOR_EVER}});
    struct command how = terminal(s);

    archive(s, 1);
    run_for(s, SECOND_US);
    power_off(s, 0);
    set_down(s, true);
    power_off(s, 1);
    power_off(s, 2);
    power_on(s, 0);
    run_for(s, 30 * SECOND_US);
    WAIT(s, command_run(&how, "partition recover --force --yes" ORIGINAL).status == 0);
    for (int i = 1; run->seed % 2 == 0 && i <= 2; i++) {
        power_on(s, i);
    }
    check_waits_for_store(s);
    set_down(s, false);
    check_waits_only_once(s);
    tiered_check_records(&s->model, 0);
    end(s);
}

SCENARIO(tiering_reused_offsets_keep_both_histories, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, run->seed % 2 == 0 ? 1 : 3);
    struct tiered_partition *p = &s->model.partitions[0];
    struct command how = terminal(s);

    back_up(s);
    int64_t kept = p->acked_end - BATCH_RECORDS;

    archive(s, 4);
    int64_t last = p->acked_end - 1;
    int32_t serial = p->serials[last];

    set_down(s, true);
    put_back(s);
    memset(&p->serials[kept], 0, (size_t)(p->acked_end - kept) * sizeof(p->serials[0]));
    write_batches(s, run->seed % 4 < 2 ? 2 : 8);
    set_down(s, false);
    WAIT(s, is_failing_with(s, "two histories"));
    archive(s, 8);
    cluster_stage_blackout(&s->cluster);
    run_for(s, 40 * SECOND_US);
    WAIT(s, is_failing_with(s, "two histories"));
    tiered_check_bucket(&s->model);
    tiered_check_records(&s->model, 0);
    WAIT(s, command_run(&how, "remote reclaim --all --accept-loss" ORIGINAL).status == 0);
    WAIT(s, status(s).is_loaded && status(s).failure == NULL);

    p->serials[last] = serial;
    SCENARIO_CHECK(tiered_bucket_has(&s->model, 0, last), "the other history was deleted");
    WAIT(s, tiered_trim(&s->model, 0, p->acked_end) == KAFKA_NONE);
    WAIT(s, !tiered_bucket_has(&s->model, 0, last));
    end(s);
}

SCENARIO(tiering_silent_store_delays_producers_only_briefly, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, 1);

    power_off(s, 0);
    cluster_stage_configure(&s->cluster, 0, "weir.remote.request.timeout.ms", "60000");
    bucket_cut_off(s->model.bucket, s->cluster.brokers[0].machine, true);
    power_on(s, 0);
    uint64_t started_us = sim_now(s->sim);

    write_batches(s, 1);
    SCENARIO_CHECK(sim_now(s->sim) - started_us < 20 * SECOND_US,
                   "the producer waited for the store");
    bucket_cut_off(s->model.bucket, s->cluster.brokers[0].machine, false);
    archive(s, 1);
    WAIT(s, status(s).failure == NULL);
    end(s);
}

SCENARIO(tiering_trim_command_waits_for_the_store, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, 1);
    struct command how = terminal(s);

    archive(s, 3);
    s->model.partitions[0].trim_sent = 2;
    set_down(s, true);
    struct command_result r =
        command_run(&how, "topic trim " TIERED_TOPIC " --to 1 --yes" ORIGINAL);

    SCENARIO_CHECK(r.status != 0 && strstr(r.err, "a restore could undo it") != NULL, "%s", r.err);
    power_off(s, 0);
    set_down(s, false);
    cluster_stage_configure(&s->cluster, 0, "weir.remote.heartbeat.interval.ms", "10000");
    power_on(s, 0);
    write_batches(s, 1);
    r = command_run(&how, "topic trim " TIERED_TOPIC " --to 2 --yes" ORIGINAL);
    SCENARIO_CHECK(r.status == 0 && strstr(r.err, "waiting for 1 of 1") != NULL, "%s", r.err);
    s->model.partitions[0].trim_acked = 2;
    tiered_check_bucket(&s->model);
    end(s);
}
