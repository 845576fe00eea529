/* tests/sim/tiering_health_scenario.c: mistakes and accidents that an operator meets: a wrong store, a lost object, a full disk.
 *
 * PROMISES  Those of tiered_model.h, and that the leader reports each fault until it is repaired.
 */
#include "tests/sim/tiering_stage.h"

#include "broker/tiering/remote_layout.h"
#include "schema/fetch.h"

enum { FREE_BYTES = 3 << 20, FILLER_BYTES = 200 << 10, FILLERS_MAX = 1000, REFUSALS_MIN = 5 };

static void restart_with_store(struct stage *s, struct bucket *bucket)
{
    power_off(s, 0);
    s->cluster.bucket = bucket;
    power_on(s, 0);
    s->cluster.bucket = s->model.bucket;
}

SCENARIO(tiering_writes_nothing_to_a_wrong_store, SIM_FEW_SEEDS)
{
    struct stage *s =
        begin(run, 3, &(struct script_topic){TIERED_TOPIC, 1, {0}, 1, {TIERED_FOR_EVER}});
    struct bucket *wrong = bucket_new(run->sim);

    archive(s, 4);
    int64_t uploaded = acked_end(s);

    restart_with_store(s, wrong);
    write_batches(s, 4);
    run_for(s, 10 * SECOND_US);
    SCENARIO_CHECK(bucket_object_count(wrong) == 0 && local_start(s) == uploaded,
                   "records were moved to the wrong store");
    WAIT(s, is_failing_with(s, "weir.remote.url"));
    if (run->seed % 2 == 0) {
        restart_with_store(s, s->model.bucket);
        converge(s);
    } else { /* the operator gives up the objects */
        alter(s,
              SETTINGS("remote.storage.enable", "false", "remote.log.delete.on.disable", "true"));
        alter(s, SETTINGS(TIERED_FOR_EVER));
        archive(s, 1);
        restart_with_store(s, s->model.bucket);
    }
    bucket_free(wrong);
    end(s);
}

SCENARIO(tiering_new_partition_is_not_written_to_a_wrong_store, SIM_FEW_SEEDS)
{
    struct stage *s = begin(run, 3, &(struct script_topic){"first", 1, {0}, 1, {TIERED_FOR_EVER}});
    struct bucket *wrong = bucket_new(run->sim);

    run_for(s, 5 * SECOND_US);
    int writer = script_leader(s->model.client, "__remote_log_state", 0);
    int odd = (writer + 1) % s->cluster.count;

    for (int i = 0; i < s->cluster.count; i++) {
        power_off(s, i);
        cluster_stage_configure(&s->cluster, i, "weir.remote.heartbeat.interval.ms", "8000");
        if (i != odd) {
            power_on(s, i);
        }
    }
    run_for(s, 10 * SECOND_US); /* another broker takes over the heartbeat */
    s->cluster.bucket = wrong;
    power_on(s, odd);
    s->cluster.bucket = s->model.bucket;
    run_for(s, 5 * SECOND_US);
    script_create(s->model.client,
                  &(struct script_topic){TIERED_TOPIC, 1, {odd}, 1, {TIERED_FOR_EVER}});
    write_batches(s, 4);
    WAIT(s, is_failing_with(s, "heartbeat") || bucket_object_count(wrong) > 0);
    SCENARIO_CHECK(bucket_object_count(wrong) == 0 && local_start(s) == 0,
                   "records were moved to the wrong store");
    power_off(s, odd);
    power_on(s, odd);
    archive(s, 1);
    tiered_check_records(&s->model, 0);
    bucket_free(wrong);
    end(s);
}

