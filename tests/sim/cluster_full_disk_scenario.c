/* tests/sim/cluster_full_disk_scenario.c: the disks of all brokers fill up, one after the other.
 *
 * PROMISE  Every partition keeps a leader, can be read and commits a new log start: with all disks full, after all brokers have
 *          restarted, and without one of them. Writers go on when there is space again, and nothing is lost.
 */
#include "tests/sim/cluster_stage.h"

#include "broker/controller/readiness.h"
#include "broker/core/node.h"
#include "broker/partition/partition.h"
#include "broker/replica/raft_group_internal.h"

enum {
    PAUSE_US_MAX = 800 * 1000,
    VALUE_BYTES_MAX = 8000,
    FREE_BYTES = 3 << 20,     /* less than a journal file */
    SCARCE_BYTES = 700 << 10, /* less than followers must leave free */
    BETWEEN_US_MAX = 2 * 1000 * 1000,
    SETTLE_US = 3 * 1000 * 1000,
    WAIT_US = 30 * 1000 * 1000,
};

/* A broker that has just started finds no room for its reserve. */
static void fill_disk(struct cluster_stage *s, int broker, uint64_t free_bytes)
{
    struct sim_disk *d = sim_node_disk(s->brokers[broker].machine);

    sim_disk_faults_clear(d);
    sim_disk_fault_add(d, &(struct sim_disk_fault){.op = SIM_DISK_ALLOCATE,
                                                   .path_part = "/reserve-",
                                                   .nth = 1,
                                                   .for_ever = true,
                                                   .err = ERR_NOSPACE});
    sim_disk_capacity_set(d, sim_disk_used(d) + free_bytes);
}

static void free_disks(struct cluster_stage *s)
{
    for (int i = 0; i < s->count; i++) {
        struct sim_disk *d = sim_node_disk(s->brokers[i].machine);

        sim_disk_faults_clear(d);
        sim_disk_capacity_set(d, sim_profile_of(s->run->sim)->capacity_bytes);
    }
}

static bool acked_is_read(void *stage)
{
    const struct cluster_stage *s = stage;

    cluster_stage_check_clients(s);
    for (int i = 0; i < CLUSTER_WRITERS; i++) {
        if (node_reader_end(s->readers[i]) < node_writer_acked(s->writers[i])) {
            return false;
        }
    }
    return true;
}

static struct partition *leader_of_partition(const struct cluster_stage *s, int32_t partition)
{
    for (int i = 0; i < s->count; i++) {
        struct node *n = s->brokers[i].node;
        const struct image_topic *topic =
            n == NULL ? NULL : image_topic_by_name(node_core(n, 0)->image, BYTES(NODE_TOPIC));
        struct partition *p =
            topic == NULL
                ? NULL
                : partition_find(node_core(n, core_of_partition(n, &topic->id, partition)),
                                 &topic->id, partition);

        if (p != NULL && p->replica.role.serving) {
            return p;
        }
    }
    return NULL;
}

/* DeleteRecords at offset 0 runs the normal code path without deleting what the readers need. */
static bool trim_is_committed(struct cluster_stage *s, int32_t partition)
{
    struct partition *p = leader_of_partition(s, partition);
    enum err e = ERR_NOT_LEADER;
    uint64_t mark = 0;
    int32_t epoch = -1;

    if (p != NULL) {
        (void)core_act_as(p->core);
        p->core->now_us = env_now_us(p->core->env);
        epoch = p->replica.role.epoch;
        e = replica_start_set(&p->replica, 0, &mark);
        (void)core_act_as(NULL);
        env_wake(p->core->env, p->core->poller);
    }
    sim_run_for(s->run->sim, SETTLE_US / 2);
    return e == OK && p->replica.role.epoch == epoch && replica_start_holds(&p->replica, 0, mark);
}

