/* tests/sim/corrupt_leader_scenario.c: elections in a partition whose preferred replica is corrupt.
 *
 * The corruption cannot be repaired in place, and preferred elections run every second. Once the corrupt replica has given up
 * leadership, it must not get it back while an intact replica can lead. Everything here is about partition 0 of the stage's topic.
 */
#include "base/log.h"
#include "broker/controller/registration.h"
#include "broker/core/node.h"
#include "broker/metadata/metadata_internal.h"
#include "broker/metadata/metadata_members.h"
#include "schema/elect_leaders.h"
#include "storage/scrub.h"
#include "storage/storage_internal.h"
#include "tests/sim/scenario_core.h"
#include "tests/sim/script_client.h"
#include "tests/sim/takeover_stage.h"

enum {
    REPLICAS = 3,
    SECOND_US = 1000 * 1000,
    PAUSE_US_MAX = 50 * 1000,
    WATCH_US = 8 * SECOND_US,
    PATIENCE_US = 30 * SECOND_US,
    FAILOVER_US = 600 * 1000, /* the time allowed for a failover after a process has died */
    ELECT_TIMEOUT_MS = 2000,
    NAMES_BYTES_MAX = 1 << 20,
};

struct corrupt_cluster {
    struct cluster_stage stage;
    struct script_client *client;
    int brokers[REPLICAS]; /* the replicas' brokers; the first is preferred, and corrupt */
    uint64_t corrupt_id;
    char paths[REPLICAS][ENV_PATH_BYTES]; /* the paths of the corrupt files */
    bool may_lead;                        /* whether the corrupt replica may lead */
    int64_t segment_base;                 /* the base offset of the segment to corrupt */
    /* What a node does with PEER_REBUILD messages. */
    bool refuses_rebuilds, ignores_notices;
};

static void restrict_handlers(struct corrupt_cluster *c, int broker)
{
    struct node *n = c->stage.brokers[broker].node;
    struct peer_handler *handlers =
        ARENA_ARRAY(c->stage.run->arena, struct peer_handler, n->peer_handler_count);

    for (int i = 0; i < n->peer_handler_count; i++) {
        handlers[i] = n->peer_takers[i];
        if (handlers[i].kind == PEER_REBUILD) {
            handlers[i].asked = c->refuses_rebuilds ? NULL : handlers[i].asked;
            handlers[i].take = c->ignores_notices ? NULL : handlers[i].take;
        }
    }
    n->peer_takers = handlers;
}

static void flip_last_byte(struct sim_disk *disk, const char *path)
{
    uint64_t size = 0;

    SCENARIO_CHECK(sim_disk_size(disk, path, &size) && sim_disk_flip(disk, path, size - 1, 1),
                   "cannot damage %s", path);
}

/* Writes to the file fail, so a peer's copy does not help. */
static void corrupt(struct corrupt_cluster *c, int replica)
{
    struct sim_disk *disk = sim_node_disk(c->stage.brokers[c->brokers[replica]].machine);
    char *path = c->paths[replica];
    struct bytes name = arena_format(c->stage.run->arena, "-0/%020" PRId64 ".log", c->segment_base);
    struct buf names;

    buf_init(&names, NAMES_BYTES_MAX);
    SCENARIO_CHECK(sim_disk_files(disk, &names) == OK, "cannot list the files");
    for (const char *at = (const char *)names.at; at < (const char *)names.at + names.len;
         at += strlen(at) + 1) {
        if (strstr(at, "/" NODE_TOPIC "/") != NULL &&
            memmem(at, strlen(at), name.at, name.len) != NULL) {
            SCENARIO_CHECK(bytes_to_cstr(bytes_of(at), path, ENV_PATH_BYTES) == OK, "%s", at);
        }
    }
    buf_deinit(&names);
    flip_last_byte(disk, path);
    sim_disk_fault_add(
        disk,
        &(struct sim_disk_fault){
            .op = SIM_DISK_WRITE, .path_part = path, .nth = 1, .for_ever = true, .err = ERR_IO});
}

static const struct raft_group *group_of(const struct corrupt_cluster *c, int replica)
{
    return takeover_group(&c->stage, c->brokers[replica], 0);
}

static int leader(const struct corrupt_cluster *c)
{
    return takeover_leader(&c->stage, 0);
}

