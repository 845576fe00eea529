/* tests/sim/recovery_guard_scenario.c: recoveries that would destroy what a stopped node still has.
 *
 * Each scenario has three nodes, and a topic "t" with one partition on nodes 0 and 1.
 */
#include "protocol/election_type.h"
#include "schema/consumer_group_heartbeat.h"
#include "schema/elect_leaders.h"
#include "schema/end_txn.h"
#include "schema/find_coordinator.h"
#include "schema/init_producer_id.h"
#include "schema/offset_commit.h"
#include "schema/offset_fetch.h"
#include "schema/txn_offset_commit.h"
#include "tests/sim/operator/shell.h"
#include "tests/sim/sim_disk_copy.h"
#include "tests/sim/sqs_caller.h"
#include "tests/sim/sqs_clients.h"

enum { BATCHES = 12, BATCH_BYTES = 300 * 1000, SETTLE_MS = 8000, SCRATCH_BYTES = 64 << 20 };

static struct site *begin(struct estate *e, struct scenario_run *run, const char *const *settings)
{
    const struct sim_profile calm = sim_profile_calm();

    sim_profile_set(run->sim, &calm);
    *e = (struct estate){.run = run, .sim = run->sim, .desk = sim_node_add(run->sim, "10.0.6.1")};
    e->bucket = bucket_new(run->sim);
    arena_init(&e->scratch, SCRATCH_BYTES);
    e->primary = site_new(
        run, &(struct site_options){
                 .count = 3, .settings = settings, .bucket = e->bucket, .scratch = &e->scratch});
    site_power_on(e->primary, SITE_ALL);
    shell_await_health(e, e->primary);
    script_create(
        e->primary->client,
        &(struct script_topic){.name = "t", .partitions = 1, .brokers = {0, 1}, .replicas = 2});
    return e->primary;
}

static void end(struct estate *e)
{
    site_free(e->primary);
    bucket_free(e->bucket);
    arena_deinit(&e->scratch);
}

/* Appends one record, and returns its offset. */
static int64_t append(const struct site *s, size_t bytes)
{
    const struct script_ack ack = script_produce(s->client, script_leader(s->client, "t", 0),
                                                 &(struct script_batch){"t", 0, -1, bytes, 1});

    SCENARIO_CHECK(ack.error == KAFKA_NONE, "the write fails with error %d", ack.error);
    return ack.offset;
}

static enum kafka_error elect_like_kafka(const struct site *s)
{
    struct elect_leaders_request_topic_partition topic = {.topic = BYTES("t"),
                                                          .partitions = {&(int32_t){0}, 1}};
    const struct elect_leaders_request rq = {.election_type = ELECTION_UNCLEAN,
                                             .topic_partitions = {&topic, 1}};
    struct elect_leaders_response rs;

    SCENARIO_CHECK(script_call(s->client, 2, API_ELECT_LEADERS, &rq, &rs) &&
                       rs.error_code == KAFKA_NONE,
                   "ElectLeaders fails");
    return rs.replica_election_results.at[0].partition_result.at[0].error_code;
}

static bool has_copied_some(void *site)
{
    const struct partition *p = script_replica(((struct site *)site)->client, 1, "t", 0);

    return p != NULL && plog_end(p->log) > 0;
}

