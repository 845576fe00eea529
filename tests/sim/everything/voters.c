/* tests/sim/everything/voters.c: votes of the metadata quorum pass to a node that the list of voters lacks, and back.
 *
 * During the faults, a listed voter is cordoned and uncordoned. After them, while the clients still run, that voter loses its disk, and
 * `weir cluster replace` is killed and repeated until it succeeds. Then the node joins again. Its first attempt is killed
 * as soon as the controller has admitted it, which is usually before it has registered. Its second attempt advertises no host, so
 * it runs without a registration for a while.
 *
 * CHECKED  The quorum never shrinks. The replaced node has no vote, replica or registration, and is not a member of the quorum.
 *          It gets no vote while it runs unregistered. In the end, the listed nodes vote, except for a cordoned one.
 */
#include "broker/core/node.h"
#include "broker/image/broker_loads.h"
#include "broker/image/cordon.h"
#include "broker/metadata/metadata_internal.h"
#include "tests/sim/everything/replicas.h"
#include "tests/sim/everything/terminal.h"

enum { CORDON_PERCENT = 12, KILLS = 2, REQUESTS_MAX = 250 };
enum { JOIN_PATIENCE_US = 60 * SECOND_US, UNREGISTERED_US = 3 * SECOND_US };

struct replacement {
    struct command how;
    int replaced;     /* not broker 0, from which clients bootstrap */
    bool loses_disks; /* a voter with a new disk has no vote for a while */
};

static void draw(struct world *w, void *state)
{
    struct replacement *v = state;

    /* The balancer's part may drain one of the two substitutes. */
    w->cluster.count = MAX(w->cluster.count, CLUSTER_VOTERS_MAX + 2);
    v->replaced = 1 + (int)world_below(w, CLUSTER_VOTERS_MAX - 1);
    v->loses_disks = world_has(w, "new_disks");
}

static void set_up(struct world *w, void *state)
{
    ((struct replacement *)state)->how = terminal_add(w, "10.0.6.20");
}

/* Returns NULL if there is no controller. */
static const struct metadata *controller_of(const struct world *w)
{
    for (int b = 0; b < w->cluster.count; b++) {
        const struct core *zero =
            world_is_up(w, b) ? node_core(w->cluster.brokers[b].node, 0) : NULL;

        if (zero != NULL && metadata_decides(zero)) {
            return zero->metadata;
        }
    }
    return NULL;
}

/* Returns a bit for each member, or only for each voter. Returns 0 if there is no controller, or if the members are changing. */
static uint32_t settled_members(const struct world *w, bool only_voters)
{
    const struct metadata *m = controller_of(w);
    struct replica_member members[REPLICA_COUNT_MAX];
    bool is_settled = false;
    uint32_t bits = 0;

    for (int i = m == NULL ? 0 : replica_members(&m->replica, members, &is_settled); i > 0; i--) {
        bits |= members[i - 1].voter || !only_voters ? 1U << replica_node(members[i - 1].id) : 0;
    }
    return is_settled ? bits : 0;
}

static uint32_t settled_voters(const struct world *w)
{
    return settled_members(w, true);
}

static void watch(struct world *w, void *state)
{
    const int count = __builtin_popcount(settled_voters(w));

    SCENARIO_CHECK(count == 0 || count >= CLUSTER_VOTERS_MAX -
                                              ((const struct replacement *)state)->loses_disks,
                   "the metadata quorum has only %d voters", count);
}

static const char *cordon_line(struct world *w, const struct replacement *v, bool cordons)
{
    return world_text(w, "config %s --broker %d",
                      cordons ? "set cordoned.log.dirs=*" : "unset cordoned.log.dirs", v->replaced);
}

static void act(struct world *w, void *state)
{
    const struct image *image = replicas_image(w);
    struct replacement *v = state;

    if (image != NULL && world_chance(w, CORDON_PERCENT)) {
        (void)terminal_run(w, v->how, cordon_line(w, v, !cordon_is_set(image, v->replaced)), 0);
    }
}

static void calm(struct world *w, void *state)
{
    terminal_insist(w, ((struct replacement *)state)->how, cordon_line(w, state, false));
}

static void replace(struct world *w, struct replacement *v)
{
    const char *line = world_text(w, "cluster replace %d --yes", v->replaced);

    for (int i = 0; i < KILLS; i++) {
        (void)terminal_run(w, v->how, line, 1 + (uint32_t)world_below(w, REQUESTS_MAX));
    }
    terminal_insist(w, v->how, line);
    const struct image *image = replicas_image(w);

    SCENARIO_CHECK(image_broker_find(image, v->replaced) == NULL &&
                       broker_replica_count(image, v->replaced) == 0 &&
                       (settled_voters(w) >> v->replaced & 1) == 0,
                   "broker %d is replaced, but has a registration, replicas or a vote",
                   v->replaced);
}