static void check_not_elected(void *context)
{
    const struct corrupt_cluster *c = context;
    const struct raft_group *g = group_of(c, 0);

    SCENARIO_CHECK(c->may_lead || g == NULL || g->leader != c->corrupt_id,
                   "the corrupt replica was elected in term %u", g->term);
}

static bool has_leader(void *context)
{
    return leader(context) >= 0;
}

static bool intact_replica_leads(void *context)
{
    const struct corrupt_cluster *c = context;

    return leader(c) >= 0 && leader(c) != c->brokers[0];
}

static bool is_rebuilt(void *context)
{
    struct corrupt_cluster *c = context;
    const struct raft_group *g = group_of(c, 0);

    return g != NULL && g->config.replica_id != c->corrupt_id && g->serving &&
           cluster_stage_is_settled(&c->stage);
}

static void await(struct corrupt_cluster *c, bool (*done)(void *), uint64_t us, const char *what)
{
    SCENARIO_CHECK(sim_run_until(c->stage.run->sim, done, c, us), "%s; the leader is %d", what,
                   leader(c));
}

/* Afterwards the records are only in segment files, and the preferred replica leads. */
static void begin(struct corrupt_cluster *c, struct scenario_run *run, int replicas)
{
    static const char *const settings[] = {"leader.imbalance.check.interval.seconds",
                                           "1",
                                           "weir.scrub.rate",
                                           "0",
                                           "weir.fill.rate",
                                           "0",
                                           NULL};
    int followers[CLUSTER_BROKERS_MAX];

    c->stage = (struct cluster_stage){.run = run,
                                      .count = REPLICAS,
                                      .replicas = replicas,
                                      .settings = settings,
                                      .pause_us_max = PAUSE_US_MAX};
    c->client = script_client_begin(&c->stage);
    cluster_stage_check(&c->stage);
    for (int i = 0; i < 2; i++) {
        cluster_stage_blackout(&c->stage);
        (void)takeover_wait_whole(&c->stage, followers);
    }
    const struct image_topic *topic =
        image_topic_by_name(node_core(c->stage.brokers[0].node, 0)->image, BYTES(NODE_TOPIC));

    for (int i = 0; i < replicas; i++) {
        c->brokers[i] = topic->partitions[0].replicas[i];
    }
    for (int i = 0; i < REPLICAS; i++) {
        restrict_handlers(c, i);
    }
    takeover_wait_leader(&c->stage, c->brokers[0]);
    c->corrupt_id = image_replica_id(&topic->partitions[0], 0);
}

/* A reader finds the corruption on the leader. */
static void begin_corrupt(struct corrupt_cluster *c, struct scenario_run *run, int replicas)
{
    begin(c, run, replicas);
    corrupt(c, 0);
    cluster_stage_read_again(&c->stage);
    await(c, intact_replica_leads, PATIENCE_US, "the corrupt replica keeps leadership");
    SCENARIO_CHECK(plog_has_corruption(group_of(c, 0)->log), "the corruption was not found");
    sim_after_each(run->sim, check_not_elected, c);
}

static void end(struct corrupt_cluster *c)
{
    sim_after_each(c->stage.run->sim, NULL, NULL);
    script_client_end(c->client);
}

/* Nodes that ignore notices stand for an older version: as leaders they keep offering leadership, and as corrupt replicas they
 * are known only by their requests for data. */
SCENARIO(a_corrupt_preferred_replica_is_rebuilt_before_it_leads, SIM_FEW_SEEDS)
{
    struct corrupt_cluster c = {.ignores_notices = run->seed % 4 >= 2};

    begin_corrupt(&c, run, REPLICAS - (int)(run->seed % 2));
    await(&c, is_rebuilt, PATIENCE_US, "the replica is not rebuilt");
    cluster_stage_read_again(&c.stage);
    cluster_stage_check(&c.stage);
    end(&c);
}

/* ---- each kind of election ---- */

static void restart(struct corrupt_cluster *c, int broker)
{
    takeover_power_on(&c->stage, broker);
    restrict_handlers(c, broker);
}

static void kill_broker(struct corrupt_cluster *c, int broker)
{
    sim_node_kill(c->stage.brokers[broker].machine);
    cluster_stage_down(&c->stage, broker);
}

