/* tests/sim/returned_disk_scenario.c: the node of some sole replicas changes its disk several times, to an empty one or to one that it
 * has used before. Nodes lose power while the cluster learns of the change, and the next change may come before it has.
 * In the other scenarios the disk stays, but its segment files lose their ends or their folders.
 *
 * CHECKED  A partition has every record that was acknowledged on the current disk, and none from another disk.
 *          A group that commits no leader epochs has read every record below its committed offset.
 *          A read_committed consumer gets no record of an aborted transaction, although its marker may be on another disk.
 *          A leader epoch never decreases. A restart on the same disk moves no group back.
 */
#include "tests/sim/returned_disk_stage.h"
#include "tests/sim/script_transactions.h"
#include "tests/sim/sim_disk_copy.h"

#include <stdio.h>

#define TOPIC     DISK_STAGE_TOPIC
#define TOPIC_DIR "/data0/topics/" TOPIC
#define GROUP     BYTES("readers")
#define ORDERS    "orders" /* the topic of the transactions */

enum {
    BROKERS = DISK_STAGE_BROKERS,
    PARTITIONS = DISK_STAGE_PARTITIONS,
    DISKS = 3,
    CHANGES = 6,
    WRITES_MAX = 4, /* at a time, to each partition */
    RECORDS_MAX = 512,
    TRIES = 300,
    RETRY_US = 100 * 1000,
    INTERRUPT_US_MAX = 1500 * 1000,
    STARTUP_OPS_MAX = 400,
    FILE_BYTES_MAX = 64 << 20,
};

struct model {
    struct disk_stage stage;
    /* A record's value is its index here. */
    struct sent_record {
        int disk; /* -1: the disk has lost it */
        int32_t partition;
        int64_t offset; /* -1: not acknowledged */
        bool is_read;   /* by the group */
    } records[RECORDS_MAX];
    int record_count;
    int32_t epochs[PARTITIONS];
    /* A record's value is its producer epoch, which each transaction raises. */
    struct script_producer producer;
    bool must_abort;
    bool is_committed[RECORDS_MAX];
};

static uint64_t below(struct model *m, uint64_t limit)
{
    return sim_random_below(m->stage.cluster.random, limit);
}

static void try_writes(struct model *m)
{
    for (int32_t p = 0; p < PARTITIONS; p++) {
        for (uint64_t n = below(m, WRITES_MAX + 1); n > 0; n--) {
            ASSERT(m->record_count < RECORDS_MAX);
            const struct batch_builder_record record = {
                .value = arena_format(m->stage.cluster.run->arena, "%d", m->record_count)};
            const struct script_ack ack = script_try_produce(m->stage.client, TOPIC, p, &record, 1);

            m->records[m->record_count++] = (struct sent_record){
                disk_stage_current(&m->stage), p, ack.error == KAFKA_NONE ? ack.offset : -1, false};
        }
    }
}

