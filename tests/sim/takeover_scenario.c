/* tests/sim/takeover_scenario.c: partitions with two replicas lose one of them, and get it back.
 *
 * PROMISE  The other replica continues within seconds, and nothing acknowledged is lost. A replica that may lack committed entries
 *          never leads. promises.h checks after every step that a term has one leader and that every leader has what is committed.
 */
#include "tests/sim/takeover_stage.h"

#include "tests/sim/nemesis.h"

#include <stdio.h>

enum {
    PAUSE_US_MAX = 900 * 1000,
    QUIESCED_US = 4 * 1000 * 1000,
    FAILOVER_US = 8 * 1000 * 1000, /* includes the time for a controller failover */
    HANG_US = 30 * 1000 * 1000,
    ROUNDS = 2,
    RACES = 8,
    RACE_US_MAX = 2500 * 1000,
    REJOIN_US_MAX = 400 * 1000,
    TROUBLE_US = 25 * 1000 * 1000,
    GAP_US_MAX = 2 * 1000 * 1000,
    LAST_US_MAX = 5 * 1000 * 1000,
    FILE_NAMES_BYTES_MAX = 1 << 24,
    SOME_VALUES = 10,
};

/* Stalls of networks and disks cause takeovers of their own, after which a scenario does not know who may lead. */
static void end_stalls(struct scenario_run *run)
{
    struct sim_profile p = *sim_profile_of(run->sim);

    p.tail_ppm = p.slow_ppm = 0;
    sim_profile_set(run->sim, &p);
}

static struct cluster_stage pair_stage(struct scenario_run *run, int brokers)
{
    return (struct cluster_stage){
        .run = run, .count = brokers, .replicas = 2, .pause_us_max = PAUSE_US_MAX};
}

/* ---- one fault at a time ---- */

enum absence {
    KILLED,
    POWERED_OFF,
    WIPED,
    PAUSED,
    ISOLATED,
    LINK_CUT,
    DISK_FAILS,
    DISK_HANGS,
    ABSENCES
};

static bool has_single_voter(const struct raft_group *g)
{
    struct raft_configuration c;
    bool settled = false;
    int voters = 0;

    raft_group_members(g, &c, &settled);
    for (uint32_t i = 0; i < c.count; i++) {
        voters += (c.members[i].roles & RAFT_LEARNER) == 0;
    }
    return voters == 1;
}

static bool one_leads_alone(void *stage)
{
    int leader = takeover_leader(stage, 0);

    return leader >= 0 && has_single_voter(takeover_group(stage, leader, 0));
}

static void make_absent(struct cluster_stage *s, enum absence how, int victim, int other)
{
    struct sim_node *machine = s->brokers[victim].machine;

    sim_note(s->run->sim, "broker %d becomes absent in way %d", victim, how);
    if (how == KILLED) {
        sim_node_kill(machine);
        cluster_stage_down(s, victim);
    } else if (how == POWERED_OFF) {
        takeover_power_off(s, victim);
    } else if (how == WIPED) {
        cluster_stage_empty(s, victim);
    } else if (how == PAUSED) {
        sim_node_pause(machine, FAILOVER_US);
    } else if (how == ISOLATED) {
        takeover_isolate(s, victim);
    } else if (how == LINK_CUT) {
        sim_net_cut_both(machine, s->brokers[other].machine);
    } else if (how == DISK_HANGS) {
        sim_disk_fault_add(sim_node_disk(machine), &(struct sim_disk_fault){.op = SIM_DISK_WRITE,
                                                                            .nth = 1,
                                                                            .for_ever = true,
                                                                            .slow_us = HANG_US});
    } else {
        sim_disk_fault_add(sim_node_disk(machine),
                           &(struct sim_disk_fault){
                               .op = SIM_DISK_WRITE, .nth = 1, .for_ever = true, .err = ERR_IO});
    }
}

