/* tests/sim/partition_state_scenario.c: what Metadata says about a partition.
 *
 * PROMISE  Leaders and in-sync replicas are reported truthfully, and clients keep a leader that they can reach.
 */
#include "broker/core/node.h"
#include "broker/peers/peers.h"
#include "schema/init_producer_id.h"
#include "tests/sim/script_isr.h"

enum {
    REPLICAS = 3,
    IDLE_US = 4 * 1000 * 1000, /* the partition is quiesced by then */
    NOTICE_US = 3 * 1000 * 1000,
    POLL_US = 20 * 1000,
    POLLS_MAX = 1000,
    LAG_US = 30 * 1000 * 1000,    /* replica.lag.time.max.ms */
    FENCED_US = 11 * 1000 * 1000, /* slightly more than broker.session.timeout.ms */
};

static const struct script_batch one_record = {"t", 0, -1, 10, 1};

static bool has(struct int32_array brokers, int32_t broker)
{
    for (int32_t i = 0; i < brokers.len; i++) {
        if (brokers.at[i] == broker) {
            return true;
        }
    }
    return false;
}

static void kill_broker(struct cluster_stage *s, int broker)
{
    sim_node_kill(s->brokers[broker].machine);
    cluster_stage_down(s, broker);
}

static void start_broker(struct cluster_stage *s, int broker)
{
    (void)sim_node_restart(s->brokers[broker].machine);
    (void)cluster_stage_up(s, broker);
}

SCENARIO(an_empty_disk_is_never_in_sync, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run, .count = REPLICAS};
    struct script_client *c = script_client_begin(&s);
    int replaced = (int)(run->seed % REPLICAS), asked = (replaced + 1) % REPLICAS, polls = 0;

    script_create(c, &(struct script_topic){"t", 1, {0, 1, 2}, REPLICAS, {NULL}});
    SCENARIO_CHECK(script_produce(c, script_leader(c, "t", 0), &one_record).error == KAFKA_NONE,
                   "no record");
    sim_run_for(run->sim, IDLE_US + sim_random_below(s.random, IDLE_US));
    kill_broker(&s, replaced);
    s.brokers[replaced].disks++;
    start_broker(&s, replaced);
    (void)script_leader(c, "t", 0); /* until the failover, only the dead leader's ISR is known */
    for (bool in_sync = false; !in_sync; polls++) {
        sim_run_for(run->sim, POLL_US);
        in_sync = has(script_describe(c, asked, "t", 0).isr_nodes, replaced);
        SCENARIO_CHECK(polls < POLLS_MAX, "broker %d does not get in sync", replaced);
    }
    const struct partition *p = script_replica(c, replaced, "t", 0);

    SCENARIO_CHECK(p != NULL && plog_durable_end(p->log) == 1,
                   "broker %d is in sync after %d polls, without the record", replaced, polls);
    script_client_end(c);
}

SCENARIO(a_restarted_leader_lists_no_stale_voter, SIM_FEW_SEEDS)
{
    enum { STALE = 2 };
    struct cluster_stage s = {.run = run, .count = REPLICAS};
    struct script_client *c = script_client_begin(&s);

    script_create(c, &(struct script_topic){"t", 1, {0, 1, STALE}, REPLICAS, {NULL}});
    kill_broker(&s, STALE);
    sim_run_for(run->sim, NOTICE_US);
    SCENARIO_CHECK(script_produce(c, script_leader(c, "t", 0), &one_record).error == KAFKA_NONE,
                   "no record");
    kill_broker(&s, 0);
    kill_broker(&s, 1);
    start_broker(&s, 0);
    start_broker(&s, 1);
    for (uint32_t polls = 0, isr = 0; isr != 03;
         polls++) { /* a node learns of the leader before it learns of the ISR */
        isr = script_try_isr(c, (int)(run->seed % 2), "t", 0);
        SCENARIO_CHECK((isr >> STALE & 1) == 0 && polls < 20 * POLLS_MAX, "the ISR is %#x", isr);
        sim_run_for(run->sim, POLL_US / 20);
    }
    const struct partition *p = script_replica(c, script_leader(c, "t", 0), "t", 0);

    SCENARIO_CHECK(p->behind == 1U << STALE, "the leader reports %#x as out of sync", p->behind);
    start_broker(&s, STALE);
    script_client_end(c);
}

