/* tests/sim/everything/drains.c: `weir cluster drain` for a node whose partitions have no leader.
 *
 * After the faults, while the clients still run, two nodes lose power, so the partitions that they share have no leader. One of the
 * nodes is drained, and the command is killed and repeated. Then both nodes return.
 *
 * CHECKED  The command succeeds only if the node has no replicas. It succeeds once the partitions have leaders again.
 */
#include "broker/image/broker_loads.h"
#include "broker/image/cordon.h"
#include "tests/sim/everything/replicas.h"
#include "tests/sim/everything/terminal.h"

enum {
    NODES = 5, /* the metadata quorum must survive the loss of two */
    KILLS = 4,
    REQUESTS_MAX = 60,
};

struct drain {
    struct command how;
    int node;
};

static void draw(struct world *w, void *state)
{
    w->cluster.count = MAX(w->cluster.count, NODES);
    ((struct drain *)state)->node = (int)world_pick(w, "drained_node", NODES - 2, NODES - 1);
}

static void set_up(struct world *w, void *state)
{
    ((struct drain *)state)->how = terminal_add(w, "10.0.6.21");
}

static void check_empty(const struct world *w, const struct drain *d)
{
    const int replicas = broker_replica_count(replicas_image(w), d->node);

    SCENARIO_CHECK(replicas == 0, "the drain of broker %d succeeds, but it has %d replicas",
                   d->node, replicas);
}

/* The node that the balancer's part has drained is needed as a target. */
static void undo_earlier_drain(struct world *w, struct drain *d)
{
    for (int b = 0; b < w->cluster.count; b++) {
        if (cordon_is_set(replicas_image(w), b)) {
            terminal_insist(w, d->how, world_text(w, "cluster add %d --yes", b));
        }
    }
}

static void drain_during_outage(struct world *w, struct drain *d, const char *line)
{
    for (int b = NODES - 2; b < NODES; b++) {
        sim_node_power_off(w->cluster.brokers[b].machine);
        cluster_stage_down(&w->cluster, b);
    }
    for (int i = 0; i < KILLS; i++) {
        if (terminal_run(w, d->how, line, 1 + (uint32_t)world_below(w, REQUESTS_MAX)).status == 0) {
            check_empty(w, d);
        }
    }
    for (int b = NODES - 2; b < NODES; b++) {
        (void)sim_node_restart(w->cluster.brokers[b].machine);
        SCENARIO_CHECK(cluster_stage_up(&w->cluster, b), "broker %d does not start", b);
    }
}

/* The balancer's part has paused the balancer, and expects it to end so. */
static void quiet(struct world *w, void *state)
{
    struct drain *d = state;

    if (!image_allows(replicas_image(w), FEATURE_LEVEL_6)) {
        return;
    }
    const char *line = world_text(w, "cluster drain %d --yes", d->node);

    terminal_insist(w, d->how, "balancer resume");
    undo_earlier_drain(w, d);
    replicas_await_ready(w);
    drain_during_outage(w, d, line);
    terminal_insist(w, d->how, line);
    check_empty(w, d);
    terminal_insist(w, d->how, "balancer pause");
}

const struct part drains_part = {
    .state_bytes = sizeof(struct drain), .draw = draw, .set_up = set_up, .quiet = quiet};
