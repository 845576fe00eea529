/* tests/unit/quota_test.c: which quota applies, what a request is charged, and what the quota APIs accept. */
#include "broker/security/quota.h"

#include "base/mem.h"
#include "broker/security/quota_buckets.h"
#include "broker/security/quota_rules.h"
#include "schema/alter_client_quotas.h"
#include "schema/create_topics.h"
#include "schema/describe_client_quotas.h"
#include "schema/dispatch.h"
#include "schema/metadata.h"
#include "schema/produce.h"
#include "tests/sim/trio_stage.h"

#include <math.h>

/* Entities are written "user=alice,client-id"; a part without '=' is the default. */
static struct alter_client_quotas_request_entities entity_of(struct arena *arena, const char *text)
{
    struct alter_client_quotas_request_entities out =
        alter_client_quotas_request_entities_new(arena, 4);
    struct bytes rest = bytes_of(text);

    for (out.len = 0; rest.len > 0; out.len++) {
        struct bytes part = bytes_slice(rest, 0, (size_t)bytes_find(rest, ','));
        ptrdiff_t equals = bytes_find(part, '=');

        out.at[out.len].entity_type = bytes_slice(part, 0, (size_t)equals);
        out.at[out.len].entity_name =
            equals < 0 ? BYTES_NULL : bytes_slice(part, (size_t)equals + 1, part.len);
        rest = bytes_slice(rest, part.len + 1, rest.len);
    }
    return out;
}

static const double removal = -1000;

static enum kafka_error set(struct trio *t, const char *entity, const char *key, double value)
{
    struct alter_client_quotas_request_op op = {
        .key = bytes_of(key), .value = value, .remove = value <= removal};
    struct alter_client_quotas_request_entry entry = {.entity = entity_of(t->arena, entity),
                                                      .ops = {&op, 1}};
    const struct alter_client_quotas_request in = {.entries = {&entry, 1}};
    struct alter_client_quotas_response out;

    CHECK_OK(
        trio_call(t, 0, BROKER_CALL_ANY,
                  (struct broker_call){.api = API_ALTER_CLIENT_QUOTAS, .in = &in, .out = &out}));
    CHECK_EQ(out.entries.len, 1);
    return out.entries.at[0].error_code;
}

/* A request of user alice, as dispatch has it before the handler. */
static struct request *request_of(struct trio *t, int core, int16_t api_key, const char *client_id)
{
    const struct dispatch_row *row = dispatch_find(api_key);
    struct request *rq = ARENA_NEW(t->arena, struct request);

    *rq = (struct request){.core = node_core(t->at[0].node, core),
                           .arena = t->arena,
                           .image = trio_image(t, 0),
                           .api_key = api_key,
                           .version = row->api->last_stable,
                           .client_id = bytes_of(client_id),
                           .caller.principal = BYTES("User:alice"),
                           .in = arena_alloc(t->arena, row->request_bytes),
                           .out = arena_alloc(t->arena, row->response_bytes)};
    rq->core->now_us = env_now_us(rq->core->env);
    message_init(row->api->request, rq->in);
    message_init(row->api->response, rq->out);
    return rq;
}

static int64_t produce(struct trio *t, int core, const char *client_id, size_t bytes)
{
    struct request *rq = request_of(t, core, API_PRODUCE, client_id);

    rq->frame_bytes = bytes;
    quota_request_ends(rq, dispatch_find(API_PRODUCE));
    CHECK_EQ(((struct produce_response *)rq->out)->throttle_time_ms, rq->throttle_ms);
    return rq->throttle_ms;
}

TEST(quota_levels_apply_in_kafkas_order)
{
    static const struct {
        const char *entity;
        bool per_user, per_client;
    } levels[] = {{"client-id=c,user=alice", true, true},
                  {"user=alice,client-id", true, true},
                  {"user=alice", true, false},
                  {"user,client-id=c", true, true},
                  {"user,client-id", true, true},
                  {"user", true, false},
                  {"client-id=c", false, true},
                  {"client-id", false, true}};
    struct trio t = {.count = 1, .arena = arena};

    trio_start(&t);
    for (size_t i = 0; i < COUNT_OF(levels); i++) {
        CHECK_EQ(set(&t, levels[i].entity, "producer_byte_rate", (double)i + 1), KAFKA_NONE);
    }
    CHECK_EQ((int)quota_of_client(trio_image(&t, 0), QUOTA_PRODUCE, BYTES("bob"), BYTES_NULL).rate,
             5);
    CHECK_EQ((int)quota_of_client(trio_image(&t, 0), QUOTA_FETCH, BYTES("alice"), BYTES("c")).rate,
             0);
    for (size_t i = 0; i < COUNT_OF(levels); i++) {
        (void)mem_fail_nth(i % 2); /* the result does not depend on the index */
        struct quota_match m =
            quota_of_client(trio_image(&t, 0), QUOTA_PRODUCE, BYTES("alice"), BYTES("c"));
        (void)mem_fail_nth(0);
        CHECK_EQ((size_t)m.rate, i + 1);
        CHECK((m.user.at != NULL) == levels[i].per_user &&
              (m.client_id.at != NULL) == levels[i].per_client);
        CHECK_EQ(set(&t, levels[i].entity, "producer_byte_rate", removal), KAFKA_NONE);
    }
    CHECK(!quotas_exist(trio_image(&t, 0)));
    CHECK_EQ(produce(&t, 0, "c", 1 << 30), 0);
    CHECK(t.at[0].node->quota_buckets == NULL);
    trio_free(&t);
}