SCENARIO(recovery_guard_keeps_a_partly_copied_replica_from_leading, SIM_FEW_SEEDS)
{
    const char *const settings[] = {"weir.fill.rate", "200000", "unclean.leader.election.enable",
                                    run->seed / 2 % 2 ? "true" : "false", NULL};
    struct estate e;
    struct site *s = begin(&e, run, settings);
    int64_t kept = BATCHES;

    for (int i = 0; i < BATCHES; i++) {
        (void)append(s, BATCH_BYTES);
    }
    site_power_off(s, 1);
    sim_disk_remove(site_disk(s, 1), SITE_DATA);
    site_power_on(s, 1);
    SCENARIO_CHECK(sim_run_until(run->sim, has_copied_some, s, PATIENCE_US), "nothing is copied");
    shell_await_voters(&e, s);
    site_power_off(s, 0);
    estate_sleep(&e, SETTLE_MS);
    const int64_t copied = plog_end(script_replica(s->client, 1, "t", 0)->log);

    SCENARIO_CHECK(copied < BATCHES, "the copy was too fast");
    SCENARIO_CHECK(elect_like_kafka(s) == KAFKA_ELIGIBLE_LEADERS_NOT_AVAILABLE,
                   "the partial copy leads");
    const struct command_result r = shell_try(&e, s, "partition recover --yes");

    SCENARIO_CHECK(r.status == 1 && strstr(r.err, "--force") != NULL, "no refusal: %s", r.err);
    if (run->seed % 2) {
        (void)shell_until(&e, s, "partition recover --yes --force");
        kept = copied;
    }
    site_power_on(s, 0);
    shell_await_health(&e, s);
    SCENARIO_CHECK(append(s, 1) == kept, "the log does not end at %" PRId64, kept);
    end(&e);
}

/* Node 0 continues alone. The quorum is then rebuilt from a copy of node 2 that does not know that. */
SCENARIO(recovery_guard_keeps_a_forgotten_takeover_from_being_reversed, SIM_FEW_SEEDS)
{
    const char *const settings[] = {"weir.feature.level.max", "4", NULL};
    struct estate e;
    struct site *s = begin(&e, run, settings);

    (void)append(s, 1);
    estate_sleep(&e, 1000);
    sim_disk_copy(site_disk(s, 2), SITE_DATA, site_disk(s, 2), "/old");
    site_power_off(s, 1);
    estate_sleep(&e, SETTLE_MS);
    (void)append(s, 1);
    site_power_off(s, SITE_ALL);
    sim_disk_copy(site_disk(s, 2), "/old", site_disk(s, 2), SITE_DATA);
    shell_offline_step(&e, s, 2, "raft recover --yes");
    sim_net_cut_both(s->stage.brokers[0].machine, s->stage.brokers[1].machine);
    site_power_on(s, SITE_ALL);
    estate_sleep(&e, 2 * SETTLE_MS);
    SCENARIO_CHECK(!script_replica(s->client, 1, "t", 0)->replica.role.serving,
                   "the stale replica leads");
    sim_net_heal_all(run->sim);
    estate_sleep(&e, SETTLE_MS);
    shell_await_health(&e, s);
    site_power_off(s, 0);
    estate_sleep(&e, SETTLE_MS);
    SCENARIO_CHECK(append(s, 1) == 2, "a record is lost");
    end(&e);
}

SCENARIO(recovery_guard_tells_a_returned_replica_from_a_restarted_one, SIM_FEW_SEEDS)
{
    const char *const settings[] = {NULL}, *const list = "partition replicas -o csv";
    struct estate e;
    struct site *s = begin(&e, run, settings);
    const char *before = shell_until(&e, s, list);

    site_shut_down(s, 1);
    SCENARIO_CHECK(shell_try(&e, s, list).status == 1, "an incomplete list passes");
    site_power_on(s, 1);
    shell_await_health(&e, s);
    SCENARIO_CHECK(strcmp(before, shell_until(&e, s, list)) == 0, "a restart changes the list");
    (void)shell_until(&e, s, "partition move t --onto 0,2");
    (void)shell_until(&e, s, "partition move t --onto 0,1");
    shell_await_health(&e, s);
    SCENARIO_CHECK(strcmp(before, shell_until(&e, s, list)) != 0, "the moves leave no trace");
    end(&e);
}

/* ---- consumer groups ---- */

static const char *const group_settings[] = {"offsets.topic.num.partitions",
                                             "1",
                                             "weir.remote.url",
                                             "file:///simulated",
                                             "weir.remote.lag.max.ms",
                                             "200",
                                             NULL};

