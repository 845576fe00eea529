/* tests/sim/returned_disk_scenario.c: the node of some sole replicas changes its disk several times, to an empty one or to one that it
 * has used before. Nodes lose power while the cluster learns of the change, and the next change may come before it has.
 *
 * CHECKED  A partition has every record that was acknowledged on the current disk, and none from another disk.
 *          A group that commits no leader epochs has read every record below its committed offset.
 *          A read_committed consumer gets no record of an aborted transaction, although its marker may be on another disk.
 *          A producer that aborts without an epoch bump still commits in a log that has lost no abort marker.
 *          A leader epoch never decreases. A restart on the same disk moves no group back.
 */
#include "broker/coordinators/transactions/txn_aborts.h"
#include "schema/add_partitions_to_txn.h"
#include "schema/end_txn.h"
#include "schema/find_coordinator.h"
#include "schema/init_producer_id.h"
#include "tests/sim/script_records.h"
#include "tests/sim/sim_disk_copy.h"

#define TOPIC  "sole"
#define GROUP  BYTES("readers")
#define ORDERS "orders" /* the topic of the transactions */

enum {
    BROKERS = 3,
    PARTITIONS = 2,
    DISKS = 3,
    CHANGES = 6,
    WRITES_MAX = 4, /* at a time, to each partition */
    RECORDS_MAX = 512,
    TRANSACTION_TIMEOUT_MS = 600 * 1000,
    TRIES = 300,
    RETRY_US = 100 * 1000,
    INTERRUPT_US_MAX = 1500 * 1000,
    SETTLED_US = 60 * 1000 * 1000,
};

struct model {
    struct cluster_stage stage;
    struct script_client *client;
    int broker; /* the one with the sole replicas */
    /* A record's value is its index here. */
    struct sent_record {
        int disk;
        int32_t partition;
        int64_t offset; /* -1: not acknowledged */
        bool is_read;   /* by the group */
    } records[RECORDS_MAX];
    int record_count;
    int32_t epochs[PARTITIONS];
    /* A record's value is its producer epoch, which each transaction raises. */
    struct script_producer producer;
    struct int32_array to_add; /* partitions of producer.topic, for try_add_partitions() */
    bool must_abort;
    bool is_committed[RECORDS_MAX];
};

static uint64_t below(struct model *m, uint64_t limit)
{
    return sim_random_below(m->stage.random, limit);
}

static int current_disk(const struct model *m)
{
    return m->stage.brokers[m->broker].disks;
}

static void try_writes(struct model *m)
{
    for (int32_t p = 0; p < PARTITIONS; p++) {
        for (uint64_t n = below(m, WRITES_MAX + 1); n > 0; n--) {
            ASSERT(m->record_count < RECORDS_MAX);
            const struct batch_builder_record record = {
                .value = arena_format(m->stage.run->arena, "%d", m->record_count)};
            const struct script_ack ack = script_try_produce(m->client, TOPIC, p, &record, 1);

            m->records[m->record_count++] = (struct sent_record){
                current_disk(m), p, ack.error == KAFKA_NONE ? ack.offset : -1, false};
        }
    }
}

/* Loads the group's offset into `r`, or commits it. */
static void ask_coordinator(struct model *m, struct script_reader *r, bool commits)
{
    for (int i = 0; i < TRIES; i++) {
        const int coordinator = script_try_coordinator(m->client, i % BROKERS, GROUP);

        if (commits ? script_try_commit_offset(m->client, coordinator, GROUP, r)
                    : script_try_load_offset(m->client, coordinator, GROUP, r)) {
            return;
        }
        script_sleep(m->client, RETRY_US);
    }
    SCENARIO_CHECK(false, "the group's offset in partition %d is unavailable", r->partition);
}

static int64_t committed_offset(struct model *m, int32_t partition)
{
    struct script_reader r = {.topic = TOPIC, .partition = partition};

    ask_coordinator(m, &r, false);
    return r.next;
}

