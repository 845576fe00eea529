/* tests/sim/ledger_stage.c: starts the transactional clients, and shuts them down in phases.
 *
 * HOW      First every producer crashes, and its in-flight requests arrive. Transactions that are still open can end only by timeout.
 *          Then each transactional id gets one new producer, which must succeed.
 */
#include "tests/sim/ledger_stage.h"

#include "broker/coordinators/transactions/transaction_machine.h"
#include "broker/coordinators/transactions/txns_internal.h"
#include "broker/core/node.h"
#include "tests/sim/sim_mem.h"

#include <stdio.h>

enum {
    SETTLED_US = 120 * 1000 * 1000,
    ON_THE_WAY_US = 3 * 1000 * 1000,
    EPOCH_LOW = 30000,
};

static void readers_new(struct ledger_stage *l, bool from_leader)
{
    for (int32_t i = 0; i < LEDGER_PARTITIONS; i++) {
        l->readers[i] = ledger_reader_new(
            sim_node_env(l->clients),
            &(struct ledger_reader_options){.server = "10.0.0.1",
                                            .port = l->options.port,
                                            .server_count = l->options.server_count,
                                            .ledger = l->ledger,
                                            .partition = i,
                                            .from_leader = from_leader,
                                            .seed = l->options.seed});
    }
}

static void readers_free(struct ledger_stage *l)
{
    for (int32_t i = 0; i < LEDGER_PARTITIONS; i++) {
        ledger_reader_free(l->readers[i]);
    }
}

static struct txn *find_on(const struct core *c, const char *id, const struct txns **at)
{
    const struct machine *m = NULL;

    while ((m = machine_next(c, &transaction_machine, m)) != NULL) {
        *at = transaction_machine_txns(m);
        if (machine_is_active(m) && txn_find(*at, bytes_of(id)) != NULL) {
            return txn_find(*at, bytes_of(id));
        }
    }
    return NULL;
}

/* Returns the state of a transactional id, or NULL if no coordinator has the id. */
static struct txn *find_txn(const struct ledger_stage *l, const char *id, const struct txns **at)
{
    struct txn *one = NULL;

    for (int i = 0; i < l->options.server_count; i++) {
        const struct node *n = *l->options.nodes[i];

        for (int k = 0; one == NULL && n != NULL && k < n->core_count; k++) {
            one = find_on(n->cores[k], id, at);
        }
    }
    return one;
}

/* 32,000 requests would take too long, so this sets the epoch in the coordinator's memory. Its next record stores it. */
static void use_epochs(void *context, const char *transactional_id, int16_t epoch)
{
    const struct txns *at;
    struct txn *one = find_txn(context, transactional_id, &at);

    if (one != NULL && !list_linked(&one->open) && one->value.producer_epoch < EPOCH_LOW) {
        one->value.producer_epoch = epoch;
        one->last_epoch = TXN_NO_EPOCH;
    }
}

bool ledger_stage_is_ahead(void *stage)
{
    const struct ledger_stage *l = stage;
    const struct ledger_transaction *t = &l->ledger->at[l->ledger->count];
    const struct txns *at;
    char id[ENV_HOST_BYTES];
    int32_t records = 0;

    for (int i = 0; i < LEDGER_PARTITIONS; i++) {
        records += t->records[i];
    }
    if (records == 0 || t->outcome != LEDGER_UNKNOWN) {
        return false;
    }
    (void)snprintf(id, sizeof(id), "owner-%d", t->owner);
    const struct txn *one = find_txn(l, id, &at);
    return one != NULL && one->covered && one->subject.end_offset > at->base.durable_offset;
}

void ledger_stage_set(struct ledger_stage *l, const struct ledger_stage_options *options)
{
    *l = (struct ledger_stage){.options = *options,
                               .random = sim_random(options->sim),
                               .clients = sim_node_add(options->sim, "10.0.3.1"),
                               .ledger = sim_alloc(sizeof(*l->ledger))};
    l->ledger->steady = options->steady;
    for (int i = 0; i < options->server_count; i++) {
        char host[ENV_HOST_BYTES];

        (void)snprintf(host, sizeof(host), "10.0.0.%d", i + 1);
        l->late[i] = ledger_late_new(sim_node_env(l->clients), host, options->port);
    }
    l->owner_count = (int)sim_random_range(l->random, 1, LEDGER_OWNERS_MAX);
    l->producer_count =
        l->owner_count + (options->steady ? 0 : (int)sim_random_below(l->random, 3));
    for (int i = 0; i < l->producer_count; i++) {
        l->producers[i] = ledger_producer_new(
            sim_node_env(l->clients),
            &(struct ledger_producer_options){.port = options->port,
                                              .server_count = options->server_count,
                                              .ledger = l->ledger,
                                              .late = l->late,
                                              .id = i,
                                              .owner = i % l->owner_count,
                                              .pause_us_max = options->pause_us_max,
                                              .seed = options->seed,
                                              .use_epochs = use_epochs,
                                              .context = l});
    }
    readers_new(l, false);
}

