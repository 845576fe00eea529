/* tests/sim/tiering_deletion_scenario.c: a tiered topic is deleted, or its tiering is disabled, while the store is down.
 *
 * PROMISE  That step, and any later trim, is acknowledged only when a restore from the bucket can no longer bring the records back.
 */
#include "broker/image/remote_folders.h"
#include "broker/tiering/pending_deletions.h"
#include "tests/sim/tiering_stage.h"

#define DISABLE SETTINGS("remote.storage.enable", "false", "remote.log.delete.on.disable", "true")

/* Even seeds have heartbeats, so rarely that a wait for the next regular one would time out. */
static void choose_heartbeats(struct cluster_stage *s, int broker)
{
    cluster_stage_configure(s, broker, "weir.remote.heartbeat.interval.ms",
                            s->run->seed % 2 == 0 ? "20000" : "0");
}

static void remove_store(struct cluster_stage *s, int broker)
{
    cluster_stage_configure(s, broker, "weir.remote.url", "");
}

/* What health says of pending deletions on a broker; "" if nothing. */
static const char *pending_text(struct stage *s, int broker)
{
    const struct bytes text =
        pending_deletions_describe(node_core(s->cluster.brokers[broker].node, 0), &s->scratch);

    return (const char *)arena_format(&s->scratch, "%.*s%c", BYTES_ARG(text), '\0').at;
}

static struct stage *begin_archived(struct scenario_run *run, struct remote_folder_record *folder)
{
    struct stage *s =
        begin_with(run, 3, &(struct script_topic){TIERED_TOPIC, 1, {0, 1, 2}, 3, {TIERED_FOR_EVER}},
                   choose_heartbeats);

    s->model.awaits_trims = true;
    archive(s, 4);
    *folder = tiered_copy_folder(&s->model, TIERED_TOPIC);
    SCENARIO_CHECK(tiered_is_restorable(&s->model, folder), "the bucket lacks the topic");
    return s;
}