struct pass {
    struct model *model;
    int64_t committed;
    bool consumes;
    int acknowledged; /* how many such records the log has */
};

static void take(void *context, const struct script_record *got)
{
    struct pass *pass = context;
    int64_t index;

    ASSERT(bytes_to_i64(got->value, &index) == OK);
    struct sent_record *r = &pass->model->records[index];

    SCENARIO_CHECK(r->disk == current_disk(pass->model), "a record of disk %d is served", r->disk);
    SCENARIO_CHECK(r->offset < 0 || r->offset == got->offset, "a record has changed its offset");
    SCENARIO_CHECK(r->is_read || got->offset >= pass->committed,
                   "the group at offset %" PRId64 " skips offset %" PRId64, pass->committed,
                   got->offset);
    r->is_read |= pass->consumes;
    pass->acknowledged += r->offset >= 0;
}

/* The group does not always consume, so that its offset can miss several changes. */
static void check_partition(struct model *m, int32_t partition)
{
    struct pass pass = {m, committed_offset(m, partition), below(m, 3) != 0, 0};
    struct script_reader r = {TOPIC, partition, take, &pass, 0, 0, 0};

    script_read_all(m->client, &r);
    for (int i = 0; i < m->record_count; i++) {
        const struct sent_record *sent = &m->records[i];

        pass.acknowledged -=
            sent->disk == current_disk(m) && sent->partition == partition && sent->offset >= 0;
    }
    SCENARIO_CHECK(pass.acknowledged == 0, "%d acknowledged records are lost", -pass.acknowledged);
    SCENARIO_CHECK(pass.committed <= r.next, "the group is at offset %" PRId64 ", beyond the end",
                   pass.committed);
    if (pass.consumes) {
        ask_coordinator(m, &r, true);
    }
    const int32_t epoch =
        script_replica(m->client, m->broker, TOPIC, partition)->replica.role.epoch;

    SCENARIO_CHECK(epoch >= m->epochs[partition], "the leader epoch went from %d to %d",
                   m->epochs[partition], epoch);
    m->epochs[partition] = epoch;
}

/* ---- transactions ---- */

static int transaction_coordinator(struct model *m, int broker)
{
    const struct find_coordinator_request rq = {
        .key_type = 1, .coordinator_keys = {&m->producer.transactional_id, 1}};
    struct find_coordinator_response rs;

    return script_try(m->client, broker, API_FIND_COORDINATOR, &rq, &rs)
               ? rs.coordinators.at[0].node_id
               : -1;
}

static bool try_init_producer(struct model *m, int coordinator)
{
    struct init_producer_id_request rq;
    struct init_producer_id_response rs;

    init_producer_id_request_init(&rq);
    rq.transactional_id = m->producer.transactional_id;
    rq.transaction_timeout_ms = TRANSACTION_TIMEOUT_MS;
    if (!script_try(m->client, coordinator, API_INIT_PRODUCER_ID, &rq, &rs)) {
        return false;
    }
    m->producer.id = rs.producer_id;
    m->producer.epoch = rs.producer_epoch;
    return rs.error_code == KAFKA_NONE;
}

static bool try_end_transaction(struct model *m, int coordinator)
{
    const struct end_txn_request rq = {.transactional_id = m->producer.transactional_id,
                                       .producer_id = m->producer.id,
                                       .producer_epoch = m->producer.epoch,
                                       .committed = m->is_committed[m->producer.epoch]};
    struct end_txn_response rs;

    if (!script_try(m->client, coordinator, API_END_TXN, &rq, &rs) || rs.error_code != KAFKA_NONE) {
        return false;
    }
    m->producer.epoch = rs.producer_epoch;
    m->producer.sequence = 0;
    m->must_abort = false;
    return true;
}

static void repeat(struct model *m, bool (*attempt)(struct model *m, int coordinator))
{
    for (int i = 0; !attempt(m, transaction_coordinator(m, i % BROKERS)); i++) {
        SCENARIO_CHECK(i < TRIES, "the transaction coordinator refuses the producer");
        script_sleep(m->client, RETRY_US);
    }
}