static void lose_one(struct cluster_stage *s)
{
    int followers[CLUSTER_BROKERS_MAX], leader = takeover_wait_whole(s, followers);
    bool loses_leader = sim_random_below(s->random, 2) == 0;
    int victim = loses_leader ? leader : followers[0];
    /* Only a write shows that a disk has failed or hangs, and the writers may be nearly done. */
    bool is_idle = node_writer_acked(s->writers[0]) > CLUSTER_VALUES_EACH / 2;
    enum absence how = (enum absence)sim_random_below(s->random, is_idle ? DISK_FAILS : ABSENCES);

    make_absent(s, how, victim, loses_leader ? followers[0] : leader);
    SCENARIO_CHECK(sim_run_until(s->run->sim, one_leads_alone, s,
                                 how >= DISK_FAILS ? 2 * FAILOVER_US : FAILOVER_US),
                   "no replica continues alone: absence %d of broker %d, leader was %d", how,
                   victim, leader);
    SCENARIO_CHECK(takeover_leader(s, 0) != victim || how == LINK_CUT, "the absent replica leads");
    takeover_wait_written(s, 1);
    sim_net_heal_all(s->run->sim);
    sim_disk_faults_clear(sim_node_disk(s->brokers[victim].machine));
    if (s->brokers[victim].node == NULL) {
        takeover_power_on(s, victim);
    } else if (how == DISK_FAILS) { /* a failed write is not retried before a restart */
        cluster_stage_power_cut(s, victim);
    } else if (how == DISK_HANGS) { /* a write of metadata may hang longer than the partition's */
        sim_run_for(s->run->sim, HANG_US);
    }
}

SCENARIO(one_of_two_replicas_continues_alone, SIM_FEW_SEEDS)
{
    struct cluster_stage s = pair_stage(run, 3);
    int followers[CLUSTER_BROKERS_MAX];

    end_stalls(run);
    cluster_stage_set(&s);
    for (int i = 0; i < ROUNDS; i++) {
        lose_one(&s);
    }
    cluster_stage_check(&s);
    sim_run_for(run->sim, QUIESCED_US);
    lose_one(&s);
    (void)takeover_wait_whole(&s, followers);
    cluster_stage_read_again(&s);
    cluster_stage_check(&s);
    cluster_stage_teardown(&s);
}

/* ---- replicas that must not lead ---- */

static void remove_partition_files(struct cluster_stage *s, int broker, const char *suffix)
{
    struct sim_node *machine = s->brokers[broker].machine;
    struct env *env = sim_node_restart(machine);
    struct buf files;

    buf_init(&files, FILE_NAMES_BYTES_MAX);
    SCENARIO_CHECK(sim_disk_files(sim_node_disk(machine), &files) == OK, "files");
    for (const char *at = (const char *)files.at; at < (const char *)files.at + files.len;
         at += strlen(at) + 1) {
        char dir[ENV_PATH_BYTES];

        if (strstr(at, "/" NODE_TOPIC "/") != NULL && strstr(at, "-0/") != NULL &&
            strstr(at, suffix) != NULL) {
            (void)snprintf(dir, sizeof(dir), "%.*s", (int)(strrchr(at, '/') - at), at);
            SCENARIO_CHECK(env_unlink(env, at) == OK && env_sync_dir(env, dir) == OK, "%s", at);
        }
    }
    buf_deinit(&files);
}

SCENARIO(a_replica_that_was_left_out_never_leads, SIM_FEW_SEEDS)
{
    static const char *const snapshots[] = {"metadata.log.max.record.bytes.between.snapshots", "1",
                                            NULL};
    struct cluster_stage s = pair_stage(run, 3);
    int followers[CLUSTER_BROKERS_MAX];

    s.settings = run->seed % 9 == 0 ? NULL : snapshots;
    end_stalls(run);
    cluster_stage_set(&s);
    int leader = takeover_wait_whole(&s, followers);
    int stale = run->seed % 2 == 0 ? leader : followers[0];
    int holder = run->seed % 2 == 0 ? followers[0] : leader;

    takeover_power_off(&s, stale);
    SCENARIO_CHECK(cluster_stage_wait(&s, one_leads_alone, FAILOVER_US), "no takeover");
    takeover_wait_written(&s, SOME_VALUES);
    if (run->seed % 3 == 0) { /* the grant must survive in the metadata on disk */
        cluster_stage_power_cut(&s, 3 - stale - holder);
    }
    takeover_power_off(&s, holder);
    takeover_power_on(&s, stale);
    takeover_check_leaderless(&s);
    takeover_power_on(&s, holder);
    (void)takeover_wait_whole(&s, followers);
    takeover_power_off(&s, holder); /* now the other replica has everything */
    takeover_wait_leader(&s, stale);
    takeover_power_on(&s, holder);
    cluster_stage_read_again(&s);
    cluster_stage_check(&s);
    cluster_stage_teardown(&s);
}

