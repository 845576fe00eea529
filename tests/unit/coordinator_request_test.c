/* tests/unit/coordinator_request_test.c: requests about groups that reach no coordinator. */
#include "schema/consumer_group_describe.h"
#include "schema/consumer_group_heartbeat.h"

#include "broker/config/config.h"
#include "broker/core/node.h"
#include "broker/handlers/handler.h"
#include "tests/harness/test.h"

struct bench {
    struct node *node;
    struct core *core;
    struct config *config;
    struct request rq;
};

/* Sets up a node without metadata, so __consumer_offsets does not exist and has not been requested. */
static void bench_init(struct bench *b, struct arena *arena, const char *protocols)
{
    *b = (struct bench){.node = ARENA_NEW(arena, struct node),
                        .core = ARENA_NEW(arena, struct core)};
    CHECK_OK(config_new(&b->config));
    CHECK_OK(config_set(b->config, BYTES("group.coordinator.rebalance.protocols"),
                        bytes_of(protocols), CONFIG_FROM_SET));
    b->node->config = b->config;
    b->core->node = b->node;
    b->rq = (struct request){.core = b->core, .arena = arena, .version = 1, .holds = 1};
}

static enum kafka_error heartbeat(struct bench *b)
{
    struct consumer_group_heartbeat_request in;
    struct consumer_group_heartbeat_response out;

    consumer_group_heartbeat_request_init(&in);
    consumer_group_heartbeat_response_init(&out);
    in.group_id = BYTES("g");
    handle_consumer_group_heartbeat(&b->rq, &in, &out);
    CHECK_EQ(b->rq.holds, 1);
    return out.error_code;
}

static enum kafka_error describe(struct bench *b)
{
    struct consumer_group_describe_request in;
    struct consumer_group_describe_response out;

    consumer_group_describe_request_init(&in);
    consumer_group_describe_response_init(&out);
    in.group_ids = string_array_new(b->rq.arena, 2);
    in.group_ids.at[0] = BYTES("g");
    in.group_ids.at[1] = BYTES("h");
    handle_consumer_group_describe(&b->rq, &in, &out);
    CHECK_EQ(b->rq.holds, 1);
    CHECK_EQ(out.groups.len, 2);
    CHECK_BYTES_EQ(out.groups.at[1].group_id, BYTES("h"));
    CHECK_EQ(out.groups.at[0].error_code, out.groups.at[1].error_code);
    return out.groups.at[1].error_code;
}

/* A client that waits for a coordinator would wait for ever. */
TEST(without_the_consumer_protocol_no_coordinator_is_looked_for)
{
    struct bench b;

    bench_init(&b, arena, "classic");
    CHECK_EQ(heartbeat(&b), KAFKA_UNSUPPORTED_VERSION);
    CHECK_EQ(describe(&b), KAFKA_UNSUPPORTED_VERSION);
    config_free(b.config);
    bench_init(&b, arena, "classic, consumer");
    CHECK_EQ(heartbeat(&b), KAFKA_NOT_COORDINATOR);
    CHECK_EQ(describe(&b), KAFKA_NOT_COORDINATOR);
    config_free(b.config);
}