/* Ends the open transaction, and usually begins another one, which stays open until the disk has changed. */
static void transact(struct model *m)
{
    struct script_producer *as = &m->producer;

    if (as->sequence > 0) {
        m->is_committed[as->epoch] = !m->must_abort && below(m, 2) == 0;
        repeat(m, try_end_transaction);
    }
    if (below(m, 4) != 0) {
        const struct batch_builder_record record = {
            .value = arena_format(m->stage.run->arena, "%d", as->epoch)};

        m->must_abort = script_try_produce_as(m->client, as, &record, 1).error != KAFKA_NONE;
        as->sequence++;
    }
}

static void take_committed(void *model, const struct script_record *got)
{
    int64_t epoch;

    ASSERT(bytes_to_i64(got->value, &epoch) == OK);
    SCENARIO_CHECK(((struct model *)model)->is_committed[epoch],
                   "offset %" PRId64 " is visible, but was not committed", got->offset);
}

static void check_transactions(struct model *m)
{
    struct script_reader r = {.topic = ORDERS, .take = take_committed, .context = m};
    int64_t stable = INT64_MAX;

    for (int i = 0; r.next < stable; i++) {
        SCENARIO_CHECK(i < TRIES, "committed records cannot be read");
        script_sleep(m->client, RETRY_US);
        (void)script_try_fetch_committed(m->client, m->broker, &r, &stable);
    }
}

/* ---- changes of disk ---- */

static void settle(struct model *m)
{
    SCENARIO_CHECK(cluster_stage_wait(&m->stage, cluster_stage_is_settled, SETTLED_US),
                   "the node does not join with disk %d", current_disk(m));
    for (int32_t p = 0; p < PARTITIONS; p++) {
        (void)script_leader(m->client, TOPIC, p);
    }
}

static void write_and_check(struct model *m)
{
    settle(m);
    try_writes(m);
    for (int32_t p = 0; p < PARTITIONS; p++) {
        check_partition(m, p);
    }
    transact(m);
    check_transactions(m);
}

static void power_off(struct model *m)
{
    sim_node_power_off(m->stage.brokers[m->broker].machine);
    cluster_stage_down(&m->stage, m->broker);
}

static void restart_with_disk(struct model *m, int disk)
{
    struct cluster_broker *b = &m->stage.brokers[m->broker];

    b->disks = disk;
    sim_note(m->stage.run->sim, "broker %d gets disk %d", m->broker, b->disks);
    (void)sim_node_restart(b->machine);
    (void)cluster_stage_up(&m->stage, m->broker);
}

static void change_disk(struct model *m)
{
    power_off(m);
    restart_with_disk(m, (current_disk(m) + 1 + (int)below(m, DISKS - 1)) % DISKS);
    for (uint64_t n = below(m, 3); n > 0; n--) {
        sim_run_for(m->stage.run->sim, below(m, INTERRUPT_US_MAX));
        try_writes(m);
        cluster_stage_power_cut(&m->stage, below(m, 2) == 0 ? m->broker : (int)below(m, BROKERS));
    }
}

static void check_restart(struct model *m)
{
    const int64_t before = committed_offset(m, 0);

    cluster_stage_power_cut(&m->stage, m->broker);
    settle(m);
    SCENARIO_CHECK(committed_offset(m, 0) == before, "a restart has moved the group");
}

static struct model *model_begin(struct scenario_run *run)
{
    static const char *const settings[] = {"offsets.topic.num.partitions", "2",
                                           "transaction.state.log.num.partitions", "1", NULL};
    struct model *m = ARENA_NEW(run->arena, struct model);

    *m = (struct model){.stage = {.run = run, .count = BROKERS, .settings = settings}};
    m->client = script_client_begin(&m->stage);
    m->broker = (int)below(m, BROKERS);
    script_create(m->client, &(struct script_topic){TOPIC, PARTITIONS, {m->broker}, 1, {NULL}});
    return m;
}

