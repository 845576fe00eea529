/* tests/sim/copies_scenario.c: copies of data directories are started beside their originals, in their place, and as a fork.
 *
 * PROMISE  The original never connects to a copy. A restore has every record that any copy of its partition had committed.
 */
#include "broker/cluster/history_keeper.h"
#include "broker/cluster/metadata_watch.h"
#include "broker/image/cluster_identity.h"
#include "broker/metadata/metadata_internal.h"
#include "broker/metadata/metadata_members.h"
#include "broker/partition/partition.h"
#include "broker/peers/peer_history.h"
#include "protocol/reused_offsets.h"
#include "tests/sim/copies_stage.h"

enum { FENCE_STEPS = 300, LAST = SITE_NODES - 1, SETTLE_US = 3 * HISTORY_STEP_US };

static void back_up_together(struct copies_stage *s, bool is_snapshot)
{
    for (int i = 0; i < SITE_NODES; i++) {
        copies_back_up(s, i, is_snapshot);
    }
    site_start_all(&s->home);
    (void)site_await_health(&s->home, NULL);
}

/* Returns the node with the newest copy. */
static int back_up_in_turn(struct copies_stage *s)
{
    const int newest = (int)copies_below(s, SITE_NODES);
    const bool is_snapshot = copies_below(s, 3) == 0;

    for (int i = 1; i <= SITE_NODES; i++) {
        copies_write(s);
        copies_back_up(s, (newest + i) % SITE_NODES, is_snapshot);
        copies_run(s, is_snapshot ? SETTLE_US : copies_below(s, SETTLE_US));
        site_start_all(&s->home);
        (void)site_await_health(&s->home, NULL);
    }
    return newest;
}

/* `command` may be NULL. */
static void put_all_back(struct site *t, const char *command)
{
    for (int i = 0; i < SITE_NODES; i++) {
        site_put_back(t, i);
    }
    for (int i = 0; i < SITE_NODES && command != NULL; i++) {
        site_offline(t, i, command);
    }
}

static void start_from(struct site *t, int newest)
{
    site_offline(t, newest, "raft recover");
    t->seed = newest;
    site_start(t, newest);
    site_start_all(t);
}

static void check_reuse_is_shown(const struct node *n)
{
    for (int i = 0; n != NULL && n->history->restored_ms != 0 && i < n->core_count; i++) {
        map_for_each(&node_core(n, i)->partitions.by_key, link)
        {
            const struct partition *p = CONTAINER_OF(link, struct partition, link);

            SCENARIO_CHECK(!p->replica.role.serving ||
                               offset_may_be_reused(p->key.topic_id, p->replica.role.epoch),
                           "epoch %d does not show the restore", p->replica.role.epoch);
        }
    }
}

static void finish(struct site *t, const int64_t *ends)
{
    (void)site_await_health(t, NULL);
    for (int i = 0; i < SITE_NODES; i++) {
        check_reuse_is_shown(t->at[i].node);
    }
    copies_check_records(t, ends);
    copies_end(t->stage);
}

SCENARIO(copies_beside_the_original_never_join_it, SIM_FEW_SEEDS)
{
    struct copies_stage s = {.run = run, .uses_seeds = run->seed % 2, .checks_apart = true};

    copies_begin(&s);
    copies_write(&s);
    back_up_together(&s, copies_below(&s, 2));
    copies_run(&s, SETTLE_US);
    put_all_back(&s.spare, copies_below(&s, 3) == 0 ? "cluster restore" : NULL);
    if (copies_below(&s, 3) == 0) {
        site_offline(&s.spare, 0, "raft recover");
    }
    /* The copies advance while cut off from the original. */
    for (int i = 0; i < SITE_NODES * SITE_NODES && run->seed % 3 == 0; i++) {
        sim_net_cut_both(s.home.at[i / SITE_NODES].machine, s.spare.at[i % SITE_NODES].machine);
    }
    for (int round = 0; round < 4; round++) {
        site_crash(&s.home, (int)copies_below(&s, SITE_NODES));
        site_crash(&s.spare, (int)copies_below(&s, SITE_NODES));
        site_start_all(&s.spare);
        copies_run(&s, copies_below(&s, SETTLE_US));
        site_start_all(&s.home);
        if (round == 1) {
            sim_net_heal_all(run->sim);
        }
    }
    copies_write(&s);
    (void)site_await_health(&s.home, NULL);
    SCENARIO_CHECK(s.home.at[1].node->quorum_term == 0, "a copy has fenced the original");
    finish(&s.home, NULL);
}

