/* tests/unit/peers_handshake_test.c: the timing of the hello exchange between two simulated nodes.
 *
 * peer_hello_test.c covers the format, and peers_test.c the refusals.
 */
#include "tests/harness/test.h"
#include "tests/sim/peers_stage.h"

#include "broker/peers/peers_internal.h"

enum { SECOND_US = 1000 * 1000, PAUSE_US = 3 * SECOND_US / 2 };

static bool has_admitted_a_node(void *peers)
{
    return ((const struct peers *)peers)->inbound_admitted.len > 0;
}

/* A frame that follows the hello too early would be read as a part of it. */
TEST(a_node_that_is_slow_to_read_the_hello_keeps_its_connection)
{
    struct peers_stage s = {.sim = sim_new(1, NULL)};

    log_level_set(LOG_ERROR);
    const int dialer = stage_add(&s, 1), acceptor = stage_add(&s, 1);
    struct peers *accepting = node_core(s.nodes[acceptor].node, 0)->peers;

    stage_know_all(&s, dialer);
    CHECK(sim_run_until(s.sim, has_admitted_a_node, accepting, SECOND_US));
    sim_node_pause(s.nodes[dialer].machine, PAUSE_US);
    sim_run_for(s.sim, PAUSE_US + SECOND_US);
    CHECK(peers_is_alive(node_core(s.nodes[dialer].node, 0), acceptor));
    CHECK_EQ(accepting->last_inbound_id, 1); /* only the control channel has been used */
    stage_free(&s);
    sim_free(s.sim);
}