/* Leaves node 1 with one record of three, and node 0 down. Group "g" has read two, and group "idle" all. */
static void lose_what_the_group_has_read(struct estate *e, const char *offsets_nodes)
{
    struct site *s = e->primary;

    (void)append(s, 1);
    (void)shell_until(e, s, "group seek g -t t --to start --yes");
    (void)shell_until(e, s,
                      estate_text(e, "partition move __consumer_offsets --onto %s", offsets_nodes));
    site_shut_down(s, 1);
    estate_sleep(e, SETTLE_MS);
    (void)append(s, 1);
    (void)append(s, 1);
    (void)shell_until(e, s, "group seek g -t t --to 2 --yes");
    (void)shell_until(e, s, "group seek idle -t t --to end --yes");
    estate_sleep(e, SETTLE_MS);
    site_power_off(s, 0);
    site_power_on(s, 1);
    estate_sleep(e, 2 * SETTLE_MS);
}

static void expect(struct estate *e, const char *line, int status, const char *text)
{
    const struct command_result r = shell_try(e, e->primary, line);

    SCENARIO_CHECK(r.status == status &&
                       (strstr(r.out, text) != NULL || strstr(r.err, text) != NULL),
                   "weir %s exits with status %d:\n%s%s", line, r.status, r.out, r.err);
}

SCENARIO(recovery_guard_moves_a_group_back_only_over_lost_records, SIM_FEW_SEEDS)
{
    const bool is_tiered = run->seed % 2;
    struct estate e;
    struct site *s = begin(&e, run, group_settings);

    if (is_tiered) {
        (void)shell_until(&e, s, "topic alter t -c remote.storage.enable=true");
    }
    lose_what_the_group_has_read(&e, "2");
    expect(&e, "partition recover --yes", 0, "moved group g back from offset 2 to 1");
    expect(&e, "group lag g -o jsonl", 0, is_tiered ? "\"committed\":2" : "\"committed\":1");
    end(&e);
}

SCENARIO(recovery_guard_waits_for_the_offsets_of_groups, SIM_FEW_SEEDS)
{
    struct estate e;
    struct site *s = begin(&e, run, group_settings);

    lose_what_the_group_has_read(&e, "0");
    expect(&e, "partition recover t --yes", 1, "--accept-loss");
    expect(&e, "partition recover t --yes --accept-loss", 0, "Recovered 1 partition");
    site_power_on(s, 0);
    estate_sleep(&e, SETTLE_MS);
    expect(&e, "group lag g -o jsonl", 0, "\"committed\":1");
    end(&e);
}

SCENARIO(recovery_guard_names_a_group_that_has_members, SIM_FEW_SEEDS)
{
    struct bytes topic = BYTES("t");
    struct consumer_group_heartbeat_request rq;
    struct consumer_group_heartbeat_response rs;
    struct estate e;
    struct site *s = begin(&e, run, group_settings);

    lose_what_the_group_has_read(&e, "2");
    consumer_group_heartbeat_request_init(&rq);
    rq.group_id = BYTES("g");
    rq.member_id = BYTES("m");
    rq.rebalance_timeout_ms = SETTLE_MS;
    rq.subscribed_topic_names = (struct string_array){&topic, 1};
    rq.topic_partitions.len = 0;
    SCENARIO_CHECK(script_call(s->client, 2, API_CONSUMER_GROUP_HEARTBEAT, &rq, &rs) &&
                       rs.error_code == KAFKA_NONE,
                   "the member cannot join");
    expect(&e, "partition recover --yes", 1, "because it has members");
    expect(&e, "partition recover --yes --accept-loss", 0,
           "moved group idle back from offset 3 to 1");
    end(&e);
}

/* ---- elections without the command ---- */

static void elect_and_append(struct estate *e, int records)
{
    SCENARIO_CHECK(elect_like_kafka(e->primary) == KAFKA_NONE, "the election is refused");
    estate_sleep(e, SETTLE_MS);
    for (int i = 0; i < records; i++) {
        (void)append(e->primary, 1);
    }
}

