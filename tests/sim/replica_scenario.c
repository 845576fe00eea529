/* tests/sim/replica_scenario.c: replication of one partition under faults.
 *
 * PROMISE  Committed records stay at their offsets on every replica, whichever minority is down, partitioned or without
 *          power, and also when all lose power at once. After the faults end, the replicas recover by themselves.
 */
#include "broker/replica/raft_group_internal.h"
#include "tests/sim/nemesis.h"
#include "tests/sim/replica_changes.h"

enum {
    TROUBLE_US = 12 * 1000 * 1000,
    GAP_US_MAX = 2 * 1000 * 1000,
    LAST_US_MAX = 3 * 1000 * 1000,
    HEAVY_BYTES = 24 << 10,
    BLACKOUTS = 4,
    /* the longest time between two power failures; may be too short for an election */
    LIGHT_US_MAX = 2500 * 1000,
    DEPOSED = 6,
    ELECTED_US = 1500 * 1000,
    SYNC_US_MAX = 500 * 1000,
    WRITES_MAX = 4,
    FAR_US_MAX = 150 * 1000, /* the longest one-way network delay */
    RESTING_US = 20 * 1000 * 1000,
    APART_US_MAX = 50 * 1000,
    AT_ONCE_US = 150 * 1000,  /* shorter than an election timeout */
    TAKEOVER_US = 950 * 1000, /* leaves the client some margin within one second */
    BEFORE_TROUBLE_US_MAX = 500 * 1000,
    CROWD = 10000,
    CROWDED_BEATS_MAX = 6, /* an idle core sends 20 before it quiesces */
    LOOK_US = 20 * 1000,
    QUEUED_US = 500 * 1000, /* one way, so a round trip takes more than two election timeouts */
    QUEUE_STEPS = 5,
};

static int number_of(const struct replica_world *w, const struct sim_node *machine)
{
    int i = 0;

    while (w->nodes[i].machine != machine) {
        i++;
        ASSERT(i < w->count);
    }
    return i;
}

static void down(void *context, struct sim_node *machine)
{
    struct replica_world *w = context;

    replica_world_down(w, number_of(w, machine));
}

static void up(void *context, struct sim_node *machine)
{
    struct replica_world *w = context;

    if (!replica_world_up(w, number_of(w, machine))) {
        sim_node_fall(machine);
    }
}

static bool many_are_committed(void *context)
{
    const struct replica_world *w = context;

    return w->end > 100;
}

SCENARIO(replicas_agree_when_all_is_well, SIM_FEW_SEEDS)
{
    struct replica_world w = {.run = run, .count = (int)(run->seed % 3) * 2 + 1};

    w.count = MAX(w.count, 2);
    replica_world_set(&w);
    SCENARIO_CHECK(sim_run_until(run->sim, many_are_committed, &w, 2 * TROUBLE_US),
                   "only %lld values", (long long)w.end); /* a sync may take seconds */
    replica_world_check(&w);
    replica_world_teardown(&w);
}

static bool one_serves(void *context)
{
    const struct replica_world *w = context;

    for (int i = 0; i < w->count; i++) {
        if (w->nodes[i].open && w->nodes[i].replica.role.serving) {
            return true;
        }
    }
    return false;
}

/* Nodes learn of a new partition at different times, and the preferred leader may be the first. */
SCENARIO(new_replicas_have_a_leader_at_once, SIM_FEW_SEEDS)
{
    struct replica_world w = {.run = run, .count = 3, .bare = true};
    const struct sim_profile calm = sim_profile_calm();

    sim_profile_set(run->sim, &calm);
    replica_world_set(&w);
    sim_run_for(run->sim, ELECTED_US); /* lets the nodes connect */
    for (int i = 0; i < w.count; i++) {
        struct core *c = replica_world_enter(&w.nodes[i]);

        w.nodes[i].id = replica_id_make(i, 0);
        SCENARIO_CHECK(replica_world_open(&w.nodes[i], true) == OK, "it does not open");
        replica_world_leave(c);
        sim_run_for(run->sim, sim_random_below(w.random, APART_US_MAX));
    }
    SCENARIO_CHECK(sim_run_until(run->sim, one_serves, &w, AT_ONCE_US), "there is no leader");
    replica_world_check(&w);
    replica_world_teardown(&w);
}