SCENARIO(sole_replicas_follow_a_disk_that_returns, SIM_FEW_SEEDS)
{
    struct model *m = model_begin(run);

    script_create(m->client, &(struct script_topic){ORDERS, 1, {m->broker}, 1, {NULL}});
    m->producer = (struct script_producer){.transactional_id = BYTES("writer"), .topic = ORDERS};
    repeat(m, try_init_producer);
    write_and_check(m);
    for (int i = 0; i < CHANGES; i++) {
        change_disk(m);
        if (i == CHANGES - 1 || below(m, 4) != 0) {
            write_and_check(m);
        }
    }
    check_restart(m);
    write_and_check(m);
    cluster_stage_check(&m->stage);
    script_client_end(m->client);
}

/* ---- aborts without an epoch bump (transaction version 1) ---- */

#define WIDE            "wide"
#define TRANSACTION_LOG "__transaction_state"

enum { WIDE_PARTITIONS = TXN_ABORTS_PARTITIONS_MAX, PHASES = 6, COPY_PHASE = 3, COPY_DISK = 2 };

/* COPY_DISK is a copy of disk 0 from the end of the first phase. */
static const int disk_of_phase[PHASES] = {0, 0, 1, COPY_DISK, 1, COPY_DISK};

/* Each case has its own producer and topic. The steps are:
 *
 *     w  write a record to partition 0       a  abort                     i  get the next producer epoch
 *     o  add the other partition             c  commit                    s  restart the sequence numbers, for an empty log
 *     m  add as many partitions as the coordinator keeps positions for    0 to 9  check the number of visible records
 */
static const struct abort_case {
    const char *name, *steps[PHASES];
} abort_cases[] = {
    {"never-aborted", {"w", "", "", "c1", "", ""}},
    {"same-partition", {"waw", "", "", "c1", "", ""}},
    {"other-partition", {"oaw", "", "", "c1", "", ""}},
    {"several-aborts", {"wawcwaoaw", "", "", "c2", "", ""}},
    {"earlier-epoch", {"waioaw", "", "", "c1", "", ""}},
    {"marker-after-the-copy", {"w", "aw", "", "c0", "", ""}},
    {"second-marker-lost", {"waw", "aoaw", "", "c0", "", ""}},
    {"marker-of-earlier-epoch-lost", {"w", "aioaw", "", "c0", "", ""}},
    {"lost-marker-at-lower-offset", {"wwcw", "", "asw", "c2", "", ""}},
    {"records-at-lower-offset", {"wwa", "", "sw", "", "c1", ""}},
    {"marker-on-a-returning-disk", {"wc", "", "sw", "aw", "c0", ""}},
    {"abort-after-a-recovery", {"", "", "", "waw", "", "c1"}},
    {"within-the-limit", {"wamaw", "", "", "c1", "", ""}},
    {"beyond-the-limit", {"mawaw", "", "", "c0", "", ""}},
    {"marker-lost-beyond-the-limit", {"maw", "aw", "", "c0", "", ""}},
};

static bool try_add_partitions(struct model *m, int coordinator)
{
    struct add_partitions_to_txn_request_topic topic = {.name = bytes_of(m->producer.topic),
                                                        .partitions = m->to_add};
    const struct add_partitions_to_txn_request rq = {
        .v3_and_below_transactional_id = m->producer.transactional_id,
        .v3_and_below_producer_id = m->producer.id,
        .v3_and_below_producer_epoch = m->producer.epoch,
        .v3_and_below_topics = {&topic, 1}};
    struct add_partitions_to_txn_response rs;

    return script_try(m->client, coordinator, API_ADD_PARTITIONS_TO_TXN, &rq, &rs) &&
           rs.results_by_topic_v3_and_below.at[0].results_by_partition.at[0].partition_error_code ==
               KAFKA_NONE;
}

