/* tests/sim/tiering_gate_scenario.c: what clients see while a leader compares its log with the bucket, or catches up with it.
 *
 * PROMISES  A store that is down holds clients for under a second after an election or a restart. An idempotent producer's retry of an
 *           uploaded batch is not appended again.
 */
#include "tests/sim/tiering_stage.h"

#include "schema/produce.h"

enum { PRODUCER_ID = 7, SURVIVOR = 2 };

static bool is_served(void *stage)
{
    return tiered_leader(&((const struct stage *)stage)->model, 0) != NULL;
}

static void restart_leader(struct stage *s)
{
    int leader = script_leader(s->model.client, TIERED_TOPIC, 0);

    power_off(s, leader);
    SCENARIO_CHECK(sim_run_until(s->sim, is_served, s, PATIENCE_STEPS * STEP_US), "no leader");
    run_for(s, 3 * STEP_US);
    SCENARIO_CHECK(!tiered_leader(&s->model, 0)->holds_writes, "the new leader holds its clients");
    write_batches(s, 1);
    power_on(s, leader);
    run_for(s, 8 * SECOND_US);
}

SCENARIO(tiering_elections_hardly_wait_for_the_store, SIM_FEW_SEEDS)
{
    struct stage *s = begin_simply(run);

    archive(s, 2);
    run_for(s, 5 * SECOND_US);
    if (run->seed % 2 == 0) {
        cluster_stage_blackout(&s->cluster);
        run_for(s, 150 * SECOND_US);
    }
    set_down(s, true);
    for (int round = 0; round < 4; round++) {
        restart_leader(s);
    }
    set_down(s, false);
    converge(s);
    end(s);
}

SCENARIO(tiering_refusing_store_holds_all_partitions_only_once, SIM_FEW_SEEDS)
{
    enum { PARTITIONS = 300 };
    struct stage *s =
        begin(run, 1, &(struct script_topic){TIERED_TOPIC, 1, {0}, 1, {TIERED_FOR_EVER}});

    archive(s, 1);
    script_create(s->model.client,
                  &(struct script_topic){"many", PARTITIONS, {0}, 1, {TIERED_FOR_EVER}});
    run_for(s, 5 * SECOND_US);
    power_off(s, 0);
    cluster_stage_configure(&s->cluster, 0, "weir.remote.request.timeout.ms", "30000");
    bucket_faults_set(s->model.bucket, (struct bucket_faults){.latency_us_min = 2 * STEP_US,
                                                              .latency_us_max = 2 * STEP_US,
                                                              .is_denied = true});
    power_on(s, 0);
    WAIT(s, is_served(s));
    run_for(s, 8 * SECOND_US);
    for (int32_t i = 0; i < PARTITIONS; i++) {
        const struct partition *p = script_replica(s->model.client, 0, "many", i);

        SCENARIO_CHECK(p == NULL || !p->replica.role.serving || !p->holds_writes,
                       "partition %d still holds its clients", i);
    }
    end(s);
}

/* Sends one record of an idempotent producer. */
static struct script_ack try_sequence(struct stage *s, int32_t sequence)
{
    struct script_client *c = s->model.client;
    struct batch_builder_options options = batch_builder_options_default();
    struct batch_builder_record record = {.value = BYTES("x"), .timestamp_ms = script_wall_ms(c)};
    struct batch_builder builder;
    struct buf batch;

    options.producer_id = PRODUCER_ID;
    options.producer_epoch = 0;
    options.base_sequence = sequence;
    batch_builder_init(&builder, BATCH_BYTES);
    buf_init(&batch, BATCH_BYTES);
    ASSERT(batch_builder_add(&builder, &record) == OK &&
           batch_builder_finish(&builder, &options, &batch) == OK);
    struct produce_request_partition part = {.records = arena_copy(&s->scratch, buf_view(&batch))};
    struct produce_request_topic topic = {.name = BYTES(TIERED_TOPIC),
                                          .partition_data = {&part, 1}};
    struct produce_request rq = {.acks = -1, .timeout_ms = 5000, .topic_data = {&topic, 1}};
    struct produce_response rs;

    buf_deinit(&batch);
    batch_builder_deinit(&builder);
    if (!script_try(c, script_serving(c, TIERED_TOPIC, 0), API_PRODUCE, &rq, &rs)) {
        return (struct script_ack){KAFKA_NETWORK_EXCEPTION, -1};
    }
    const struct produce_response_partition *got = &rs.responses.at[0].partition_responses.at[0];

    return (struct script_ack){got->error_code, got->base_offset};
}

/* Returns the record's offset. */
static int64_t send_sequence(struct stage *s, int32_t sequence)
{
    struct script_ack ack;

    WAIT(s, !kafka_error_info((ack = try_sequence(s, sequence)).error)->retriable);
    SCENARIO_CHECK(ack.error == KAFKA_NONE, "sequence %d got error %d", sequence, ack.error);
    return ack.offset;
}

struct epoch_query {
    struct stage *stage;
    int32_t epoch, found;
    int64_t end;
};

static bool is_answered(void *query)
{
    struct epoch_query *q = query;
    const struct partition *p = tiered_leader(&q->stage->model, 0);

    return p != NULL && partition_epoch_end(p, q->epoch, &q->found, &q->end);
}

/* A consumer that sees a new leader asks where its last epoch has ended, and goes back there. */
static void check_not_truncated(struct stage *s, int32_t epoch, int64_t position)
{
    struct epoch_query q = {.stage = s, .epoch = epoch};

    SCENARIO_CHECK(sim_run_until(s->sim, is_answered, &q, PATIENCE_STEPS * STEP_US), "no answer");
    SCENARIO_CHECK(q.end >= position, "consumers go back to %" PRId64, q.end);
}

SCENARIO(tiering_catch_up_recognizes_retries_of_uploaded_batches, SIM_FEW_SEEDS)
{
    struct stage *s =
        begin(run, 5,
              &(struct script_topic){TIERED_TOPIC,
                                     1,
                                     {0, 1, SURVIVOR},
                                     3,
                                     {TIERED_FOR_EVER, "unclean.leader.election.enable", "true"}});
    int64_t offsets[9];
    int32_t count = (int32_t)COUNT_OF(offsets);

    archive(s, 1);
    for (int32_t i = 0; i < count; i++) {
        if (i == (int32_t)(run->seed % 2)) { /* the survivor knows the producer, or does not */
            run_for(s, SECOND_US);
            power_off(s, SURVIVOR);
        }
        offsets[i] = send_sequence(s, i);
        write_batches(s, i % 2);
    }
    WAIT(s, local_start(s) > offsets[count - 1]);
    int32_t epoch = tiered_leader(&s->model, 0)->replica.role.epoch;

    power_off(s, 0);
    power_off(s, 1);
    power_on(s, SURVIVOR);
    check_not_truncated(s, epoch, offsets[count - 1] + 1);
    for (int round = 0; round < 2; round++) {
        for (int32_t i = count - PRODUCER_BATCHES_SENT; i < count; i++) {
            SCENARIO_CHECK(send_sequence(s, i) == offsets[i], "sequence %d is repeated", i);
        }
        check_not_truncated(s, epoch, offsets[count - 1] + 1);
        cluster_stage_power_cut(&s->cluster, SURVIVOR);
    }
    SCENARIO_CHECK(send_sequence(s, count) == offsets[count - 1] + 1, "the log has a gap");
    power_on(s, 0);
    power_on(s, 1);
    end(s);
}
