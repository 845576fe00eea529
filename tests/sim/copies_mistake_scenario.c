/* tests/sim/copies_mistake_scenario.c: restores and drills in which the operator leaves out a step or a node.
 *
 * PROMISE  The cluster that is in use keeps all its nodes, and a copy sends no client to it.
 */
#include "broker/cluster/history_keeper.h"
#include "broker/metadata/metadata_internal.h"
#include "broker/partition/partition.h"
#include "broker/replica/raft_group_internal.h"
#include "storage/storage_internal.h"
#include "tests/sim/copies_stage.h"
#include "tests/sim/sim_disk_copy.h"

enum { LAST = SITE_NODES - 1, SETTLE_US = 3 * HISTORY_STEP_US, TRIES_MAX = 20 };

#define SKIPPED_IDS (INT64_C(1) << 40)

static void begin_with_backup(struct copies_stage *s, bool is_snapshot)
{
    copies_begin(s);
    copies_write(s);
    for (int i = 0; i < SITE_NODES; i++) {
        copies_back_up(s, i, is_snapshot);
    }
    site_start_all(&s->home);
    copies_run(s, SETTLE_US);
    copies_stop_writers(s);
}

static void finish(struct copies_stage *s, const int64_t *ends)
{
    (void)site_await_health(&s->home, NULL);
    copies_check_records(&s->home, ends);
    copies_end(s);
}

/* In each variant, one node of the original cluster has no evidence that the process which dials it
 * is a copy. */
SCENARIO(copies_with_a_rebuilt_quorum_never_fence_the_original, SIM_FEW_SEEDS)
{
    const uint64_t variant = run->seed % 4;
    struct copies_stage s = {
        .run = run, .uses_seeds = true, .level_max = variant == 0 ? "4" : NULL};

    begin_with_backup(&s, false);
    if (variant <= 1) { /* the original of the copy is down */
        copies_back_up(&s, 0, false);
    }
    site_put_back(&s.spare, 0);
    site_offline(&s.spare, 0, "cluster restore");
    site_offline(&s.spare, 0, "raft recover");
    if (variant == 2) { /* the original has a new disk */
        site_wipe(&s.home, LAST);
    }
    /* so that the copy meets no node that could recognize it */
    for (int i = 1; i < SITE_NODES && variant >= 2; i++) {
        if (variant == 3 || i != LAST) {
            sim_net_cut_both(s.spare.at[0].machine, s.home.at[i].machine);
        }
    }
    site_start(&s.spare, 0);
    if (variant == 3) { /* the drill has a node without a copy */
        site_set(&s.spare, "cluster.id", "simulated");
        site_start(&s.spare, 1);
    }
    copies_run(&s, SETTLE_US);
    site_start_all(&s.home);
    copies_run(&s, SETTLE_US);
    for (int i = 0; i < SITE_NODES; i++) {
        SCENARIO_CHECK(s.home.at[i].node != NULL && s.home.at[i].node->quorum_term == 0,
                       "a copy has fenced node %d", i);
    }
    finish(&s, NULL);
}

SCENARIO(copies_once_restored_outlast_a_node_that_was_left_out, SIM_FEW_SEEDS)
{
    struct copies_stage s = {.run = run, .replicas = SITE_NODES};
    const bool is_marked = run->seed % 2;

    begin_with_backup(&s, false);
    site_crash(&s.home, LAST);
    for (int i = 0; i < SITE_VOTERS; i++) {
        site_put_back(&s.home, i);
    }
    for (int i = 0; i < SITE_VOTERS; i++) {
        if (is_marked) {
            site_offline(&s.home, i, "cluster restore");
        }
        site_start(&s.home, i);
    }
    copies_run(&s, 2 * (uint64_t)SETTLE_US);
    site_start(&s.home, LAST);
    copies_run(&s, copies_below(&s, 2) * SETTLE_US);
    for (int i = 0; i < SITE_VOTERS; i++) {
        site_crash(&s.home, i);
    }
    site_start_all(&s.home);
    copies_run(&s, SETTLE_US);
    site_wipe(&s.home, LAST);
    site_start(&s.home, LAST);
    finish(&s, s.backed_up);
}