/* Nothing on disk distinguishes the copies from the original: the cluster is idle, or below feature
 * level 5. */
SCENARIO(copies_that_met_a_running_original_never_replace_it, SIM_FEW_SEEDS)
{
    struct copies_stage s = {.run = run,
                             .uses_seeds = true,
                             .checks_apart = true,
                             .level_max = run->seed % 2 ? "4" : NULL};
    const int node = (int)copies_below(&s, SITE_NODES);

    copies_begin(&s);
    copies_write(&s);
    copies_stop_writers(&s);
    copies_run(&s, SETTLE_US);
    copies_back_up(&s, node, true);
    site_put_back(&s.spare, node);
    site_start(&s.spare, node);
    copies_run(&s, SETTLE_US);
    if (s.level_max == NULL) {
        site_await_refusal(&s.spare, node, "older copy");
    }
    site_crash(&s.home, node);
    copies_run(&s, SETTLE_US);
    site_start(&s.home, node);
    SCENARIO_CHECK(sim_disk_exists(sim_node_disk(s.home.at[0].machine), "/data/history") ==
                       (s.level_max == NULL),
                   "the history does not follow the feature level");
    finish(&s.home, NULL);
}

SCENARIO(copies_of_one_moment_start_in_place_or_at_new_addresses, SIM_FEW_SEEDS)
{
    struct copies_stage s = {.run = run, .uses_seeds = run->seed % 2};
    struct site *t = run->seed % 3 == 0 ? &s.home : &s.spare;

    copies_begin(&s);
    copies_write(&s);
    back_up_together(&s, copies_below(&s, 2));
    copies_write(&s);
    copies_stop_writers(&s);
    for (int i = 0; i < SITE_NODES; i++) {
        site_crash(&s.home, i);
    }
    put_all_back(t, NULL);
    site_start_all(t);
    finish(t, s.backed_up);
}

SCENARIO(copies_put_back_on_one_node_are_refused_until_repaired, SIM_FEW_SEEDS)
{
    struct copies_stage s = {.run = run, .uses_seeds = run->seed % 2, .checks_apart = true};
    const int node = 1 + (int)copies_below(&s, LAST);

    copies_begin(&s);
    copies_write(&s);
    copies_back_up(&s, node, copies_below(&s, 2));
    site_start_all(&s.home);
    copies_run(&s, SETTLE_US);
    site_put_back(&s.home, node);
    site_start(&s.home, node);
    site_await_refusal(&s.home, node, "older copy");
    copies_write(&s);
    for (int i = 0; i < SITE_NODES; i++) {
        site_crash(&s.home, i);
    }
    site_start(&s.home, node);
    site_await_refusal(&s.home, node, "older copy");
    if (copies_below(&s, 2) == 0) {
        site_wipe(&s.home, node);
        site_start_all(&s.home);
    } else {
        for (int i = 0; i < SITE_NODES; i++) {
            site_offline(&s.home, i, "cluster restore");
        }
        start_from(&s.home, 0);
    }
    finish(&s.home, NULL);
}