SCENARIO(recovery_guard_moves_groups_back_after_any_unclean_election, SIM_FEW_SEEDS)
{
    const bool is_tiered = run->seed % 3 == 0;
    struct estate e;
    struct site *s = begin(&e, run, group_settings);

    if (is_tiered) {
        (void)shell_until(&e, s, "topic alter t -c remote.storage.enable=true");
    }
    lose_what_the_group_has_read(&e, run->seed % 3 == 1 ? "0" : "2");
    if (run->seed % 2) {
        elect_and_append(&e, 0);
    } else {
        (void)shell_until(&e, s, "topic alter t -c unclean.leader.election.enable=true");
        estate_sleep(&e, 2 * SETTLE_MS);
    }
    for (int i = 0; i < 4; i++) {
        (void)append(s, 1);
    }
    site_power_on(s, 0);
    estate_sleep(&e, SETTLE_MS);
    expect(&e, "group lag g -o jsonl", 0, is_tiered ? "\"committed\":2" : "\"committed\":1");

    /* A later commit stays, and a second election moves it back only over its own loss. */
    (void)shell_until(&e, s, "group seek g --to 4 --yes");
    site_power_off(s, SITE_ALL);
    site_power_on(s, SITE_ALL);
    shell_await_health(&e, s);
    site_shut_down(s, 1);
    estate_sleep(&e, SETTLE_MS);
    (void)append(s, 1);
    (void)shell_until(&e, s, "group seek idle --to end --yes");
    site_power_off(s, 0);
    site_power_on(s, 1);
    estate_sleep(&e, 2 * SETTLE_MS);
    (void)elect_like_kafka(s);
    estate_sleep(&e, SETTLE_MS);
    const int64_t first_new = append(s, 1);

    site_power_on(s, 0);
    estate_sleep(&e, SETTLE_MS);
    expect(&e, "group lag g -o jsonl", 0, "\"committed\":4");
    expect(&e, "group lag idle -o jsonl", 0, estate_text(&e, "\"committed\":%" PRId64, first_new));
    end(&e);
}

SCENARIO(recovery_guard_refuses_below_level_6_only_if_a_group_could_skip, SIM_FEW_SEEDS)
{
    const char *const settings[] = {"offsets.topic.num.partitions", "1", "weir.feature.level.max",
                                    run->seed % 2 ? "4" : "5", NULL};
    const bool is_offline = run->seed % 3 == 0;
    struct estate e;
    struct site *s = begin(&e, run, settings);

    lose_what_the_group_has_read(&e, is_offline ? "0" : "2");
    SCENARIO_CHECK(elect_like_kafka(s) == KAFKA_ELIGIBLE_LEADERS_NOT_AVAILABLE, "no refusal");
    if (run->seed % 3 == 1) {
        (void)shell_until(&e, s, "group delete g idle --yes");
        elect_and_append(&e, 1);
    } else {
        expect(&e,
               is_offline ? "partition recover t --yes --accept-loss" : "partition recover t --yes",
               0, "Recovered 1 partition");
    }
    end(&e);
}

static void heartbeat(const struct site *s, int32_t member_epoch)
{
    struct consumer_group_heartbeat_request rq;
    struct consumer_group_heartbeat_response rs;
    struct bytes topic = BYTES("t");

    consumer_group_heartbeat_request_init(&rq);
    rq.group_id = rq.member_id = BYTES("running");
    rq.member_epoch = member_epoch;
    rq.rebalance_timeout_ms = 60000;
    rq.subscribed_topic_names = (struct string_array){&topic, 1};
    rq.topic_partitions.len = 0;
    SCENARIO_CHECK(script_call(s->client, 2, API_CONSUMER_GROUP_HEARTBEAT, &rq, &rs) &&
                       rs.error_code == KAFKA_NONE,
                   "the heartbeat failed");
}

