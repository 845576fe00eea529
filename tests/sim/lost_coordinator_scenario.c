/* tests/sim/lost_coordinator_scenario.c: __transaction_state goes back in time, by a forced recovery from a replica that was behind, or by
 * a restore of the whole cluster. The producer uses either transaction version, and restarts only after an error.
 *
 * CHECKED  No record is visible unless its producer requested the commit, and no producer id and epoch are issued twice.
 *          An acknowledged commit is whole, unless the coordinator was lost before the next transaction began, or the backup is older.
 *          After one restart, the producer gets no further error.
 */
#include "broker/controller/registration.h"
#include "broker/partition/machine.h"
#include "protocol/election_type.h"
#include "schema/add_partitions_to_txn.h"
#include "schema/elect_leaders.h"
#include "schema/end_txn.h"
#include "schema/find_coordinator.h"
#include "schema/init_producer_id.h"
#include "schema/write_txn_markers.h"
#include "tests/sim/command.h"
#include "tests/sim/script_records.h"
#include "tests/sim/sim_disk_copy.h"
#include "tests/sim/takeover_stage.h"

#define TOPIC "orders"
#define STATE "__transaction_state"
#define ID    BYTES("writer")

enum {
    BROKERS = 5, /* all are voters, so two have no controller */
    SURVIVOR = 2,
    DATA_BROKER = 3,
    PARTITIONS = 3,
    RECOVERIES = 3,
    STEPS_MAX = 6, /* in a row */
    TRANSACTIONS_MAX = 256,
    TRANSACTION_TIMEOUT_MS = 600 * 1000,
    TRIES = 600,
    RETRY_US = 100 * 1000,
    SETTLE_US = 3 * SCRIPT_TRY_US,
    MINUTE_MS = 60 * 1000,
};

struct model {
    struct cluster_stage stage;
    struct script_client *client;
    bool bumps;         /* transaction version 2 */
    bool may_be_fenced; /* the producer started before the last recovery */
    struct script_producer producer;
    int32_t sequences[PARTITIONS];
    /* A record's value is the index of its transaction here. */
    struct modelled_transaction {
        int64_t producer_id;
        int16_t epoch;
        int written, visible;
        bool commits, must_be_whole;
    } transactions[TRANSACTIONS_MAX];
    int current;
};

static uint64_t below(struct model *m, uint64_t limit)
{
    return sim_random_below(m->stage.random, limit);
}

/* Repeats the attempt until it has a final result. */
static enum kafka_error repeat(struct model *m, enum kafka_error (*attempt)(struct model *m))
{
    for (int i = 0;; i++) {
        const enum kafka_error e = attempt(m);

        if (e != KAFKA_CONCURRENT_TRANSACTIONS && !kafka_error_info(e)->retriable) {
            return e;
        }
        SCENARIO_CHECK(i < TRIES, "a request keeps failing with %s", kafka_error_info(e)->name);
        script_sleep(m->client, RETRY_US);
    }
}

static void require(struct model *m, enum kafka_error (*attempt)(struct model *m))
{
    const enum kafka_error e = repeat(m, attempt);

    SCENARIO_CHECK(e == KAFKA_NONE, "a request failed with %s", kafka_error_info(e)->name);
}

/* ---- the producer ---- */

static bool call_coordinator(struct model *m, int16_t api, const void *request, void *response)
{
    return script_try(m->client, script_serving(m->client, STATE, 0), api, request, response);
}

static enum kafka_error try_find_coordinator(struct model *m)
{
    const struct find_coordinator_request rq = {
        .key_type = 1, .coordinator_keys = {&m->producer.transactional_id, 1}};
    struct find_coordinator_response rs;

    return script_try(m->client, 0, API_FIND_COORDINATOR, &rq, &rs)
               ? rs.coordinators.at[0].error_code
               : KAFKA_NETWORK_EXCEPTION;
}

static void begin_transaction(struct model *m)
{
    ASSERT(m->current + 1 < TRANSACTIONS_MAX);
    m->transactions[++m->current] =
        (struct modelled_transaction){.producer_id = m->producer.id, .epoch = m->producer.epoch};
}