SCENARIO(copies_taken_in_turn_restore_their_newest_records, SIM_FEW_SEEDS)
{
    struct copies_stage s = {
        .run = run, .uses_seeds = run->seed % 2, .replicas = run->seed % 3 == 0 ? 2 : 3};

    copies_begin(&s);
    const int newest = back_up_in_turn(&s);
    const bool is_marked = copies_below(&s, 2);

    copies_stop_writers(&s);
    put_all_back(&s.home, is_marked ? "cluster restore" : NULL);
    site_start(&s.home, newest);
    site_start(&s.home, (newest + 1) % SITE_NODES);
    site_await_refusal(&s.home, (newest + 1) % SITE_NODES,
                       is_marked ? "different moments" : "older copy");
    put_all_back(&s.home, "cluster restore");
    s.checks_apart = true;
    start_from(&s.home, newest);
    site_crash(&s.home, (int)copies_below(&s, SITE_NODES));
    copies_run(&s, copies_below(&s, SETTLE_US));
    site_start_all(&s.home);
    (void)site_await_health(&s.home, NULL);
    copies_run(&s, SETTLE_US);
    for (int i = 0; i < SITE_NODES; i++) {
        SCENARIO_CHECK(!s.home.at[i].node->is_restoring, "node %d is still restoring", i);
    }
    (void)command_run(&(struct command){.machine = s.shell, .arena = run->arena},
                      "topic create later -b %s", s.home.addresses[0].at.host);
    copies_run(&s, SECOND_US);
    const struct image_topic *later =
        image_topic_by_name(node_core(s.home.at[0].node, 0)->image, BYTES("later"));

    SCENARIO_CHECK(later != NULL && offset_may_be_reused(later->id, 0),
                   "the lost metadata may have had this topic, and its id does not show that");
    finish(&s.home, s.backed_up);
}

SCENARIO(copies_survive_a_failure_right_after_their_restore, SIM_FEW_SEEDS)
{
    struct copies_stage s = {.run = run};

    copies_begin(&s);
    copies_write(&s);
    back_up_together(&s, true);
    put_all_back(&s.home, "cluster restore");
    copies_stop_writers(&s);
    start_from(&s.home, 0);
    (void)site_await_health(&s.home, NULL);
    site_crash(&s.home, 1 + (int)copies_below(&s, LAST));
    copies_run(&s, SETTLE_US);
    copies_check_records(&s.home, s.backed_up);
    copies_end(&s);
}

SCENARIO(copies_restore_without_one_of_them, SIM_FEW_SEEDS)
{
    struct copies_stage s = {.run = run, .replicas = 2 + (int)(run->seed % 2)};
    int64_t before[NODE_TOPIC_PARTITIONS];

    copies_begin(&s);
    copies_write(&s);
    for (int i = 0; i < NODE_TOPIC_PARTITIONS; i++) {
        before[i] = node_writer_acked(s.writers[i]);
    }
    copies_run(&s, SECOND_US);
    const int newest = back_up_in_turn(&s);

    copies_stop_writers(&s);
    put_all_back(&s.home, "cluster restore");
    site_wipe(&s.home, (newest + 1 + (int)copies_below(&s, LAST)) % SITE_NODES);
    start_from(&s.home, newest);
    if (s.replicas == 2) { /* the missing replica may have been the only voter */
        copies_run(&s, 2 * (uint64_t)SETTLE_US);
        (void)command_run(&(struct command){.machine = s.shell, .arena = run->arena},
                          "partition recover --yes -b 10.0.0.1");
    }
    finish(&s.home, before);
}

static void check_addresses(void *context)
{
    const struct site *fork = context;

    for (int i = 0; i < SITE_NODES; i++) {
        const struct image *image =
            fork->at[i].node == NULL ? NULL : node_core(fork->at[i].node, 0)->image;

        for (int32_t k = 0; image != NULL && k < image_broker_count(image); k++) {
            const struct image_broker *b = image_broker_at(image, k);

            SCENARIO_CHECK(
                b->endpoint_count == 0 ||
                    bytes_equal(b->endpoints[0].host, bytes_of(fork->addresses[b->id].at.host)),
                "node %d of the fork has the original's address of node %d", i, b->id);
        }
    }
}

