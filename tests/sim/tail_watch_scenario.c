/* tests/sim/tail_watch_scenario.c: a consumer repeats its fetch at the end of a topic, so that tail watches answer it.
 *
 * PROMISE  The next fetch still sees every acknowledged record, a new ACL, a new leader, and the deletion of the topic.
 */
#include "protocol/acl.h"
#include "schema/create_acls.h"
#include "schema/delete_topics.h"
#include "schema/fetch.h"
#include "tests/sim/script_client.h"

#define TOPIC "tail"

enum {
    BROKERS = 3,
    PARTITIONS = 6,
    ROUNDS = 30,
    WAIT_MS = 20,
    SPREAD_FETCHES = 10,
    MOVE_FETCHES = 3000
};

struct consumer {
    struct cluster_stage stage;
    struct script_client *client;
    int broker;
    struct fetch_request_topic topic;
    struct fetch_request_partition asked[PARTITIONS];
};

static const struct fetch_response_partition *fetch(struct consumer *c)
{
    struct fetch_request rq;
    struct fetch_response rs;

    fetch_request_init(&rq);
    rq.max_wait_ms = WAIT_MS;
    rq.min_bytes = 1;
    rq.isolation_level = (int8_t)sim_random_below(c->stage.random, 2);
    rq.topics = (struct fetch_request_topics){&c->topic, 1};
    bool is_answered = script_call(c->client, c->broker, API_FETCH, &rq, &rs);
    ASSERT(is_answered && rs.responses.len == 1);
    return rs.responses.at[0].partitions.at;
}

static void follow(struct consumer *c)
{
    for (int round = 0; round < ROUNDS; round++) {
        int32_t written = (int32_t)sim_random_below(c->stage.random, PARTITIONS);
        struct script_ack ack =
            script_produce(c->client, c->broker, &(struct script_batch){TOPIC, written, -1, 10, 1});
        const struct fetch_response_partition *got = fetch(c);

        c->asked[written].fetch_offset = ack.offset + 1;
        for (int i = 0; i < PARTITIONS; i++) {
            SCENARIO_CHECK(got[i].high_watermark == c->asked[i].fetch_offset &&
                               (got[i].records.len > 0) == (i == written),
                           "round %d: the answer for partition %d is out of date", round, i);
        }
    }
    SCENARIO_CHECK(!list_empty(&script_replica(c->client, c->broker, TOPIC, 0)->tail_watches),
                   "no watch was used");
}

static void begin(struct consumer *c, struct scenario_run *run)
{
    static const char *const settings[] = {
        "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found", "true", NULL};

    *c = (struct consumer){.stage = {.run = run, .count = BROKERS, .settings = settings}};
    c->client = script_client_begin(&c->stage);
    script_create(c->client, &(struct script_topic){.name = TOPIC,
                                                    .partitions = PARTITIONS,
                                                    .brokers = {0, 1, 2},
                                                    .replicas = BROKERS});
    c->broker = script_leader(c->client, TOPIC, 0);
    c->topic = (struct fetch_request_topic){.topic = BYTES(TOPIC),
                                            .topic_id = script_topic_id(c->client, TOPIC),
                                            .partitions = {c->asked, PARTITIONS}};
    for (int32_t i = 0; i < PARTITIONS; i++) {
        c->asked[i] = (struct fetch_request_partition){
            .partition = i,
            .current_leader_epoch =
                script_replica(c->client, c->broker, TOPIC, i)->replica.role.epoch,
            .last_fetched_epoch = -1,
            .partition_max_bytes = 1 << 20};
    }
    follow(c);
}

/* SPREAD_FETCHES give the metadata time to arrive, and take much less than a watch is trusted for. */
static void end_with(struct consumer *c, enum kafka_error expected)
{
    for (int i = 0; i < SPREAD_FETCHES; i++) {
        (void)fetch(c);
        script_sleep(c->client, (uint64_t)WAIT_MS * US_PER_MS);
    }
    const struct fetch_response_partition *got = fetch(c);
    SCENARIO_CHECK(got->error_code == expected && got->high_watermark == -1, "error %d",
                   got->error_code);
    script_client_end(c->client);
}

SCENARIO(a_watched_tail_is_refused_after_an_acl_change, SIM_FEW_SEEDS)
{
    struct create_acls_request_creation deny = {.resource_type = ACL_TOPIC,
                                                .resource_name = BYTES(TOPIC),
                                                .resource_pattern_type = ACL_LITERAL,
                                                .principal = BYTES("User:*"),
                                                .host = BYTES("*"),
                                                .operation = ACL_READ,
                                                .permission_type = ACL_DENY};
    struct create_acls_response rs;
    struct consumer c;

    begin(&c, run);
    SCENARIO_CHECK(script_call(c.client, c.broker, API_CREATE_ACLS,
                               &(struct create_acls_request){.creations = {&deny, 1}}, &rs),
                   "no response");
    end_with(&c, KAFKA_TOPIC_AUTHORIZATION_FAILED);
}

SCENARIO(a_watched_tail_goes_with_its_topic, SIM_FEW_SEEDS)
{
    struct delete_topics_request_topic topic = {.name = BYTES(TOPIC)};
    struct delete_topics_request rq = {.topics = {&topic, 1}, .timeout_ms = 10 * 1000};
    struct delete_topics_response rs;
    struct consumer c;

    begin(&c, run);
    SCENARIO_CHECK(script_call(c.client, c.broker, API_DELETE_TOPICS, &rq, &rs), "no response");
    end_with(&c, KAFKA_UNKNOWN_TOPIC_ID);
}

SCENARIO(a_watched_tail_is_not_served_by_the_former_leader, SIM_FEW_SEEDS)
{
    struct consumer c;

    begin(&c, run);
    script_reassign(c.client,
                    &(struct script_topic){
                        .name = TOPIC, .partitions = PARTITIONS, .brokers = {1, 2}, .replicas = 2});
    for (int i = 0; i < MOVE_FETCHES && script_serving(c.client, TOPIC, 0) <= 0; i++) {
        (void)fetch(&c);
    }
    SCENARIO_CHECK(fetch(&c)->error_code != KAFKA_NONE, "the former leader still answers");
    script_client_end(c.client);
}