void ledger_stage_check_clients(const struct ledger_stage *l)
{
    SCENARIO_CHECK(l->ledger->wrong == NULL, "%s", l->ledger->wrong);
}

/* ---- final checks ---- */

static bool producers_done(void *context)
{
    const struct ledger_stage *l = context;

    ledger_stage_check_clients(l);
    for (int i = 0; i < l->producer_count; i++) {
        if (!ledger_producer_done(l->producers[i])) {
            return false;
        }
    }
    return true;
}

static bool all_arrived(void *context)
{
    const struct ledger_stage *l = context;

    for (int i = 0; i < l->options.server_count; i++) {
        if (!ledger_late_done(l->late[i])) {
            return false;
        }
    }
    return producers_done(context);
}

static bool all_read(void *context)
{
    const struct ledger_stage *l = context;

    ledger_stage_check_clients(l);
    for (int32_t i = 0; i < LEDGER_PARTITIONS; i++) {
        if (!ledger_reader_at_end(l->readers[i])) {
            return false;
        }
    }
    return true;
}

/* Reads all partitions from the start with new readers. */
static void read_all(struct ledger_stage *l)
{
    readers_free(l);
    readers_new(l, true);
    if (sim_run_until(l->options.sim, all_read, l, SETTLED_US)) {
        return;
    }
    for (int32_t i = 0; i < LEDGER_PARTITIONS; i++) {
        int64_t at[3];

        ledger_reader_where(l->readers[i], at);
        printf("partition %d: read up to %lld, last stable offset %lld, high watermark %lld\n", i,
               (long long)at[0], (long long)at[1], (long long)at[2]);
    }
    SCENARIO_CHECK(false, "a transaction stays open");
}

static void wait_for_producers(struct ledger_stage *l)
{
    if (sim_run_until(l->options.sim, producers_done, l, SETTLED_US)) {
        return;
    }
    for (int i = 0; i < l->producer_count; i++) {
        printf("producer %d wants %s\n", i, ledger_producer_wants(l->producers[i]));
    }
    SCENARIO_CHECK(false, "a new producer is not served");
}

/* Makes sure that no request of a crashed producer is still in flight, because it could fence the new producers. */
static void forget_old_connections(struct ledger_stage *l)
{
    struct sim *sim = l->options.sim;

    sim_run_for(sim, ON_THE_WAY_US);
    for (uint32_t i = 0; i < sim_node_count(sim); i++) {
        sim_net_reset(l->clients, sim_node_at(sim, i));
    }
    sim_run_for(sim, ON_THE_WAY_US);
}

static bool has_begun(void *context)
{
    const struct ledger_stage *l = context;

    ledger_stage_check_clients(l);
    return l->ledger->count >= l->producer_count;
}

void ledger_stage_finish(struct ledger_stage *l)
{
    SCENARIO_CHECK(sim_run_until(l->options.sim, has_begun, l, SETTLED_US),
                   "no transaction begins");
    for (int i = 0; i < l->producer_count; i++) {
        ledger_producer_finish(l->producers[i], LEDGER_DIE);
    }
    SCENARIO_CHECK(sim_run_until(l->options.sim, all_arrived, l, SETTLED_US),
                   "late requests do not arrive");
    forget_old_connections(l);
    if (sim_random_below(l->random, 2) == 0) {
        read_all(l); /* open transactions must end by timeout alone */
    }
    l->ledger->faults_ended = true;
    for (int i = 0; i < l->owner_count; i++) {
        ledger_producer_finish(l->producers[i], LEDGER_COMMIT);
    }
    wait_for_producers(l);
}

void ledger_stage_check(struct ledger_stage *l)
{
    struct ledger_reading *readings = sim_alloc(LEDGER_PARTITIONS * sizeof(*readings));

    read_all(l);
    for (int32_t i = 0; i < LEDGER_PARTITIONS; i++) {
        readings[i] = *ledger_reader_got(l->readers[i]);
    }
    ledger_settle(l->ledger, readings);
    sim_release(readings);
    ledger_stage_check_clients(l);
    for (int i = 0; i < l->owner_count; i++) {
        ledger_producer_finish(l->producers[i], LEDGER_FETCH_OFFSETS);
    }
    wait_for_producers(l);
}

void ledger_stage_teardown(struct ledger_stage *l)
{
    for (int i = 0; i < l->producer_count; i++) {
        ledger_producer_free(l->producers[i]);
    }
    readers_free(l);
    for (int i = 0; i < l->options.server_count; i++) {
        ledger_late_free(l->late[i]);
    }
    sim_release(l->ledger);
}
