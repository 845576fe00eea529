/* tests/fuzz/broker_call_fuzz.c: arbitrary calls from another node, served by a node that has the quota APIs.
 *
 * FORMAT   A sequence of calls, each a length-prefixed header and a length-prefixed body. An empty header is replaced by a
 *          valid AlterClientQuotas header.
 * PASSES   Every accepted call gets exactly one response, and quota lookups work on whatever was stored.
 */
#include "broker/calls/served_call.h"

#include "base/log.h"
#include "broker/node_life.h"
#include "broker/security/quota_rules.h"
#include "schema/apis.h"
#include "schema/dispatch.h"
#include "tests/sim/env_sim.h"

enum { INPUT_MAX = 2048, HEAD_BYTES_MAX = 64, ANSWER_US = 60 * 1000 * 1000 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct dispatch_row *quota_apis(int16_t key)
{
    return key == API_ALTER_CLIENT_QUOTAS || key == API_DESCRIBE_CLIENT_QUOTAS ? dispatch_find(key)
                                                                               : NULL;
}

static struct bytes correct_head(uint8_t at[HEAD_BYTES_MAX])
{
    struct wire_writer w = wire_writer_of(at, HEAD_BYTES_MAX);

    wire_put_u8(&w, 1);
    wire_put_u16(&w, API_ALTER_CLIENT_QUOTAS);
    wire_put_u16(&w, 1);
    caller_write(&w, &CALLER_NODE);
    return (struct bytes){at, (size_t)(w.at - at)};
}

static struct bytes take_piece(struct bytes *rest)
{
    struct bytes piece = bytes_slice(*rest, 1, rest->len == 0 ? 0 : rest->at[0]);

    *rest = bytes_slice(*rest, 1 + piece.len, rest->len);
    return piece;
}

static void answered(struct broker_call *call, struct bytes answer)
{
    ASSERT(answer.len > 0 && call->err == ERR_AGAIN);
    call->err = OK;
}

static bool is_answered(void *call)
{
    return ((struct broker_call *)call)->err == OK;
}

static void serve(struct sim *sim, struct core *c, struct bytes head, struct bytes body)
{
    uint8_t head_at[HEAD_BYTES_MAX];
    struct broker_call call = {.core = c,
                               .head = head.len == 0 ? correct_head(head_at) : head,
                               .body = body,
                               .err = ERR_AGAIN};

    (void)core_act_as(c);
    enum call_status status = served_call_start(&call, answered);
    (void)core_act_as(NULL);
    env_wake(c->env, c->poller);
    bool ended = status != CALL_ANSWERED || sim_run_until(sim, is_answered, &call, ANSWER_US);
    ASSERT(ended && list_empty(&c->broker_calls));
    ASSERT(quota_of_client(c->image, QUOTA_PRODUCE, BYTES("u"), BYTES("c")).rate >= 0);
    ASSERT(quota_of_address(c->image, &(struct env_address){.host = "::1"}) >= 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct config *config;
    struct node *node;

    if (size == 0 || size > INPUT_MAX) {
        return 0;
    }
    log_level_set(LOG_OFF);
    struct sim *sim = sim_new(1, NULL);
    struct sim_node *machine = sim_node_add(sim, "10.0.0.1");
    enum err e = config_new(&config);
    ASSERT(e == OK);
    e = node_new(&(struct node_options){.env = sim_node_env(machine),
                                        .config = config,
                                        .data_dir = BYTES("/data"),
                                        .core_count = 1,
                                        .memory_bytes = 64 << 20,
                                        .api_find = quota_apis},
                 &node);
    e = e == OK ? node_start(node) : e;
    ASSERT(e == OK);
    for (struct bytes rest = {data, size}; rest.len > 0;) {
        struct bytes head = take_piece(&rest);

        serve(sim, node_core(node, 0), head, take_piece(&rest));
    }
    sim_node_kill(machine);
    node_free(node);
    config_free(config);
    sim_free(sim);
    return 0;
}