struct joining {
    const struct world *w;
    int node;
};

static bool is_admitted(void *context)
{
    const struct joining *j = context;
    const struct metadata *m = controller_of(j->w);

    for (int i = 0; m != NULL && i < m->join_request_count; i++) {
        if (m->join_requests[i].granted && replica_node(m->join_requests[i].id) == j->node) {
            return true;
        }
    }
    return false;
}

static bool has_left(void *context)
{
    const struct joining *j = context;
    const uint32_t members = settled_members(j->w, false);

    return members != 0 && (members >> j->node & 1) == 0 && !is_admitted(context);
}

static void lose(struct world *w, int node)
{
    sim_note(w->sim, "broker %d is lost", node);
    sim_node_power_off(w->cluster.brokers[node].machine);
    cluster_stage_down(&w->cluster, node);
    sim_disk_wipe(world_disk(w, node));
}

static void start_again(struct world *w, int node)
{
    (void)sim_node_restart(w->cluster.brokers[node].machine);
    SCENARIO_CHECK(cluster_stage_up(&w->cluster, node), "the replaced node does not start");
}

static void await_departure(struct world *w, struct joining *j)
{
    SCENARIO_CHECK(sim_run_until(w->sim, has_left, j, JOIN_PATIENCE_US),
                   "broker %d is down and not registered, but stays in the quorum", j->node);
}

static void die_while_joining(struct world *w, struct replacement *v)
{
    struct joining j = {w, v->replaced};

    await_departure(w, &j);
    start_again(w, j.node);
    SCENARIO_CHECK(sim_run_until(w->sim, is_admitted, &j, JOIN_PATIENCE_US),
                   "the controller does not admit broker %d", j.node);
    lose(w, j.node);
    terminal_insist(w, v->how, world_text(w, "cluster replace %d --yes", j.node));
    await_departure(w, &j);
}

static bool is_member(void *context)
{
    const struct joining *j = context;

    return (settled_members(j->w, false) >> j->node & 1) != 0;
}

static bool has_vote(void *context)
{
    const struct joining *j = context;

    return (settled_voters(j->w) >> j->node & 1) != 0;
}

static void run_unregistered(struct world *w, const struct replacement *v)
{
    struct joining j = {w, v->replaced};

    start_again(w, j.node);
    struct node *n = w->cluster.brokers[j.node].node;

    for (int i = 0; i < n->endpoints.count; i++) {
        n->endpoints.advertised[i].host = BYTES("");
    }
    SCENARIO_CHECK(sim_run_until(w->sim, is_member, &j, JOIN_PATIENCE_US),
                   "the controller does not admit broker %d", j.node);
    SCENARIO_CHECK(!sim_run_until(w->sim, has_vote, &j, UNREGISTERED_US) &&
                       image_broker_find(replicas_image(w), j.node) == NULL,
                   "broker %d advertises no host, but has a vote or a registration", j.node);
    lose(w, j.node);
    await_departure(w, &j);
}

/* The balancer's part has paused the balancer, and expects it to end so. */
static void quiet(struct world *w, void *state)
{
    struct replacement *v = state;

    if (!image_allows(replicas_image(w), FEATURE_LEVEL_6)) {
        return;
    }
    replicas_await_ready(w);
    lose(w, v->replaced);
    terminal_insist(w, v->how, "balancer resume");
    replace(w, v);
    die_while_joining(w, v);
    run_unregistered(w, v);
    terminal_insist(w, v->how, "balancer pause");
    start_again(w, v->replaced);
    replicas_await_ready(w);
}

static const char *pending(struct world *w, void *state)
{
    const struct image *image = replicas_image(w);
    const uint32_t voters = settled_voters(w);

    (void)state;
    for (int b = 0; b < w->cluster.count; b++) {
        const bool votes = (voters >> b & 1) != 0;
        const bool is_excused = cordon_is_set(image, b) && image_allows(image, FEATURE_LEVEL_6);

        if (is_excused ? votes : !votes && b < CLUSTER_VOTERS_MAX) {
            return world_text(w, "broker %d has %s vote", b, votes ? "a" : "no");
        }
    }
    return __builtin_popcount(voters) == CLUSTER_VOTERS_MAX ? NULL
                                                            : "the number of voters is wrong";
}

const struct part voters_part = {.state_bytes = sizeof(struct replacement),
                                 .draw = draw,
                                 .set_up = set_up,
                                 .act = act,
                                 .watch = watch,
                                 .calm = calm,
                                 .quiet = quiet,
                                 .pending = pending};