static void elect_preferred(struct corrupt_cluster *c)
{
    struct arena *arena = c->stage.run->arena;
    struct elect_leaders_request rq;
    struct elect_leaders_response rs;
    int32_t partition = 0;

    /* This replaces the connection that the blackouts broke. */
    (void)script_describe(c->client, script_controller(c->client), NODE_TOPIC, 0);
    elect_leaders_request_init(&rq);
    rq.timeout_ms = ELECT_TIMEOUT_MS;
    rq.topic_partitions = elect_leaders_request_topic_partitions_new(arena, 1);
    rq.topic_partitions.at[0].topic = BYTES(NODE_TOPIC);
    rq.topic_partitions.at[0].partitions = (struct int32_array){&partition, 1};
    SCENARIO_CHECK(
        script_call(c->client, script_controller(c->client), API_ELECT_LEADERS, &rq, &rs) &&
            rs.replica_election_results.at[0].partition_result.at[0].error_code ==
                KAFKA_PREFERRED_LEADER_NOT_AVAILABLE,
        "ElectLeaders does not refuse");
}

static void stop_leader(struct corrupt_cluster *c)
{
    cluster_stage_stop(&c->stage, leader(c));
}

static void kill_leader(struct corrupt_cluster *c)
{
    kill_broker(c, leader(c));
}

/* Silences the leader while its node stays alive, so that only the followers' election timeouts
 * detect the failure. */
static void silence_leader(struct corrupt_cluster *c)
{
    const struct partition *p = script_replica(c->client, leader(c), NODE_TOPIC, 0);

    scenario_core_enter(p->core);
    p->replica.group->fatal = true;
    raft_group_log_moved(p->replica.group, ERR_IO);
    scenario_core_leave(p->core);
}

/* Transfers leadership to the corrupt replica, as a leader of an older version would. */
static void transfer_regardless(struct corrupt_cluster *c)
{
    const struct partition *p = script_replica(c->client, leader(c), NODE_TOPIC, 0);

    scenario_core_enter(p->core);
    raft_group_transfer_leadership(p->replica.group, c->corrupt_id);
    scenario_core_leave(p->core);
}

static void drain_leader(struct corrupt_cluster *c)
{
    const int32_t stay[] = {c->brokers[0], c->brokers[1] + c->brokers[2] - leader(c)};

    cluster_stage_move_first(&c->stage, stay, COUNT_OF(stay));
}

/* Keeps the node down until the other replicas have forgotten its corruption notices. */
static void restart_corrupt_node(struct corrupt_cluster *c)
{
    takeover_power_off(&c->stage, c->brokers[0]);
    sim_run_for(c->stage.run->sim, WATCH_US);
    restart(c, c->brokers[0]);
}

static bool is_transferring(void *context)
{
    const struct corrupt_cluster *c = context;
    const struct raft_group *g = takeover_group(&c->stage, leader(c), 0);

    return g->transfer_to != 0;
}

SCENARIO(no_election_picks_a_corrupt_replica, SIM_FEW_SEEDS)
{
    static void (*const elections[])(struct corrupt_cluster *) = {
        elect_preferred, stop_leader,          kill_leader,        silence_leader,
        drain_leader,    restart_corrupt_node, transfer_regardless};
    struct corrupt_cluster c = {.refuses_rebuilds = true};

    begin_corrupt(&c, run, REPLICAS);
    sim_run_for(run->sim, SECOND_US + sim_random_below(c.stage.random, WATCH_US / 2));
    elections[run->seed % COUNT_OF(elections)](&c);
    sim_run_for(run->sim, WATCH_US);
    SCENARIO_CHECK(intact_replica_leads(&c), "there is no leader");
    SCENARIO_CHECK(plog_has_corruption(group_of(&c, 0)->log), "the corruption is forgotten");
    SCENARIO_CHECK(!sim_run_until(run->sim, is_transferring, &c, WATCH_US / 2),
                   "the leader holds up writes to offer leadership to the corrupt replica");
    end(&c);
}

SCENARIO(a_replica_that_was_repaired_offline_leads_again, SIM_FEW_SEEDS)
{
    struct corrupt_cluster c = {.refuses_rebuilds = true};

    begin_corrupt(&c, run, REPLICAS);
    cluster_stage_stop(&c.stage, c.brokers[0]);
    flip_last_byte(sim_node_disk(c.stage.brokers[c.brokers[0]].machine), c.paths[0]);
    c.may_lead = true;
    restart(&c, c.brokers[0]);
    sim_run_for(run->sim, WATCH_US / 2);
    SCENARIO_CHECK(leader(&c) == c.brokers[0] && !plog_has_corruption(group_of(&c, 0)->log),
                   "the replica still counts as corrupt");
    end(&c);
}