SCENARIO(copies_send_no_client_to_the_original, SIM_FEW_SEEDS)
{
    struct copies_stage s = {.run = run};
    const int count = 1 + (int)(run->seed % SITE_VOTERS);

    begin_with_backup(&s, true);
    for (int i = 0; i < count; i++) {
        sim_net_cut_both(s.spare.at[i].machine, s.home.at[LAST].machine);
        site_put_back(&s.spare, i);
        site_start(&s.spare, i);
    }
    const struct command how = {.machine = s.shell, .arena = run->arena};
    struct command_result r = command_run(&how, "cluster status -b 10.0.1.1");

    for (const char *at = strstr(r.out, "10.0.0."); at != NULL; at = strstr(at + 1, "10.0.0.")) {
        const char *up = strstr(at, " up ");

        SCENARIO_CHECK(up == NULL || up > strchr(at, '\n'), "the copy says: %s", r.out);
    }
    r = command_run(&how, "cluster health -b 10.0.1.1");
    SCENARIO_CHECK(r.status != 0, "health misses no node: %s", r.out);
    (void)command_run(&how, "topic delete " NODE_TOPIC " --yes -b 10.0.1.1");
    finish(&s, NULL);
}

static int64_t next_producer_id(struct copies_stage *s)
{
    int64_t next = 0;

    site_start_all(&s->home);
    (void)site_await_health(&s->home, NULL);
    copies_run(s, SETTLE_US);
    for (int i = 0; i < SITE_NODES; i++) {
        next = MAX(next, node_core(s->home.at[i].node, 0)->metadata->producer_id_block_end);
        site_crash(&s->home, i);
    }
    return next;
}

SCENARIO(copies_put_back_without_a_command_skip_ids_once, SIM_FEW_SEEDS)
{
    struct copies_stage s = {.run = run};

    begin_with_backup(&s, run->seed % 2);
    SCENARIO_CHECK(next_producer_id(&s) < SKIPPED_IDS, "the original has skipped ids");
    for (int i = 0; i < SITE_NODES; i++) { /* each starts once without a quorum */
        site_put_back(&s.home, i);
        if (run->seed / 2 % 2) {
            sim_disk_touch(sim_node_disk(s.home.at[i].machine));
        }
        site_start(&s.home, i);
        copies_run(&s, copies_below(&s, SETTLE_US));
        site_crash(&s.home, i);
    }
    const int64_t first = next_producer_id(&s);

    SCENARIO_CHECK(first >= SKIPPED_IDS, "the copy reuses ids");
    SCENARIO_CHECK(next_producer_id(&s) < first + SKIPPED_IDS, "a restart has skipped ids");
    copies_end(&s);
}

/* The last snapshot has more records, but is too early to prove that the others are older. */
SCENARIO(copies_of_running_nodes_restore_their_newest_records, SIM_FEW_SEEDS)
{
    struct copies_stage s = {.run = run};
    struct sim_disk *disk;

    copies_begin(&s);
    copies_write(&s);
    copies_run(&s, SETTLE_US);
    for (int i = 0; i < SITE_NODES; i++) {
        copies_back_up(&s, i, true);
    }
    disk = sim_node_disk(s.home.at[LAST].machine);
    sim_disk_copy(disk, "/backup/history", disk, "/history");
    copies_write(&s);
    copies_write(&s);
    copies_back_up(&s, LAST, true);
    sim_disk_copy(disk, "/history", disk, "/backup/history");
    copies_stop_writers(&s);
    for (int i = 0; i < SITE_NODES; i++) {
        site_put_back(&s.home, i);
    }
    for (int i = 0; i < SITE_NODES; i++) {
        site_offline(&s.home, i, "cluster restore");
        site_start(&s.home, i);
        copies_run(&s, SETTLE_US);
    }
    finish(&s, s.backed_up);
}

/* Repeats the command until it succeeds. */
static void weir(struct copies_stage *s, const char *line)
{
    const struct command how = {.machine = s->shell, .arena = s->run->arena};
    struct command_result r;

    for (int i = 0; (r = command_run(&how, "%s -b 10.0.0.1", line)).status != 0; i++) {
        SCENARIO_CHECK(i < TRIES_MAX, "%s: %s", line, r.err);
        copies_run(s, SECOND_US);
    }
}