static void check_usable(struct cluster_stage *s, const char *when)
{
    enum { TRIM_TRIES = 20 };

    sim_run_for(s->run->sim, SETTLE_US);
    cluster_stage_read_again(s);
    SCENARIO_CHECK(cluster_stage_wait(s, acked_is_read, WAIT_US), "%s: records cannot be read",
                   when);
    int32_t partition = (int32_t)sim_random_below(s->random, CLUSTER_WRITERS);
    for (int tries = 0; !trim_is_committed(s, partition); tries++) {
        SCENARIO_CHECK(tries < TRIM_TRIES, "%s: partition %d cannot be trimmed", when, partition);
    }
}

SCENARIO(clusters_stay_usable_when_all_disks_are_full, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {
        .run = run, .count = 3, .pause_us_max = PAUSE_US_MAX, .value_bytes_max = VALUE_BYTES_MAX};

    cluster_stage_set(&s);
    SCENARIO_CHECK(cluster_stage_wait(&s, cluster_stage_is_settled, WAIT_US), "there is no topic");
    for (int i = 0; i < s.count;
         i++) { /* the first broker lags, and the last has uncommitted records */
        sim_run_for(run->sim, sim_random_below(s.random, BETWEEN_US_MAX));
        cluster_stage_power_cut(&s, i);
        fill_disk(&s, i, FREE_BYTES);
    }
    check_usable(&s, "all disks are full");

    cluster_stage_blackout(&s);
    check_usable(&s, "after a restart");

    int away = (int)sim_random_below(s.random, (uint64_t)s.count);
    sim_node_power_off(s.brokers[away].machine);
    cluster_stage_down(&s, away);
    check_usable(&s, "without one broker");
    (void)sim_node_restart(s.brokers[away].machine);
    (void)cluster_stage_up(&s, away);

    free_disks(&s);
    cluster_stage_check(&s);
    cluster_stage_teardown(&s);
}

/* Another program takes whatever the first two brokers free. */
static bool acked_is_read_while_squeezed(void *stage)
{
    struct cluster_stage *s = stage;

    for (int i = 0; i < 2; i++) {
        struct sim_disk *d = sim_node_disk(s->brokers[i].machine);

        sim_disk_capacity_set(d, sim_disk_used(d) + SCARCE_BYTES);
    }
    return acked_is_read(s);
}

/* The third broker has space, and records that the other two cannot copy. If it wins an election it cannot commit anything. */
SCENARIO(clusters_elect_a_leader_that_full_disks_can_follow, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run,
                              .count = 3,
                              .pause_us_max = PAUSE_US_MAX / 4,
                              .value_bytes_max = VALUE_BYTES_MAX};

    cluster_stage_set(&s);
    SCENARIO_CHECK(cluster_stage_wait(&s, cluster_stage_is_settled, WAIT_US), "there is no topic");
    for (int i = 0; i < 2; i++) {
        sim_run_for(run->sim, BETWEEN_US_MAX / 2);
        cluster_stage_power_cut(&s, i);
        fill_disk(&s, i, SCARCE_BYTES);
    }
    sim_run_for(run->sim, BETWEEN_US_MAX);
    free_disks(&s);
    cluster_stage_blackout(&s);
    for (int i = 0; i < 2; i++) {
        fill_disk(&s, i, SCARCE_BYTES);
    }
    cluster_stage_read_again(&s);
    SCENARIO_CHECK(cluster_stage_wait(&s, acked_is_read_while_squeezed, 2 * (uint64_t)WAIT_US),
                   "records cannot be read");
    free_disks(&s);
    cluster_stage_check(&s);
    cluster_stage_teardown(&s);
}

/* ---- replicas whose records are only in the journal, and find no room at startup ---- */

/* Counts the broker's deferred replicas, and checks that they run no Raft, so that they neither
 * vote nor acknowledge. */