TEST(quota_of_a_user_is_shared_by_its_clients_on_all_cores)
{
    struct trio t = {.count = 1, .arena = arena};

    trio_start(&t);
    CHECK_EQ(set(&t, "user=alice", "producer_byte_rate", 1000), KAFKA_NONE);
    CHECK_EQ(produce(&t, 0, "a", 10 * 1000), 0); /* the burst */
    CHECK_EQ(produce(&t, 1, "b", 2000), 2000);
    CHECK_EQ(produce(&t, 0, "c", 500), 2500);
    sim_run_for(t.sim, 3 * (uint64_t)SECOND_US);
    CHECK_EQ(produce(&t, 1, "a", 400), 0);
    sim_run_for(t.sim, 100 * (uint64_t)SECOND_US); /* idle time earns at most one burst */
    CHECK_EQ(produce(&t, 1, "a", 11 * 1000), 1000);
    CHECK_EQ(produce(&t, 1, "a", SIZE_MAX), 3600 * 1000);
    CHECK_EQ(set(&t, "user=alice", "producer_byte_rate", 2000), KAFKA_NONE);
    CHECK_EQ(produce(&t, 1, "a", 1000), 0);

    struct request *old = request_of(&t, 0, API_PRODUCE, "a");
    old->caller.is_node = true;
    old->frame_bytes = 1 << 20;
    quota_request_ends(old, dispatch_find(API_PRODUCE));
    CHECK_EQ(old->throttle_ms, 0);
    trio_free(&t);
}

TEST(quota_keeps_a_debt_among_many_client_ids)
{
    struct trio t = {.count = 1, .arena = arena};

    trio_start(&t);
    CHECK_EQ(set(&t, "client-id", "producer_byte_rate", 1000), KAFKA_NONE);
    CHECK_EQ(produce(&t, 0, "greedy", 60 * 1000), 50 * 1000);
    struct request *rq = request_of(&t, 1, API_PRODUCE, "");
    for (int i = 0; i < 4 * QUOTA_BUCKET_COUNT; i++) {
        rq->client_id = (struct bytes){(const uint8_t *)&i, sizeof(i)};
        rq->frame_bytes = 9000;
        quota_request_ends(rq, dispatch_find(API_PRODUCE));
        CHECK_EQ(rq->throttle_ms, 0);
    }
    CHECK_EQ(produce(&t, 0, "greedy", 1000), 51 * 1000);
    trio_free(&t);
}

TEST(quota_limits_a_fetch_and_empties_the_next)
{
    struct trio t = {.count = 1, .arena = arena};

    trio_start(&t);
    CHECK_EQ(set(&t, "user", "consumer_byte_rate", 1000), KAFKA_NONE);
    struct request *rq = request_of(&t, 0, API_FETCH, "c");
    struct fetch_response *out = rq->out;
    (void)quota_request_begins(rq);
    CHECK_EQ(((struct fetch_request *)rq->in)->max_bytes, 10 * 1000);
    CHECK_EQ(rq->throttle_ms, 0);
    out->responses = fetch_response_topics_new(arena, 1);
    out->responses.at[0].partitions = fetch_response_partitions_new(arena, 1);
    out->responses.at[0].partitions.at[0].records = (struct bytes){BYTES("").at, 15 * 1000};
    quota_request_ends(rq, dispatch_find(API_FETCH));
    CHECK(out->throttle_time_ms > 5000 && out->throttle_time_ms < 5200);

    struct request *next = request_of(&t, 1, API_FETCH, "d");
    (void)quota_request_begins(next);
    CHECK_EQ(next->throttle_ms, rq->throttle_ms);
    quota_request_ends(next, dispatch_find(API_FETCH));
    CHECK_EQ(next->throttle_ms, rq->throttle_ms);
    trio_free(&t);
}

