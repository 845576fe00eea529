/* tests/sim/lost_abort_scenario.c: transactions of version 1 on sole replicas, whose node changes its disk. An abort does not bump the
 * producer epoch in that version, so only its marker separates it from the next transaction.
 *
 * CHECKED  A read_committed consumer gets no record of an aborted transaction, although its marker may be on another disk.
 *          A producer that has aborted still commits in a log that has lost no abort marker.
 *          No transaction continues on a sole replica before its node has registered.
 */
#include "broker/coordinators/transactions/txn_aborts.h"
#include "schema/delete_records.h"
#include "tests/sim/returned_disk_stage.h"
#include "tests/sim/script_transactions.h"
#include "tests/sim/sim_disk_copy.h"

#define VALUE           BYTES("order")
#define ORDERS          "orders"
#define WIDE            "wide"
#define TRANSACTION_LOG "__transaction_state"

enum { BROKERS = DISK_STAGE_BROKERS, PARTITIONS = 2 };
enum { TRIES = 300, TIMEOUT_MS = 5000, RETRY_US = 100 * 1000, BEFORE_OUTAGE_US = 1500 * 1000 };
enum { WIDE_PARTITIONS = TXN_ABORTS_PARTITIONS_MAX, PHASES = 6, COPY_PHASE = 3, COPY_DISK = 2 };

/* COPY_DISK is a copy of disk 0 from the end of the first phase. */
static const int disk_of_phase[PHASES] = {0, 0, 1, COPY_DISK, 1, COPY_DISK};

/* Each case has its own producer and topic. The steps are:
 *
 *     w  write a record to partition 0       a  abort                     i  get the next producer epoch
 *     o  add the other partition             c  commit                    s  restart the sequence numbers, for an empty log
 *     m  add as many partitions as the coordinator keeps positions for    0 to 9  check the number of visible records
 *     d  delete all records so far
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
    {"abort-during-a-startup", {"w", "", "", "aw", "", "c1"}},
    {"first-record-deleted", {"", "", "", "wawdw", "", "c1"}},
    {"marker-lost-after-a-deletion", {"wdw", "aw", "", "c0", "", ""}},
    {"within-the-limit", {"wamaw", "", "", "c1", "", ""}},
    {"beyond-the-limit", {"mawaw", "", "", "c0", "", ""}},
    {"marker-lost-beyond-the-limit", {"maw", "aw", "", "c0", "", ""}},
};

static void count_record(void *count, const struct script_record *got)
{
    (void)got;
    ++*(int *)count;
}

static void check_visible(struct disk_stage *s, const char *topic, int expected)
{
    int count = 0;
    struct script_reader r = {.topic = topic, .take = count_record, .context = &count};

    script_read_committed(s->client, &r);
    SCENARIO_CHECK(count == expected, "%s: %d records are visible instead of %d", topic, count,
                   expected);
}

static void delete_records(struct disk_stage *s, const char *name)
{
    struct delete_records_request_partition partition = {.offset = -1};
    struct delete_records_request_topic topic = {.name = bytes_of(name),
                                                 .partitions = {&partition, 1}};
    const struct delete_records_request rq = {.topics = {&topic, 1}, .timeout_ms = TIMEOUT_MS};
    struct delete_records_response rs;

    for (int i = 0; !script_try(s->client, s->broker, API_DELETE_RECORDS, &rq, &rs) ||
                    rs.topics.at[0].partitions.at[0].error_code != KAFKA_NONE;
         i++) {
        SCENARIO_CHECK(i < TRIES, "cannot delete the records of %s", name);
        script_sleep(s->client, RETRY_US);
    }
}

static void run_step(struct disk_stage *s, struct script_producer *as, char step)
{
    struct script_producer elsewhere = *as;

    switch (step) {
    case 'i':
        script_init_producer(s->client, as);
        break;
    case 's':
        as->sequence = 0;
        break;
    case 'w':
        script_add_and_write(s->client, as, VALUE);
        break;
    case 'd':
        delete_records(s, as->topic);
        break;
    case 'o':
        elsewhere.partition = 1;
        script_add_partitions(s->client, &elsewhere, 1);
        break;
    case 'm':
        elsewhere.topic = WIDE;
        script_add_partitions(s->client, &elsewhere, WIDE_PARTITIONS);
        break;
    case 'a':
    case 'c':
        script_end_transaction(s->client, as, step == 'c');
        break;
    default:
        check_visible(s, as->topic, step - '0');
    }
}

/* The coordinator sometimes fails while the markers of an abort are in flight, so that they are repeated. */
static void run_steps(struct disk_stage *s, struct script_producer *as, const char *steps)
{
    for (; *steps != '\0'; steps++) {
        run_step(s, as, *steps);
        const int coordinator = script_leader(s->client, TRANSACTION_LOG, 0);

        if (*steps == 'a' && coordinator != s->broker &&
            sim_random_below(s->cluster.random, 8) == 0) {
            cluster_stage_power_cut(&s->cluster, coordinator);
        }
    }
}