SCENARIO(recovery_guard_refuses_below_level_6_while_a_member_may_commit, SIM_FEW_SEEDS)
{
    const char *const settings[] = {"offsets.topic.num.partitions", "1", "weir.feature.level.max",
                                    "5", NULL};
    struct estate e;
    struct site *s = begin(&e, run, settings);

    lose_what_the_group_has_read(&e, "2");
    (void)shell_until(&e, s, "group delete g idle --yes");
    heartbeat(s, 0);
    SCENARIO_CHECK(elect_like_kafka(s) == KAFKA_ELIGIBLE_LEADERS_NOT_AVAILABLE, "no refusal");
    heartbeat(s, -1);
    elect_and_append(&e, 1);
    end(&e);
}

/* Requests the offset of group "g" as a consumer does. Returns -1 if that is refused. */
static int64_t fetch_offset(const struct site *s, int broker)
{
    struct offset_fetch_request_group_topic topic = {.name = BYTES("t"),
                                                     .topic_id = script_topic_id(s->client, "t"),
                                                     .partition_indexes = {&(int32_t){0}, 1}};
    struct offset_fetch_request_group group = {
        .group_id = BYTES("g"), .member_epoch = -1, .topics = {&topic, 1}};
    const struct offset_fetch_request rq = {.groups = {&group, 1}};
    struct offset_fetch_response rs;

    /* The first call may find that the broker has restarted. */
    SCENARIO_CHECK(script_try(s->client, broker, API_OFFSET_FETCH, &rq, &rs) ||
                       script_call(s->client, broker, API_OFFSET_FETCH, &rq, &rs),
                   "no response");
    return rs.groups.at[0].error_code != KAFKA_NONE
               ? -1
               : rs.groups.at[0].topics.at[0].partitions.at[0].committed_offset;
}

/* The coordinator is down during the election, and returns after the survivor has failed too. */
SCENARIO(recovery_guard_serves_a_group_whose_partition_is_offline_again, SIM_FEW_SEEDS)
{
    struct estate e;
    struct site *s = begin(&e, run, group_settings);

    script_create(s->client, &(struct script_topic){
                                 .name = "u", .partitions = 1, .brokers = {2}, .replicas = 1});
    (void)shell_until(&e, s, "group seek g -t u --to start --yes");
    lose_what_the_group_has_read(&e, "0");
    elect_and_append(&e, 2);
    site_power_off(s, 1);
    site_power_on(s, 0);
    estate_sleep(&e, 2 * SETTLE_MS);
    SCENARIO_CHECK(fetch_offset(s, 0) < 0, "an unchecked offset is served");
    const struct command_result r = shell_try(&e, s, "group lag g -o jsonl");

    SCENARIO_CHECK(strstr(r.out, "\"committed\":0") != NULL, "topic u is missing: %s%s", r.out,
                   r.err);
    if (run->seed % 2) {
        site_power_on(s, 1);
    } else {
        expect(&e, "partition recover t --yes --accept-loss --force", 0, "Recovered 1 partition");
    }
    estate_sleep(&e, SETTLE_MS);
    const int64_t log_end = append(s, 1);

    SCENARIO_CHECK(fetch_offset(s, 0) == (run->seed % 2 ? 1 : MIN(2, log_end)),
                   "the offset is wrong");
    end(&e);
}

/* Appends a record that only node 0 has. */
static void append_alone(struct estate *e)
{
    site_shut_down(e->primary, 1);
    estate_sleep(e, SETTLE_MS);
    (void)append(e->primary, 1);
}

static void lose_node_0(struct estate *e, int new_records)
{
    site_power_off(e->primary, 0);
    site_power_on(e->primary, 1);
    estate_sleep(e, 2 * SETTLE_MS);
    elect_and_append(e, new_records);
}

static struct init_producer_id_response commit_in_transaction(struct estate *e, int64_t offset)
{
    struct site *s = e->primary;
    struct bytes name = BYTES("x");
    const struct find_coordinator_request find = {.key_type = 1, .coordinator_keys = {&name, 1}};
    const struct init_producer_id_request init = {.transactional_id = name,
                                                  .transaction_timeout_ms = 600000,
                                                  .producer_id = -1,
                                                  .producer_epoch = -1};
    struct find_coordinator_response found;
    struct init_producer_id_response id;
    struct txn_offset_commit_response rs;