TEST(quota_of_request_time_throttles_for_one_window_at_most)
{
    struct trio t = {.count = 1, .arena = arena};

    trio_start(&t);
    CHECK_EQ(set(&t, "user", "request_percentage", 1), KAFKA_NONE);
    struct request *rq = request_of(&t, 0, API_METADATA, "c");
    rq->cpu_us = 105 * 1000 - 10; /* 1 % of 10.5 s */
    quota_request_ends(rq, dispatch_find(API_METADATA));
    CHECK(rq->throttle_ms >= 500 && rq->throttle_ms <= 501);
    rq = request_of(&t, 0, API_METADATA, "c");
    rq->version = 2; /* has no throttle_time_ms */
    rq->cpu_us = SECOND_US;
    quota_request_ends(rq, dispatch_find(API_METADATA));
    CHECK_EQ(rq->throttle_ms, 1000);
    CHECK_EQ(((struct metadata_response *)rq->out)->throttle_time_ms, 0);
    rq = request_of(&t, 0, API_API_VERSIONS, "c");
    quota_request_ends(rq, dispatch_find(API_API_VERSIONS));
    CHECK_EQ(rq->throttle_ms, 0);
    trio_free(&t);
}

TEST(quota_of_mutations_refuses_new_clients_and_throttles_old_ones)
{
    struct trio t = {.count = 3, .arena = arena};
    struct create_topics_request_topic topics[] = {
        {.name = BYTES("a"), .num_partitions = 20, .replication_factor = 1},
        {.name = BYTES("b"), .num_partitions = 1, .replication_factor = 1}};
    const struct create_topics_request in = {.topics = {topics, 2}};
    struct create_topics_response out;

    trio_start(&t);
    CHECK_EQ(set(&t, "user=alice", "controller_mutation_rate", 1), KAFKA_NONE);
    CHECK_OK(
        trio_call(&t, 1, BROKER_CALL_ANY,
                  (struct broker_call){.caller = &(struct caller){.principal = BYTES("User:alice")},
                                       .api = API_CREATE_TOPICS,
                                       .in = &in,
                                       .out = &out}));
    CHECK_EQ(out.topics.at[0].error_code, KAFKA_NONE);
    CHECK_EQ(out.topics.at[1].error_code, KAFKA_THROTTLING_QUOTA_EXCEEDED);
    CHECK_EQ(out.throttle_time_ms, 9000);
    sim_run_for(t.sim, 100 * (uint64_t)SECOND_US);
    struct request *old = request_of(&t, 0, API_CREATE_TOPICS, "c");
    old->version = 5;
    CHECK(quota_admits_mutation(old->core, old, 15) && quota_admits_mutation(old->core, old, 2));
    CHECK_EQ(((struct create_topics_response *)old->out)->throttle_time_ms, 6000);
    trio_free(&t);
}

static int connections_admitted(struct trio *t, const char *host)
{
    struct core *c = trio_enter(t, 0, 0);
    struct env_address peer = {0};
    int count = 0;

    (void)snprintf(peer.host, sizeof(peer.host), "%s", host);
    while (count < 1000 && quota_admits_connection(c, &peer)) {
        count++;
    }
    trio_leave(c);
    return count;
}

TEST(quota_of_connections_is_per_address_in_any_spelling)
{
    struct trio t = {.count = 1, .arena = arena};

    trio_start(&t);
    CHECK_EQ(set(&t, "ip=fe80:0:0:0:0:0:0:1", "connection_creation_rate", 2), KAFKA_NONE);
    CHECK_EQ(set(&t, "ip=FE80::1", "connection_creation_rate", 4), KAFKA_NONE);
    CHECK_EQ(set(&t, "ip=localhost", "connection_creation_rate", 5), KAFKA_NONE);
    CHECK_EQ(connections_admitted(&t, "10.1.1.1"), 1000);
    CHECK_EQ(set(&t, "ip", "connection_creation_rate", 1), KAFKA_NONE);
    CHECK_EQ(connections_admitted(&t, "fe80::1"), 21);
    CHECK_EQ(connections_admitted(&t, "127.0.0.1"), 51);
    CHECK_EQ(connections_admitted(&t, "10.1.1.1"), 11);
    CHECK_EQ(connections_admitted(&t, "10.1.1.2"), 11);
    sim_run_for(t.sim, 3 * (uint64_t)SECOND_US);
    CHECK_EQ(connections_admitted(&t, "10.1.1.1"), 3);
    trio_free(&t);
}