static bool logs_end_in_one_term(void *groups)
{
    const struct raft_group *const *g = groups;

    return plog_bound_last(g[0]->log).term == plog_bound_last(g[1]->log).term;
}

/* The lagging replica has an entry of the takeover's term, so the controller would grant its
 * request. */
SCENARIO(a_replica_that_is_catching_up_never_takes_over, SIM_FEW_SEEDS)
{
    struct cluster_stage s = pair_stage(run, 3);
    int followers[CLUSTER_BROKERS_MAX];

    end_stalls(run);
    cluster_stage_set(&s);
    int holder = takeover_wait_whole(&s, followers), learner = followers[0];
    const struct raft_group *groups[] = {takeover_group(&s, holder, 0),
                                         takeover_group(&s, learner, 0)};

    takeover_isolate(&s, learner);
    SCENARIO_CHECK(cluster_stage_wait(&s, one_leads_alone, FAILOVER_US), "no takeover");
    sim_net_heal_all(run->sim);
    SCENARIO_CHECK(sim_run_until(run->sim, logs_end_in_one_term, groups, TAKEOVER_PATIENCE_US),
                   "it gets no entries");
    takeover_isolate(&s, learner);
    takeover_wait_written(&s, SOME_VALUES);
    takeover_power_off(&s, holder);
    sim_net_reset(s.brokers[holder].machine, s.brokers[learner].machine);
    sim_net_heal_all(run->sim);
    takeover_check_leaderless(&s);
    takeover_power_on(&s, holder);
    cluster_stage_check(&s);
    cluster_stage_teardown(&s);
}

SCENARIO(a_replica_that_has_lost_its_files_never_takes_over, SIM_FEW_SEEDS)
{
    struct cluster_stage s = pair_stage(run, 3);
    int followers[CLUSTER_BROKERS_MAX];

    s.pause_us_max = PAUSE_US_MAX / SOME_VALUES;
    end_stalls(run);
    cluster_stage_set(&s);
    cluster_stage_check(&s);
    int intact = takeover_wait_whole(&s, followers), damaged = followers[0];

    takeover_power_off(&s, intact); /* without this node, no majority can grant a takeover */
    node_stop_begin(s.brokers[damaged].node);
    takeover_power_off(&s, 3 - intact - damaged);
    cluster_stage_stop_end(&s, damaged);
    remove_partition_files(&s, damaged, run->seed % 2 == 0 ? "/" : ".log");
    (void)cluster_stage_up(&s, damaged);
    takeover_power_on(&s, 3 - intact - damaged);
    takeover_check_leaderless(&s);
    takeover_power_on(&s, intact);
    takeover_wait_leader(&s, intact);
    (void)takeover_wait_whole(&s, followers);
    takeover_power_off(&s, intact);
    takeover_wait_leader(&s, damaged);
    takeover_power_on(&s, intact);
    cluster_stage_read_again(&s);
    cluster_stage_check(&s);
    cluster_stage_teardown(&s);
}

SCENARIO(takeovers_wait_for_the_feature_level, SIM_FEW_SEEDS)
{
    static const char *const settings[] = {"weir.feature.level.max", "0", NULL};
    struct cluster_stage s = pair_stage(run, 3);
    int followers[CLUSTER_BROKERS_MAX];

    s.settings = settings;
    s.pause_us_max = PAUSE_US_MAX / SOME_VALUES;
    cluster_stage_set(&s);
    (void)takeover_wait_whole(&s, followers);
    takeover_power_off(&s, followers[0]);
    takeover_check_leaderless(&s);
    takeover_power_on(&s, followers[0]);
    cluster_stage_check(&s);
    cluster_stage_teardown(&s);
}

/* ---- many faults at once ---- */

