/* tests/sim/restore_command_scenario.c: `weir remote restore` and `weir remote reclaim` after the loss of a single node.
 *
 * PROMISES  No topic comes back without its ACLs or schemas. A retry is stored once, and no new batch is mistaken for a retry.
 */
#include "tests/sim/tiering_backup_stage.h"

/* Replaces the only broker with a new cluster. */
static void lose_cluster(struct stage *s)
{
    power_off(s, 0);
    promises_free(s->cluster.promises);
    s->cluster.promises = promises_new();
    s->cluster.brokers[0].disks++;
    power_on(s, 0);
    run_for(s, 3 * SECOND_US);
}

static void expect(const struct command *how, const char *line, const char *refusal)
{
    struct command_result r = command_run(how, "%s" ORIGINAL, line);

    SCENARIO_CHECK(refusal == NULL ? r.status == 0
                                   : r.status != 0 && strstr(r.err, refusal) != NULL,
                   "weir %s exits with status %d: %s", line, r.status, r.err);
}

/* Returns BYTES_NULL if no key of the bucket contains the text. */
static struct bytes key_with(const struct stage *s, const char *text)
{
    for (uint32_t i = 0; i < bucket_object_count(s->model.bucket); i++) {
        struct bytes key = bucket_key_at(s->model.bucket, i);

        if (memmem(key.at, key.len, text, strlen(text)) != NULL) {
            return key;
        }
    }
    return BYTES_NULL;
}

SCENARIO(restore_refuses_a_topic_that_is_newer_than_its_clusters_backup, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, 1);
    struct command how = terminal(s);

    power_off(s, 0);
    cluster_stage_configure(&s->cluster, 0, "authorizer.class.name",
                            "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
    cluster_stage_configure(&s->cluster, 0, "super.users", "User:ANONYMOUS");
    power_on(s, 0);
    back_up(s);
    expect(&how, "acl add User:eve --deny --operation read --topic secret", NULL);
    expect(&how, "topic create secret -c remote.storage.enable=true", NULL);
    WAIT(s, key_with(s, "topics/secret").at != NULL);
    put_back(s);
    run_for(s, 30 * SECOND_US);
    lose_cluster(s);
    if (run->seed % 2 == 0) {
        power_off(s, 0);
        cluster_stage_configure(&s->cluster, 0, "authorizer.class.name", "");
        power_on(s, 0);
        run_for(s, 3 * SECOND_US);
    }
    expect(&how, "remote restore secret --force", "ACLs that protected it are unknown");
    expect(&how, "remote restore --all --force", "secret is not restored");
    expect(&how, "remote restore secret --force --skip acls", NULL);
    tiered_check_records(&s->model, 0);
    end(s);
}

static bool has_first_record(void *stage)
{
    return tiered_bucket_has(&((const struct stage *)stage)->model, 0, 0);
}

/* The cluster is lost at the moment at which its first object appears. */
SCENARIO(restore_finds_the_first_object_and_a_snapshot, SIM_FEW_SEEDS)
{
    struct stage *s = begin(run, 1, &(struct script_topic){TIERED_TOPIC, 1, {0}, 1, {NULL}});
    struct command how = terminal(s);

    power_off(s, 0);
    cluster_stage_configure(&s->cluster, 0, "weir.remote.heartbeat.interval.ms", "4000");
    power_on(s, 0);
    write_batches(s, 1);
    alter(s, SETTINGS(TIERED_FOR_EVER, "weir.remote.lag.max.ms", "0"));
    SCENARIO_CHECK(sim_run_until(s->sim, has_first_record, s, PATIENCE_STEPS * STEP_US),
                   "no upload");
    lose_cluster(s);
    if (run->seed % 3 == 0) {
        SCENARIO_CHECK(key_with(s, "/metadata-").at != NULL,
                       "records came before the first snapshot");
        while (key_with(s, "/metadata-").at != NULL) {
            bucket_lose(s->model.bucket, key_with(s, "/metadata-"));
        }
        expect(&how, "remote restore --all --force --skip acls", "--accept-loss");
        expect(&how, "remote restore " TIERED_TOPIC " --force", "--accept-loss");
        expect(&how, "remote restore " TIERED_TOPIC " --force --accept-loss", NULL);
    } else {
        expect(&how,
               run->seed % 3 == 1 ? "remote restore " TIERED_TOPIC
                                  : "remote restore --read-only " TIERED_TOPIC,
               NULL);
    }
    write_batches(s, 1);
    SCENARIO_CHECK(acked_end(s) >= 2 * BATCH_RECORDS, "the first object is not restored");
    WAIT(s, status(s).end >= BATCH_RECORDS);
    tiered_check_records(&s->model, 0);
    end(s);
}

/* Both clusters have the same cluster id. Each has given id 0 to a producer of its own, before it had a tiered topic. */
SCENARIO(restore_and_reclaim_recognize_retries_but_no_other_producer, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, 1);
    struct command how = terminal(s);

    back_up(s);
    int64_t id = new_producer_id(s), offset = send_as(s, id);
    const struct script_producer early = {.topic = TIERED_TOPIC,
                                          .timestamp_ms = script_wall_ms(s->model.client)};

    (void)send_as(s, 0);
    archive(s, 1);
    lose_cluster(s);
    expect(&how, "remote restore --force " TIERED_TOPIC, NULL);
    SCENARIO_CHECK(send_as(s, id) == offset, "a retry is stored twice after the restore");
    SCENARIO_CHECK(
        script_try_produce_as(s->model.client, &early, &(struct batch_builder_record){0}, 1)
                .error == KAFKA_NOT_ENOUGH_REPLICAS,
        "a possible retry of the other cluster's producer is not refused");
    SCENARIO_CHECK(send_as(s, 0) >= acked_end(s), "a new batch is dropped after the restore");
    id = new_producer_id(s);
    offset = send_as(s, id);
    archive(s, 1);

    power_off(s, 0);
    s->cluster.brokers[0].disks--;
    power_on(s, 0);
    put_back(s);
    WAIT(s, command_run(&how, "remote reclaim --all --force" ORIGINAL).status == 0);
    WAIT(s, has_moved(s));
    SCENARIO_CHECK(send_as(s, id) == offset, "a retry is stored twice after the reclaim");
    SCENARIO_CHECK(send_as(s, 0) >= acked_end(s), "a new batch is dropped after the reclaim");
    end(s);
}

/* The objects' timestamps are the broker's, and the client's clock is a day ahead. */
SCENARIO(restore_refuses_a_retry_from_a_clock_that_is_ahead, SIM_FEW_SEEDS)
{
    struct stage *s = begin_with_heartbeats(run, 1);
    struct command how = terminal(s);
    const struct script_producer ahead = {
        .topic = TIERED_TOPIC, .timestamp_ms = script_wall_ms(s->model.client) + 86400000};
    const struct batch_builder_record record = {.value = BYTES("x")};

    expect(&how, "config set --topic " TIERED_TOPIC " message.timestamp.type=LogAppendTime", NULL);
    const int64_t id = new_producer_id(s);

    (void)send_as(s, id);
    WAIT(s, script_try_produce_as(s->model.client, &ahead, &record, 1).error == KAFKA_NONE);
    archive(s, 1);
    lose_cluster(s);
    expect(&how, "remote restore --force " TIERED_TOPIC, NULL);
    (void)send_as(s, id);
    SCENARIO_CHECK(script_try_produce_as(s->model.client, &ahead, &record, 1).error ==
                       KAFKA_NOT_ENOUGH_REPLICAS,
                   "the retry is stored twice");
    (void)send_as(s, new_producer_id(s));
    end(s);
}
