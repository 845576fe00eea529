/* tests/sim/wide_request_scenario.c: what a request with a small record for each of 64 partitions costs the disks of a cluster.
 *
 * PROMISE  On any number of cores it takes at most four syncs on average, on the leader and on each follower, and at most one and a half
 *          times the journal bytes of two cores.
 */
#include "broker/core/node.h"
#include "protocol/batch_builder.h"
#include "schema/produce.h"
#include "storage/storage_internal.h"
#include "tests/sim/script_client.h"

enum {
    BROKERS = 3,
    PARTITIONS = 64,
    VALUE_BYTES = 100,
    REQUESTS = 20,
    SYNCS_MAX = 4,
    BYTES_MAX = 6 * JOURNAL_BLOCK_BYTES, /* two cores write four blocks */
    SETTLE_US = 4 * 1000 * 1000,         /* the stage's own writers finish meanwhile */
};

struct cost {
    uint64_t syncs, bytes;
};

static struct cost cost_of(struct node *n)
{
    struct cost sum = {0};

    for (int i = 0; i < n->core_count; i++) {
        const struct store *s = node_core(n, i)->store;

        sum.syncs += i < STORE_JOURNALS ? s->journal.shared->files.sequence_durable : 0;
        sum.bytes += s->stats.group_bytes;
    }
    return sum;
}

static void send_requests(struct script_client *c, struct bytes batch)
{
    struct produce_request rq;
    struct produce_response rs;

    produce_request_init(&rq);
    rq.acks = -1;
    rq.timeout_ms = SETTLE_US / 1000;
    rq.topic_data = produce_request_topics_new(script_client_arena(c), 1);
    rq.topic_data.at[0].name = BYTES("t");
    rq.topic_data.at[0].partition_data =
        produce_request_partitions_new(script_client_arena(c), PARTITIONS);
    for (int i = 0; i < PARTITIONS; i++) {
        rq.topic_data.at[0].partition_data.at[i].index = i;
        rq.topic_data.at[0].partition_data.at[i].records = batch;
    }
    for (int k = 0; k < REQUESTS; k++) {
        SCENARIO_CHECK(script_call(c, 0, API_PRODUCE, &rq, &rs), "no answer");
        for (int i = 0; i < PARTITIONS; i++) {
            SCENARIO_CHECK(rs.responses.at[0].partition_responses.at[i].error_code == KAFKA_NONE,
                           "partition %d refuses", i);
        }
    }
}

SCENARIO(a_wide_request_takes_few_syncs_on_leader_and_followers, SIM_FEW_SEEDS)
{
    static const int counts[] = {2, 16, 64, 7};
    const int cores = counts[run->seed % COUNT_OF(counts)];
    static const char *const settings[] = {"weir.stream.bytes", "524288", NULL}; /* the default */
    static const uint8_t value[VALUE_BYTES];
    struct cluster_stage s = {.run = run,
                              .count = BROKERS,
                              .brokers = {{.cores = cores}, {.cores = cores}, {.cores = cores}},
                              .settings = settings,
                              .memory_bytes = 1 << 30};
    struct script_client *c = script_client_begin(&s);
    const struct batch_builder_options options = batch_builder_options_default();
    const struct batch_builder_record record = {.timestamp_ms = script_wall_ms(c),
                                                .value = {value, sizeof(value)}};
    struct cost before[BROKERS];
    struct batch_builder b;
    struct buf batch;

    batch_builder_init(&b, JOURNAL_BLOCK_BYTES);
    buf_init(&batch, JOURNAL_BLOCK_BYTES);
    SCENARIO_CHECK(batch_builder_add(&b, &record) == OK &&
                       batch_builder_finish(&b, &options, &batch) == OK,
                   "no batch");
    script_create(c, &(struct script_topic){"t", PARTITIONS, {0, 1, 2}, BROKERS, {NULL}});
    sim_run_for(run->sim, SETTLE_US);
    for (int i = 0; i < BROKERS; i++) {
        before[i] = cost_of(s.brokers[i].node);
    }
    send_requests(c, buf_view(&batch));
    for (int i = 0; i < BROKERS; i++) {
        const struct cost now = cost_of(s.brokers[i].node);
        const uint64_t syncs = now.syncs - before[i].syncs, bytes = now.bytes - before[i].bytes;

        SCENARIO_CHECK(
            syncs <= (uint64_t)SYNCS_MAX * REQUESTS && bytes <= (uint64_t)BYTES_MAX * REQUESTS,
            "broker %d with %d cores: %" PRIu64 " syncs and %" PRIu64 " bytes for %d requests", i,
            cores, syncs, bytes, REQUESTS);
    }
    buf_deinit(&batch);
    batch_builder_deinit(&b);
    script_client_end(c);
}