static void take_epoch(struct model *m, int64_t id, int16_t epoch)
{
    for (int i = 1; i <= m->current; i++) {
        SCENARIO_CHECK(m->transactions[i].producer_id != id || m->transactions[i].epoch != epoch,
                       "epoch %d of producer %" PRId64 " is issued twice", epoch, id);
    }
    m->producer.id = id;
    m->producer.epoch = epoch;
    memset(m->sequences, 0, sizeof(m->sequences));
}

static enum kafka_error try_restart(struct model *m)
{
    struct init_producer_id_request rq;
    struct init_producer_id_response rs;

    init_producer_id_request_init(&rq);
    rq.transactional_id = ID;
    rq.transaction_timeout_ms = TRANSACTION_TIMEOUT_MS;
    if (!call_coordinator(m, API_INIT_PRODUCER_ID, &rq, &rs)) {
        return KAFKA_NETWORK_EXCEPTION;
    }
    if (rs.error_code == KAFKA_NONE) {
        m->may_be_fenced = false;
        take_epoch(m, rs.producer_id, rs.producer_epoch);
        begin_transaction(m);
    }
    return rs.error_code;
}

static enum kafka_error try_add_partition(struct model *m)
{
    struct add_partitions_to_txn_request_topic topic = {.name = BYTES(TOPIC),
                                                        .partitions = {&m->producer.partition, 1}};
    const struct add_partitions_to_txn_request rq = {.v3_and_below_transactional_id = ID,
                                                     .v3_and_below_producer_id = m->producer.id,
                                                     .v3_and_below_producer_epoch =
                                                         m->producer.epoch,
                                                     .v3_and_below_topics = {&topic, 1}};
    struct add_partitions_to_txn_response rs;

    if (!call_coordinator(m, API_ADD_PARTITIONS_TO_TXN, &rq, &rs)) {
        return KAFKA_NETWORK_EXCEPTION;
    }
    return rs.results_by_topic_v3_and_below.at[0].results_by_partition.at[0].partition_error_code;
}

static enum kafka_error try_write(struct model *m)
{
    const struct batch_builder_record record = {
        .value = arena_format(m->stage.run->arena, "%d", m->current)};
    enum kafka_error e = m->bumps ? KAFKA_NONE : try_add_partition(m);

    m->producer.sequence = m->sequences[m->producer.partition];
    e = e == KAFKA_NONE ? script_try_produce_as(m->client, &m->producer, &record, 1).error : e;
    m->sequences[m->producer.partition] += e == KAFKA_NONE;
    m->transactions[m->current].written += e == KAFKA_NONE;
    return e;
}

static enum kafka_error try_end(struct model *m)
{
    struct modelled_transaction *t = &m->transactions[m->current];
    const struct end_txn_request rq = {.transactional_id = ID,
                                       .producer_id = m->producer.id,
                                       .producer_epoch = m->producer.epoch,
                                       .committed = t->commits};
    struct end_txn_response rs;

    if (!call_coordinator(m, API_END_TXN, &rq, &rs)) {
        return KAFKA_NETWORK_EXCEPTION;
    }
    if (rs.error_code == KAFKA_NONE) {
        t->must_be_whole = t->commits;
        if (m->bumps) {
            take_epoch(m, rs.producer_id, rs.producer_epoch);
        }
        begin_transaction(m);
    }
    return rs.error_code;
}

static void run_producer(struct model *m)
{
    for (uint64_t n = below(m, STEPS_MAX + 1); n > 0; n--) {
        struct modelled_transaction *t = &m->transactions[m->current];
        const bool ends = t->written > 0 && below(m, 2) == 0;

        t->commits = ends && below(m, 4) != 0;
        m->producer.partition = (int32_t)below(m, PARTITIONS);
        const enum kafka_error e = repeat(m, ends ? try_end : try_write);

        if (e != KAFKA_NONE) {
            SCENARIO_CHECK(m->may_be_fenced, "a new producer gets %s", kafka_error_info(e)->name);
            require(m, try_restart);
        }
    }
}

