/* tests/unit/fetch_memory_test.c: consumers that do not read their responses, on a simulated node. */
#include "broker/core/fetch_memory.h"

#include "broker/queues/share_call.h"
#include "tests/sim/engine.h"
#include "tests/sim/share_stage.h"

enum { MIB = 1 << 20, LIMIT_BYTES = 4 * MIB, BATCH_BYTES = 900000, STALLED = 12 };

TEST(plentiful_memory_is_not_all_lent_to_responses)
{
    struct engine e = engine_start(
        arena, &(struct engine_options){.cores = 2, .memory_bytes = UINT64_C(24) << 30});

    engine_run(&e, 1000);
    CHECK_EQ(node_core(e.node, 1)->fetch_memory.limit_bytes, 64 * MIB);
    engine_stop(&e);
}

static void ignore_resume(struct fetch_claim *claim)
{
    CHECK(!claim->has_allowance);
}

/* The engine's Fetch handler lends nothing, so the test uses up the memory itself. */
static void run_without_memory(struct engine *e, uint64_t us)
{
    struct core *c = node_core(e->node, 0);
    struct fetch_claim claim = {0};

    env_wake(sim_node_env(e->server), c->poller); /* so that the core reads its clock */
    engine_run(e, 1000);
    c->fetch_memory.lent_bytes = 2 * c->fetch_memory.limit_bytes;
    fetch_memory_wait(c, &claim, ignore_resume);
    env_wake(sim_node_env(e->server), c->poller);
    engine_run(e, us);
    c->fetch_memory.lent_bytes = 0;
}

TEST(stalled_connections_with_records_are_closed_when_fetches_wait_for_memory)
{
    struct engine e = engine_start(arena, &(struct engine_options){0});
    struct client deaf = client_connect(&e), behind = client_connect(&e);
    struct client waiting = client_connect(&e);
    struct fetch_request in;

    fetch_request_init(&in);

    struct bytes fetch = engine_frame(arena, API_FETCH, 4, 1, fetch_request_bytes(arena, &in, 4));

    client_send(&waiting, engine_later(&e, 1));
    client_send(&waiting, engine_now(&e, 2));
    client_send(&behind, engine_later(&e, 1));
    client_send(&behind, fetch);
    for (int i = 0; i < 100000 && client_send_some(&deaf, fetch) == fetch.len; i++) {
        engine_run(&e, 100);
    }
    engine_run(&e, 4 * (uint64_t)CONNECTION_STALL_US);
    CHECK_EQ(engine_stats(&e)->connections_stalled_closed, 0);
    run_without_memory(&e, 2 * (uint64_t)CONNECTION_STALL_US);
    CHECK_EQ(engine_stats(&e)->connections_stalled_closed, 2);
    engine_release(&e, 0);
    engine_release(&e, 1);
    engine_run(&e, 20000);
    CHECK_EQ(client_replies(&waiting), 2);
    client_close(&deaf);
    client_close(&behind);
    client_close(&waiting);
    engine_stop(&e);
}

/* Returns whether the connection's next request is marked as draining quickly. */
static bool drains_quickly(struct engine *e, struct client *c)
{
    int at = engine_seen()->held_count;

    client_send(c, engine_later(e, 1));
    engine_run(e, 20000);
    CHECK_EQ(engine_seen()->held_count, at + 1);
    bool is_quick = engine_seen()->held[at]->drains_quickly;
    engine_release(e, at);
    engine_run(e, 20000);
    return is_quick;
}

TEST(a_connection_is_fast_while_its_last_records_left_quickly)
{
    struct engine e = engine_start(arena, &(struct engine_options){0});
    struct client c = client_connect(&e);
    struct fetch_request in;

    fetch_request_init(&in);

    struct bytes fetch = engine_frame(arena, API_FETCH, 4, 1, fetch_request_bytes(arena, &in, 4));

    CHECK(!drains_quickly(&e, &c));
    client_send(&c, fetch);
    engine_run(&e, 20000);
    CHECK(drains_quickly(&e, &c));
    for (int sent = engine_seen()->sent; sent == engine_seen()->sent;
         sent++) { /* until the socket is full */
        CHECK(sent < 100000 && client_send_some(&c, fetch) == fetch.len);
        engine_run(&e, 100000);
    }
    engine_run(&e, 2 * SECOND_US);
    for (int i = 0; i < 10; i++) {
        client_receive(&c);
        engine_run(&e, 20000);
    }
    CHECK(!drains_quickly(&e, &c));
    client_close(&c);
    engine_stop(&e);
}

static void keep_records(struct share_call *call)
{
    CONTAINER_OF(call, struct stage_call, call)->ended = true;
}

static void end_call(struct trio *t, struct stage_call *c)
{
    struct core *core = trio_enter(t, stage_leader(t), c->call.core->index);

    share_call_end(&c->call);
    trio_leave(core);
}

TEST(share_fetches_that_wait_together_stay_within_the_memory_limit)
{
    for (const char *member = "ab"; *member != '\0'; member++) { /* from either core */
        struct trio t = {.count = 1, .arena = arena};
        struct stage_call *calls[STALLED];
        int served = 0;

        stage_start(&t, NULL, NULL);

        struct bytes batch = stage_build(&t, (struct stage_batch){.value_bytes = BATCH_BYTES});

        for (int i = 0; i < STALLED; i++) {
            CHECK_EQ(stage_send(&t, batch).error_code, KAFKA_NONE);
        }
        stage_fetch(&t, "c", 1, 5000); /* loads the group's state */

        struct core *core = node_core(t.at[stage_leader(&t)].node, *member % TRIO_CORES);

        fetch_memory_limit_set(core, LIMIT_BYTES);
        for (int i = 0; i < STALLED; i++) {
            calls[i] = stage_call(&t, member, 1);
            calls[i]->call.wait_us = 100 * (uint64_t)SECOND_US;
            calls[i]->call.done = keep_records;
            stage_begin(&t, stage_leader(&t), calls[i]);
        }
        stage_run_ms(&t, 500);
        for (int i = 0; i < STALLED; i++) {
            served += calls[i]->ended;
        }
        CHECK_EQ(served, (LIMIT_BYTES + 2 * MIB) / BATCH_BYTES + 1);
        end_call(&t, calls[0]);
        stage_run_ms(&t, 100);
        CHECK_EQ(calls[served]->part.result.acquired_count, 1);
        CHECK(!calls[STALLED - 1]->ended);
        stage_run_ms(&t, 1000);
        CHECK(calls[STALLED - 1]->ended && calls[STALLED - 1]->call.claim.since_us > 0);
        CHECK_EQ(calls[STALLED - 1]->part.result.acquired_count, 0);
        for (int i = 1; i < STALLED; i++) {
            end_call(&t, calls[i]);
        }
        CHECK_EQ(core->fetch_memory.lent_bytes, 0);
        CHECK_EQ(core->fetch_memory.allowance_count, 0);
        trio_free(&t);
    }
}
