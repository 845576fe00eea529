/* tests/sim/everything/balancer.c: with an impatient automatic balancer, brokers are drained, added, killed for long, filled and put
 * into maintenance. All topics are unpinned, so the partitions of every feature move.
 *
 * CHECKED  Every move, by balancer_model.h. Once the faults have stopped, all moves and intents end, and a broker whose drain was
 *          acknowledged is empty. A disk may stay full until then, so its moves must have found another target.
 */
#include "broker/image/cordon.h"
#include "tests/sim/balancer_model.h"
#include "tests/sim/everything/replicas.h"

enum {
    ACT_PERCENT = 25,
    LOST_US_MAX = 12 * SECOND_US,
    REPORT_AGE_US = 30 * SECOND_US,
    MOVES_END_SECONDS = 120,
    TRIES_MAX = 120,
};

struct balancing {
    struct balancer_model model;
    /* Only this broker is drained, so that enough remain for three replicas. */
    int leaver;
    int full;      /* the broker whose disk fills up */
    bool is_tight; /* that disk is above the limit from the start */
};

static void draw(struct world *w, void *state)
{
    struct balancing *b = state;
    const int nodes = (int)world_pick(w, "balanced_nodes", 4, 5, 5);

    w->cluster.count = MAX(w->cluster.count, nodes);
    b->leaver = world_any_broker(w);
    b->full = (b->leaver + 1) % w->cluster.count;
    b->is_tight = world_option(w, "tight_disk", 30);
    b->model = (struct balancer_model){.stage = &w->cluster,
                                       .loses_replicas = world_has(w, "new_disks") ||
                                                         world_has(w, "bit_flips") ||
                                                         world_has(w, "reassignments")};
    world_setting(w, "weir.balancer.enable", "true");
    world_pick_setting(w, "weir.balancer.interval.ms", 500, 1500);
    world_pick_setting(w, "weir.balancer.node.down.ms", 0, 2000);
    world_pick_setting(w, "weir.balancer.skew.ms", -1, 8000);
    world_pick_setting(w, "weir.balancer.moves.per.node", 1, 4);
}

static void starting(struct world *w, void *state, int broker)
{
    struct balancing *b = state;

    if (w->cluster.brokers[broker].starts == 0) {
        balancer_model_fill(&b->model, broker,
                            b->is_tight && broker == b->full ? MODEL_TIGHT_PERCENT
                                                             : MODEL_EMPTY_PERCENT);
    }
}

static void watch(struct world *w, void *state)
{
    (void)w;
    balancer_model_watch(&((struct balancing *)state)->model);
}

static bool try_action(struct world *w, const struct balancing *b, enum balancer_action action,
                       int node)
{
    struct alter_balancer_request in = {.action = (int8_t)action, .node_id = node, .force = true};
    struct alter_balancer_response out;

    if (action == BALANCER_UNPIN) {
        in.topics = string_array_new(&w->scratch, image_topic_count(b->model.image));
        for (int32_t i = 0; i < in.topics.len; i++) {
            in.topics.at[i] = arena_copy(&w->scratch, image_topic_at(b->model.image, i)->name);
        }
    }
    sim_note(w->sim, "balancer action %d for node %d", action, node);
    return script_try(w->admin, world_any_broker(w), API_ALTER_BALANCER, &in, &out) &&
           out.error_code == KAFKA_NONE;
}

static void kill_for_long(struct world *w, int broker)
{
    if (world_is_up(w, broker)) {
        sim_node_power_off(w->cluster.brokers[broker].machine);
        nemesis_restart(w->nemesis, (uint32_t)broker, LOST_US_MAX);
    }
}

static void act(struct world *w, void *state)
{
    static const enum balancer_action for_node[] = {
        BALANCER_DRAIN, BALANCER_DRAIN,  BALANCER_DRAIN,       BALANCER_ADD,
        BALANCER_ADD,   BALANCER_CANCEL, BALANCER_MAINTENANCE, BALANCER_END_MAINTENANCE};
    static const enum balancer_action for_all[] = {
        BALANCER_UNPIN, BALANCER_UNPIN,  BALANCER_BALANCE, BALANCER_CANCEL,
        BALANCER_PAUSE, BALANCER_RESUME, BALANCER_RESUME};
    struct balancing *b = state;

    b->model.report_age_us = REPORT_AGE_US;
    if (b->model.image == NULL || !world_chance(w, ACT_PERCENT)) {
        return;
    }
    if (world_chance(w, 45)) {
        (void)try_action(w, b, for_node[world_below(w, COUNT_OF(for_node))], b->leaver);
    } else if (world_chance(w, 55)) {
        (void)try_action(w, b, for_all[world_below(w, COUNT_OF(for_all))], -1);
    } else if (world_chance(w, 50)) {
        kill_for_long(w, world_any_broker(w));
    } else {
        const uint32_t usual = b->is_tight ? MODEL_TIGHT_PERCENT : MODEL_EMPTY_PERCENT;

        balancer_model_fill(&b->model, b->full, world_chance(w, 70) ? MODEL_FULL_PERCENT : usual);
    }
}

static void insist(struct world *w, const struct balancing *b, enum balancer_action action,
                   int node)
{
    for (int i = 0; !try_action(w, b, action, node); i++) {
        SCENARIO_CHECK(i < TRIES_MAX, "without faults, the balancer refuses action %d", action);
        sim_run_for(w->sim, SECOND_US / 2);
    }
}

static void await_end(struct world *w, struct balancing *b)
{
    SCENARIO_CHECK(sim_run_until(w->sim, balancer_model_is_idle, &b->model,
                                 (uint64_t)MOVES_END_SECONDS * SECOND_US),
                   "the balancer's work does not end: %d moves, %d intents",
                   image_record_count(b->model.image, RECORDS_MOVE),
                   image_record_count(b->model.image, RECORDS_INTENT));
}

/* The balancer ends paused, so that the other parts are verified in a cluster at rest. */
static void quiet(struct world *w, void *state)
{
    struct balancing *b = state;

    /* A replica on a replaced disk, and a manual move, have no other target. */
    if (w->cluster.count < 5 || b->model.loses_replicas) {
        balancer_model_fill(&b->model, b->full, MODEL_EMPTY_PERCENT);
    }
    if (image_allows(b->model.image, FEATURE_LEVEL_6)) {
        insist(w, b, BALANCER_END_MAINTENANCE, b->leaver);
        insist(w, b, BALANCER_RESUME, -1);
        await_end(w, b);
        SCENARIO_CHECK(!cordon_is_set(b->model.image, b->leaver) || world_has(w, "reassignments") ||
                           balancer_model_replicas(&b->model, b->leaver) == 0,
                       "the drain of broker %d has ended, but it has replicas", b->leaver);
        insist(w, b, BALANCER_PAUSE, -1);
    }
    balancer_model_fill(&b->model, b->full, MODEL_EMPTY_PERCENT);
}

static void free_model(struct world *w, void *state)
{
    (void)w;
    balancer_model_free(&((struct balancing *)state)->model);
}

const struct part balancer_part = {.state_bytes = sizeof(struct balancing),
                                   .draw = draw,
                                   .starting = starting,
                                   .act = act,
                                   .watch = watch,
                                   .quiet = quiet,
                                   .free = free_model};