/* With even seeds the heartbeat exposes the wrong store. With odd seeds there is none, so the other brokers must get their turn. */
SCENARIO(tiering_deletion_is_not_finished_in_a_wrong_store, SIM_FEW_SEEDS)
{
    struct stage *s =
        begin(run, 3, &(struct script_topic){TIERED_TOPIC, 1, {1}, 1, {TIERED_FOR_EVER}});
    struct bucket *wrong = bucket_new(run->sim);
    bool has_heartbeat = run->seed % 2 == 0;

    archive(s, 4);
    power_off(s, 0);
    if (has_heartbeat) { /* no heartbeat is written, because the other brokers have it turned off */
        cluster_stage_configure(&s->cluster, 0, "weir.remote.heartbeat.interval.ms", "8000");
    }
    run_for(s, 10 * SECOND_US); /* another broker takes over __remote_log_state */
    s->cluster.bucket = wrong;
    power_on(s, 0);
    s->cluster.bucket = s->model.bucket;
    run_for(s, 5 * SECOND_US);
    set_down(s, has_heartbeat);
    delete_topic(s);
    if (has_heartbeat) {
        const struct core *c = node_core(s->cluster.brokers[0].node, 0);

        WAIT(s, tiering_purge_failure(c) != NULL || folder_count(s) == 0);
        run_for(s, 60 * SECOND_US);
        SCENARIO_CHECK(folder_count(s) == 1 && tiering_purge_failure(c) != NULL &&
                           strstr(tiering_purge_failure(c), "heartbeat") != NULL,
                       "the wrong store was not noticed");
        set_down(s, false);
    }
    WAIT(s, folder_count(s) == 0);
    SCENARIO_CHECK(bucket_object_count(s->model.bucket) == 0, "the objects were left behind");
    restart_with_store(s, s->model.bucket);
    bucket_free(wrong);
    end(s);
}

SCENARIO(tiering_keeps_records_when_its_folder_was_emptied, SIM_FEW_SEEDS)
{
    struct stage *s = begin_simply(run);
    struct bucket *b = s->model.bucket;

    archive(s, 4);
    converge(s);
    bucket_lose(b, bucket_key_at(b, bucket_object_count(b) - 1)); /* the manifest */
    archive(s, 1);
    converge(s);
    int64_t uploaded = acked_end(s);

    while (bucket_object_count(b) > 0) { /* another cluster restores the topic and deletes it */
        bucket_lose(b, bucket_key_at(b, 0));
    }
    for (int round = 0; round < 2; round++) {
        write_batches(s, 4);
        WAIT(s, is_failing_with(s, "none of this partition's") || local_start(s) > uploaded);
        run_for(s, 5 * SECOND_US);
        SCENARIO_CHECK(local_start(s) == uploaded, "records were deleted from the disk");
        cluster_stage_blackout(&s->cluster);
    }
    end(s);
}

SCENARIO(tiering_damaged_owner_file_does_not_take_the_folder, SIM_FEW_SEEDS)
{
    struct stage *s = begin_simply(run);
    struct bucket_faults faults = BUCKET_CALM;
    char room[REMOTE_OWNER_BYTES + 1];
    struct remote_key key;

    archive(s, 1);
    remote_owner_key(tiered_folder(&s->model), &key);
    bucket_write(s->model.bucket, remote_key_view(&key),
                 remote_owner_text(tiered_folder(&s->model)->owner_id, room));
    faults.corrupt_ppm = 1000000;
    bucket_faults_set(s->model.bucket, faults);
    write_batches(s, 1);
    WAIT(s, status(s).failure != NULL);
    set_down(s, false);
    WAIT(s, local_start(s) == acked_end(s));
    end(s);
}

static struct fetch_response_partition fetch(struct stage *s, int64_t offset, struct bytes rack)
{
    struct fetch_request rq;
    struct fetch_response rs;

    fetch_request_init(&rq);
    rq.rack_id = rack;
    rq.topics = fetch_request_topics_new(&s->scratch, 1);
    rq.topics.at[0].topic_id = script_topic_id(s->model.client, TIERED_TOPIC);
    rq.topics.at[0].partitions = fetch_request_partitions_new(&s->scratch, 1);
    rq.topics.at[0].partitions.at[0].fetch_offset = offset;
    rq.topics.at[0].partitions.at[0].partition_max_bytes = BATCH_BYTES;
    if (!script_try(s->model.client, script_serving(s->model.client, TIERED_TOPIC, 0), API_FETCH,
                    &rq, &rs) ||
        rs.responses.len == 0) {
        return (struct fetch_response_partition){.error_code = KAFKA_NETWORK_EXCEPTION,
                                                 .preferred_read_replica = -1};
    }
    return rs.responses.at[0].partitions.at[0];
}