static int deferred_replicas(const struct cluster_stage *s, int broker)
{
    struct node *n = s->brokers[broker].node;
    int count = 0;

    for (int i = 0; n != NULL && i < n->core_count; i++) {
        map_for_each(&node_core(n, i)->partitions.by_key, link)
        {
            const struct partition *p = CONTAINER_OF(link, const struct partition, link);

            if (plog_is_deferred(p->log)) {
                SCENARIO_CHECK(p->replica.group == NULL || p->replica.group->raft == NULL,
                               "partition %d takes part without its log", p->key.partition);
                count++;
            }
        }
    }
    return count;
}

static bool none_is_deferred(void *stage)
{
    const struct cluster_stage *s = stage;
    int count = 0;

    for (int i = 0; i < s->count; i++) {
        count += deferred_replicas(s, i);
    }
    return count == 0;
}

SCENARIO(replicas_without_room_at_startup_stay_offline_and_come_back, SIM_FEW_SEEDS)
{
    enum {
        FREE_FILES = 30
    }; /* enough for the node's own files, and below the floor for new logs */
    struct cluster_stage s = {.run = run, .count = 3, .pause_us_max = PAUSE_US_MAX};

    cluster_stage_set(&s);
    int full = 1 + (int)sim_random_below(s.random, (uint64_t)s.count);
    SCENARIO_CHECK(cluster_stage_wait(&s, cluster_stage_is_settled, WAIT_US), "there is no topic");
    sim_run_for(run->sim, sim_random_below(s.random, BETWEEN_US_MAX));
    for (int i = 0; i < full; i++) {
        sim_disk_free_files_set(sim_node_disk(s.brokers[i].machine), FREE_FILES);
        cluster_stage_power_cut(&s, i);
    }
    sim_run_for(run->sim, SETTLE_US);
    if (sim_random_below(s.random, 2) == 0) {
        cluster_stage_blackout(&s);
        sim_run_for(run->sim, SETTLE_US);
    }
    sim_note(run->sim, "%d replicas of the first broker are offline", deferred_replicas(&s, 0));
    for (int i = 0; i < full; i++) {
        sim_disk_free_files_set(sim_node_disk(s.brokers[i].machine), UINT64_MAX);
    }
    SCENARIO_CHECK(cluster_stage_wait(&s, none_is_deferred, WAIT_US), "replicas stay offline");
    cluster_stage_check(&s);
    cluster_stage_teardown(&s);
}

static enum readiness_state readiness_of_broker(const struct cluster_stage *s, int broker)
{
    struct core *zero = node_core(s->brokers[broker].node, 0);

    (void)core_act_as(zero);
    const enum readiness_state state = readiness_of(zero);

    (void)core_act_as(NULL);
    return state;
}

static bool all_are_ready(void *stage)
{
    const struct cluster_stage *s = stage;

    for (int i = 0; i < s->count; i++) {
        if (readiness_of_broker(s, i) != READINESS_READY) {
            return false;
        }
    }
    return true;
}

/* The partition has no leader that could report the replicas as out of sync. */
SCENARIO(a_broker_with_a_replica_that_waits_for_space_is_not_ready, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run, .count = 3, .pause_us_max = PAUSE_US_MAX};

    cluster_stage_set(&s);
    SCENARIO_CHECK(cluster_stage_wait(&s, cluster_stage_is_settled, WAIT_US), "there is no topic");
    sim_run_for(run->sim, BETWEEN_US_MAX);
    for (int i = 0; i < s.count; i++) {
        sim_disk_fault_add(sim_node_disk(s.brokers[i].machine),
                           &(struct sim_disk_fault){.op = SIM_DISK_WRITE,
                                                    .path_part = "-1/checkpoint",
                                                    .nth = 1,
                                                    .for_ever = true,
                                                    .err = ERR_NOSPACE});
    }
    cluster_stage_blackout(&s);
    sim_run_for(run->sim, (uint64_t)READINESS_STARTUP_US + SETTLE_US);
    for (int i = 0; i < s.count; i++) {
        SCENARIO_CHECK(deferred_replicas(&s, i) == 0 ||
                           readiness_of_broker(&s, i) != READINESS_READY,
                       "broker %d is ready although a replica is offline", i);
    }
    free_disks(&s);
    SCENARIO_CHECK(cluster_stage_wait(&s, all_are_ready, WAIT_US), "a broker stays unready");
    cluster_stage_check(&s);
    cluster_stage_teardown(&s);
}

