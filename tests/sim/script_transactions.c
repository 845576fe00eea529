/* tests/sim/script_transactions.c: the requests to the transaction coordinator.
 *
 * Each retry looks the coordinator up again, at the next broker.
 */
#include "tests/sim/script_transactions.h"

#include "schema/add_partitions_to_txn.h"
#include "schema/end_txn.h"
#include "schema/find_coordinator.h"
#include "schema/init_producer_id.h"

enum {
    BOOTSTRAP_BROKERS = 3,
    TRANSACTION_TIMEOUT_MS = 600 * 1000,
    TRIES = 300,
    RETRY_US = 100 * 1000,
};

int script_try_transaction_coordinator(struct script_client *c, int broker,
                                       const struct script_producer *as)
{
    struct bytes key = as->transactional_id;
    const struct find_coordinator_request rq = {.key_type = 1, .coordinator_keys = {&key, 1}};
    struct find_coordinator_response rs;

    return script_try(c, broker, API_FIND_COORDINATOR, &rq, &rs) ? rs.coordinators.at[0].node_id
                                                                 : -1;
}

/* Backs off unless this is the first attempt. Returns the coordinator, or -1. */
static int begin_attempt(struct script_client *c, const struct script_producer *as, int attempt,
                         const char *request)
{
    SCENARIO_CHECK(attempt <= TRIES, "%s keeps failing for %.*s", request,
                   BYTES_ARG(as->transactional_id));
    if (attempt > 0) {
        script_sleep(c, RETRY_US);
    }
    return script_try_transaction_coordinator(c, attempt % BOOTSTRAP_BROKERS, as);
}

void script_init_producer(struct script_client *c, struct script_producer *as)
{
    struct init_producer_id_request rq;
    struct init_producer_id_response rs;

    init_producer_id_request_init(&rq);
    rq.transactional_id = as->transactional_id;
    rq.transaction_timeout_ms = TRANSACTION_TIMEOUT_MS;
    for (int i = 0;; i++) {
        const int coordinator = begin_attempt(c, as, i, "InitProducerId");

        if (script_try(c, coordinator, API_INIT_PRODUCER_ID, &rq, &rs) &&
            rs.error_code == KAFKA_NONE) {
            break;
        }
    }
    as->id = rs.producer_id;
    as->epoch = rs.producer_epoch;
    as->sequence = 0;
}

bool script_try_add_partitions(struct script_client *c, int coordinator,
                               const struct script_producer *as, int32_t count)
{
    struct add_partitions_to_txn_request_topic topic = {
        .name = bytes_of(as->topic), .partitions = int32_array_new(script_client_arena(c), count)};
    const struct add_partitions_to_txn_request rq = {.v3_and_below_transactional_id =
                                                         as->transactional_id,
                                                     .v3_and_below_producer_id = as->id,
                                                     .v3_and_below_producer_epoch = as->epoch,
                                                     .v3_and_below_topics = {&topic, 1}};
    struct add_partitions_to_txn_response rs;

    for (int32_t i = 0; i < count; i++) {
        topic.partitions.at[i] = as->partition + i;
    }
    return script_try(c, coordinator, API_ADD_PARTITIONS_TO_TXN, &rq, &rs) &&
           rs.results_by_topic_v3_and_below.at[0].results_by_partition.at[0].partition_error_code ==
               KAFKA_NONE;
}

void script_add_partitions(struct script_client *c, const struct script_producer *as, int32_t count)
{
    for (int i = 0;; i++) {
        if (script_try_add_partitions(c, begin_attempt(c, as, i, "AddPartitionsToTxn"), as,
                                      count)) {
            return;
        }
    }
}

void script_add_and_write(struct script_client *c, struct script_producer *as, struct bytes value)
{
    const struct batch_builder_record record = {.value = value};

    script_add_partitions(c, as, 1);
    for (int i = 0;; i++) {
        (void)begin_attempt(c, as, i, "Produce");
        if (script_try_produce_as(c, as, &record, 1).error == KAFKA_NONE) {
            break;
        }
    }
    as->sequence++;
}

bool script_try_end_transaction(struct script_client *c, int coordinator,
                                struct script_producer *as, bool commits)
{
    const struct end_txn_request rq = {.transactional_id = as->transactional_id,
                                       .producer_id = as->id,
                                       .producer_epoch = as->epoch,
                                       .committed = commits};
    struct end_txn_response rs;

    if (!script_try(c, coordinator, API_END_TXN, &rq, &rs) || rs.error_code != KAFKA_NONE) {
        return false;
    }
    if (rs.producer_epoch >= 0) {
        as->epoch = rs.producer_epoch;
        as->sequence = 0;
    }
    return true;
}

void script_end_transaction(struct script_client *c, struct script_producer *as, bool commits)
{
    for (int i = 0;; i++) {
        if (script_try_end_transaction(c, begin_attempt(c, as, i, "EndTxn"), as, commits)) {
            return;
        }
    }
}

void script_read_committed(struct script_client *c, struct script_reader *r)
{
    int64_t stable;

    r->high_watermark = INT64_MAX;
    for (int i = 0; r->next < r->high_watermark; i++) {
        SCENARIO_CHECK(i < TRIES, "%s: a transaction stays open", r->topic);
        script_sleep(c, RETRY_US);
        (void)script_try_fetch_committed(c, script_serving(c, r->topic, r->partition), r, &stable);
    }
}