/* Loads the group's offset into `r`, or commits it. */
static void ask_coordinator(struct model *m, struct script_reader *r, bool commits)
{
    for (int i = 0; i < TRIES; i++) {
        const int coordinator = script_try_coordinator(m->stage.client, i % BROKERS, GROUP);

        if (commits ? script_try_commit_offset(m->stage.client, coordinator, GROUP, r)
                    : script_try_load_offset(m->stage.client, coordinator, GROUP, r)) {
            return;
        }
        script_sleep(m->stage.client, RETRY_US);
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

    SCENARIO_CHECK(r->disk == disk_stage_current(&pass->model->stage),
                   "a record of disk %d is served", r->disk);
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

    script_read_all(m->stage.client, &r);
    for (int i = 0; i < m->record_count; i++) {
        const struct sent_record *sent = &m->records[i];

        pass.acknowledged -= sent->disk == disk_stage_current(&m->stage) &&
                             sent->partition == partition && sent->offset >= 0;
    }
    SCENARIO_CHECK(pass.acknowledged == 0, "%d acknowledged records are lost", -pass.acknowledged);
    SCENARIO_CHECK(pass.committed <= r.next, "the group is at offset %" PRId64 ", beyond the end",
                   pass.committed);
    if (pass.consumes) {
        ask_coordinator(m, &r, true);
    }
    const int32_t epoch =
        script_replica(m->stage.client, m->stage.broker, TOPIC, partition)->replica.role.epoch;

    SCENARIO_CHECK(epoch >= m->epochs[partition], "the leader epoch went from %d to %d",
                   m->epochs[partition], epoch);
    m->epochs[partition] = epoch;
}

/* ---- transactions ---- */

/* Ends the open transaction, and usually begins another one, which stays open until the disk has changed. */
static void transact(struct model *m)
{
    struct script_producer *as = &m->producer;

    if (as->sequence > 0) {
        m->is_committed[as->epoch] = !m->must_abort && below(m, 2) == 0;
        script_end_transaction(m->stage.client, as, m->is_committed[as->epoch]);
    }
    if (below(m, 4) != 0) {
        const struct batch_builder_record record = {
            .value = arena_format(m->stage.cluster.run->arena, "%d", as->epoch)};

        m->must_abort = script_try_produce_as(m->stage.client, as, &record, 1).error != KAFKA_NONE;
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
        script_sleep(m->stage.client, RETRY_US);
        (void)script_try_fetch_committed(m->stage.client, m->stage.broker, &r, &stable);
    }
}

/* ---- changes of disk ---- */

static void write_and_check(struct model *m)
{
    disk_stage_settle(&m->stage);
    try_writes(m);
    for (int32_t p = 0; p < PARTITIONS; p++) {
        check_partition(m, p);
    }
    transact(m);
    check_transactions(m);
}

static void change_disk(struct model *m)
{
    disk_stage_power_off(&m->stage);
    disk_stage_restart_with(&m->stage,
                            (disk_stage_current(&m->stage) + 1 + (int)below(m, DISKS - 1)) % DISKS);
    for (uint64_t n = below(m, 3); n > 0; n--) {
        sim_run_for(m->stage.cluster.run->sim, below(m, INTERRUPT_US_MAX));
        try_writes(m);
        cluster_stage_power_cut(&m->stage.cluster,
                                below(m, 2) == 0 ? m->stage.broker : (int)below(m, BROKERS));
    }
}

static void check_restart(struct model *m)
{
    const int64_t before = committed_offset(m, 0);

    cluster_stage_power_cut(&m->stage.cluster, m->stage.broker);
    disk_stage_settle(&m->stage);
    SCENARIO_CHECK(committed_offset(m, 0) == before, "a restart has moved the group");
}

static struct model *model_new(struct scenario_run *run)
{
    struct model *m = ARENA_NEW(run->arena, struct model);

    *m = (struct model){.producer = {.transactional_id = BYTES("writer"), .topic = ORDERS}};
    disk_stage_begin(&m->stage, run);
    script_create(m->stage.client, &(struct script_topic){ORDERS, 1, {m->stage.broker}, 1, {NULL}});
    script_init_producer(m->stage.client, &m->producer);
    write_and_check(m);
    return m;
}

SCENARIO(sole_replicas_follow_a_disk_that_returns, SIM_FEW_SEEDS)
{
    struct model *m = model_new(run);

    for (int i = 0; i < CHANGES; i++) {
        change_disk(m);
        if (i == CHANGES - 1 || below(m, 4) != 0) {
            write_and_check(m);
        }
    }
    check_restart(m);
    write_and_check(m);
    disk_stage_end(&m->stage);
}

/* ---- lost ends ---- */

/* A state of the segment files that they can fall back to. */
struct saved_ends {
    const char *dir; /* NULL: the state before the folders existed */
    int record_count;
    int64_t offsets[PARTITIONS];
};

static void reassign(struct model *m, int replicas)
{
    const int first = m->stage.broker;

    script_reassign(m->stage.client,
                    &(struct script_topic){TOPIC,
                                           PARTITIONS,
                                           {first, (first + 1) % BROKERS, (first + 2) % BROKERS},
                                           replicas,
                                           {NULL}});
    script_sleep(m->stage.client, 4 * (uint64_t)INTERRUPT_US_MAX);
}

static struct sim_disk *disk_of(const struct model *m)
{
    return sim_node_disk(m->stage.cluster.brokers[m->stage.broker].machine);
}

static void stop_cleanly(struct model *m)
{
    node_stop_begin(m->stage.cluster.brokers[m->stage.broker].node);
    cluster_stage_stop_end(&m->stage.cluster, m->stage.broker);
}

static struct saved_ends save_ends(struct model *m, int round)
{
    struct saved_ends saved = {
        .dir = (const char *)arena_format(m->stage.cluster.run->arena, "/saved%d", round).at,
        .record_count = m->record_count};

    for (int32_t p = 0; p < PARTITIONS; p++) {
        saved.offsets[p] =
            plog_end(script_replica(m->stage.client, m->stage.broker, TOPIC, p)->log);
    }
    stop_cleanly(m);
    if (sim_disk_exists(disk_of(m), TOPIC_DIR)) {
        sim_disk_copy(disk_of(m), TOPIC_DIR, disk_of(m), saved.dir);
    }
    disk_stage_restart_with(&m->stage, 0);
    return saved;
}

static void restore_segments(struct model *m, const struct saved_ends *saved)
{
    char from[ENV_PATH_BYTES];
    struct buf paths, content;

    buf_init(&paths, FILE_BYTES_MAX);
    buf_init(&content, FILE_BYTES_MAX);
    ASSERT(sim_disk_files(disk_of(m), &paths) == OK);
    for (size_t at = 0; at < paths.len; at += strlen((const char *)paths.at + at) + 1) {
        const char *path = (const char *)paths.at + at;

        if (strstr(path, TOPIC_DIR) == path && strstr(path, ".log") != NULL) {
            (void)snprintf(from, sizeof(from), "%s%s", saved->dir, path + strlen(TOPIC_DIR));
            buf_reset(&content);
            if (sim_disk_peek(disk_of(m), from, &content) == OK) {
                sim_disk_put(disk_of(m), path, buf_view(&content));
            } else {
                sim_disk_remove(disk_of(m), path);
            }
        }
    }
    buf_deinit(&paths);
    buf_deinit(&content);
}

static void lose_ends(struct model *m, const struct saved_ends *saved)
{
    if (saved->dir != NULL) {
        restore_segments(m, saved);
    } else if (sim_disk_exists(disk_of(m), TOPIC_DIR)) {
        sim_disk_remove(disk_of(m), TOPIC_DIR);
    }
    for (int i = saved->record_count; i < m->record_count; i++) {
        m->records[i].disk = -1;
    }
}

/* The power fails during the startup that finds the loss, and again while the cluster learns of it. */
static void start_with_interruptions(struct model *m)
{
    struct cluster_stage *cluster = &m->stage.cluster;

    (void)sim_node_restart(cluster->brokers[m->stage.broker].machine);
    sim_disk_crash_in(disk_of(m), 1 + below(m, STARTUP_OPS_MAX));
    if (!cluster_stage_up(cluster, m->stage.broker) || !sim_disk_crash_is_planned(disk_of(m))) {
        disk_stage_power_off(&m->stage);
        disk_stage_restart_with(&m->stage, 0);
    }
    sim_disk_crash_in(disk_of(m), 0);
    for (uint64_t n = below(m, 3); n > 0; n--) {
        sim_run_for(cluster->run->sim, below(m, INTERRUPT_US_MAX >> below(m, 8)));
        try_writes(m);
        cluster_stage_power_cut(cluster,
                                below(m, 2) == 0 ? m->stage.broker : (int)below(m, BROKERS));
    }
}

static void forget_raft_history(struct model *m)
{
    for (int32_t p = 0; p < PARTITIONS; p++) {
        promises_forget(m->stage.cluster.promises,
                        &(struct plog_key){script_topic_id(m->stage.client, TOPIC), p});
    }
}

static void start_after_reassignment(struct model *m)
{
    reassign(m, 2 + (int)below(m, 2));
    disk_stage_restart_with(&m->stage, 0);
}

static void check_lost_ends(struct model *m, const struct saved_ends *saved,
                            void (*start)(struct model *))
{
    int64_t wanted[PARTITIONS];

    for (int32_t p = 0; p < PARTITIONS; p++) {
        const int64_t before = committed_offset(m, p);

        wanted[p] = MIN(before, saved->offsets[p]);
    }
    stop_cleanly(m);
    lose_ends(m, saved);
    forget_raft_history(m);
    start(m);
    disk_stage_settle(&m->stage);
    script_sleep(m->stage.client, INTERRUPT_US_MAX);
    try_writes(m);
    for (int32_t p = 0; p < PARTITIONS; p++) {
        const int64_t now = committed_offset(m, p);

        SCENARIO_CHECK(now == wanted[p], "the group is at offset %" PRId64 ", not %" PRId64, now,
                       wanted[p]);
    }
}

/* A partition that once had two replicas keeps using Raft. */
static void switch_to_raft(struct model *m)
{
    reassign(m, 2);
    reassign(m, 1);
}

SCENARIO(sole_replicas_recover_from_lost_ends, SIM_FEW_SEEDS)
{
    struct model *m = model_new(run);
    struct saved_ends saved = {0};

    if (run->seed % 2 == 0) {
        switch_to_raft(m);
    }
    for (int round = 0; round < CHANGES; round++) {
        if (round == 0 || below(m, 3) == 0) {
            saved = save_ends(m, round);
            write_and_check(m);
        }
        check_lost_ends(m, &saved, start_with_interruptions);
        write_and_check(m);
    }
    check_restart(m);
    /* Then no node remembers an epoch that is not in the metadata. */
    disk_stage_power_off(&m->stage);
    for (int i = 1; i < BROKERS; i++) {
        cluster_stage_power_cut(&m->stage.cluster, (m->stage.broker + i) % BROKERS);
    }
    forget_raft_history(m);
    disk_stage_restart_with(&m->stage, 1);
    write_and_check(m);
    disk_stage_end(&m->stage);
}

SCENARIO(sole_replicas_recover_from_lost_folders, SIM_FEW_SEEDS)
{
    struct model *m = model_new(run);

    if (run->seed % 2 == 0) {
        switch_to_raft(m);
    }
    for (int round = 0; round < CHANGES / 2; round++) {
        check_lost_ends(m, &(struct saved_ends){0}, start_with_interruptions);
        write_and_check(m);
    }
    check_restart(m);
    disk_stage_end(&m->stage);
}

SCENARIO(a_lost_end_is_recovered_before_a_reassignment, SIM_FEW_SEEDS)
{
    struct model *m = model_new(run);

    if (run->seed % 2 == 0) {
        switch_to_raft(m);
    }
    const struct saved_ends saved = below(m, 3) == 0 ? (struct saved_ends){0} : save_ends(m, 0);

    write_and_check(m);
    check_lost_ends(m, &saved, start_after_reassignment);
    write_and_check(m);
    script_sleep(m->stage.client, 4 * (uint64_t)INTERRUPT_US_MAX);
    for (int32_t p = 0; p < PARTITIONS; p++) {
        SCENARIO_CHECK(!script_replica(m->stage.client, m->stage.broker, TOPIC, p)->reassigning,
                       "the reassignment does not finish");
    }
    disk_stage_end(&m->stage);
}

SCENARIO(a_lost_end_includes_the_removal_of_voters, SIM_FEW_SEEDS)
{
    struct model *m = model_new(run);
    struct saved_ends saved = save_ends(m, 0);

    reassign(m, 2 + (int)below(m, 2));
    if (run->seed % 2 == 0) {
        saved = save_ends(m, 1);
    }
    reassign(m, 1);
    write_and_check(m);
    check_lost_ends(m, &saved, start_with_interruptions);
    write_and_check(m);
    disk_stage_end(&m->stage);
}

/* The remaining log names its replica as the only voter, but the other two have every record. */
SCENARIO(a_lost_end_includes_the_addition_of_voters, SIM_FEW_SEEDS)
{
    struct model *m = model_new(run);

    switch_to_raft(m);
    const struct saved_ends saved = save_ends(m, 0);

    reassign(m, BROKERS);
    write_and_check(m);
    stop_cleanly(m);
    restore_segments(m, &saved);
    forget_raft_history(m);
    start_with_interruptions(m);
    script_sleep(m->stage.client, 4 * (uint64_t)INTERRUPT_US_MAX);
    write_and_check(m);
    reassign(m, 1);
    write_and_check(m);
    disk_stage_end(&m->stage);
}