SCENARIO(copies_that_are_forked_run_beside_the_original, SIM_FEW_SEEDS)
{
    struct copies_stage s = {.run = run, .uses_seeds = run->seed % 2, .checks_apart = true};
    int newest = -1;

    copies_begin(&s);
    copies_write(&s);
    if (copies_below(&s, 2) == 0) {
        newest = back_up_in_turn(&s);
    } else {
        back_up_together(&s, copies_below(&s, 2));
    }
    put_all_back(&s.spare, "cluster fork drill");
    sim_after_each(run->sim, check_addresses, &s.spare);
    if (newest >= 0) {
        start_from(&s.spare, s.uses_seeds ? newest : MIN(newest, SITE_VOTERS - 1));
    }
    site_start_all(&s.spare);
    (void)site_await_health(&s.spare, NULL);
    for (int i = 0; i < SITE_NODES; i++) {
        SCENARIO_CHECK(!image_is_inherited(node_core(s.spare.at[i].node, 0)->image),
                       "no new record");
        site_crash(&s.spare, i);
    }
    site_start_all(&s.spare);
    (void)site_await_health(&s.spare, NULL);
    copies_check_records(&s.spare, s.backed_up);
    sim_after_each(run->sim, NULL, NULL);
    finish(&s.home, NULL);
}

SCENARIO(copies_left_from_another_installation_are_refused, SIM_FEW_SEEDS)
{
    struct copies_stage s = {.run = run, .level_max = run->seed % 3 == 0 ? "4" : NULL};
    uint64_t members[REPLICA_COUNT_MAX];

    copies_begin(&s);
    copies_write(&s);
    copies_stop_writers(&s);
    site_stop(&s.home, LAST);
    for (int i = 0; i < SITE_VOTERS; i++) {
        site_wipe(&s.home, i);
    }
    site_set(&s.home, "weir.feature.level.max", "-1");
    if (run->seed % 2 == 1) { /* the last node runs while the new cluster forms */
        site_start(&s.home, LAST);
    }
    for (int i = 0; i < SITE_VOTERS; i++) {
        copies_run(&s, HISTORY_STEP_US);
        site_start(&s.home, i);
    }
    copies_run(&s, SETTLE_US);
    site_start_all(&s.home);
    copies_run(&s, SETTLE_US);
    const struct core *new = node_core(s.home.at[0].node, 0),
                      *left = node_core(s.home.at[LAST].node, 0);

    SCENARIO_CHECK(image_cluster_identity(new->image) != NULL, "the cluster has no identity");
    SCENARIO_CHECK(metadata_members(new, members) == SITE_VOTERS &&
                       image_broker_find(new->image, LAST) == NULL && !peers_is_alive(left, 0),
                   "the old broker was admitted");
    SCENARIO_CHECK(image_topic_by_name(left->image, BYTES(NODE_TOPIC)) != NULL,
                   "it lost its topic");
    copies_end(&s);
}

/* The voters go back in time together, and the last node has lost its evidence of that. */
SCENARIO(copies_that_contradict_a_node_stop_it, SIM_FEW_SEEDS)
{
    struct copies_stage s = {.run = run};

    copies_begin(&s);
    back_up_together(&s, true);
    copies_write(&s);
    copies_stop_writers(&s);
    site_stop(&s.home, LAST);
    sim_disk_put(sim_node_disk(s.home.at[LAST].machine), "/data/history", BYTES("damaged"));
    for (int i = 0; i < SITE_VOTERS; i++) {
        site_put_back(&s.home, i);
    }
    site_start_all(&s.home);
    site_await_refusal(&s.home, LAST, "contradicts the controller");
    (void)site_await_health(&s.home, "node 3 at 10.0.0.4:9092 is down");
    site_wipe(&s.home, LAST);
    site_start(&s.home, LAST);
    (void)site_await_health(&s.home, NULL);
    copies_end(&s);
}