/* ---- a checkpoint that startup cannot rename ---- */

static bool replicas_accept_writes(struct node *n)
{
    for (int i = 0; n != NULL && i < n->core_count; i++) {
        map_for_each(&node_core(n, i)->partitions.by_key, link)
        {
            if (plog_state(CONTAINER_OF(link, const struct partition, link)->log) != OK) {
                return false;
            }
        }
    }
    return true;
}

static bool all_replicas_accept_writes(void *stage)
{
    const struct cluster_stage *s = stage;

    for (int i = 0; i < s->count; i++) {
        if (!replicas_accept_writes(s->brokers[i].node)) {
            return false;
        }
    }
    return true;
}

SCENARIO(a_replica_whose_checkpoint_finds_no_space_at_startup_recovers, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run, .count = 3, .pause_us_max = PAUSE_US_MAX};

    cluster_stage_set(&s);
    SCENARIO_CHECK(cluster_stage_wait(&s, cluster_stage_is_settled, WAIT_US), "there is no topic");
    sim_run_for(run->sim, sim_random_below(s.random, BETWEEN_US_MAX));
    for (int i = 0; i < s.count; i++) {
        sim_disk_fault_add(sim_node_disk(s.brokers[i].machine),
                           &(struct sim_disk_fault){.op = SIM_DISK_RENAME,
                                                    .path_part = "-1/checkpoint",
                                                    .nth = 1,
                                                    .for_ever = true,
                                                    .err = ERR_NOSPACE});
    }
    for (uint64_t n = 1 + sim_random_below(s.random, 2); n > 0; n--) {
        cluster_stage_blackout(&s);
        sim_run_for(run->sim, SETTLE_US);
    }
    free_disks(&s);
    SCENARIO_CHECK(cluster_stage_wait(&s, all_replicas_accept_writes, WAIT_US),
                   "a replica refuses writes although there is space");
    if (sim_random_below(s.random, 2) == 0) {
        cluster_stage_blackout(&s);
    }
    cluster_stage_check(&s);
    cluster_stage_teardown(&s);
}

static bool first_broker_has_space(void *stage)
{
    const struct cluster_stage *s = stage;
    struct node *n = s->brokers[0].node;

    for (int i = 0; i < n->core_count; i++) {
        map_for_each(&node_core(n, i)->partitions.by_key, link)
        {
            if (plog_state(CONTAINER_OF(link, const struct partition, link)->log) == ERR_NOSPACE) {
                return false;
            }
        }
    }
    return true;
}

SCENARIO(a_replica_that_fails_while_it_owes_a_checkpoint_stops_no_other, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run, .count = 3, .pause_us_max = PAUSE_US_MAX};
    struct sim_disk_fault fault = {.op = SIM_DISK_RENAME,
                                   .path_part = "-1/checkpoint",
                                   .nth = 1,
                                   .for_ever = true,
                                   .err = ERR_NOSPACE};

    cluster_stage_set(&s);
    SCENARIO_CHECK(cluster_stage_wait(&s, cluster_stage_is_settled, WAIT_US), "there is no topic");
    sim_run_for(run->sim, sim_random_below(s.random, BETWEEN_US_MAX));
    struct sim_disk *d = sim_node_disk(s.brokers[0].machine);

    sim_disk_fault_add(d, &fault);
    cluster_stage_power_cut(&s, 0);
    sim_run_for(run->sim, sim_random_below(s.random, SETTLE_US));
    sim_disk_faults_clear(d);
    fault.err = ERR_IO;
    sim_disk_fault_add(d, &fault);
    SCENARIO_CHECK(cluster_stage_wait(&s, first_broker_has_space, WAIT_US),
                   "a replica refuses writes although there is space");
    sim_run_for(run->sim, sim_random_below(s.random, SETTLE_US));
    free_disks(&s);
    cluster_stage_blackout(&s);
    cluster_stage_check(&s);
    cluster_stage_teardown(&s);
}