/* ---- the operator ---- */

static enum kafka_error try_await_replicas(struct model *m)
{
    const int leader = script_leader(m->client, STATE, 0);
    const struct metadata_response_partition p = script_describe(m->client, leader, STATE, 0);
    bool is_whole = p.replica_nodes.len == SURVIVOR + 1 && p.isr_nodes.len == SURVIVOR + 1;

    for (int i = 0; i <= SURVIVOR && is_whole; i++) {
        const struct partition *replica = script_replica(m->client, i, STATE, 0);

        is_whole = replica != NULL && p.replica_nodes.at[i] == i &&
                   plog_epoch(replica->log) == p.leader_epoch;
    }
    return is_whole ? KAFKA_NONE : KAFKA_NOT_ENOUGH_REPLICAS;
}

static void force_recovery(struct model *m)
{
    struct elect_leaders_request_topic_partition topic = {.topic = BYTES(STATE),
                                                          .partitions = {&(int32_t){0}, 1}};
    const struct elect_leaders_request rq = {.election_type = ELECTION_UNCLEAN,
                                             .topic_partitions = {&topic, 1}};
    struct elect_leaders_response rs;

    for (int i = 0; script_serving(m->client, STATE, 0) != SURVIVOR; i++) {
        SCENARIO_CHECK(i < TRIES, "the forced recovery is refused");
        (void)script_call(m->client, SURVIVOR, API_ELECT_LEADERS, &rq, &rs);
        script_sleep(m->client, RETRY_US);
    }
}

static void lose_coordinator(struct model *m)
{
    require(m, try_await_replicas);
    script_sleep(m->client, SCRIPT_TRY_US);
    run_producer(m);
    takeover_power_off(&m->stage, SURVIVOR);
    run_producer(m);
    takeover_power_off(&m->stage, 0);
    takeover_power_off(&m->stage, 1);
    m->transactions[m->current - 1].must_be_whole &= m->transactions[m->current].written > 0;
    m->may_be_fenced = true;
    takeover_power_on(&m->stage, SURVIVOR);
    force_recovery(m);
    takeover_power_on(&m->stage, 0);
    takeover_power_on(&m->stage, 1);
    if (below(m, 3) == 0) {
        script_sleep(m->client, below(m, SCRIPT_TRY_US));
        cluster_stage_power_cut(&m->stage, SURVIVOR);
    }
    if (below(m, 3) == 0) {
        require(m, try_restart);
    }
    run_producer(m);
}

static void copy_disks(struct model *m, const char *from, const char *to)
{
    for (int i = 0; i < BROKERS; i++) {
        struct sim_disk *disk = sim_node_disk(m->stage.brokers[i].machine);

        sim_disk_copy(disk, from, disk, to);
    }
}

/* The clocks jump to just before the snapshot's last record, to before the time that its nodes have saved, or ahead. The operator
 * may forget the command, and then the file times show the copy. */
static void restore_snapshot(struct model *m)
{
    static const int64_t jumps_ms[] = {-MINUTE_MS / 2, -24 * 60 * MINUTE_MS, 30 * MINUTE_MS};
    const int64_t jump_ms = jumps_ms[below(m, COUNT_OF(jumps_ms))];
    const bool forgets_command = below(m, 3) == 0;

    m->producer.timestamp_ms = 1; /* brokers refuse records that are ahead of their clocks */
    for (int i = 0; i < BROKERS; i++) {
        takeover_power_off(&m->stage, i);
    }
    promises_free(m->stage.promises);
    m->stage.promises = promises_new();
    copy_disks(m, "/backup", "/data0");
    for (int i = 0; i < BROKERS; i++) {
        const struct command how = {.machine = m->stage.brokers[i].machine,
                                    .arena = m->stage.run->arena};

        sim_node_wall_jump(how.machine, jump_ms);
        sim_disk_touch(sim_node_disk(how.machine));
        SCENARIO_CHECK(forgets_command ||
                           command_run(&how, "cluster restore --yes -d /data0").status == 0,
                       "the directory is not restored");
    }
}