static void add_partitions(struct model *m, int32_t first, int32_t count)
{
    m->to_add = int32_array_new(m->stage.run->arena, count);
    for (int32_t i = 0; i < count; i++) {
        m->to_add.at[i] = first + i;
    }
    repeat(m, try_add_partitions);
}

static bool try_write_record(struct model *m, int coordinator)
{
    const struct batch_builder_record record = {.value = BYTES("order")};

    (void)coordinator;
    return script_try_produce_as(m->client, &m->producer, &record, 1).error == KAFKA_NONE;
}

static void count_record(void *count, const struct script_record *got)
{
    (void)got;
    ++*(int *)count;
}

static void check_visible(struct model *m, int expected)
{
    int count = 0;
    struct script_reader r = {.topic = m->producer.topic,
                              .take = count_record,
                              .context = &count,
                              .high_watermark = INT64_MAX};
    int64_t stable;

    for (int i = 0; r.next < r.high_watermark; i++) {
        SCENARIO_CHECK(i < TRIES, "%s: the transaction stays open", r.topic);
        script_sleep(m->client, RETRY_US);
        (void)script_try_fetch_committed(m->client, m->broker, &r, &stable);
    }
    SCENARIO_CHECK(count == expected, "%s: %d records are visible instead of %d", r.topic, count,
                   expected);
}

/* m->producer is a scratch copy of `as` here. */
static void run_step(struct model *m, struct script_producer *as, char step)
{
    m->producer = *as;
    switch (step) {
    case 'i':
        repeat(m, try_init_producer);
        *as = m->producer;
        as->sequence = 0;
        break;
    case 's':
        as->sequence = 0;
        break;
    case 'w':
        add_partitions(m, 0, 1);
        repeat(m, try_write_record);
        as->sequence++;
        break;
    case 'o':
        add_partitions(m, 1, 1);
        break;
    case 'm':
        m->producer.topic = WIDE;
        add_partitions(m, 0, WIDE_PARTITIONS);
        break;
    case 'a':
    case 'c':
        m->is_committed[as->epoch] = step == 'c';
        repeat(m, try_end_transaction);
        break;
    default:
        check_visible(m, step - '0');
    }
}

/* The coordinator sometimes fails while the markers of an abort are in flight, so that they are repeated. */
static void run_steps(struct model *m, struct script_producer *as, const char *steps)
{
    for (; *steps != '\0'; steps++) {
        run_step(m, as, *steps);
        const int coordinator = script_leader(m->client, TRANSACTION_LOG, 0);

        if (*steps == 'a' && coordinator != m->broker && below(m, 8) == 0) {
            cluster_stage_power_cut(&m->stage, coordinator);
        }
    }
}

/* Ends transactions while the node is down, so that their markers arrive during its startup. The step is later repeated as a retry. */
static void end_some_early(struct model *m, const struct script_producer *producers, int phase)
{
    for (size_t i = 0; i < COUNT_OF(abort_cases); i++) {
        const char step = abort_cases[i].steps[phase][0];

        if ((step == 'a' || step == 'c') && below(m, 2) == 0) {
            m->producer = producers[i];
            m->is_committed[m->producer.epoch] = step == 'c';
            /* One attempt, because a retry would wait for the markers. */
            (void)try_end_transaction(m, script_leader(m->client, TRANSACTION_LOG, 0));
        }
    }
}

/* The copy has forgotten Raft terms. Their checker can only be replaced while all nodes are down. */
static void forget_promises(struct model *m)
{
    struct cluster_stage *s = &m->stage;

    for (int i = (m->broker + 1) % BROKERS; i != m->broker; i = (i + 1) % BROKERS) {
        sim_node_power_off(s->brokers[i].machine);
        cluster_stage_down(s, i);
    }
    promises_free(s->promises);
    s->promises = promises_new();
    for (int i = (m->broker + 1) % BROKERS; i != m->broker; i = (i + 1) % BROKERS) {
        (void)sim_node_restart(s->brokers[i].machine);
        (void)cluster_stage_up(s, i);
    }
}

