/* broker/balancer/round_intents.c: ends the intents that are reached, and states those of automatic mode.
 *
 * A join and lasting skew become intents, because a new controller could not tell that their work is half done. A lost node and a full
 * disk need none: they last until the work is done (snapshot.c).
 */
#include "broker/balancer/round.h"

enum { SKEW_PROBES = 6 }; /* per weir.balancer.skew.ms; each must find skew */

static void add_intent(struct round *r, struct balancer_intent_record intent)
{
    if (r->changes.intent_count < ROUND_INTENTS_MAX) {
        r->changes.intents[r->changes.intent_count++] = intent;
    }
}

/* ---- ending ---- */

static bool has_factor(const struct snapshot *s, const struct balancer_intent_record *intent)
{
    const int32_t at = snapshot_topic(s, intent->topic_id, 0);

    for (int32_t i = 0; at >= 0 && i < s->input.topics[at].partition_count; i++) {
        if (s->partitions[at][i].replica_count != intent->replication_factor ||
            s->partitions[at][i].previous_count > 0) {
            return false;
        }
    }
    return true;
}

/* The planner leaves the partitions of an absent node alone, so an empty plan does not prove balance. Returns why, or "". */
static struct bytes balance_obstacle(const struct round *r, int32_t added)
{
    const struct snapshot *s = r->snapshot;

    for (int32_t i = 0; i < s->input.node_count; i++) {
        const struct planner_node *n = &s->nodes[i];
        const bool matters =
            n->id == added || s->totals[i].replicas > 0 || !s->seen->watch.nodes[i].is_down;

        if (n->state == PLANNER_NODE_MAINTENANCE && matters) {
            return arena_format(r->arena,
                                "Balancing continues when the maintenance of node %d ends.", n->id);
        }
        if (n->state != PLANNER_NODE_UP && matters) {
            return arena_format(
                r->arena,
                "Balancing waits for node %d, which does not respond. Start it, or drain it.",
                n->id);
        }
    }
    return s->lacks_facts
               ? BYTES(
                     "Balancing waits for a partition without a leader. See 'weir cluster health'.")
               : BYTES("");
}

static bool is_balanced(struct round *r, const struct balancer_intent_record *intent)
{
    if (!r->has_planned || r->status.moves_waiting + r->own_count + r->changes.step_count > 0 ||
        (intent->is_automatic && !r->snapshot->seen->acts_alone)) {
        return false;
    }
    const struct bytes obstacle = balance_obstacle(r, intent->node_id);

    round_explain(r, obstacle);
    r->is_stuck = r->is_stuck || (obstacle.len > 0 && !intent->is_automatic);
    return obstacle.len == 0;
}

static bool has_ended(struct round *r, const struct balancer_intent_record *intent)
{
    const struct snapshot *s = r->snapshot;
    const int32_t at = node_watch_find(&s->seen->watch, intent->node_id);

    if (intent->is_automatic &&
        (!s->seen->settings.is_automatic || (at >= 0 && s->nodes[at].state == PLANNER_NODE_LOST))) {
        return true;
    }
    switch (intent->kind) {
    case BALANCER_DRAIN:
        return at < 0 || s->totals[at].replicas == 0;
    case BALANCER_SET_FACTOR:
        return has_factor(s, intent);
    case BALANCER_ADD:
    case BALANCER_BALANCE:
        return is_balanced(r, intent);
    default:
        return false;
    }
}

/* ---- automatic mode ---- */

/* Waits for a grace period after the latest join, so that brokers that are started together are filled by one plan. */
static void add_joined_nodes(struct round *r)
{
    const struct observation *seen = r->snapshot->seen;

    for (int32_t i = 0; i < seen->watch.count; i++) {
        const struct planner_node *n = &r->snapshot->nodes[i];

        if (seen->watch.nodes[i].has_joined && n->state == PLANNER_NODE_UP && !n->cordoned &&
            !n->leaving && seen->now_us - seen->watch.joined_us >= seen->settings.grace_us) {
            add_intent(r, (struct balancer_intent_record){
                              .kind = BALANCER_ADD, .node_id = n->id, .is_automatic = true});
        }
    }
}

/* The cluster is skewed if the planner would move something for balance. */
static void probe_skew(struct round *r)
{
    const struct observation *seen = r->snapshot->seen;
    struct schedule *s = r->schedule;
    struct planner_input input = r->snapshot->input;
    struct planner_plan plan;

    if (seen->settings.skew_us == BALANCER_NEVER || r->own_count + r->status.moves_waiting > 0 ||
        image_node_intent(seen->image, BALANCER_BALANCE, -1) != NULL) {
        s->skewed_us = 0;
        return;
    }
    if (s->probed_us != 0 && seen->now_us - s->probed_us < seen->settings.skew_us / SKEW_PROBES) {
        return;
    }
    s->probed_us = seen->now_us;
    input.scope = PLANNER_BALANCE;
    input.only_to_joining = false;
    if (!planner_plan(&input, r->arena, &plan) || plan.move_count == 0) {
        s->skewed_us = 0;
        return;
    }
    s->skewed_us = s->skewed_us == 0 ? seen->now_us : s->skewed_us;
    if (seen->now_us - s->skewed_us >= seen->settings.skew_us) {
        add_intent(r, (struct balancer_intent_record){
                          .kind = BALANCER_BALANCE, .node_id = -1, .is_automatic = true});
    }
}

void round_review_intents(struct round *r)
{
    const struct observation *seen = r->snapshot->seen;

    for (int32_t i = 0; i < image_record_count(seen->image, RECORDS_INTENT); i++) {
        struct balancer_intent_record intent =
            *(const struct balancer_intent_record *)image_record_at(seen->image, RECORDS_INTENT, i);

        if (has_ended(r, &intent)) {
            intent.removed = true;
            add_intent(r, intent);
        }
    }
    if (seen->acts_alone && !image_balancer(seen->image).is_paused) {
        add_joined_nodes(r);
        probe_skew(r);
    } else {
        r->schedule->skewed_us = 0;
    }
}