    (void)script_call(s->client, 2, API_FIND_COORDINATOR, &find, &found);
    (void)shell_until(e, s, "partition move __transaction_state --onto 2");
    estate_sleep(e, SETTLE_MS);
    SCENARIO_CHECK(script_call(s->client, 2, API_INIT_PRODUCER_ID, &init, &id) &&
                       id.error_code == KAFKA_NONE,
                   "no producer id");
    struct txn_offset_commit_request_partition partition = {.committed_offset = offset,
                                                            .committed_leader_epoch = -1};
    struct txn_offset_commit_request_topic topic = {.name = BYTES("t"),
                                                    .topic_id = script_topic_id(s->client, "t"),
                                                    .partitions = {&partition, 1}};
    struct txn_offset_commit_request rq;

    txn_offset_commit_request_init(&rq);
    rq.transactional_id = name;
    rq.group_id = BYTES("g");
    rq.producer_id = id.producer_id;
    rq.producer_epoch = id.producer_epoch;
    rq.topics = (struct txn_offset_commit_request_topics){&topic, 1};
    SCENARIO_CHECK(script_call(s->client, 2, API_TXN_OFFSET_COMMIT, &rq, &rs) &&
                       rs.topics.at[0].partitions.at[0].error_code == KAFKA_NONE,
                   "the commit fails");
    return id;
}

static struct site *begin_with_coordinator_on_node_2(struct estate *e, struct scenario_run *run)
{
    static const char *const settings[] = {"offsets.topic.num.partitions",
                                           "1",
                                           "transaction.state.log.num.partitions",
                                           "1",
                                           "transaction.state.log.min.isr",
                                           "1",
                                           "offsets.topic.replication.factor",
                                           "1",
                                           "transaction.state.log.replication.factor",
                                           "1",
                                           "offsets.retention.check.interval.ms",
                                           "1000",
                                           NULL};
    struct site *s = begin(e, run, settings);

    (void)append(s, 1);
    (void)shell_until(e, s, "group seek g -t t --to start --yes");
    (void)shell_until(e, s, "partition move __consumer_offsets --onto 2");
    return s;
}

SCENARIO(recovery_guard_moves_the_offset_of_an_open_transaction_back, SIM_FEW_SEEDS)
{
    struct estate e;
    struct site *s = begin_with_coordinator_on_node_2(&e, run);
    const struct init_producer_id_response id = commit_in_transaction(&e, 2);
    const struct end_txn_request rq = {.transactional_id = BYTES("x"),
                                       .producer_id = id.producer_id,
                                       .producer_epoch = id.producer_epoch,
                                       .committed = run->seed % 2};
    struct end_txn_response rs;

    append_alone(&e);
    lose_node_0(&e, 3);
    SCENARIO_CHECK(script_call(s->client, 2, API_END_TXN, &rq, &rs) && rs.error_code == KAFKA_NONE,
                   "the transaction does not end");
    estate_sleep(&e, SETTLE_MS);
    SCENARIO_CHECK(fetch_offset(s, 2) == (rq.committed ? 1 : 0), "the offset is wrong");
    end(&e);
}

static void commit_with_epoch(const struct site *s, int64_t offset, int32_t epoch)
{
    struct offset_commit_request_partition partition = {.committed_offset = offset,
                                                        .committed_leader_epoch = epoch};
    struct offset_commit_request_topic topic = {.name = BYTES("t"),
                                                .topic_id = script_topic_id(s->client, "t"),
                                                .partitions = {&partition, 1}};
    struct offset_commit_request rq;
    struct offset_commit_response rs;

    offset_commit_request_init(&rq);
    rq.group_id = BYTES("g");
    rq.topics = (struct offset_commit_request_topics){&topic, 1};
    SCENARIO_CHECK(script_call(s->client, 2, API_OFFSET_COMMIT, &rq, &rs) &&
                       rs.topics.at[0].partitions.at[0].error_code == KAFKA_NONE,
                   "the commit fails");
}