static bool preferred_accepts_clients(void *context)
{
    const struct corrupt_cluster *c = context;

    return leader(c) == c->brokers[0] &&
           registration_is_active(node_core(c->stage.brokers[c->brokers[0]].node, 0));
}

/* To truncate the record that it never committed, the replica must read it. Each failed read restarts the replica, which then
 * knows no leader. */
SCENARIO(a_replica_that_cannot_truncate_its_corrupt_end_is_rebuilt, SIM_FEW_SEEDS)
{
    const struct script_batch batch = {
        .topic = NODE_TOPIC, .value_bytes = 100, .records = 1, .acks = 1};
    struct corrupt_cluster c = {0};

    begin(&c, run, REPLICAS);
    await(&c, preferred_accepts_clients, PATIENCE_US, "the leader's broker does not register");
    takeover_isolate(&c.stage, c.brokers[0]);
    const int64_t committed = plog_end(group_of(&c, 0)->log);

    /* The first attempt may find its connection closed. */
    for (int i = 0; i < 2 && plog_end(group_of(&c, 0)->log) == committed; i++) {
        (void)script_produce(c.client, c.brokers[0], &batch);
    }
    SCENARIO_CHECK(plog_end(group_of(&c, 0)->log) > committed, "the record was not appended");
    await(&c, intact_replica_leads, PATIENCE_US, "no other replica takes over");
    for (int i = 0; i < 2; i++) { /* so that the record is only in the segment file */
        cluster_stage_power_cut(&c.stage, c.brokers[0]);
        sim_run_for(run->sim, SECOND_US);
    }
    c.segment_base = plog_last_segment(group_of(&c, 0)->log)->summary.base_offset;
    corrupt(&c, 0);
    sim_net_heal_all(run->sim);
    await(&c, is_rebuilt, PATIENCE_US, "the replica is not rebuilt");
    end(&c);
}

static bool is_corrupt(void *context)
{
    return plog_has_corruption(group_of(context, 0)->log);
}

static void move_controller(struct corrupt_cluster *c, int to)
{
    struct core *zero = node_core(c->stage.brokers[script_controller(c->client)].node, 0);

    scenario_core_enter(zero);
    replica_transfer_leadership(&zero->metadata->replica,
                                metadata_replica_id(node_core(c->stage.brokers[to].node, 0)));
    scenario_core_leave(zero);
    sim_run_for(c->stage.run->sim, SECOND_US);
    SCENARIO_CHECK(script_controller(c->client) == to, "the controller does not move");
}

/* The last leader normally wins this race. The third broker is the only one that both reach. */
SCENARIO(of_two_replicas_the_intact_one_takes_over, SIM_FEW_SEEDS)
{
    struct corrupt_cluster c = {.refuses_rebuilds = true};

    begin(&c, run, 2);
    await(&c, preferred_accepts_clients, PATIENCE_US, "the leader's broker does not register");
    move_controller(&c, REPLICAS - c.brokers[0] - c.brokers[1]);
    takeover_wait_leader(&c.stage, c.brokers[0]);
    corrupt(&c, 0);
    cluster_stage_read_again(&c.stage);
    await(&c, is_corrupt, PATIENCE_US, "the corruption is not found");
    sim_net_cut_both(c.stage.brokers[c.brokers[0]].machine, c.stage.brokers[c.brokers[1]].machine);
    await(&c, intact_replica_leads, WATCH_US, "the corrupt replica has taken over");
    end(&c);
}

SCENARIO(a_reassignment_keeps_an_intact_replica, SIM_FEW_SEEDS)
{
    struct corrupt_cluster c = {0};

    begin_corrupt(&c, run, REPLICAS - (int)(run->seed % 2));
    cluster_stage_move_first(&c.stage, (int32_t[]){c.brokers[0]}, 1);
    await(&c, is_rebuilt, PATIENCE_US, "the reassignment does not finish");
    cluster_stage_read_again(&c.stage);
    cluster_stage_check(&c.stage);
    end(&c);
}

static void count_warning(void *count, const char *text, size_t len)
{
    const struct bytes line = {(const uint8_t *)text, len};

    for (size_t at = 0; at < len; at++) {
        *(int *)count += bytes_starts_with(bytes_slice(line, at, len), BYTES("reassignment waits"));
    }
}

