/* tests/unit/node_stats_test.c: NodeStats, and with it the rules for all of Weir's own requests. */
#include "schema/node_stats.h"

#include "broker/core/request.h"
#include "schema/dispatch.h"
#include "tests/sim/trio_stage.h"

static const struct node_stats_request no_fields;

static bool has_text(struct bytes json, struct bytes text)
{
    return memmem(json.at, json.len, text.at, text.len) != NULL;
}

static void check_stats(struct trio *t, int from, int to)
{
    struct node_stats_response out;

    CHECK_OK(trio_call(t, from, to,
                       (struct broker_call){.api = API_NODE_STATS, .in = &no_fields, .out = &out}));
    CHECK_EQ(out.error_code, KAFKA_NONE);
    CHECK(has_text(out.json, arena_format(t->arena, "{\"node\":%d,", to)));
    CHECK(has_text(out.json, arena_format(t->arena, "\"records_in\":%d,", 7 * TRIO_CORES)));
}

static void start_with_traffic(struct trio *t)
{
    trio_start(t);
    for (int i = 0; i < TRIO_CORES; i++) {
        struct core *c = trio_enter(t, 1, i);

        c->stats.produced_records = 7;
        trio_leave(c);
    }
}

TEST(node_stats_adds_up_the_cores_of_this_node_or_another)
{
    struct trio t = {.count = 3, .arena = arena};

    start_with_traffic(&t);
    check_stats(&t, 1, 1);
    check_stats(&t, 0, 1);
    trio_free(&t);
}

/* This counter makes the lookup of NodeStats fail the first time. The node thus rejects the call
 * like an older node, and then serves PEER_STATS. */
static int lookups;

static const struct dispatch_row *find_every_second_time(int16_t key)
{
    return key == API_NODE_STATS && lookups++ % 2 == 0 ? NULL : dispatch_find(key);
}

TEST(node_stats_falls_back_to_the_message_of_older_nodes)
{
    struct trio t = {.count = 3, .arena = arena};

    start_with_traffic(&t);
    struct core *c = trio_enter(&t, 1, 0);
    c->node->options.api_find = find_every_second_time;
    trio_leave(c);
    lookups = 0;
    check_stats(&t, 0, 1);
    CHECK_EQ(lookups, 2);
    trio_free(&t);
}

TEST(node_stats_needs_describe_on_the_cluster)
{
    static const char *const secured[] = {
        "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", NULL};
    const struct caller alice = {.principal = BYTES("User:alice")};
    struct trio t = {.count = 1, .settings = secured, .arena = arena};
    struct node_stats_response out;

    trio_start(&t);
    CHECK_OK(
        trio_call(&t, 0, 0,
                  (struct broker_call){
                      .caller = &alice, .api = API_NODE_STATS, .in = &no_fields, .out = &out}));
    CHECK_EQ(out.error_code, KAFKA_CLUSTER_AUTHORIZATION_FAILED);
    CHECK_EQ(out.json.len, 0);
    trio_free(&t);
}

TEST(a_client_connection_may_use_an_own_request_only_if_its_schema_names_the_listener)
{
    const struct request rq = {0};
    struct api_info api = *dispatch_find(API_NODE_STATS)->api;

    CHECK(!request_may_use(&rq, &api));
    api.listeners = API_ON_BROKER;
    CHECK(request_may_use(&rq, &api));
}
