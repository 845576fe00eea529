/* tests/unit/list_transactions_test.c: ListTransactions while a coordinator loads. */
#include "schema/list_transactions.h"

#include "schema/find_coordinator.h"
#include "schema/init_producer_id.h"
#include "tests/sim/trio_stage.h"

enum { CALLS_MAX = 100 * 1000 };

static void create_transactional_id(struct trio *t, struct bytes id)
{
    const struct find_coordinator_request find = {
        .key = BYTES(""), .key_type = 1, .coordinator_keys = {&id, 1}};
    struct find_coordinator_response found;
    struct init_producer_id_request init;
    struct init_producer_id_response out;

    CHECK_OK(trio_call(
        t, 0, 0, (struct broker_call){.api = API_FIND_COORDINATOR, .in = &find, .out = &found}));
    sim_run_for(t->sim, 5 * (uint64_t)SECOND_US);
    init_producer_id_request_init(&init);
    init.transactional_id = id;
    init.transaction_timeout_ms = 60 * 1000;
    CHECK_OK(trio_call(
        t, 0, 0, (struct broker_call){.api = API_INIT_PRODUCER_ID, .in = &init, .out = &out}));
    CHECK_EQ(out.error_code, KAFKA_NONE);
}

TEST(list_transactions_reports_a_loading_coordinator_instead_of_a_partial_list)
{
    static const char *const settings[] = {"transaction.state.log.num.partitions", "1", NULL};
    struct trio t = {.count = 1, .settings = settings, .arena = arena};
    struct list_transactions_request in;
    struct list_transactions_response out = {.error_code = KAFKA_COORDINATOR_LOAD_IN_PROGRESS};
    int calls = 0;

    trio_start(&t);
    create_transactional_id(&t, BYTES("payments"));
    trio_stop(&t, 0);
    trio_up(&t, 0);
    list_transactions_request_init(&in);
    for (; calls < CALLS_MAX && out.error_code == KAFKA_COORDINATOR_LOAD_IN_PROGRESS; calls++) {
        CHECK_OK(trio_call(
            &t, 0, 0, (struct broker_call){.api = API_LIST_TRANSACTIONS, .in = &in, .out = &out}));
    }
    CHECK_EQ(out.error_code, KAFKA_NONE);
    CHECK_EQ(out.transaction_states.len, 1);
    CHECK(calls > 1); /* the first call arrived while the coordinator was loading */
    trio_free(&t);
}