static bool has_new_id_and_leads(void *context)
{
    const struct corrupt_cluster *c = context;
    const struct raft_group *g = group_of(c, 0);

    return g != NULL && g->config.replica_id != c->corrupt_id && g->serving;
}

/* The lost replica keeps the corrupt one from being rebuilt. */
SCENARIO(a_reassignment_says_that_it_waits_for_a_repair, SIM_FEW_SEEDS)
{
    struct corrupt_cluster c = {0};
    const enum log_level level = log_level();
    int warnings = 0;

    begin_corrupt(&c, run, REPLICAS);

    const int32_t stay[] = {c.brokers[0], leader(&c)};

    kill_broker(&c, c.brokers[1] + c.brokers[2] - leader(&c));
    sim_run_for(run->sim, SECOND_US);
    log_level_set(LOG_WARN);
    log_sink(count_warning, &warnings);
    cluster_stage_move_first(&c.stage, stay, 1);
    sim_run_for(run->sim, WATCH_US);
    log_sink(NULL, NULL);
    log_level_set(level);
    SCENARIO_CHECK(warnings == 1, "%d warnings", warnings);
    cluster_stage_move_first(&c.stage, stay, COUNT_OF(stay));
    await(&c, has_new_id_and_leads, PATIENCE_US, "the replica is not rebuilt");
    end(&c);
}

/* ---- when no intact replica can lead ---- */

SCENARIO(a_corrupt_replica_leads_if_no_other_can, SIM_FEW_SEEDS)
{
    struct corrupt_cluster c = {.refuses_rebuilds = true};

    begin_corrupt(&c, run, 2);
    sim_run_for(run->sim, SECOND_US);
    c.may_lead = true;
    (run->seed % 2 == 0 ? stop_leader : kill_leader)(&c);
    sim_run_for(run->sim, WATCH_US / 2);
    SCENARIO_CHECK(leader(&c) == c.brokers[0], "the partition is offline");
    end(&c);
}

/* The intact follower misses an election, so only the corrupt one has the whole log when the leader dies. */
static void outrun_follower(struct corrupt_cluster *c, int follower)
{
    int old = leader(c);

    takeover_isolate(&c->stage, follower);
    kill_broker(c, old);
    restart(c, old);
    takeover_wait_leader(&c->stage, old);
    kill_broker(c, old);
    sim_net_heal_all(c->stage.run->sim);
}

/* The leader is fenced, and still reaches only the corrupt follower. */
static void cut_leader_from_controller(struct corrupt_cluster *c, int follower)
{
    move_controller(c, follower);
    sim_net_cut_both(c->stage.brokers[leader(c)].machine, c->stage.brokers[follower].machine);
}

SCENARIO(a_corrupt_replica_leads_until_an_intact_one_can, SIM_FEW_SEEDS)
{
    struct corrupt_cluster c = {.refuses_rebuilds = true};

    begin_corrupt(&c, run, REPLICAS);
    sim_run_for(run->sim, SECOND_US);
    int follower = c.brokers[1] + c.brokers[2] - leader(&c);

    (run->seed % 2 == 0 ? outrun_follower : cut_leader_from_controller)(&c, follower);
    c.may_lead = true;
    takeover_wait_leader(&c.stage, c.brokers[0]);
    await(&c, intact_replica_leads, WATCH_US, "the corrupt replica keeps leadership");
    end(&c);
}

static bool all_are_corrupt(void *context)
{
    for (int i = 0; i < REPLICAS; i++) {
        if (!plog_has_corruption(group_of(context, i)->log)) {
            return false;
        }
    }
    return true;
}

SCENARIO(failover_is_as_fast_when_all_replicas_are_corrupt, SIM_FEW_SEEDS)
{
    struct corrupt_cluster c = {0};

    begin(&c, run, REPLICAS);
    for (int i = 0; i < REPLICAS; i++) {
        corrupt(&c, i);
    }
    cluster_stage_read_again(&c.stage);
    await(&c, all_are_corrupt, PATIENCE_US, "the corruption is not found everywhere");
    sim_run_for(run->sim, sim_random_below(c.stage.random, WATCH_US) + SECOND_US);
    await(&c, has_leader, FAILOVER_US, "there is no leader");
    (run->seed % 2 == 0 ? stop_leader : kill_leader)(&c);
    await(&c, has_leader, FAILOVER_US, "the failover is slow");
    end(&c);
}