/* Without its first entry a log does not know its members, and no other replica can tell it. */
SCENARIO(new_replicas_begin_when_their_first_write_has_failed, SIM_FEW_SEEDS)
{
    struct replica_world w = {.run = run, .count = 3, .bare = true};
    const struct sim_profile calm = sim_profile_calm();
    const struct sim_disk_fault full = {
        .op = SIM_DISK_WRITE, .path_part = "/journal/", .nth = 1, .err = ERR_NOSPACE};

    sim_profile_set(run->sim, &calm);
    replica_world_set(&w);
    for (int i = 0; i < w.count; i++) {
        struct core *c = replica_world_enter(&w.nodes[i]);

        sim_disk_fault_add(sim_node_disk(w.nodes[i].machine), &full);
        w.nodes[i].id = replica_id_make(i, 0);
        SCENARIO_CHECK(replica_world_open(&w.nodes[i], true) == OK, "it does not open");
        replica_world_leave(c);
    }
    SCENARIO_CHECK(sim_run_until(run->sim, one_serves, &w, TROUBLE_US), "there is no leader");
    replica_world_check(&w);
    replica_world_teardown(&w);
}

static bool all_rest(void *context)
{
    const struct replica_world *w = context;

    for (int i = 0; i < w->count; i++) {
        if (!w->nodes[i].replica.group->is_quiesced) {
            return false;
        }
    }
    return true;
}

SCENARIO(replicas_come_to_rest_however_far_apart_they_are, SIM_FEW_SEEDS)
{
    struct replica_world w = {.run = run, .count = 3};

    replica_world_set(&w);
    for (int i = 0; i < w.count; i++) {
        for (int j = 0; j < w.count; j++) {
            if (i != j) {
                uint32_t us = (uint32_t)sim_random_range(w.random, 1, FAR_US_MAX);
                sim_net_latency_set(w.nodes[i].machine, w.nodes[j].machine, us, us + us / 4);
            }
        }
    }
    replica_world_check(&w);
    SCENARIO_CHECK(sim_run_until(run->sim, all_rest, &w, RESTING_US), "a replica does not rest");
    sim_run_for(run->sim, RESTING_US / 2);
    SCENARIO_CHECK(all_rest(&w), "a replica rests no more, and nothing has happened");
    replica_world_teardown(&w);
}

/* The node whose replica serves in the newest term. */
static struct replica_node_of *newest_leader(struct replica_world *w)
{
    int best = 0;

    for (int i = 1; i < w->count; i++) {
        best = w->served[i] > w->served[best] ? i : best;
    }
    return &w->nodes[best];
}

enum silence { PAUSED, CUT_OFF, DEAF, SILENCES };

static void silence(struct replica_world *w, struct replica_node_of *leader, enum silence how)
{
    if (how == PAUSED) {
        sim_node_pause(leader->machine, 2 * TAKEOVER_US);
        return;
    }
    for (int i = 0; i < w->count; i++) {
        if (&w->nodes[i] != leader) {
            sim_net_cut(w->nodes[i].machine, leader->machine);
        }
        if (&w->nodes[i] != leader && how == CUT_OFF) {
            sim_net_cut(leader->machine, w->nodes[i].machine);
        }
    }
}

/* No connection closes, so only timeouts detect the failure. A running leader must step down, as its clients wait until then. */
SCENARIO(a_silent_leader_is_replaced_within_a_second, SIM_FEW_SEEDS)
{
    struct replica_world w = {.run = run, .count = 3};
    const struct sim_profile calm = sim_profile_calm();
    enum silence how = run->seed % SILENCES;
    bool rests = run->seed % 2 == 0;

    sim_profile_set(run->sim, &calm);
    replica_world_set(&w);
    SCENARIO_CHECK(sim_run_until(run->sim, many_are_committed, &w, TROUBLE_US), "too few values");
    if (rests) {
        replica_world_check(&w);
        SCENARIO_CHECK(sim_run_until(run->sim, all_rest, &w, RESTING_US), "they do not rest");
    }
    sim_run_for(run->sim, sim_random_below(w.random, BEFORE_TROUBLE_US_MAX));
    struct replica_node_of *old = newest_leader(&w);
    silence(&w, old, how);
    sim_run_for(run->sim, TAKEOVER_US);
    SCENARIO_CHECK(newest_leader(&w) != old, "no other replica leads");
    SCENARIO_CHECK(how == PAUSED || rests || !old->replica.role.serving, "the old one still leads");
    if (!rests) { /* otherwise the writers have finished */
        sim_net_heal_all(run->sim);
        replica_world_check(&w);
    }
    replica_world_teardown(&w);
}

