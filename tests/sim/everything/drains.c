/* tests/sim/everything/drains.c: `weir cluster drain` for a node whose partitions have no leader.
 *
 * After the faults, while the clients still run, two nodes lose power, so the partitions that they share have no leader. One of the
 * nodes is drained, and the command is killed and repeated. Then both nodes return.
 *
 * CHECKED  The command succeeds only if the node has no replicas. It succeeds once the partitions have leaders again.
 */
#include "broker/image/broker_loads.h"
#include "broker/image/cordon.h"
#include "tests/sim/command.h"
#include "tests/sim/everything/replicas.h"

enum {
    NODES = 5, /* the metadata quorum must survive the loss of two */
    KILLS = 4,
    REQUESTS_MAX = 60,
    TRIES_MAX = 60,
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
    ((struct drain *)state)->how = (struct command){.machine = sim_node_add(w->sim, "10.0.6.21"),
                                                    .arena = &w->scratch,
                                                    .user = world_user(w, WORLD_ADMIN)};
}

static struct command_result weir(struct world *w, struct drain *d, const char *line,
                                  uint32_t dies_at)
{
    d->how.dies_at = dies_at;
    return command_run(&d->how, "%s --timeout 2 -b %s", line, w->cluster.voters[0].at.host);
}

static void insist(struct world *w, struct drain *d, const char *line)
{
    struct command_result r;

    for (int i = 0; (r = weir(w, d, line, 0)).status != 0; i++) {
        SCENARIO_CHECK(i < TRIES_MAX, "without faults, '%s' fails: %s", line, r.err);
        sim_run_for(w->sim, SECOND_US);
    }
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
            insist(w, d, world_text(w, "cluster add %d --yes", b));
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
        if (weir(w, d, line, 1 + (uint32_t)world_below(w, REQUESTS_MAX)).status == 0) {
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

    insist(w, d, "balancer resume");
    undo_earlier_drain(w, d);
    replicas_await_ready(w);
    drain_during_outage(w, d, line);
    insist(w, d, line);
    check_empty(w, d);
    insist(w, d, "balancer pause");
}

const struct part drains_part = {
    .state_bytes = sizeof(struct drain), .draw = draw, .set_up = set_up, .quiet = quiet};