TEST(quota_changes_are_validated)
{
    static const struct {
        const char *entity, *key;
        double value;
    } wrong[] = {{"", "producer_byte_rate", 1},
                 {"group=g", "producer_byte_rate", 1},
                 {"user=", "producer_byte_rate", 1},
                 {"user=a,user=b", "producer_byte_rate", 1},
                 {"user=a,ip=::1", "producer_byte_rate", 1},
                 {"client-id,ip", "producer_byte_rate", 1},
                 {"user,client-id,ip", "producer_byte_rate", 1},
                 {"user", "nonsense", 1},
                 {"user", "connection_creation_rate", 1},
                 {"ip", "producer_byte_rate", 1},
                 {"ip=example.org", "connection_creation_rate", 1},
                 {"ip", "connection_creation_rate", 3e9},
                 {"user", "producer_byte_rate", 0},
                 {"user", "producer_byte_rate", 1.5},
                 {"user", "consumer_byte_rate", 1e19},
                 {"user", "request_percentage", NAN},
                 {"user", "request_percentage", INFINITY}};
    static const char *const held_back[] = {"weir.feature.level.max", "0", NULL};
    struct trio t = {.count = 1, .arena = arena}, old = t;

    trio_start(&t);
    for (size_t i = 0; i < COUNT_OF(wrong); i++) {
        CHECK_EQ(set(&t, wrong[i].entity, wrong[i].key, wrong[i].value), KAFKA_INVALID_REQUEST);
    }
    CHECK_EQ(set(&t, "user", "nonsense", removal), KAFKA_NONE);
    CHECK(!quotas_exist(trio_image(&t, 0)));
    trio_free(&t);
    old.settings = held_back;
    trio_start(&old);
    CHECK_EQ(set(&old, "user", "producer_byte_rate", 1), KAFKA_UNSUPPORTED_VERSION);
    trio_free(&old);
}

/* The number of entities, or the error as a negative number. The name "*" matches any. */
static int describe(struct trio *t, const char *filter, bool strict)
{
    struct alter_client_quotas_request_entities parts = entity_of(t->arena, filter);
    struct describe_client_quotas_request in = {
        .components = describe_client_quotas_request_components_new(t->arena, parts.len),
        .strict = strict};
    struct describe_client_quotas_response out;

    for (int32_t i = 0; i < parts.len; i++) {
        struct bytes name = parts.at[i].entity_name;
        bool any = bytes_equal(name, BYTES("*"));

        in.components.at[i].entity_type = parts.at[i].entity_type;
        in.components.at[i].match_type = (int8_t)(any ? 2 : name.at == NULL);
        in.components.at[i].match = any ? BYTES_NULL : name;
    }
    CHECK_OK(trio_call(
        t, 0, 0, (struct broker_call){.api = API_DESCRIBE_CLIENT_QUOTAS, .in = &in, .out = &out}));
    return out.error_code == KAFKA_NONE ? out.entries.len : -(int)out.error_code;
}

TEST(quota_filters_match_as_in_kafka_after_a_restart)
{
    static const char *const entities[] = {"user=a", "user", "user=a,client-id=c", "client-id=c",
                                           "ip=10.0.0.1"};
    struct trio t = {.count = 1, .arena = arena};

    trio_start(&t);
    for (size_t i = 0; i < COUNT_OF(entities); i++) {
        CHECK_EQ(
            set(&t, entities[i], i == 4 ? "connection_creation_rate" : "producer_byte_rate", 7),
            KAFKA_NONE);
    }
    CHECK_EQ(set(&t, "user=a", "request_percentage", 0.5), KAFKA_NONE);
    trio_down(&t, 0);
    trio_up(&t, 0);
    CHECK_EQ(describe(&t, "", false), 5);
    CHECK_EQ(describe(&t, "", true), 0);
    CHECK_EQ(describe(&t, "user=a", false), 2);
    CHECK_EQ(describe(&t, "user=a", true), 1);
    CHECK_EQ(describe(&t, "user", false), 1);
    CHECK_EQ(describe(&t, "user=*", true), 2);
    CHECK_EQ(describe(&t, "client-id=c,user=*", false), 1);
    CHECK_EQ(describe(&t, "ip=*,user=*", false), -KAFKA_INVALID_REQUEST);
    CHECK_EQ(describe(&t, "user=a,user=b", false), -KAFKA_INVALID_REQUEST);
    CHECK_EQ(describe(&t, "group=g", false), -KAFKA_UNSUPPORTED_VERSION);
    trio_free(&t);
}
