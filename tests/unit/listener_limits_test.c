/* tests/unit/listener_limits_test.c: connection limits per address, per listener and per second. */
#include "broker/clients/listener_limits.h"

#include "tests/harness/test.h"
#include "tests/sim/engine.h"

enum { CLIENTS = 10, A_WHILE_US = 20 * 1000, SECOND_US = 1000 * 1000 };

/* How many of CLIENTS connections from 10.0.0.2 are served after a moment, and after `then_us` more. */
static void check_served(struct arena *arena, const struct engine_options *options, int at_first,
                         uint64_t then_us, int at_last)
{
    struct engine e = engine_start(arena, options);
    struct client clients[CLIENTS];

    for (int i = 0; i < CLIENTS; i++) {
        clients[i] = client_connect(&e);
    }
    engine_run(&e, A_WHILE_US);
    CHECK_EQ(engine_stats(&e)->connections_open, at_first);
    engine_run(&e, then_us);
    CHECK_EQ(engine_stats(&e)->connections_open, at_last);
    for (int i = 0; i < CLIENTS; i++) {
        client_close(&clients[i]);
    }
    engine_stop(&e);
}

TEST(an_override_replaces_the_limit_of_its_address_only)
{
    static const struct {
        const char *limit, *overrides;
        int served;
    } cases[] = {{"100", "10.0.0.2:0", 0}, {"0", "10.0.0.2:3", 3}, {"2", "10.0.0.3:5", 2}};

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct engine_options o = {
            .settings = {{"max.connections.per.ip", cases[i].limit},
                         {"max.connections.per.ip.overrides", cases[i].overrides}}};
        check_served(arena, &o, cases[i].served, SECOND_US, cases[i].served);
    }
}

TEST(a_listener_has_its_own_connection_limit)
{
    struct engine_options o = {.settings = {{"listener.name.plaintext.max.connections", "4"},
                                            {"listener.name.other.max.connections", "1"}}};

    check_served(arena, &o, 4, SECOND_US, 4);
}

TEST(connections_over_the_creation_rate_wait_their_turn)
{
    static const char *const keys[] = {"max.connection.creation.rate",
                                       "listener.name.plaintext.max.connection.creation.rate"};

    for (size_t i = 0; i < COUNT_OF(keys); i++) {
        struct engine_options o = {.settings = {{keys[i], "2"}}};
        check_served(arena, &o, 2, 2 * SECOND_US, 6);
    }
}

TEST(queued_max_request_bytes_bounds_the_request_budget)
{
    struct engine e = engine_start(
        arena,
        &(struct engine_options){.cores = 2, .settings = {{"queued.max.request.bytes", "4MiB"}}});

    engine_run(&e, A_WHILE_US);
    CHECK_EQ(node_core(e.node, 1)->connections->budget.bytes_max, 2 << 20);
    engine_stop(&e);
}