/* Both replicas ask for a takeover, and whatever follows is interrupted: the request, the grant, its use or the rejoin. */
static void race(struct cluster_stage *s, const int pair[2])
{
    struct sim_node *a = s->brokers[pair[0]].machine, *b = s->brokers[pair[1]].machine;
    int victim = (int)sim_random_below(s->random, (uint64_t)s->count);
    uint64_t what = sim_random_below(s->random, 4);

    sim_net_cut_both(a, b);
    for (int i = 0; what == 0 && i < s->count; i++) { /* its request arrives late */
        uint64_t delay_us = sim_random_below(s->random, 2 * RACE_US_MAX);

        sim_net_clog(sim_random_below(s->random, 2) == 0 ? a : b, s->brokers[i].machine, delay_us);
    }
    sim_run_for(s->run->sim, sim_random_below(s->random, RACE_US_MAX));
    if (what == 1) {
        sim_node_pause(s->brokers[victim].machine, sim_random_below(s->random, RACE_US_MAX));
    } else if (what == 2) {
        cluster_stage_power_cut(s, victim);
    }
    sim_run_for(s->run->sim, sim_random_below(s->random, RACE_US_MAX));
    sim_net_heal_all(s->run->sim);
    sim_net_reset(a, b);
    sim_run_for(s->run->sim, sim_random_below(s->random, 2) == 0
                                 ? sim_random_below(s->random, REJOIN_US_MAX)
                                 : sim_random_below(s->random, RACE_US_MAX));
    if (sim_random_below(s->random, 3) == 0) {
        cluster_stage_power_cut(s, pair[sim_random_below(s->random, 2)]);
    }
}

SCENARIO(two_replicas_race_for_a_takeover, SIM_FEW_SEEDS)
{
    struct cluster_stage s = pair_stage(run, run->seed % 4 == 0 ? 5 : 3);
    int followers[CLUSTER_BROKERS_MAX], pair[2];

    cluster_stage_set(&s);
    pair[0] = takeover_wait_whole(&s, followers);
    pair[1] = followers[0];
    for (int i = 0; i < RACES; i++) {
        race(&s, pair);
    }
    (void)takeover_wait_whole(&s, followers);
    cluster_stage_read_again(&s);
    cluster_stage_check(&s);
    cluster_stage_teardown(&s);
}

/* Partition 0 gets one, two or three replicas. */
static void reassign_again(void *context)
{
    struct cluster_stage *s = context;
    int32_t first = (int32_t)sim_random_below(s->random, (uint64_t)s->count);
    const int32_t brokers[] = {first, (first + 1) % s->count, (first + 2) % s->count};
    static const int32_t counts[] = {1, 2, 2, 2, 3};

    if (!s->at_rest) {
        (void)cluster_stage_try_move_first(s, brokers,
                                           counts[sim_random_below(s->random, COUNT_OF(counts))]);
        (void)sim_after(s->run->sim, 1 + sim_random_below(s->random, LAST_US_MAX), reassign_again,
                        s);
    }
}

SCENARIO(two_replicas_lose_nothing_in_trouble, SIM_WITH_NET_ERRORS | SIM_FEW_SEEDS)
{
    struct cluster_stage s = pair_stage(run, run->seed % 4 == 0 ? 5 : 3);
    int followers[CLUSTER_BROKERS_MAX];
    bool reassigns = run->seed % 3 == 0;

    cluster_stage_set(&s);
    (void)takeover_wait_whole(&s, followers);
    struct nemesis *m = cluster_stage_nemesis(&s, GAP_US_MAX, LAST_US_MAX);
    if (reassigns) {
        reassign_again(&s);
    }
    sim_run_for(run->sim, TROUBLE_US);
    nemesis_calm(m);
    s.at_rest = true;
    cluster_stage_blackout(&s);
    if (reassigns) {
        SCENARIO_CHECK(cluster_stage_wait(&s, cluster_stage_is_settled, TAKEOVER_PATIENCE_US),
                       "a reassignment does not finish");
    } else {
        (void)takeover_wait_whole(&s, followers);
    }
    cluster_stage_read_again(&s);
    cluster_stage_check(&s);
    nemesis_free(m);
    cluster_stage_teardown(&s);
}