static struct replica_node_of *begin_calmly(struct replica_world *w)
{
    const struct sim_profile calm = sim_profile_calm();

    sim_profile_set(w->run->sim, &calm);
    replica_world_set(w);
    SCENARIO_CHECK(sim_run_until(w->run->sim, many_are_committed, w, TROUBLE_US), "too few values");
    return newest_leader(w);
}

/* The start stays moved on the old leader although its entry is truncated. */
SCENARIO(a_log_start_whose_entry_was_truncated_is_replicated_again, SIM_FEW_SEEDS)
{
    struct replica_world w = {.run = run, .count = 3};
    struct replica_node_of *old = begin_calmly(&w);
    uint64_t mark;

    silence(&w, old, CUT_OFF);
    struct core *c = replica_world_enter(old);
    ASSERT(replica_start_set(&old->replica, 1, &mark) == OK);
    replica_world_leave(c);
    sim_run_for(run->sim, ELECTED_US);
    sim_net_heal_all(run->sim);
    sim_run_for(run->sim, ELECTED_US);
    SCENARIO_CHECK(newest_leader(&w) != old && plog_start(old->replica.log) == 1,
                   "the old leader has not been deposed with its new start");
    c = replica_world_enter(newest_leader(&w));
    replica_transfer_leadership(&newest_leader(&w)->replica, old->id);
    replica_world_leave(c);
    sim_run_for(run->sim, ELECTED_US);
    SCENARIO_CHECK(newest_leader(&w) == old, "the old leader does not get the leadership back");
    w.start = 1;
    replica_world_check(&w);
    replica_world_teardown(&w);
}

/* A snapshot or retention gives a follower such a start. */
SCENARIO(a_log_start_without_an_entry_is_replicated_by_a_new_leader, SIM_FEW_SEEDS)
{
    struct replica_world w = {.run = run, .count = 3};
    struct replica_node_of *old = begin_calmly(&w);
    struct replica_node_of *next = &w.nodes[(old->number + 1) % w.count];
    struct core *c = replica_world_enter(next);
    uint64_t ticket;

    ASSERT(plog_start_set(next->replica.log, 1, &ticket) == OK);
    replica_world_leave(c);
    c = replica_world_enter(old);
    replica_transfer_leadership(&old->replica, next->id);
    replica_world_leave(c);
    sim_run_for(run->sim, ELECTED_US);
    for (int i = 0; i < w.count; i++) {
        SCENARIO_CHECK(plog_start(w.nodes[i].replica.log) == 1, "node %d keeps the record", i);
    }
    replica_world_teardown(&w);
}

SCENARIO(a_log_start_is_not_confirmed_without_a_majority, SIM_FEW_SEEDS)
{
    struct replica_world w = {.run = run, .count = 3};
    struct replica_node_of *leader = begin_calmly(&w);
    struct replica *r = &leader->replica;
    uint64_t mark;

    silence(&w, leader, CUT_OFF);
    struct core *c = replica_world_enter(leader);
    ASSERT(replica_start_set(r, 1, &mark) == OK);
    replica_world_leave(c);
    sim_run_for(run->sim, AT_ONCE_US);
    c = replica_world_enter(leader);
    SCENARIO_CHECK(plog_start(r->log) == 1 && replica_start_confirm(r, 1, &mark) == OK &&
                       !replica_start_holds(r, 1, mark),
                   "a repeated trim does not wait");
    const int64_t uncommitted = plog_written_end(r->log);

    ASSERT(uncommitted > raft_group_committed(r->group) &&
           plog_start_set(r->log, uncommitted, &mark) == OK);
    SCENARIO_CHECK(replica_start_confirm(r, uncommitted, &mark) == ERR_NOT_LEADER,
                   "an uncommitted start is replicated");
    replica_world_leave(c);
    replica_world_teardown(&w);
}