/* The partition keeps its first leader, whose epoch is that of a new partition. */
SCENARIO(a_restarted_follower_lists_no_stale_voter, SIM_FEW_SEEDS)
{
    enum { RESTARTED = 1, STALE = 2, NODES = 5 };
    static const char *const settings[] = {"broker.session.timeout.ms", "600000", NULL};
    struct cluster_stage s = {.run = run, .count = NODES, .settings = settings};
    struct script_client *c = script_client_begin(&s);

    script_create(c, &(struct script_topic){"t", 1, {0, RESTARTED, STALE}, REPLICAS, {NULL}});
    sim_run_for(run->sim, NOTICE_US);
    kill_broker(&s, STALE);
    sim_run_for(run->sim, NOTICE_US);
    SCENARIO_CHECK(script_produce(c, script_leader(c, "t", 0), &one_record).error == KAFKA_NONE,
                   "no record");
    kill_broker(&s, RESTARTED);
    start_broker(&s, RESTARTED);
    for (uint32_t polls = 0, isr = 0; isr != 03; polls++) {
        isr = script_try_isr(c, RESTARTED, "t", 0);
        SCENARIO_CHECK((isr >> STALE & 1) == 0 && polls < 20 * POLLS_MAX, "the ISR is %#x", isr);
        sim_run_for(run->sim, POLL_US / 20);
    }
    start_broker(&s, STALE);
    script_client_end(c);
}

/* One follower is slow to open its replica. If it stays silent, it leaves the ISR after all. */
SCENARIO(a_new_partition_starts_with_all_replicas_in_sync, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run, .count = REPLICAS};
    struct script_client *c = script_client_begin(&s);
    int leader = script_controller(c), other = (leader + 1) % REPLICAS;
    int slow = (leader + 2) % REPLICAS;

    sim_node_pause(s.brokers[slow].machine, 2 * (uint64_t)NOTICE_US);
    script_create(c, &(struct script_topic){"t", 1, {leader, other, slow}, REPLICAS, {NULL}});
    for (uint64_t us = 0; us < NOTICE_US / 3; us += POLL_US) {
        SCENARIO_CHECK(script_describe(c, leader, "t", 0).isr_nodes.len == REPLICAS,
                       "a replica is out of sync after %" PRIu64 " us", us);
        sim_run_for(run->sim, POLL_US);
    }
    sim_run_for(run->sim, NOTICE_US);
    SCENARIO_CHECK(!has(script_describe(c, other, "t", 0).isr_nodes, slow),
                   "the silent replica stays in sync");
    sim_run_for(run->sim, NOTICE_US);
    script_client_end(c);
}

/* The follower keeps responding to the leader, and holds the record in memory. */
SCENARIO(a_follower_whose_disk_hangs_falls_out_of_sync, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run, .count = REPLICAS};
    struct script_client *c = script_client_begin(&s);

    script_create(c, &(struct script_topic){"t", 1, {0, 1, 2}, REPLICAS, {NULL}});
    cluster_stage_check(&s); /* the stage's own writers are done */
    int leader = script_leader(c, "t", 0), hung = (leader + 1) % REPLICAS;

    sim_disk_fault_add(
        sim_node_disk(s.brokers[hung].machine),
        &(struct sim_disk_fault){
            .op = SIM_DISK_SYNC, .nth = 1, .for_ever = true, .slow_us = 3 * (uint64_t)LAG_US});
    SCENARIO_CHECK(script_produce(c, leader, &one_record).error == KAFKA_NONE, "no record");
    sim_run_for(run->sim, NOTICE_US);
    SCENARIO_CHECK(has(script_describe(c, leader, "t", 0).isr_nodes, hung),
                   "out of sync too early");
    sim_run_for(run->sim, LAG_US);
    struct int32_array in_sync = script_describe(c, leader, "t", 0).isr_nodes;

    SCENARIO_CHECK(in_sync.len == REPLICAS - 1 && !has(in_sync, hung), "%d replicas are in sync",
                   in_sync.len);
    sim_disk_faults_clear(sim_node_disk(s.brokers[hung].machine));
    cluster_stage_power_cut(&s, hung);
    sim_run_for(run->sim, IDLE_US);
    SCENARIO_CHECK(has(script_describe(c, leader, "t", 0).isr_nodes, hung),
                   "it does not come back");
    script_client_end(c);
}

