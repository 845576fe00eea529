/* tests/sim/sole_reassignment_scenario.c: a sole replica is reassigned while its disk refuses records.
 *
 * PROMISE  A full disk does not hold up the reassignment. A disk that refuses all writes does, and the partition stays readable until
 *          the disk recovers. Either way the reassignment ends without an operator or a producer, keeps every record, and leaves a
 *          partition that accepts writes.
 */
#include "broker/core/node.h"
#include "tests/sim/draws.h"
#include "tests/sim/log_dirs_stage.h"

#define TOPIC  "moved"
#define FILLER "filler" /* takes the failed writes, so that nothing wakes the log of TOPIC later */

enum {
    RECORDS = 5,
    FILL_BYTES = 200 * 1000,
    FILL_WRITES_MAX = 2000,
    RESERVE_BYTES = 2 << 20,
    SETTLE_US = 3 * SECOND_US,
    POLL_US = 100 * 1000,
};

static void await_assignment(struct disks *d, const struct script_topic *t)
{
    for (uint64_t waited_us = 0;; waited_us += POLL_US) {
        const struct metadata_response_partition p = script_describe(d->client, 0, TOPIC, 0);
        bool is_done = p.replica_nodes.len == t->replicas && p.leader_id >= 0;

        for (int32_t i = 0; is_done && i < t->replicas; i++) {
            const struct partition *replica = script_replica(d->client, t->brokers[i], TOPIC, 0);

            is_done = p.replica_nodes.at[i] == t->brokers[i] && replica != NULL &&
                      (!replica->replica.role.serving || !replica->reassigning);
        }
        if (is_done) {
            return;
        }
        SCENARIO_CHECK(waited_us < PATIENCE_US, "the reassignment does not end");
        script_sleep(d->client, POLL_US);
    }
}

/* Creates TOPIC on /a of broker 0. With `uses_raft`, it has two replicas at first. */
static void create_topic(struct disks *d, bool uses_raft)
{
    struct script_topic t = {TOPIC, 1, {0, 1}, uses_raft ? 2 : 1, {"min.insync.replicas", "1"}};

    d->stage.brokers[0].cores = 1; /* both topics then share a journal and a reserve */
    disks_begin_steady(d, BROKERS);
    cluster_stage_check(&d->stage); /* stops the stage's writers */
    script_set_broker_config(d->client, 0, "cordoned.log.dirs", "/data0,/b");
    script_sleep(d->client, SECOND_US);
    script_create(d->client, &t);
    script_create(d->client, &(struct script_topic){FILLER, 1, {0}, 1, {NULL}});
    if (uses_raft) {
        t.replicas = 1;
        script_reassign(d->client, &t);
        script_sleep(d->client, SETTLE_US);
        await_assignment(d, &t);
    }
    for (int i = 0; i < RECORDS; i++) {
        SCENARIO_CHECK(disks_write_to(d, 0, TOPIC, 0).error == KAFKA_NONE, "a write fails");
    }
}

static struct script_topic reassign(struct disks *d, int32_t first)
{
    const int32_t replicas = (int32_t)draw_pick(d->stage.run, "replicas", 1, 2, 3);
    const struct script_topic t = {
        TOPIC, 1, {first, 2, 1 - first}, first == 0 ? MAX(replicas, 2) : replicas, {NULL}};

    script_reassign(d->client, &t);
    script_sleep(d->client, SETTLE_US);
    return t;
}

static void count_record(void *context, const struct script_record *r)
{
    int64_t *count = context;

    SCENARIO_CHECK(r->offset == *count, "offset %" PRId64 " is missing", *count);
    (*count)++;
}

static int64_t count_records(struct disks *d)
{
    int64_t count = 0;

    script_read_all(d->client, &(struct script_reader){
                                   .topic = TOPIC, .take = count_record, .context = &count});
    return count;
}

static void check_records(struct disks *d)
{
    script_sleep(d->client, SETTLE_US);
    const struct script_ack ack = disks_write_to(d, script_leader(d->client, TOPIC, 0), TOPIC, 0);

    SCENARIO_CHECK(ack.error == KAFKA_NONE && ack.offset >= RECORDS,
                   "a write gets error %d and offset %" PRId64, ack.error, ack.offset);
    SCENARIO_CHECK(count_records(d) == ack.offset + 1, "the newest records are missing");
    script_client_end(d->client);
}