/* Each replica hands leadership over at most once, even if it comes back before the next call. */
SCENARIO(replicas_that_retire_together_stop_passing_leadership_on, SIM_FEW_SEEDS)
{
    struct replica_world w = {.run = run, .count = 2 + (int)(run->seed % 2)};
    const int32_t term = begin_calmly(&w)->replica.role.epoch;
    int retired = 0;

    for (uint64_t us = 0; us < ELECTED_US && retired < w.count; us += US_PER_MS) {
        retired = 0;
        for (int i = 0; i < w.count; i++) {
            struct core *c = replica_world_enter(&w.nodes[i]);

            retired += replica_retire(&w.nodes[i].replica);
            replica_world_leave(c);
        }
        sim_run_for(run->sim, US_PER_MS);
    }
    const int32_t handovers = newest_leader(&w)->replica.role.epoch - term;

    SCENARIO_CHECK(retired == w.count && handovers <= w.count, "%d have retired after %d handovers",
                   retired, handovers);
    replica_world_teardown(&w);
}

/* Simulates `others` more active replicas on the node's core, until the node restarts. */
static void crowd(struct replica_node_of *n, uint32_t others)
{
    n->core->raft.awake_count += others;
    n->core->feature_level = FEATURE_LEVEL_LATEST;
}

static uint64_t newest_term(const struct replica_world *w)
{
    uint64_t term = 0;

    for (int i = 0; i < w->count; i++) {
        term = MAX(term, w->nodes[i].replica.group->term);
    }
    return term;
}

/* The followers are on idle cores, and only the leader can tell them that its heartbeats have become rare. */
SCENARIO(a_crowded_leader_sends_few_heartbeats_and_keeps_its_followers, SIM_FEW_SEEDS)
{
    struct replica_world w = {.run = run, .count = 3};
    const struct sim_profile calm = sim_profile_calm();
    struct raft_peer_view follower;
    uint64_t heard_ms = 0;
    int replies = 0;

    sim_profile_set(run->sim, &calm);
    replica_world_set(&w);
    replica_world_check(&w);
    struct replica_node_of *leader = newest_leader(&w);
    uint64_t term = newest_term(&w);

    crowd(leader, CROWD);
    for (uint64_t us = 0; us < 2 * ELECTED_US; us += LOOK_US) {
        sim_run_for(run->sim, LOOK_US);
        SCENARIO_CHECK(raft_peer_get(leader->replica.group->raft, 0, &follower), "no follower");
        replies += follower.heard_at_ms != heard_ms;
        heard_ms = follower.heard_at_ms;
    }
    SCENARIO_CHECK(replies <= CROWDED_BEATS_MAX, "%d heartbeats", replies);
    SCENARIO_CHECK(sim_run_until(run->sim, all_rest, &w, 2 * ELECTED_US), "they do not quiesce");
    SCENARIO_CHECK(newest_term(&w) == term, "there was an election");
    replica_world_teardown(&w);
}

/* The delay models the queues of saturated cores. It grows slowly, so that no node considers another dead. */
SCENARIO(crowded_replicas_hold_no_election_because_of_delays, SIM_FEW_SEEDS)
{
    struct replica_world w = {.run = run, .count = 3};
    const struct sim_profile calm = sim_profile_calm();

    sim_profile_set(run->sim, &calm);
    replica_world_set(&w);
    SCENARIO_CHECK(sim_run_until(run->sim, many_are_committed, &w, TROUBLE_US), "too few values");
    uint64_t term = newest_term(&w);

    for (int i = 0; i < w.count; i++) {
        crowd(&w.nodes[i], CROWD);
    }
    for (uint32_t us = 0; us <= QUEUED_US; us += QUEUED_US / QUEUE_STEPS) {
        for (int i = 0; i < w.count * w.count; i++) {
            sim_net_latency_set(w.nodes[i / w.count].machine, w.nodes[i % w.count].machine, us + 1,
                                us + 1);
        }
        sim_run_for(run->sim, QUEUED_US);
    }
    SCENARIO_CHECK(newest_term(&w) == term, "there was an election");

    struct replica_node_of *old = newest_leader(&w);
    silence(&w, old, CUT_OFF);
    sim_run_for(run->sim, TROUBLE_US);
    SCENARIO_CHECK(newest_leader(&w) != old, "no other replica leads");
    replica_world_teardown(&w);
}