SCENARIO(tiering_trim_waits_for_the_folder_of_disabled_tiering, SIM_FEW_SEEDS)
{
    struct remote_folder_record folder;
    struct stage *s = begin_archived(run, &folder);

    set_down(s, true);
    for (int i = 0; i < 2; i++) {
        const enum kafka_error e = tiered_alter(&s->model, TIERED_TOPIC, DISABLE);

        SCENARIO_CHECK(e == KAFKA_REQUEST_TIMED_OUT,
                       "without the store, disabling ends with error %d in round %d", e, i);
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

/* The waiting trim's memory belongs to its request, which the teardown frees first. The sanitizer finds a use after that. */
SCENARIO(tiering_trim_may_still_wait_when_its_node_is_torn_down, SIM_FEW_SEEDS)
{
    struct remote_folder_record folder;
    struct stage *s = begin_archived(run, &folder);

    set_down(s, true);
    s->model.awaits_trims = false;
    SCENARIO_CHECK(tiered_trim(&s->model, 0, acked_end(s)) == KAFKA_NETWORK_EXCEPTION,
                   "the trim does not wait for the store");
    cluster_stage_blackout(&s->cluster);
    set_down(s, false);
    WAIT(s, tiered_trim(&s->model, 0, acked_end(s)) == KAFKA_NONE);
    end(s);
}

SCENARIO(tiering_deletion_is_acknowledged_when_the_store_knows_it, SIM_FEW_SEEDS)
{
    const bool is_down = run->seed % 8 > 3, disables = run->seed % 4 > 1;
    struct remote_folder_record folder;
    struct stage *s = begin_archived(run, &folder);

    set_down(s, is_down);
    const uint64_t started_us = sim_now(s->sim);
    const enum kafka_error e = disables ? tiered_alter(&s->model, TIERED_TOPIC, DISABLE)
                                        : tiered_delete(&s->model, TIERED_TOPIC);

    SCENARIO_CHECK(e == (is_down ? KAFKA_REQUEST_TIMED_OUT : KAFKA_NONE), "error %d", e);
    SCENARIO_CHECK(tiered_is_restorable(&s->model, &folder) == is_down,
                   "the response does not match the bucket");
    SCENARIO_CHECK(is_down || sim_now(s->sim) - started_us < SECOND_US, "the response is slow");
    if (is_down && !disables) {
        SCENARIO_CHECK(tiered_delete(&s->model, TIERED_TOPIC) == KAFKA_REQUEST_TIMED_OUT,
                       "a repeat hides the pending deletion");
    }
    const char *text = pending_text(s, 2);

    SCENARIO_CHECK(is_down ? strstr(text, disables ? "tiering disabled" : "was deleted") != NULL &&
                                 strstr(text, "changes waiting: 1") != NULL
                           : text[0] == '\0',
                   "health says: %s", text);
    if (is_down && !disables) {
        script_create(s->model.client, &(struct script_topic){TIERED_TOPIC, 1, {0, 1, 2}, 3, {0}});
        WAIT(s, strstr(pending_text(s, 2), "an earlier topic named") != NULL);
    }
    set_down(s, false);
    WAIT(s, folder_count(s) == 0);
    end(s);
}

SCENARIO(tiering_deletion_failure_ends_when_another_broker_takes_over, SIM_FEW_SEEDS)
{
    struct remote_folder_record folder;
    struct stage *s = begin_archived(run, &folder);
    const struct core *substitute = node_core(s->cluster.brokers[1].node, 0);

    set_down(s, true);
    SCENARIO_CHECK(tiered_delete(&s->model, TIERED_TOPIC) == KAFKA_REQUEST_TIMED_OUT, "no wait");
    power_off(s, 0);
    WAIT(s, tiering_purge_failure(substitute) != NULL);
    power_on(s, 0);
    WAIT(s, tiering_purge_failure(node_core(s->cluster.brokers[0].node, 0)) != NULL);
    set_down(s, false);
    WAIT(s, !remote_deletion_is_pending(substitute->image, folder.topic_id));
    run_for(s, 2 * SECOND_US);
    SCENARIO_CHECK(tiering_purge_failure(substitute) == NULL, "health says: %s",
                   tiering_purge_failure(substitute));
    WAIT(s, folder_count(s) == 0);
    end(s);
}

SCENARIO(tiering_deletion_failure_outlasts_the_success_of_another, SIM_FEW_SEEDS)
{
    struct remote_folder_record folder;
    struct stage *s = begin_archived(run, &folder);
    const struct core *first = node_core(s->cluster.brokers[0].node, 0);
    struct bucket_faults faults = BUCKET_CALM;

    faults.is_read_only = true; /* so only an empty folder can be finished */
    bucket_faults_set(s->model.bucket, faults);
    script_create(s->model.client,
                  &(struct script_topic){"empty", 1, {0, 1, 2}, 3, {TIERED_FOR_EVER}});
    (void)tiered_delete(&s->model, TIERED_TOPIC);
    (void)tiered_delete(&s->model, "empty");
    WAIT(s, tiering_purge_failure(first) != NULL);
    for (int i = 0; i < 1000; i++) {
        run_for(s, SECOND_US / 20);
        SCENARIO_CHECK(tiering_purge_failure(first) != NULL, "the failure is hidden");
    }
    set_down(s, false);
    WAIT(s, folder_count(s) == 0 && tiering_purge_failure(first) == NULL);
    end(s);
}

SCENARIO(tiering_deletion_does_not_wait_without_a_store, SIM_FEW_SEEDS)
{
    struct remote_folder_record folder;
    struct stage *s = begin_archived(run, &folder);

    if (run->seed % 4 > 1) {
        set_down(s, true);
        SCENARIO_CHECK(tiered_alter(&s->model, TIERED_TOPIC, DISABLE) == KAFKA_REQUEST_TIMED_OUT,
                       "no wait");
    }
    s->cluster.bucket = NULL;
    s->cluster.starting = remove_store;
    cluster_stage_blackout(&s->cluster);
    WAIT(s, run->seed % 4 <= 1 || pending_text(s, 0)[0] != '\0');
    WAIT(s, tiered_alter(&s->model, TIERED_TOPIC, DISABLE) != KAFKA_NOT_CONTROLLER);
    alter(s, DISABLE);
    WAIT(s, tiered_write(&s->model, 0, 1));
    SCENARIO_CHECK(tiered_trim(&s->model, 0, acked_end(s)) == KAFKA_NONE, "the trim waits");
    SCENARIO_CHECK(tiered_delete(&s->model, TIERED_TOPIC) == KAFKA_NONE, "the deletion waits");
    s->cluster.bucket = s->model.bucket;
    end(s);
}

SCENARIO(tiering_deletion_waits_if_only_the_controller_lacks_the_store, SIM_FEW_SEEDS)
{
    struct remote_folder_record folder;
    struct stage *s = begin_archived(run, &folder);

    set_down(s, true);
    s->cluster.starting = remove_store;
    s->cluster.bucket = NULL;
    cluster_stage_power_cut(&s->cluster, 0);
    s->cluster.starting = choose_heartbeats;
    s->cluster.bucket = s->model.bucket;
    for (int i = 0;; i++) {
        run_for(s, 10 * SECOND_US);
        const int controller = script_controller(s->model.client);

        if (controller == 0) {
            break;
        }
        SCENARIO_CHECK(i < 40, "broker 0 does not become the controller");
        cluster_stage_power_cut(&s->cluster, MAX(controller, 0));
    }
    enum kafka_error e;

    WAIT(s, (e = tiered_delete(&s->model, TIERED_TOPIC)) != KAFKA_NETWORK_EXCEPTION);
    SCENARIO_CHECK(e == KAFKA_REQUEST_TIMED_OUT, "error %d", e);
    end(s);
}