/* Writes until the broker has used up the space that it can release. Then leaves `free_bytes` of its reserve. */
static void fill_disk(struct disks *d, uint64_t free_bytes)
{
    const struct script_batch batch = {FILLER, 0, -1, FILL_BYTES, 1};

    sim_disk_capacity_set(d->a[0], sim_disk_used(d->a[0]));
    for (int i = 0; plog_state(script_replica(d->client, 0, TOPIC, 0)->log) != ERR_NOSPACE; i++) {
        while (script_produce(d->client, 0, &batch).error == KAFKA_NONE) {
            SCENARIO_CHECK(i++ < FILL_WRITES_MAX, "the disk does not fill up");
        }
        SCENARIO_CHECK(i < FILL_WRITES_MAX, "the disk does not stay full");
        script_sleep(d->client, SETTLE_US);
    }
    sim_disk_capacity_set(d->a[0], sim_disk_used(d->a[0]) + free_bytes);
    script_sleep(d->client, SETTLE_US);
    SCENARIO_CHECK(disks_write_to(d, 0, FILLER, 0).error == KAFKA_STORAGE_ERROR,
                   "the disk is not full");
}

static void plan_journal_fault(struct disks *d)
{
    sim_disk_fault_add(d->a[0], &(struct sim_disk_fault){.op = SIM_DISK_WRITE,
                                                         .path_part = "/journal/",
                                                         .nth = 1,
                                                         .for_ever = true,
                                                         .err = ERR_NOSPACE});
}

static void break_journal(struct disks *d)
{
    plan_journal_fault(d);
    SCENARIO_CHECK(disks_write_to(d, 0, FILLER, 0).error != KAFKA_NONE, "the journal works");
}

SCENARIO(a_sole_replica_is_reassigned_from_a_full_disk, SIM_FEW_SEEDS)
{
    struct disks d = disks_of(run);

    create_topic(&d, draw_option(run, "raft", 30));
    fill_disk(&d, RESERVE_BYTES);
    const struct script_topic t = reassign(&d, 1);

    await_assignment(&d, &t);
    check_records(&d);
}

SCENARIO(a_reassignment_continues_when_the_disk_of_a_sole_replica_recovers, SIM_FEW_SEEDS)
{
    struct disks d = disks_of(run);

    create_topic(&d, false);
    if (draw_option(run, "reserve_taken", 50)) {
        fill_disk(&d, 0);
    } else {
        break_journal(&d);
    }
    const struct script_topic t = reassign(&d, (int32_t)draw_pick(run, "first", 0, 1));

    SCENARIO_CHECK(count_records(&d) >= RECORDS, "the partition cannot be read");
    sim_disk_faults_clear(d.a[0]);
    sim_disk_capacity_set(d.a[0], sim_profile_of(run->sim)->capacity_bytes);
    await_assignment(&d, &t);
    check_records(&d);
}

static void restart_broker_0(struct disks *d)
{
    sim_node_kill(d->stage.brokers[0].machine);
    cluster_stage_down(&d->stage, 0);
    (void)sim_node_restart(d->stage.brokers[0].machine);
    SCENARIO_CHECK(cluster_stage_up(&d->stage, 0), "the broker does not start");
    script_sleep(d->client, SETTLE_US);
}

/* A cancelled reassignment raises the leader epoch in the metadata, although the log may never have been replicated.
 * Without `cancelled`, the first failed write is the one that starts the Raft group. */
SCENARIO(a_reassignment_continues_after_a_crash_of_the_sole_replica, SIM_FEW_SEEDS)
{
    const struct script_topic original = {TOPIC, 1, {0}, 1, {NULL}};
    struct disks d = disks_of(run);

    create_topic(&d, false);
    if (draw_option(run, "cancelled", 50)) {
        break_journal(&d);
        (void)reassign(&d, 1);
        script_reassign(d.client, &original);
        await_assignment(&d, &original);
    } else {
        script_sleep(d.client, SETTLE_US);
        plan_journal_fault(&d);
    }
    const struct script_topic t = reassign(&d, (int32_t)draw_pick(run, "first", 0, 1));

    script_sleep(d.client, draw_below(run, "crash_us", (uint64_t)10 * SETTLE_US));
    sim_disk_faults_clear(d.a[0]);
    if (draw_option(run, "crash", 75)) {
        restart_broker_0(&d);
    }
    await_assignment(&d, &t);
    check_records(&d);
}
