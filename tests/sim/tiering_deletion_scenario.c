/* tests/sim/tiering_deletion_scenario.c: a tiered topic is deleted, or its tiering is disabled, while the store is down.
 *
 * PROMISE  That step, and any later trim, is acknowledged only when a restore from the bucket can no longer bring the records back.
 */
#include "tests/sim/tiering_stage.h"

#define DISABLE SETTINGS("remote.storage.enable", "false", "remote.log.delete.on.disable", "true")

/* Even seeds have heartbeats, so rarely that a wait for the next regular one would time out. */
static void choose_heartbeats(struct cluster_stage *s, int broker)
{
    cluster_stage_configure(s, broker, "weir.remote.heartbeat.interval.ms",
                            s->run->seed % 2 == 0 ? "20000" : "0");
}

static void use_heartbeats(struct cluster_stage *s, int broker)
{
    cluster_stage_configure(s, broker, "weir.remote.heartbeat.interval.ms", "1000");
}

static struct stage *begin_archived(struct scenario_run *run,
                                    void (*starting)(struct cluster_stage *s, int broker),
                                    struct remote_folder_record *folder)
{
    struct stage *s = begin_with(
        run, 3, &(struct script_topic){TIERED_TOPIC, 1, {0, 1, 2}, 3, {TIERED_FOR_EVER}}, starting);

    s->model.awaits_trims = true;
    archive(s, 4);
    *folder = tiered_copy_folder(&s->model, TIERED_TOPIC);
    SCENARIO_CHECK(tiered_is_restorable(&s->model, folder), "the bucket lacks the topic");
    return s;
}

SCENARIO(tiering_trim_waits_for_the_folder_of_disabled_tiering, SIM_FEW_SEEDS)
{
    struct remote_folder_record folder;
    struct stage *s = begin_archived(run, choose_heartbeats, &folder);

    set_down(s, true);
    for (int i = 0; i < 2; i++) {
        SCENARIO_CHECK(tiered_alter(&s->model, TIERED_TOPIC, DISABLE) == KAFKA_REQUEST_TIMED_OUT,
                       "disabling is acknowledged without the store");
        SCENARIO_CHECK(tiered_trim(&s->model, 0, acked_end(s)) == KAFKA_REQUEST_TIMED_OUT,
                       "a trim is acknowledged without the store");
        alter(s, SETTINGS("retention.bytes", "-1"));
        cluster_stage_blackout(&s->cluster);
        WAIT(s, tiered_write(&s->model, 0, 1));
    }
    if (run->seed % 4 > 1) {
        alter(s, SETTINGS(TIERED_FOR_EVER));
    }
    set_down(s, false);
    WAIT(s, tiered_trim(&s->model, 0, acked_end(s)) == KAFKA_NONE);
    SCENARIO_CHECK(!tiered_is_restorable(&s->model, &folder), "a restore would undo the trim");
    set_down(s, run->seed % 4 <= 1);
    WAIT(s, tiered_write(&s->model, 0, 1));
    SCENARIO_CHECK(tiered_trim(&s->model, 0, acked_end(s)) == KAFKA_NONE,
                   "trims still depend on the former folder");
    end(s);
}

SCENARIO(tiering_deletion_is_acknowledged_when_the_store_knows_it, SIM_FEW_SEEDS)
{
    const bool is_down = run->seed % 8 > 3, disables = run->seed % 4 > 1;
    struct remote_folder_record folder;
    struct stage *s = begin_archived(run, choose_heartbeats, &folder);

    set_down(s, is_down);
    const uint64_t started_us = sim_now(s->sim);
    const enum kafka_error e = disables ? tiered_alter(&s->model, TIERED_TOPIC, DISABLE)
                                        : tiered_delete(&s->model, TIERED_TOPIC);

    SCENARIO_CHECK(e == (is_down ? KAFKA_REQUEST_TIMED_OUT : KAFKA_NONE), "error %d", e);
    SCENARIO_CHECK(tiered_is_restorable(&s->model, &folder) == is_down,
                   "the response does not match the bucket");
    SCENARIO_CHECK(is_down || sim_now(s->sim) - started_us < SECOND_US, "the response is slow");
    set_down(s, false);
    WAIT(s, folder_count(s) == 0);
    end(s);
}

/* The former writer of the heartbeat reaches the store, but not the other brokers. */
SCENARIO(tiering_deposed_writer_keeps_a_deletion_in_the_heartbeat, SIM_FEW_SEEDS)
{
    struct remote_folder_record folder;
    struct stage *s = begin_archived(run, use_heartbeats, &folder);
    const int writer = script_leader(s->model.client, "__remote_log_state", 0);

    for (int i = 1; i < 3; i++) {
        sim_net_cut_both(s->cluster.brokers[writer].machine,
                         s->cluster.brokers[(writer + i) % 3].machine);
    }
    run_for(s, 15 * SECOND_US);
    s->model.awaits_trims = false;
    WAIT(s, tiered_delete(&s->model, TIERED_TOPIC) == KAFKA_UNKNOWN_TOPIC_OR_PARTITION);
    WAIT(s, tiered_heartbeat_has_deleted(&s->model, &folder));
    run_for(s, SECOND_US); /* for a write that was under way */
    for (int i = 0; i < 50; i++) {
        SCENARIO_CHECK(tiered_heartbeat_has_deleted(&s->model, &folder),
                       "the deletion is withdrawn");
        run_for(s, 100 * MS_US);
    }
    sim_net_heal_all(s->sim);
    end(s);
}