/* ---- another program takes all that a broker frees ---- */

static void check_restart(struct cluster_stage *s, int broker)
{
    const uint32_t starts = s->brokers[broker].node->starts;

    (sim_random_below(s->random, 2) == 0 ? sim_node_kill
                                         : sim_node_power_off)(s->brokers[broker].machine);
    cluster_stage_down(s, broker);
    (void)sim_node_restart(s->brokers[broker].machine);
    (void)cluster_stage_up(s, broker);
    SCENARIO_CHECK(s->brokers[broker].node->starts == starts + 1, "start %u follows start %u",
                   s->brokers[broker].node->starts, starts);
}

/* A copy-on-write file system cannot even overwrite a file without free space. */
static void take_free_space(const struct cluster_stage *s, struct sim_disk *d)
{
    enum { COPY_BYTES = 16 << 10 };

    sim_disk_capacity_set(d, sim_disk_used(d) +
                                 (sim_profile_of(s->run->sim)->copies_on_write ? COPY_BYTES : 0));
}

/* Writes to files with `path_part` find no space. If it is NULL, the whole disk is full. */
static void restart_without_space_for(struct scenario_run *run, const char *path_part)
{
    struct cluster_stage s = {.run = run, .count = 3, .pause_us_max = PAUSE_US_MAX};

    cluster_stage_set(&s);
    SCENARIO_CHECK(cluster_stage_wait(&s, cluster_stage_is_settled, WAIT_US), "there is no topic");
    sim_run_for(run->sim, sim_random_below(s.random, BETWEEN_US_MAX));
    const int broker = (int)sim_random_below(s.random, (uint64_t)s.count);
    struct sim_disk *d = sim_node_disk(s.brokers[broker].machine);

    if (path_part == NULL) {
        check_restart(&s, broker); /* the metadata log's records need space */
        take_free_space(&s, d);
    } else {
        sim_disk_fault_add(d, &(struct sim_disk_fault){.op = SIM_DISK_WRITE,
                                                       .path_part = path_part,
                                                       .nth = 1,
                                                       .for_ever = true,
                                                       .err = ERR_NOSPACE});
    }
    for (uint64_t n = 2 + sim_random_below(s.random, 3); n > 0; n--) {
        sim_run_for(run->sim, sim_random_below(s.random, BETWEEN_US_MAX));
        if (path_part == NULL) {
            take_free_space(&s, d);
        }
        check_restart(&s, broker);
        if (path_part == NULL) {
            take_free_space(&s, d);
        }
    }
    cluster_stage_read_again(&s);
    SCENARIO_CHECK(cluster_stage_wait(&s, acked_is_read, WAIT_US), "records cannot be read");
    free_disks(&s);
    if (path_part == NULL && sim_profile_of(run->sim)->full_at_sync) {
        check_restart(&s, broker); /* a failed fsync is final */
    }
    SCENARIO_CHECK(cluster_stage_wait(&s, all_replicas_accept_writes, WAIT_US),
                   "a replica refuses writes although there is space");
    if (sim_random_below(s.random, 2) == 0) {
        cluster_stage_blackout(&s);
    }
    cluster_stage_check(&s);
    cluster_stage_teardown(&s);
}

SCENARIO(a_broker_restarts_again_and_again_without_a_free_block, SIM_FEW_SEEDS)
{
    restart_without_space_for(run, NULL);
}

SCENARIO(a_broker_starts_without_space_for_the_checkpoint_of_its_metadata, SIM_FEW_SEEDS)
{
    restart_without_space_for(run, "AAAAAAAAAAAAAAAAAAAAAA-0/checkpoint");
}
