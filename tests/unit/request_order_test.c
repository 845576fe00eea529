/* tests/unit/request_order_test.c: which pipelined requests wait for earlier ones. */
#include "tests/harness/test.h"
#include "tests/sim/engine.h"

enum { A_WHILE_US = 20 * 1000, LARGE_BYTES = 3 << 20 };

/* Returns a client with a held request and a deferred query. The broker ignores the query's padding. */
static struct client client_deferring(struct engine *e, size_t padding)
{
    struct bytes body = {arena_alloc(e->arena, padding), padding};
    struct client c = client_connect(e);

    client_send(&c, engine_later(e, 0));
    client_send(&c, engine_frame(e->arena, API_LIST_GROUPS, 0, 1, body));
    engine_run(e, A_WHILE_US);
    CHECK_EQ(engine_seen()->served, 1);
    return c;
}

TEST(only_records_overtake_a_deferred_query)
{
    struct engine e = engine_start(arena, &(struct engine_options){0});
    struct client c = client_deferring(&e, 1);

    client_send(&c, engine_now(&e, 2));
    client_send(&c, engine_produce_frame(&e, 3, -1, 1));
    engine_run(&e, A_WHILE_US);
    CHECK_EQ(engine_seen()->served, 2);
    engine_release(&e, 0);
    engine_run(&e, A_WHILE_US);
    CHECK_EQ(client_replies(&c), 4);
    for (int i = 0; i < 4; i++) {
        CHECK_EQ(client_id_of(&c, i), i);
    }
    client_close(&c);
    engine_stop(&e);
}

TEST(a_deferred_query_gives_up_memory_that_others_wait_for)
{
    struct engine e = engine_start(arena, &(struct engine_options){0});
    struct client holder = client_deferring(&e, LARGE_BYTES), next = client_connect(&e);

    (void)client_send_some(&next,
                           bytes_slice(engine_produce_frame(&e, 0, -1, LARGE_BYTES), 0, 100));
    engine_run(&e, 2 * CONNECTION_STALL_US);
    client_receive(&holder);
    CHECK(holder.closed);
    client_close(&holder);
    client_close(&next);
    engine_release(&e, 0);
    engine_run(&e, A_WHILE_US);
    CHECK_EQ(engine_seen()->served, 1);
    CHECK_EQ(engine_stats(&e)->requests_running, 0);
    CHECK_EQ(engine_charged(&e), 0);
    engine_stop(&e);
}