static bool reports(struct stage *s, const char *text)
{
    struct bytes failure = describe(s).failure;

    return failure.at != NULL && memmem(failure.at, failure.len, text, strlen(text)) != NULL;
}

SCENARIO(tiering_reports_objects_that_cannot_be_read, SIM_FEW_SEEDS)
{
    struct stage *s =
        begin(run, 3, &(struct script_topic){TIERED_TOPIC, 1, {0}, 1, {TIERED_FOR_EVER}});

    archive(s, 8);
    WAIT(s, tiered_pending(&s->model) == NULL);
    set_down(s, true);
    WAIT(s, fetch(s, 0, BYTES("")).error_code == KAFKA_STORAGE_ERROR);
    SCENARIO_CHECK(reports(s, "cannot read offsets 0 to") && describe(s).missing_offsets == 0,
                   "the failed read is not reported");
    set_down(s, false);
    WAIT(s, describe(s).failure.at == NULL); /* without another read */

    struct bytes key = arena_copy(run->arena, bucket_key_at(s->model.bucket, 0));
    struct bytes content = arena_copy(run->arena, bucket_read(s->model.bucket, key));

    bucket_lose(s->model.bucket, key);
    WAIT(s, fetch(s, 0, BYTES("")).error_code == KAFKA_STORAGE_ERROR);
    WAIT(s, fetch(s, acked_end(s) - 1, BYTES("")).records.len > 0);
    run_for(s, 60 * SECOND_US);
    int64_t missing = describe(s).missing_offsets;

    SCENARIO_CHECK(missing > 0 && reports(s, "is missing"), "the lost object is not reported");
    if (run->seed % 2 == 0) {
        bucket_write(s->model.bucket, key, content);
        WAIT(s, fetch(s, 0, BYTES("")).records.len > 0);
    } else {
        WAIT(s, tiered_trim(&s->model, 0, missing) == KAFKA_NONE);
    }
    SCENARIO_CHECK(describe(s).failure.at == NULL && describe(s).missing_offsets == 0,
                   "the lost object is still reported");
    end(s);
}

SCENARIO(tiering_sends_no_consumer_to_a_follower_for_remote_records, SIM_FEW_SEEDS)
{
    static const char *const racks[] = {"a", "b", "c"};
    struct stage *s = begin_simply(run);

    for (int i = 0; i < s->cluster.count; i++) {
        power_off(s, i);
        cluster_stage_configure(&s->cluster, i, "broker.rack", racks[i]);
        cluster_stage_configure(&s->cluster, i, "replica.selector.class",
                                "org.apache.kafka.common.replica.RackAwareReplicaSelector");
        power_on(s, i);
    }
    archive(s, 2);
    int64_t uploaded = acked_end(s);

    alter(s, SETTINGS("local.retention.ms", "-1"));
    run_for(s, SECOND_US);
    write_batches(s, 1);
    int follower = (script_leader(s->model.client, TIERED_TOPIC, 0) + 1) % s->cluster.count;
    struct bytes rack = bytes_of(racks[follower]);

    WAIT(s, fetch(s, uploaded, rack).preferred_read_replica >= 0);
    WAIT(s, fetch(s, 0, rack).records.len > 0);
    end(s);
}

static bool fill(struct stage *s)
{
    struct batch_builder_record record = {.value =
                                              arena_format(&s->scratch, "%*s", FILLER_BYTES, "")};

    return script_try_produce(s->model.client, TIERED_TOPIC, 0, &record, 1).error == KAFKA_NONE;
}