/* A consumer finishes a lost record after the election, commits, and exits. */
SCENARIO(recovery_guard_moves_a_late_commit_back, SIM_FEW_SEEDS)
{
    struct estate e;
    struct site *s = begin_with_coordinator_on_node_2(&e, run);

    append_alone(&e);
    const int32_t lost_epoch = script_replica(s->client, 0, "t", 0)->replica.role.epoch;

    lose_node_0(&e, 3);
    for (int i = 0; i < 2; i++) {
        commit_with_epoch(s, 2, lost_epoch);
        estate_sleep(&e, SETTLE_MS);
        SCENARIO_CHECK(fetch_offset(s, 2) == 1, "the group skips a new record");
    }
    const int32_t harmless[] = {-1, 0, script_replica(s->client, 1, "t", 0)->replica.role.epoch};

    site_power_off(s, 1);
    commit_with_epoch(s, 0, lost_epoch);
    SCENARIO_CHECK(fetch_offset(s, 2) == 0, "each commit of a surviving record needs the leader");
    for (size_t i = 0; i < COUNT_OF(harmless); i++) {
        commit_with_epoch(s, 3, harmless[i]);
        SCENARIO_CHECK(fetch_offset(s, 2) == 3, "the commit of a new record is not served");
    }
    end(&e);
}

enum { RETENTION_MS = 90 * 1000 };

static void commit_with_retention(struct estate *e, int64_t offset)
{
    enum { VERSION = 2 }; /* newer versions have no retention */
    struct offset_commit_request_partition partition = {.committed_offset = offset,
                                                        .committed_leader_epoch = -1};
    struct offset_commit_request_topic topic = {.name = BYTES("t"), .partitions = {&partition, 1}};
    struct offset_commit_request rq;
    uint8_t body[128];
    struct wire_writer w = wire_writer_of(body, sizeof(body));

    offset_commit_request_init(&rq);
    rq.group_id = BYTES("g");
    rq.retention_time_ms = RETENTION_MS;
    rq.topics = (struct offset_commit_request_topics){&topic, 1};
    const struct bytes encoded = {body, message_size(&offset_commit_request_message, VERSION, &rq)};

    message_write(&w, &offset_commit_request_message, VERSION, &rq);
    (void)script_try_bytes(
        e->primary->client, 2,
        (struct script_request){API_OFFSET_COMMIT, VERSION, encoded, SCRIPT_TRY_US});
}

SCENARIO(recovery_guard_keeps_the_retention_of_a_commit, SIM_FEW_SEEDS)
{
    const bool commits_again = run->seed % 2;
    struct estate e;
    struct site *s = begin_with_coordinator_on_node_2(&e, run);

    append_alone(&e);
    commit_with_retention(&e, 2);
    lose_node_0(&e, 3);
    if (commits_again) {
        commit_with_retention(&e, 3);
    }
    site_power_off(s, 2);
    site_power_on(s, 2);
    estate_sleep(&e, SETTLE_MS);
    SCENARIO_CHECK(fetch_offset(s, 2) == (commits_again ? 3 : 1), "the offset is wrong");
    estate_sleep(&e, 2 * RETENTION_MS);
    SCENARIO_CHECK(fetch_offset(s, 2) < 0, "the offset does not expire");
    end(&e);
}

static void lose_node_0_while_consuming(void *estate, uint32_t request)
{
    enum { IDLE_REQUEST = 15 };
    struct estate *e = estate;

    if (request == IDLE_REQUEST) {
        lose_node_0(e, e->run->seed % 2 ? 1 : 3);
    }
}

SCENARIO(recovery_guard_moves_a_running_consume_command_back, SIM_FEW_SEEDS)
{
    struct estate e;
    struct site *s = begin(&e, run, group_settings);
    const struct command how = {.machine = e.desk,
                                .arena = run->arena,
                                .on_request = lose_node_0_while_consuming,
                                .context = &e};

    (void)append(s, 1);
    append_alone(&e);
    (void)append(s, 1);
    const struct command_result r = command_run(
        &how, "consume t --from 2 -n 2 -o jsonl --timeout 120 -b %s", s->stage.voters[2].at.host);

    SCENARIO_CHECK(r.status == 0 && strstr(r.out, "\"offset\":1") != NULL,
                   "a new record is skipped: %s%s", r.out, r.err);
    end(&e);
}