/* The followers' disks are enough to commit, but the controller acts only on what its own disk has. */
SCENARIO(a_controller_whose_disk_hangs_is_replaced, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run, .count = REPLICAS};
    struct script_client *c = script_client_begin(&s);

    cluster_stage_check(&s);
    int hung = script_controller(c);
    struct sim_disk *disk = sim_node_disk(s.brokers[hung].machine);

    sim_disk_fault_add(disk, &(struct sim_disk_fault){.op = SIM_DISK_SYNC,
                                                      .nth = 1,
                                                      .for_ever = true,
                                                      .slow_us = 3 * (uint64_t)LAG_US});
    cluster_stage_move_first(&s, (int32_t[]){(hung + 1) % REPLICAS}, 1);
    sim_run_for(run->sim, FENCED_US);
    SCENARIO_CHECK(script_controller(c) != hung, "broker %d is still the controller", hung);
    script_create(c, &(struct script_topic){"t", 1, {(hung + 1) % REPLICAS}, 1, {NULL}});
    sim_disk_faults_clear(disk);
    cluster_stage_power_cut(&s, hung);
    script_client_end(c);
}

SCENARIO(a_partition_without_a_majority_has_no_leader, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run,
                              .count = run->seed % 2 == 0 ? CLUSTER_VOTERS_MAX : REPLICAS};
    struct script_client *c = script_client_begin(&s);
    int survivor = (int)(run->seed / 2 % REPLICAS);
    int lost[] = {(survivor + 1) % REPLICAS, (survivor + 2) % REPLICAS};

    script_create(c, &(struct script_topic){"t", 1, {0, 1, 2}, REPLICAS, {NULL}});
    sim_run_for(run->sim, sim_random_below(s.random, 2 * (uint64_t)IDLE_US));
    kill_broker(&s, lost[0]);
    kill_broker(&s, lost[1]);
    sim_run_for(run->sim, NOTICE_US);
    for (int i = 0; i < s.count; i++) {
        if (s.brokers[i].node != NULL) {
            struct metadata_response_partition p = script_describe(c, i, "t", 0);

            SCENARIO_CHECK(p.leader_id == -1 && p.error_code == KAFKA_LEADER_NOT_AVAILABLE,
                           "broker %d names leader %d", i, p.leader_id);
            SCENARIO_CHECK(p.offline_replicas.len == 2 && !has(p.offline_replicas, survivor),
                           "broker %d names %d offline replicas", i, p.offline_replicas.len);
        }
    }
    start_broker(&s, lost[0]);
    int leader = script_leader(c, "t", 0);

    sim_run_for(run->sim, NOTICE_US);
    for (int i = 0; i < s.count; i++) {
        SCENARIO_CHECK(i == lost[1] || script_describe(c, i, "t", 0).leader_id == leader,
                       "broker %d does not name the new leader", i);
    }
    script_client_end(c);
}

static bool gets_producer_id(struct script_client *c, int broker)
{
    struct init_producer_id_request rq;
    struct init_producer_id_response rs;

    init_producer_id_request_init(&rq);
    rq.transactional_id = BYTES_NULL;
    return script_call(c, broker, API_INIT_PRODUCER_ID, &rq, &rs) && rs.error_code == KAFKA_NONE &&
           rs.producer_id >= 0;
}

SCENARIO(clients_go_on_when_one_link_to_the_controller_is_cut, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run, .count = REPLICAS};
    struct script_client *c = script_client_begin(&s);
    int controller = script_controller(c), cut = (controller + 1 + (int)(run->seed % 2)) % REPLICAS;
    int third = REPLICAS - controller - cut;

    script_create(c, &(struct script_topic){"t", 2, {cut, controller, third}, REPLICAS, {NULL}});
    sim_run_for(run->sim, sim_random_below(s.random, 2 * (uint64_t)IDLE_US));
    SCENARIO_CHECK(script_leader(c, "t", 0) == cut, "the preferred replica does not lead");
    sim_net_cut_both(s.brokers[controller].machine, s.brokers[cut].machine);
    sim_run_for(run->sim, FENCED_US);
    SCENARIO_CHECK(image_broker_find(node_core(s.brokers[third].node, 0)->image, cut)->fenced,
                   "broker %d is not fenced", cut);
    for (int i = 0; i < REPLICAS; i++) {
        for (int32_t k = 0; k < 2; k++) {
            int32_t leader = script_describe(c, i, "t", k).leader_id;

            SCENARIO_CHECK(leader == third,
                           "broker %d names leader %d of partition %d; controller %d, cut off %d",
                           i, leader, k, controller, cut);
        }
        SCENARIO_CHECK(gets_producer_id(c, i), "broker %d gives no producer id", i);
    }
    SCENARIO_CHECK(script_produce(c, third, &one_record).error == KAFKA_NONE, "writes fail");
    sim_net_heal_all(run->sim);
    cluster_stage_check(&s);
    script_client_end(c);
}