SCENARIO(a_quiesced_leader_wakes_only_when_it_loses_its_majority, SIM_FEW_SEEDS)
{
    struct replica_world w = {.run = run, .count = 3};
    const struct sim_profile calm = sim_profile_calm();

    sim_profile_set(run->sim, &calm);
    replica_world_set(&w);
    replica_world_check(&w);
    SCENARIO_CHECK(sim_run_until(run->sim, all_rest, &w, RESTING_US), "they do not quiesce");
    struct replica_node_of *leader = newest_leader(&w);
    uint64_t quiesced_ms = raft_group_now_ms(leader->replica.group);

    for (int lost = 1; lost < w.count; lost++) {
        sim_net_cut_both(leader->machine, w.nodes[(leader->number + lost) % w.count].machine);
        if (lost == 1) { /* else its pre-votes would wake the other follower */
            sim_node_pause(w.nodes[(leader->number + 1) % w.count].machine, TROUBLE_US);
        }
        sim_run_for(run->sim, 2 * ELECTED_US);
        SCENARIO_CHECK(lost == 1 ? raft_group_now_ms(leader->replica.group) == quiesced_ms
                                 : !leader->replica.role.serving,
                       "the leader is in the wrong state without %d followers", lost);
    }
    replica_world_teardown(&w);
}

static struct nemesis *make_trouble(struct replica_world *w)
{
    for (int i = 0; i < w->count; i++) {
        w->machines[i] = w->nodes[i].machine;
    }
    return nemesis_new(w->run->sim, &(struct nemesis_config){.kinds = NEMESIS_ALL,
                                                             .gap_us_max = GAP_US_MAX,
                                                             .last_us_max = LAST_US_MAX,
                                                             .victims = w->machines,
                                                             .victim_count = (uint32_t)w->count,
                                                             .down_max = (uint32_t)w->count,
                                                             .down = down,
                                                             .up = up,
                                                             .context = w});
}

SCENARIO(replicas_lose_nothing_in_trouble, SIM_WITH_NET_ERRORS | SIM_FEW_SEEDS)
{
    struct replica_world w = {.run = run,
                              .count = run->seed % 4 == 0 ? 5 : 3,
                              .value_bytes_max = run->seed % 5 == 0 ? HEAVY_BYTES : 0,
                              .trims = run->seed % 2 == 0,
                              .compacts = run->seed % 3 == 0};

    replica_world_set(&w);
    for (int i = 0; run->seed % 7 == 0 && i < w.count; i++) {
        crowd(&w.nodes[i], (uint32_t)sim_random_below(w.random, CROWD));
    }
    struct nemesis *m = make_trouble(&w);
    sim_run_for(run->sim, TROUBLE_US);
    nemesis_calm(m);
    for (int i = 0; i < BLACKOUTS; i++) {
        sim_run_for(run->sim, sim_random_below(w.random, LIGHT_US_MAX));
        replica_world_blackout(&w);
    }
    replica_world_check(&w);
    nemesis_free(m);
    replica_world_teardown(&w);
}

SCENARIO(members_change_when_all_is_well, SIM_FEW_SEEDS)
{
    struct replica_world w = {.run = run,
                              .count = REPLICA_NODES_MAX,
                              .first_count = 1 + (int)(run->seed % 3),
                              .value_bytes_max = HEAVY_BYTES,
                              .trims = run->seed % 2 == 0};

    replica_world_set(&w);
    replica_changes_start(&w);
    sim_run_for(run->sim, TROUBLE_US);
    SCENARIO_CHECK(replica_changes_end(&w), "the members are never as wished");
    SCENARIO_CHECK(replica_changes_completed(&w) >= 2, "only %d changes of members",
                   replica_changes_completed(&w));
    replica_world_check(&w);
    replica_world_teardown(&w);
}

SCENARIO(members_change_in_trouble, SIM_WITH_NET_ERRORS | SIM_FEW_SEEDS)
{
    struct replica_world w = {.run = run,
                              .count = REPLICA_NODES_MAX,
                              .first_count = 1 + (int)(run->seed % 3),
                              .value_bytes_max = run->seed % 4 < 2 ? HEAVY_BYTES : 0,
                              .trims = run->seed % 4 == 1};

    replica_world_set(&w);
    replica_changes_start(&w);
    struct nemesis *m = make_trouble(&w);
    sim_run_for(run->sim, TROUBLE_US);
    nemesis_calm(m);
    replica_world_blackout(&w);
    SCENARIO_CHECK(replica_changes_end(&w), "the members are never as wished");
    replica_world_check(&w);
    nemesis_free(m);
    replica_world_teardown(&w);
}