SCENARIO(tiering_frees_disks_that_an_outage_has_filled, SIM_FEW_SEEDS)
{
    int count = run->seed % 2 == 0 ? 1 : 3;
    struct stage *s = begin(
        run, count, &(struct script_topic){TIERED_TOPIC, 1, {0, 1, 2}, count, {TIERED_FOR_EVER}});

    archive(s, 2);
    set_down(s, true);
    for (int i = 0; i < count; i++) {
        struct sim_disk *d = sim_node_disk(s->cluster.brokers[i].machine);

        sim_disk_capacity_set(d, sim_disk_used(d) + FREE_BYTES);
    }
    for (int i = 0, refusals = 0; refusals < REFUSALS_MIN; i++) {
        SCENARIO_CHECK(i < FILLERS_MAX, "the disks do not fill up");
        refusals = fill(s) ? 0 : refusals + 1;
        run_for(s, refusals == 0 ? 10 * MS_US : SECOND_US);
    }
    run_for(s, 10 * SECOND_US);
    set_down(s, false);
    WAIT(s, status(s).is_loaded && status(s).lag_bytes == 0 && local_start(s) == status(s).end);
    write_batches(s, 1);
    end(s);
}

static int64_t state_records(const struct stage *s)
{
    return plog_end(script_replica(s->model.client, 0, "__remote_log_state", 0)->log) +
           plog_end(script_replica(s->model.client, 0, "__remote_log_state", 1)->log);
}

/* First an upload fails, and then a manifest. */
SCENARIO(tiering_retries_write_nothing_to_the_state_topic, SIM_FEW_SEEDS)
{
    struct stage *s =
        begin(run, 1, &(struct script_topic){TIERED_TOPIC, 1, {0}, 1, {TIERED_FOR_EVER}});
    struct bucket_faults faults = BUCKET_CALM;

    s->model.awaits_trims = true;
    archive(s, 2);
    faults.is_read_only = true;
    bucket_faults_set(s->model.bucket, faults);
    write_batches(s, 1);
    for (int round = 0; round < 2; round++) {
        run_for(s, 10 * SECOND_US);
        int64_t before = state_records(s);

        run_for(s, 30 * SECOND_US);
        SCENARIO_CHECK(state_records(s) == before, "the retries wrote %" PRId64 " records",
                       state_records(s) - before);
        SCENARIO_CHECK(tiered_trim(&s->model, 0, BATCH_RECORDS) == KAFKA_REQUEST_TIMED_OUT &&
                           status(s).start == BATCH_RECORDS,
                       "the trim does not wait for the manifest");
    }
    set_down(s, false);
    converge(s);
    end(s);
}

static void fill_lists(struct stage *s, struct memory_account *others)
{
    struct memory_budget *b = &s->cluster.brokers[0].node->memory;

    memory_account_open(others, b, MEMORY_OBJECT_LISTS);
    memory_charge(others, b->ceiling_bytes);
}

SCENARIO(tiering_waits_for_memory_for_its_lists, SIM_FEW_SEEDS)
{
    struct stage *s =
        begin(run, 1, &(struct script_topic){TIERED_TOPIC, 1, {0}, 1, {TIERED_FOR_EVER}});
    struct memory_account others;

    archive(s, 60);
    const struct memory_account *lists =
        &tiered_leader(&s->model, 0)->core->memory[MEMORY_OBJECT_LISTS];
    int64_t uploaded = acked_end(s);

    SCENARIO_CHECK(lists->bytes > 0 && lists->largest.type == MEMORY_USER_TOPIC,
                   "the list is not counted");
    fill_lists(s, &others);
    write_batches(s, 4);
    WAIT(s, is_failing_with(s, "memory"));
    SCENARIO_CHECK(local_start(s) == uploaded, "records were uploaded without memory");
    power_off(s, 0);
    power_on(s, 0);
    fill_lists(s, &others);
    WAIT(s, is_failing_with(s, "does not fit"));
    memory_account_close(&others);
    archive(s, 1);
    converge(s);
    end(s);
}