SCENARIO(a_recovered_log_commits_unless_it_lost_an_abort, SIM_FEW_SEEDS)
{
    struct model *m = model_begin(run);
    struct sim_disk *disk = sim_node_disk(m->stage.brokers[m->broker].machine);
    struct script_producer producers[COUNT_OF(abort_cases)];

    script_client_use_old_transactions(m->client);
    script_create(m->client, &(struct script_topic){
                                 WIDE, WIDE_PARTITIONS, {(m->broker + 1) % BROKERS}, 1, {NULL}});
    for (size_t i = 0; i < COUNT_OF(abort_cases); i++) {
        const char *name = abort_cases[i].name;

        script_create(m->client, &(struct script_topic){name, PARTITIONS, {m->broker}, 1, {NULL}});
        producers[i] = (struct script_producer){.transactional_id = bytes_of(name), .topic = name};
        run_step(m, &producers[i], 'i');
    }
    for (int phase = 0; phase < PHASES; phase++) {
        if (disk_of_phase[phase] != current_disk(m)) {
            if (below(m, 2) == 0) {
                cluster_stage_power_cut(&m->stage, script_leader(m->client, TRANSACTION_LOG, 0));
                (void)script_leader(m->client, TRANSACTION_LOG, 0);
            }
            power_off(m);
            if (phase == COPY_PHASE) {
                forget_promises(m);
            }
            end_some_early(m, producers, phase);
            restart_with_disk(m, disk_of_phase[phase]);
        }
        settle(m);
        for (size_t i = 0; i < COUNT_OF(abort_cases); i++) {
            run_steps(m, &producers[i], abort_cases[i].steps[phase]);
        }
        if (phase == 0) {
            sim_disk_copy(disk, "/data0", disk, "/data2");
            /* With its history, the node would detect the older copy and refuse to start. */
            sim_disk_put(disk, "/data2/history", BYTES("damaged"));
        }
    }
    cluster_stage_check(&m->stage);
    script_client_end(m->client);
}

/* The node cannot know yet whether another disk has ended the open transaction. */
SCENARIO(sole_replicas_continue_no_transaction_before_they_register, SIM_FEW_SEEDS)
{
    static const char *const settings[] = {"transaction.state.log.num.partitions",
                                           "1",
                                           "transaction.state.log.replication.factor",
                                           "1",
                                           "transaction.state.log.min.isr",
                                           "1",
                                           NULL};
    struct script_producer as = {.transactional_id = BYTES("writer"), .topic = ORDERS};
    struct model *m = ARENA_NEW(run->arena, struct model);

    *m = (struct model){.stage = {.run = run, .count = BROKERS, .settings = settings}};
    m->client = script_client_begin(&m->stage);
    script_client_use_old_transactions(m->client);
    run_step(m, &as, 'i');
    m->broker = script_leader(m->client, TRANSACTION_LOG, 0);
    script_create(m->client, &(struct script_topic){ORDERS, 1, {m->broker}, 1, {NULL}});
    run_steps(m, &as, "w");
    script_sleep(m->client, INTERRUPT_US_MAX);
    for (int i = 0; i < BROKERS; i++) {
        sim_node_power_off(m->stage.brokers[i].machine);
        cluster_stage_down(&m->stage, i);
    }
    restart_with_disk(m, 0);
    m->producer = as;
    for (int i = 0; i < TRIES; i++) {
        script_sleep(m->client, RETRY_US);
        SCENARIO_CHECK(!try_write_record(m, m->broker), "the partition continues the transaction");
        SCENARIO_CHECK(!try_add_partitions(m, m->broker), "the coordinator continues it");
    }
    for (int i = (m->broker + 1) % BROKERS; i != m->broker; i = (i + 1) % BROKERS) {
        (void)sim_node_restart(m->stage.brokers[i].machine);
        (void)cluster_stage_up(&m->stage, i);
    }
    run_steps(m, &as, "wc2");
    cluster_stage_check(&m->stage);
    script_client_end(m->client);
}
