/* tests/sim/truncation_check_scenario.c: what a consumer needs to detect a truncation (KIP-320).
 *
 * A consumer that misses a truncation skips records. One that detects a false truncation resets its position.
 */
#include "schema/api_versions.h"
#include "schema/offset_for_leader_epoch.h"
#include "tests/sim/script_client.h"
#include "tests/sim/takeover_stage.h"

enum { BROKERS = 3, SOLE = 2, SECOND_US = 1000 * 1000, POLL_US = 2000, POLLS_MAX = 20000 };

/* Returns the partition from broker 0's metadata, as the named software sees it. */
static struct metadata_response_partition describe_as(struct script_client *c, const char *software)
{
    struct api_versions_request in;
    struct api_versions_response out;

    api_versions_request_init(&in);
    in.client_software_name = bytes_of(software);
    in.client_software_version = BYTES("1");
    SCENARIO_CHECK(script_call(c, 0, API_API_VERSIONS, &in, &out) && out.error_code == KAFKA_NONE,
                   "ApiVersions fails");
    return script_describe(c, 0, "t", 0);
}

/* Models librdkafka, which checks its position only when the epoch rises and the partition has a leader. */
struct consumer {
    struct script_client *client;
    int32_t epoch, checked_epoch;
};

static void await_leader(struct consumer *k, bool is_wanted)
{
    for (int polls = 0;; polls++) {
        const struct metadata_response_partition p = describe_as(k->client, "librdkafka");
        const bool has_leader = p.leader_id >= 0;

        if (has_leader && p.leader_epoch > k->epoch) {
            k->checked_epoch = p.leader_epoch;
        }
        k->epoch = p.leader_epoch < 0 ? -1 : MAX(k->epoch, p.leader_epoch);
        SCENARIO_CHECK(!has_leader || k->checked_epoch == k->epoch,
                       "the consumer fetches in epoch %d, but checked its position in epoch %d",
                       k->epoch, k->checked_epoch);
        if (has_leader == is_wanted) {
            return;
        }
        SCENARIO_CHECK(polls < POLLS_MAX, "the leader stays %d", p.leader_id);
        script_sleep(k->client, POLL_US);
    }
}

/* An epoch that the consumer first sees without a leader is led later: after a registration, and after a clean restart. */
SCENARIO(a_consumer_checks_its_position_in_every_epoch, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run, .count = BROKERS};
    struct script_client *c = script_client_begin(&s);
    struct consumer k = {script_client_new(&s, "10.0.7.1", NULL), -1, -1};
    struct script_client *tool = script_client_new(&s, "10.0.7.2", NULL);

    script_create(c, &(struct script_topic){"t", 1, {SOLE}, 1, {NULL}});
    await_leader(&k, true);
    for (int round = 0; round < 2; round++) {
        const int32_t before = k.epoch;

        script_sleep(c, SECOND_US);
        (void)script_describe(c, SOLE, "t", 0); /* reconnects */
        SCENARIO_CHECK(script_produce(c, SOLE, &(struct script_batch){"t", 0, 1, 1, 1}).error ==
                           KAFKA_NONE,
                       "the leader refuses a record");
        takeover_power_off(&s, SOLE);
        await_leader(&k, false);
        SCENARIO_CHECK(describe_as(tool, "weir").leader_epoch == before,
                       "the command line needs the epoch for a forced recovery");
        takeover_power_on(&s, SOLE);
        if (round == 1) {
            script_sleep(c, SECOND_US);
            cluster_stage_stop(&s, SOLE);
            script_sleep(c, SECOND_US);
            await_leader(&k, false);
            takeover_power_on(&s, SOLE);
        }
        await_leader(&k, true);
        SCENARIO_CHECK(k.epoch > before, "the epoch is still %d", k.epoch);
    }
    script_client_free(tool);
    script_client_free(k.client);
    script_client_end(c);
}

static struct offset_for_leader_epoch_response_partition epoch_end(struct script_client *c,
                                                                   int broker, int32_t epoch)
{
    struct offset_for_leader_epoch_request_partition position = {.current_leader_epoch = -1,
                                                                 .leader_epoch = epoch};
    struct offset_for_leader_epoch_request_topic topic = {.topic = BYTES("t"),
                                                          .partitions = {&position, 1}};
    const struct offset_for_leader_epoch_request in = {.replica_id = -1, .topics = {&topic, 1}};
    struct offset_for_leader_epoch_response out;

    SCENARIO_CHECK(script_call(c, broker, API_OFFSET_FOR_LEADER_EPOCH, &in, &out), "no response");
    return out.topics.at[0].partitions.at[0];
}

/* A consumer resets its position if the leader does not know its epoch. A suspended machine resumes as a leader. */
SCENARIO(a_replaced_leader_calls_no_epoch_unknown, SIM_FEW_SEEDS)
{
    struct cluster_stage s = {.run = run, .count = BROKERS};
    struct script_client *c = script_client_begin(&s);

    script_create(c, &(struct script_topic){"t", 1, {0, 1, 2}, BROKERS, {NULL}});
    script_sleep(c, SECOND_US);
    const int old = script_leader(c, "t", 0);
    const int32_t next_epoch = script_describe(c, old, "t", 0).leader_epoch + 1;
    struct offset_for_leader_epoch_response_partition p = epoch_end(c, old, next_epoch);

    SCENARIO_CHECK(p.error_code == KAFKA_NONE && p.end_offset == -1 && p.leader_epoch == -1,
                   "an unknown epoch gets error %d", p.error_code);
    takeover_isolate(&s, old);
    sim_node_suspend(s.brokers[old].machine, 3 * (uint64_t)SECOND_US);
    sim_run_for(run->sim, 3 * (uint64_t)SECOND_US);
    p = epoch_end(c, old, next_epoch);
    SCENARIO_CHECK(p.error_code == KAFKA_NOT_LEADER_OR_FOLLOWER,
                   "a replaced leader responds with %d", p.error_code);
    script_client_end(c);
}