/* The target is copied before the move and the source after it, so no copy has the partition. */
SCENARIO(copies_that_miss_a_moved_partition_never_start_it_empty, SIM_FEW_SEEDS)
{
    struct copies_stage s = {.run = run};

    copies_begin(&s);
    copies_write(&s);
    copies_stop_writers(&s);
    weir(&s, "topic create moved -p 1 -r 1");
    weir(&s, "partition move moved --onto 0");
    weir(&s, "produce moved record");
    for (int i = 1; i < SITE_NODES; i++) {
        copies_back_up(&s, i, true);
    }
    weir(&s, "partition move moved --onto 1");
    copies_back_up(&s, 0, true);
    for (int i = 0; i < SITE_NODES; i++) {
        site_put_back(&s.home, i);
        site_offline(&s.home, i, "cluster restore");
    }
    site_offline(&s.home, 0, "raft recover");
    for (int starts = 0; starts < 2; starts++) {
        site_start_all(&s.home);
        copies_run(&s, 3 * (uint64_t)SETTLE_US);
        (void)site_await_health(&s.home, "moved[0]");
        site_crash(&s.home, 1);
    }
    site_start_all(&s.home);
    copies_run(&s, SETTLE_US);
    weir(&s, "partition recover --yes");
    weir(&s, "produce moved record");
    finish(&s, s.backed_up);
}

/* NULL until the node has a replica of the first partition. */
static struct partition *first_partition(const struct site *t, int node)
{
    const struct node *n = t->at[node].node;

    for (int i = 0; n != NULL && i < n->core_count; i++) {
        map_for_each(&node_core(n, i)->partitions.by_key, link)
        {
            struct partition *p = CONTAINER_OF(link, struct partition, link);

            if (bytes_equal(p->topic, BYTES(NODE_TOPIC)) && p->key.partition == 0) {
                return p;
            }
        }
    }
    return NULL;
}

SCENARIO(copies_stop_waiting_for_a_replica_that_never_answers, SIM_FEW_SEEDS)
{
    struct copies_stage s = {.run = run, .replicas = SITE_NODES};

    begin_with_backup(&s, true);
    for (int i = 0; i < SITE_NODES; i++) {
        site_put_back(&s.home, i);
    }
    for (int i = 0; i < SITE_NODES; i++) {
        site_offline(&s.home, i, "cluster restore");
        site_start(&s.home, i);
    }
    /* makes the replica drop all messages */
    first_partition(&s.home, LAST)->replica.group->forgot = true;
    const struct raft_group *g = first_partition(&s.home, 0)->replica.group;

    copies_run(&s, 50 * (uint64_t)SECOND_US);
    SCENARIO_CHECK(g->leader == 0, "the partition has not waited");
    copies_run(&s, 25 * (uint64_t)SECOND_US);
    SCENARIO_CHECK(g->leader != 0 && !s.home.at[0].node->is_restoring, "the partition still waits");
    copies_end(&s);
}

/* One replica gets an extra internal entry, as if its log came from another history. */
SCENARIO(copies_whose_entries_end_at_another_index_stop_only_that_replica, SIM_FEW_SEEDS)
{
    struct copies_stage s = {.run = run, .replicas = SITE_NODES};

    copies_begin(&s);
    copies_write(&s);
    copies_run(&s, SETTLE_US);
    const int follower = first_partition(&s.home, LAST)->replica.role.serving ? LAST - 1 : LAST;

    first_partition(&s.home, follower)->log->end.delta++;
    (void)site_await_health(&s.home, "has stopped replicas that are inconsistent");
    copies_write(&s);
    copies_end(&s);
}

SCENARIO(copies_are_never_suspected_after_crashes_and_failed_saves, SIM_FEW_SEEDS)
{
    struct copies_stage s = {.run = run, .uses_seeds = run->seed % 2};

    copies_begin(&s);
    copies_write(&s);
    for (int round = 0; round < 12; round++) {
        const int node = (int)copies_below(&s, SITE_NODES);
        struct sim_disk *disk = sim_node_disk(s.home.at[node].machine);

        sim_disk_faults_clear(disk);
        if (copies_below(&s, 2) == 0) {
            sim_disk_fault_add(disk, &(struct sim_disk_fault){.op = SIM_DISK_WRITE,
                                                              .path_part = "history",
                                                              .nth = 1,
                                                              .for_ever = true,
                                                              .err = ERR_NOSPACE});
        }
        copies_run(&s, copies_below(&s, 2) * copies_below(&s, SETTLE_US));
        site_crash(&s.home, node);
        site_crash(&s.home, (int)copies_below(&s, SITE_NODES));
        site_start_all(&s.home);
    }
    finish(&s, NULL);
}