/* Without a controller, the node cannot know whether all nodes are copies, or whether the quorum was rebuilt. */
static void start_coordinator_first(struct model *m)
{
    for (int i = SURVIVOR; i <= DATA_BROKER; i++) {
        takeover_power_on(&m->stage, i);
    }
    script_sleep(m->client, SETTLE_US);
    for (int i = SURVIVOR; i <= DATA_BROKER; i++) {
        const struct partition *p = script_replica(m->client, i, STATE, 0);

        SCENARIO_CHECK(p == NULL || !machine_is_active(p->machine),
                       "a restored coordinator runs before its node has registered");
    }
    takeover_power_on(&m->stage, 0);
    takeover_power_on(&m->stage, 1);
    takeover_power_on(&m->stage, DATA_BROKER + 1);
}

/* Moves each node to a copy of its directory while the others run. That fences no producer. */
static void move_nodes(struct model *m)
{
    for (int i = 0; i < BROKERS; i++) {
        takeover_power_off(&m->stage, i);
        sim_disk_touch(sim_node_disk(m->stage.brokers[i].machine));
        script_sleep(m->client, SETTLE_US);
        takeover_power_on(&m->stage, i);
        for (int k = 0; !registration_is_active(node_core(m->stage.brokers[i].node, 0)); k++) {
            SCENARIO_CHECK(k < TRIES, "a moved node does not register");
            script_sleep(m->client, RETRY_US);
        }
    }
    run_producer(m);
}

/* Only the other nodes show that they are copies. The coordinator may load before it learns of that. */
static void lose_cluster_unnoticed(struct model *m)
{
    move_nodes(m);
    const int64_t old_id = m->producer.id;

    for (int i = 0; i < BROKERS; i++) {
        takeover_power_off(&m->stage, i);
    }
    takeover_power_on(&m->stage, DATA_BROKER);
    takeover_power_on(&m->stage, DATA_BROKER + 1);
    script_sleep(m->client, SETTLE_US);
    for (int i = 0; i <= SURVIVOR; i++) {
        sim_net_cut_both(m->stage.brokers[i].machine, m->stage.brokers[DATA_BROKER].machine);
        sim_net_cut_both(m->stage.brokers[i].machine, m->stage.brokers[DATA_BROKER + 1].machine);
        sim_disk_touch(sim_node_disk(m->stage.brokers[i].machine));
        takeover_power_on(&m->stage, i);
    }
    script_sleep(m->client, SETTLE_US);
    sim_net_heal_all(m->stage.run->sim);
    script_sleep(m->client, SETTLE_US);
    require(m, try_restart);
    SCENARIO_CHECK(m->producer.id != old_id, "a producer id survives the restore");
}

static void lose_cluster(struct model *m)
{
    move_nodes(m);
    script_sleep(m->client, (uint64_t)MINUTE_MS * US_PER_MS);
    require(m, try_restart);
    run_producer(m);
    const int open = m->current;
    const int64_t old_id = m->producer.id;

    copy_disks(m, "/data0", "/backup");
    run_producer(m);
    restore_snapshot(m);
    for (int i = open; i <= m->current; i++) {
        m->transactions[i].must_be_whole = false;
    }
    m->may_be_fenced = true;
    start_coordinator_first(m);
    run_producer(m);
    require(m, try_restart);
    SCENARIO_CHECK(m->producer.id != old_id, "a producer id survives the restore");
    cluster_stage_power_cut(&m->stage, script_leader(m->client, STATE, 0));
    run_producer(m);
}