/* Receives one message, and returns the request that deletes it. */
static const char *receive_one(struct estate *e, struct sqs_caller *sqs, const char *host)
{
    const struct json_node *response =
        sqs_caller_try(sqs, host, "ReceiveMessage",
                       "{'QueueUrl':'t','WaitTimeSeconds':1,'VisibilityTimeout':3600}");
    const struct json_node *all = json_tree_find(response, BYTES("Messages"));

    SCENARIO_CHECK(all != NULL && all->count > 0, "a message is skipped");
    return (const char *)arena_format(
               e->run->arena, "{'QueueUrl':'t','ReceiptHandle':'%.*s'}",
               BYTES_ARG(json_tree_string(json_tree_find(all->items, BYTES("ReceiptHandle")))))
        .at;
}

static void make_queue(struct estate *e, struct sqs_caller *sqs, const char *host)
{
    struct site *s = e->primary;

    site_shut_down(s, 2);
    sqs_clients_configure(&s->stage, 2);
    site_power_on(s, 2);
    shell_await_health(e, s);
    (void)shell_until(e, s,
                      "topic alter t -c weir.queue=true -c message.timestamp.type=LogAppendTime");
    SCENARIO_CHECK(sqs_caller_try(sqs, host, "CreateQueue", "{'QueueName':'t'}") != NULL,
                   "no queue");
}

SCENARIO(recovery_guard_refuses_below_level_6_for_an_sqs_queue, SIM_FEW_SEEDS)
{
    const char *const settings[] = {"share.coordinator.state.topic.num.partitions",
                                    "1",
                                    "offsets.topic.num.partitions",
                                    "1",
                                    "weir.feature.level.max",
                                    "5",
                                    NULL};
    struct estate e;
    struct site *s = begin(&e, run, settings);
    struct sqs_caller *sqs = sqs_caller_new(run->sim, "10.0.9.26", run->arena);

    make_queue(&e, sqs, s->stage.voters[2].at.host);
    lose_what_the_group_has_read(&e, "2");
    (void)shell_until(&e, s, "group delete g idle --yes");
    SCENARIO_CHECK(elect_like_kafka(s) == KAFKA_ELIGIBLE_LEADERS_NOT_AVAILABLE, "no refusal");
    expect(&e, "partition recover t --yes", 0, "Recovered 1 partition");
    sqs_caller_free(sqs);
    end(&e);
}

SCENARIO(recovery_guard_delivers_the_new_message_at_a_deleted_offset, SIM_FEW_SEEDS)
{
    const char *const settings[] = {"offsets.topic.num.partitions", "1",
                                    "share.coordinator.state.topic.num.partitions", "1", NULL};
    struct estate e;
    struct site *s = begin(&e, run, settings);
    struct sqs_caller *sqs = sqs_caller_new(run->sim, "10.0.9.26", run->arena);
    const char *host = s->stage.voters[2].at.host;

    make_queue(&e, sqs, host);
    (void)append(s, 1);
    estate_sleep(&e, SETTLE_MS);
    (void)receive_one(&e, sqs, host);
    append_alone(&e);
    const char *lost = receive_one(&e, sqs, host);

    SCENARIO_CHECK(sqs_caller_try(sqs, host, "DeleteMessage", lost) != NULL, "no deletion");
    lose_node_0(&e, 1);
    const char *fresh = receive_one(&e, sqs, host);

    SCENARIO_CHECK(sqs_caller_try(sqs, host, "DeleteMessage", lost) == NULL,
                   "the handle of a lost message deletes a new one");
    SCENARIO_CHECK(sqs_caller_try(sqs, host, "DeleteMessage", fresh) != NULL, "no deletion");
    sqs_caller_free(sqs);
    end(&e);
}