static int serving_in(const struct replica_world *w)
{
    int leader = 0;

    for (int i = 0; i < w->count; i++) {
        leader = w->nodes[i].replica.role.serving ? i : leader;
    }
    return leader;
}

/* Makes the journal slow, or fails one of its next writes for lack of space. */
static void hinder(struct replica_world *w, struct sim_disk *d)
{
    struct sim_disk_fault f = {.path_part = "/journal/"};

    if (sim_random_below(w->random, 2) == 0) {
        f.op = SIM_DISK_SYNC;
        f.nth = 1;
        f.for_ever = true;
        f.slow_us = sim_random_below(w->random, SYNC_US_MAX);
    } else {
        f.op = SIM_DISK_WRITE;
        f.nth = sim_random_range(w->random, 1, WRITES_MAX);
        f.err = ERR_NOSPACE;
    }
    sim_disk_fault_add(d, &f);
}

/* A leader with unreplicated entries restarts, learns of the new leader while its disk is failing, and then loses
 * power. */
static void depose(struct replica_world *w, int leader)
{
    struct replica_node_of *n = &w->nodes[leader];
    struct sim_disk *d = sim_node_disk(n->machine);

    for (int i = 0; i < w->count; i++) {
        if (i != leader) {
            sim_net_cut_both(n->machine, w->nodes[i].machine);
        }
    }
    sim_run_for(w->run->sim, ELECTED_US);
    replica_world_power_cut(w, leader);
    hinder(w, d);
    sim_net_heal_all(w->run->sim);
    sim_run_for(w->run->sim, sim_random_below(w->random, 2 * ELECTED_US));
    sim_disk_faults_clear(d);
    replica_world_power_cut(w, leader);
}

SCENARIO(replicas_keep_their_word_when_deposed, SIM_FEW_SEEDS)
{
    struct replica_world w = {.run = run, .count = 3};

    replica_world_set(&w);
    for (int i = 0; i < DEPOSED; i++) {
        sim_run_for(run->sim, ELECTED_US);
        depose(&w, serving_in(&w));
    }
    replica_world_check(&w);
    replica_world_teardown(&w);
}

static bool is_following(void *context)
{
    const struct replica_node_of *n = context;

    return n->replica.group->leader != 0 &&
           plog_durable_end(n->replica.group->log) >= n->world->end;
}

/* The write that fails has the new term. Power fails before a checkpoint can save that term instead. */
SCENARIO(a_replica_saves_its_term_again_after_a_failed_write, SIM_FEW_SEEDS)
{
    struct replica_world w = {.run = run, .count = 3};
    const struct sim_profile calm = sim_profile_calm();

    sim_profile_set(run->sim, &calm);
    replica_world_set(&w);
    SCENARIO_CHECK(sim_run_until(run->sim, many_are_committed, &w, TROUBLE_US), "too few values");
    struct replica_node_of *old = newest_leader(&w);
    struct sim_disk *d = sim_node_disk(old->machine);

    silence(&w, old, CUT_OFF);
    sim_run_for(run->sim, ELECTED_US);
    sim_disk_fault_add(d,
                       &(struct sim_disk_fault){.op = SIM_DISK_WRITE,
                                                .path_part = "/journal/",
                                                .nth = 1,
                                                .err = run->seed % 2 == 0 ? ERR_IO : ERR_NOSPACE});
    sim_disk_fault_add(d, &(struct sim_disk_fault){.op = SIM_DISK_WRITE,
                                                   .path_part = "/checkpoint",
                                                   .nth = 1,
                                                   .for_ever = true,
                                                   .slow_us = ELECTED_US});
    sim_net_heal_all(run->sim);
    SCENARIO_CHECK(sim_run_until(run->sim, is_following, old, TROUBLE_US), "it does not catch up");
    sim_disk_faults_clear(d);
    replica_world_power_cut(&w, old->number);
    replica_world_check(&w);
    replica_world_teardown(&w);
}