/* Does what `weir txn abort --hanging` does. A marker for a transaction that has ended changes nothing. */
static void abort_hanging(struct model *m, const struct modelled_transaction *t, int32_t partition)
{
    struct write_txn_markers_request_topic topic = {.name = BYTES(TOPIC),
                                                    .partition_indexes = {&partition, 1}};
    struct write_txn_markers_request_marker marker = {.producer_id = t->producer_id,
                                                      .producer_epoch = t->epoch,
                                                      .coordinator_epoch = INT32_MAX,
                                                      .topics = {&topic, 1}};
    const struct write_txn_markers_request rq = {.markers = {&marker, 1}};
    struct write_txn_markers_response rs;

    (void)script_call(m->client, DATA_BROKER, API_WRITE_TXN_MARKERS, &rq, &rs);
}

/* ---- the result ---- */

static void take_committed(void *model, const struct script_record *got)
{
    int64_t index;

    ASSERT(bytes_to_i64(got->value, &index) == OK);
    ((struct model *)model)->transactions[index].visible++;
}

static void check_transactions(struct model *m)
{
    for (int32_t p = 0; p < PARTITIONS; p++) {
        struct script_reader r = {TOPIC, p, take_committed, m, 0, 0, INT64_MAX};
        int64_t stable;

        for (int i = 1; m->transactions[i].producer_id != m->producer.id; i++) {
            abort_hanging(m, &m->transactions[i], p);
        }
        for (int i = 0; r.next < r.high_watermark; i++) {
            SCENARIO_CHECK(i < TRIES, "a transaction hangs in partition %d", p);
            script_sleep(m->client, RETRY_US);
            (void)script_try_fetch_committed(m->client, DATA_BROKER, &r, &stable);
        }
    }
    for (int i = 1; i <= m->current; i++) {
        const struct modelled_transaction *t = &m->transactions[i];

        SCENARIO_CHECK(t->commits || t->visible == 0, "transaction %d was never committed", i);
        SCENARIO_CHECK(!t->must_be_whole || t->visible == t->written,
                       "transaction %d committed %d of %d records", i, t->visible, t->written);
    }
}

static void run_model(struct scenario_run *run, const struct script_topic *state,
                      void (*lose)(struct model *m))
{
    const char *const settings[] = {"transaction.state.log.num.partitions", "1",
                                    "transaction.state.log.replication.factor",
                                    state->replicas == 1 ? "1" : "3", NULL};
    struct model *m = ARENA_NEW(run->arena, struct model);

    *m = (struct model){.stage = {.run = run, .count = BROKERS, .settings = settings},
                        .producer = {.transactional_id = ID, .topic = TOPIC}};
    m->client = script_client_begin(&m->stage);
    m->bumps = below(m, 2) == 0;
    if (!m->bumps) {
        script_client_use_old_transactions(m->client);
    }
    script_create(m->client, &(struct script_topic){TOPIC, PARTITIONS, {DATA_BROKER}, 1, {NULL}});
    require(m, try_find_coordinator);
    script_reassign(m->client, state);
    require(m, try_restart);
    for (int i = 0; i < RECOVERIES; i++) {
        lose(m);
    }
    require(m, try_restart);
    check_transactions(m);
    cluster_stage_check(&m->stage);
    script_client_end(m->client);
}

SCENARIO(a_recovered_coordinator_commits_no_other_records, SIM_FEW_SEEDS)
{
    run_model(run, &(struct script_topic){STATE, 1, {0, 1, SURVIVOR}, 3, {NULL}}, lose_coordinator);
}

SCENARIO(a_restored_coordinator_fences_its_producers_under_any_clock, SIM_FEW_SEEDS)
{
    const int32_t replicas = run->seed % 2 == 0 ? 3 : 1;

    run_model(run,
              &(struct script_topic){
                  STATE, 1, {SURVIVOR, DATA_BROKER, DATA_BROKER + 1}, replicas, {NULL}},
              lose_cluster);
}

SCENARIO(a_coordinator_fences_its_producers_when_it_learns_of_copies, SIM_FEW_SEEDS)
{
    run_model(run,
              &(struct script_topic){STATE, 1, {DATA_BROKER, DATA_BROKER + 1, SURVIVOR}, 3, {NULL}},
              lose_cluster_unnoticed);
}