/* Ends transactions while the node is down, so that their markers arrive during its startup. The step is later repeated as a retry. */
static void end_some_early(struct disk_stage *s, struct script_producer *producers, int phase)
{
    for (size_t i = 0; i < COUNT_OF(abort_cases); i++) {
        const char step = abort_cases[i].steps[phase][0];

        if ((step == 'a' || step == 'c') && sim_random_below(s->cluster.random, 2) == 0) {
            /* One attempt, because a retry would wait for the markers. */
            (void)script_try_end_transaction(s->client,
                                             script_leader(s->client, TRANSACTION_LOG, 0),
                                             &producers[i], step == 'c');
        }
    }
}

/* The copy has forgotten Raft terms. Their checker can only be replaced while all nodes are down. */
static void forget_promises(struct disk_stage *s)
{
    struct cluster_stage *cluster = &s->cluster;

    for (int i = (s->broker + 1) % BROKERS; i != s->broker; i = (i + 1) % BROKERS) {
        sim_node_power_off(cluster->brokers[i].machine);
        cluster_stage_down(cluster, i);
    }
    promises_free(cluster->promises);
    cluster->promises = promises_new();
    for (int i = (s->broker + 1) % BROKERS; i != s->broker; i = (i + 1) % BROKERS) {
        (void)sim_node_restart(cluster->brokers[i].machine);
        (void)cluster_stage_up(cluster, i);
    }
}

SCENARIO(a_recovered_log_commits_unless_it_lost_an_abort, SIM_FEW_SEEDS)
{
    struct disk_stage *s = ARENA_NEW(run->arena, struct disk_stage);

    disk_stage_begin(s, run);
    struct sim_disk *disk = sim_node_disk(s->cluster.brokers[s->broker].machine);
    struct script_producer producers[COUNT_OF(abort_cases)];

    script_client_use_old_transactions(s->client);
    script_create(s->client, &(struct script_topic){
                                 WIDE, WIDE_PARTITIONS, {(s->broker + 1) % BROKERS}, 1, {NULL}});
    for (size_t i = 0; i < COUNT_OF(abort_cases); i++) {
        const char *name = abort_cases[i].name;

        script_create(s->client, &(struct script_topic){name, PARTITIONS, {s->broker}, 1, {NULL}});
        producers[i] = (struct script_producer){.transactional_id = bytes_of(name), .topic = name};
        run_step(s, &producers[i], 'i');
    }
    for (int phase = 0; phase < PHASES; phase++) {
        if (disk_of_phase[phase] != disk_stage_current(s)) {
            /* Another startup from disk 0 would expose its copy as an older one. */
            if (sim_random_below(s->cluster.random, 2) == 0 &&
                (disk_stage_current(s) != 0 ||
                 script_leader(s->client, TRANSACTION_LOG, 0) != s->broker)) {
                cluster_stage_power_cut(&s->cluster, script_leader(s->client, TRANSACTION_LOG, 0));
                (void)script_leader(s->client, TRANSACTION_LOG, 0);
            }
            disk_stage_power_off(s);
            if (phase == COPY_PHASE) {
                forget_promises(s);
            }
            end_some_early(s, producers, phase);
            disk_stage_restart_with(s, disk_of_phase[phase]);
        }
        disk_stage_settle(s);
        for (size_t i = 0; i < COUNT_OF(abort_cases); i++) {
            run_steps(s, &producers[i], abort_cases[i].steps[phase]);
        }
        if (phase == 0) {
            sim_disk_copy(disk, "/data0", disk, "/data2");
            /* With its history, the node would detect the older copy and refuse to start. */
            sim_disk_put(disk, "/data2/history", BYTES("damaged"));
        }
    }
    disk_stage_end(s);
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
    const struct batch_builder_record record = {.value = VALUE};
    struct script_producer as = {.transactional_id = BYTES("writer"), .topic = ORDERS};
    struct disk_stage *s = ARENA_NEW(run->arena, struct disk_stage);

    *s = (struct disk_stage){.cluster = {.run = run, .count = BROKERS, .settings = settings}};
    s->client = script_client_begin(&s->cluster);
    script_client_use_old_transactions(s->client);
    run_step(s, &as, 'i');
    s->broker = script_leader(s->client, TRANSACTION_LOG, 0);
    script_create(s->client, &(struct script_topic){ORDERS, 1, {s->broker}, 1, {NULL}});
    run_steps(s, &as, "w");
    script_sleep(s->client, BEFORE_OUTAGE_US);
    for (int i = 0; i < BROKERS; i++) {
        sim_node_power_off(s->cluster.brokers[i].machine);
        cluster_stage_down(&s->cluster, i);
    }
    disk_stage_restart_with(s, 0);
    for (int i = 0; i < TRIES; i++) {
        script_sleep(s->client, RETRY_US);
        SCENARIO_CHECK(script_try_produce_as(s->client, &as, &record, 1).error != KAFKA_NONE,
                       "the partition continues the transaction");
        SCENARIO_CHECK(!script_try_add_partitions(s->client, s->broker, &as, 1),
                       "the coordinator continues it");
    }
    for (int i = (s->broker + 1) % BROKERS; i != s->broker; i = (i + 1) % BROKERS) {
        (void)sim_node_restart(s->cluster.brokers[i].machine);
        (void)cluster_stage_up(&s->cluster, i);
    }
    run_steps(s, &as, "wc2");
    disk_stage_end(s);
}