/* The voters go back in time together while the last node runs. Below feature level 5 only Raft notices. */
SCENARIO(copies_that_stop_a_replica_are_named_by_health, SIM_FEW_SEEDS)
{
    struct copies_stage s = {.run = run, .level_max = "4"};

    copies_begin(&s);
    copies_write(&s);
    copies_run(&s, SECOND_US);
    back_up_together(&s, true);
    copies_write(&s);
    copies_run(&s, SECOND_US);
    copies_stop_writers(&s);
    for (int i = 0; i < SITE_VOTERS; i++) {
        site_put_back(&s.home, i);
        sim_net_cut_both(s.home.at[i].machine, s.home.at[LAST].machine);
    }
    site_start_all(&s.home);
    copies_run(&s, SETTLE_US);
    sim_net_heal_all(run->sim);
    copies_run(&s, SETTLE_US);
    const char *said =
        site_await_health(&s.home, "node 3 has stopped replicas that are inconsistent");

    SCENARIO_CHECK(strstr(said, "catching up") == NULL, "health says: %s", said);
    if (run->seed % 2 == 0) {
        site_wipe(&s.home, LAST);
        site_start(&s.home, LAST);
    } else {
        struct command_result r =
            command_run(&(struct command){.machine = s.shell, .arena = run->arena},
                        "partition move " NODE_TOPIC " --onto 0,1,2 -b 10.0.0.1");

        SCENARIO_CHECK(r.status == 0, "the advice fails: %s", r.err);
    }
    finish(&s.home, s.backed_up);
}

SCENARIO(a_node_that_waits_for_a_rebuilt_quorum_follows_the_next_one, SIM_FEW_SEEDS)
{
    struct copies_stage s = {.run = run};

    copies_begin(&s);
    for (int i = 0; i < SITE_NODES; i++) {
        site_crash(&s.home, i);
    }
    site_offline(&s.home, 0, "raft recover");
    site_start(&s.home, 0);
    site_start(&s.home, 1);
    for (int i = 0; !s.home.at[1].node->repairs; i++) {
        SCENARIO_CHECK(i < FENCE_STEPS, "the node is not fenced");
        copies_run(&s, 1);
    }
    site_crash(&s.home, 0);
    start_from(&s.home, 0);
    (void)site_await_health(&s.home, NULL);
    copies_end(&s);
}

SCENARIO(a_node_whose_metadata_has_stopped_is_fenced, SIM_FEW_SEEDS)
{
    struct copies_stage s = {.run = run};

    copies_begin(&s);
    struct sim_disk *disk = sim_node_disk(s.home.at[LAST].machine);

    sim_disk_fault_add(disk, &(struct sim_disk_fault){
                                 .op = SIM_DISK_WRITE, .nth = 1, .for_ever = true, .err = ERR_IO});
    copies_write(&s);
    (void)site_await_health(&s.home, "its metadata has stopped");
    sim_disk_faults_clear(disk);
    site_crash(&s.home, LAST);
    site_start(&s.home, LAST);
    finish(&s.home, NULL);
}

static bool fails_to_apply_until_fenced(void *context)
{
    const struct site *t = context;

    node_core(t->at[LAST].node, 0)->metadata->cannot_apply = true;
    return image_broker_find(node_core(t->at[0].node, 0)->image, LAST)->fenced;
}

SCENARIO(a_node_whose_metadata_works_again_is_unfenced, SIM_FEW_SEEDS)
{
    struct copies_stage s = {.run = run};

    copies_begin(&s);
    SCENARIO_CHECK(sim_run_until(run->sim, fails_to_apply_until_fenced, &s.home,
                                 2 * (uint64_t)METADATA_STALL_US),
                   "the node is not fenced");
    node_core(s.home.at[LAST].node, 0)->metadata->cannot_apply = false;
    (void)site_await_health(&s.home, NULL);
    site_wipe(&s.home, LAST);
    site_start(&s.home, LAST);
    (void)site_await_health(&s.home, "node 3 is up, but does not follow the metadata");
    (void)site_await_health(&s.home, NULL);
    copies_end(&s);
}
