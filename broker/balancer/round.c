/* broker/balancer/round.c: keeps the plan up to date, runs the stages of a round, and measures progress.
 *
 * PLAN     A plan is kept until its moves have started or the situation changes. So the balancer does what a dry run has shown, and
 *          changing sizes do not make it change its mind.
 * END      Balancing ends even while sizes and traffic change. A partition is copied for balance once per intent
 *          (observation.baseline), and only the first plans may change preferred leaders for balance alone.
 */
#include "broker/balancer/round.h"

enum {
    REORDERING_PLANS_MAX = 4,
    STALL_INTERVALS = 10,
    RATE_US_MIN = 1000 * 1000,
    RATE_US_MAX = 60 * 1000 * 1000,
};

void round_explain(struct round *r, struct bytes obstacle)
{
    r->status.obstacle = r->status.obstacle.len > 0 ? r->status.obstacle : obstacle;
}

/* ---- the plan ---- */

void schedule_clear(struct schedule *s)
{
    arena_deinit(&s->arena);
    *s = (struct schedule){0};
}

static uint64_t situation_of(const struct snapshot *s)
{
    const int32_t goals[] = {(int32_t)s->input.scope, s->input.only_to_joining, s->has_goal,
                             s->has_command, s->input.disk_limit_percent};
    uint64_t hash = bytes_hash((struct bytes){(const uint8_t *)goals, sizeof(goals)}, 0);

    for (const struct planner_node *n = s->nodes; n < s->nodes + s->input.node_count; n++) {
        const int32_t facts[] = {n->id,       (int32_t)n->state,
                                 n->leaving,  n->joining,
                                 n->cordoned, disk_exceeds(n, 0, s->input.disk_limit_percent)};

        hash = bytes_hash((struct bytes){(const uint8_t *)facts, sizeof(facts)}, hash);
    }
    return hash | 1;
}

static void keep_move(struct schedule *s, const struct image *image, const struct planner_move *m)
{
    const struct image_topic *t = image_topic_at(image, m->topic);
    int32_t *replicas = ARENA_ARRAY(&s->arena, int32_t, m->replica_count);

    if (replicas == NULL) {
        return;
    }
    memcpy(replicas, m->replicas, (size_t)m->replica_count * sizeof(*replicas));
    s->waiting[s->waiting_count++] = (struct waiting_move){
        .step = {.kind = STEP_START,
                 .topic_id = t->id,
                 .partition = m->partition,
                 .epoch = t->partitions[m->partition].epoch,
                 .replicas = replicas,
                 .replica_count = m->replica_count,
                 .reason = planner_reason_text(m->reason, m->node, &s->arena)},
        .reason = m->reason,
        .copies = m->copies};
}

/* A new leader has measured no traffic yet, so the moves of one plan would look like skew to the next. */
static void forget_traffic(const struct snapshot *s)
{
    for (int32_t at = 0; at < s->input.topic_count; at++) {
        for (int32_t i = 0; i < s->input.topics[at].partition_count; i++) {
            s->partitions[at][i].traffic = 0;
        }
    }
}

/* Returns false if out of memory. */
static bool make_plan(struct round *r)
{
    struct schedule *s = r->schedule;
    struct planner_plan plan = {0};

    if (s->plan_count > 0) {
        forget_traffic(r->snapshot);
    }
    if (r->snapshot->has_goal && !planner_plan(&r->snapshot->input, r->arena, &plan)) {
        return false;
    }
    arena_deinit(&s->arena);
    arena_init(&s->arena, BALANCER_ARENA_BYTES);
    s->waiting = ARENA_ARRAY(&s->arena, struct waiting_move, plan.move_count);
    s->waiting_count = 0;
    for (int32_t i = 0; i < plan.move_count; i++) {
        const struct planner_move *m = &plan.moves[i];

        if (m->copies > 0 || m->reason <= PLANNER_REASON_DISK_FULL ||
            s->plan_count < REORDERING_PLANS_MAX) {
            keep_move(s, r->snapshot->seen->image, m);
        }
    }
    s->refusal = BYTES("");
    s->is_refusal_grave = false;
    for (int32_t i = 0; i < plan.refusal_count && !s->is_refusal_grave; i++) {
        s->refusal = planner_refusal_text(&plan.refusals[i], &s->arena);
        s->is_refusal_grave = plan.refusals[i].reason != PLANNER_REASON_DISK_FULL;
    }
    s->plan_count += s->waiting_count > 0 && !image_balancer(r->snapshot->seen->image).is_paused;
    s->planned_us = r->snapshot->seen->now_us;
    r->has_planned = true;
    return !s->arena.exhausted;
}

static bool update_plan(struct round *r)
{
    const struct observation *seen = r->snapshot->seen;
    const uint64_t situation = situation_of(r->snapshot);
    struct schedule *s = r->schedule;
    const bool is_old = seen->now_us - s->planned_us >= seen->settings.interval_us;

    if (situation != s->situation) {
        s->situation = situation;
        s->plan_count = 0;
        return make_plan(r);
    }
    if (image_balancer(seen->image).is_paused) {
        return (s->waiting_count > 0 && !is_old) || make_plan(r);
    }
    const bool has_moves = image_record_count(seen->image, RECORDS_MOVE) > 0;

    return s->waiting_count > 0 || (has_moves && !is_old) || make_plan(r);
}

/* ---- the status ---- */

/* Copying alone is no progress: a copy that is slower than the producers never ends. */
static void measure_progress(struct round *r)
{
    const uint64_t now_us = r->snapshot->seen->now_us;
    struct describe_balancer_response *out = &r->status;
    struct schedule *s = r->schedule;

    if (s->measured_us == 0 || r->own_count == 0 || r->changes.step_count > 0 ||
        r->running_left < s->running_left) {
        /* An unknown size counts as nothing left, so it must not become the mark to beat. */
        s->running_left =
            r->changes.step_count > 0 || out->bytes_left < 0 ? INT64_MAX : r->running_left;
        s->progressed_us = now_us;
    }
    if (out->moves_running + r->changes.step_count == 0) {
        s->recent_bytes = s->recent_us = 0;
    } else if (!r->has_planned && s->bytes_left > 0 && out->bytes_left >= 0) {
        const double weight = s->recent_us > RATE_US_MAX ? 0.5 : 1;

        s->recent_bytes = weight * s->recent_bytes + (double)(s->bytes_left - out->bytes_left);
        s->recent_us = weight * s->recent_us + (double)(now_us - s->measured_us);
    }
    s->measured_us = now_us;
    s->bytes_left = out->bytes_left;
    if (s->recent_us >= RATE_US_MIN) {
        out->bytes_per_second = (int64_t)(MAX(s->recent_bytes, 0.0) * US_PER_S / s->recent_us);
    }
    if (out->bytes_per_second > 0 && out->bytes_left >= 0) {
        out->time_left_ms =
            (out->bytes_left / out->bytes_per_second + 1) * (int64_t)(US_PER_S / US_PER_MS);
    }
}

static enum balancer_state state_of(struct round *r)
{
    const struct observation *seen = r->snapshot->seen;
    const uint64_t quiet_us = seen->now_us - r->schedule->progressed_us;

    if (quiet_us >= STALL_INTERVALS * seen->settings.interval_us) {
        round_explain(r, arena_format(r->arena,
                                      "No move has come closer to its end for %" PRIu64
                                      " s. Check the throttles and 'weir cluster health'.",
                                      quiet_us / US_PER_S));
        return BALANCER_STALLED;
    }
    if (r->own_count > r->blocked_count || r->changes.step_count > 0) {
        return BALANCER_MOVING;
    }
    if (r->is_stuck || r->blocked_count > 0) {
        return BALANCER_STALLED;
    }
    return r->status.moves_running + r->status.moves_waiting > 0 ? BALANCER_MOVING : BALANCER_IDLE;
}

struct round *round_run(const struct observation *seen, struct schedule *schedule,
                        struct arena *arena)
{
    struct round *r = ARENA_NEW(arena, struct round);

    if (r == NULL || (r->snapshot = snapshot_new(seen, NULL, arena)) == NULL) {
        return NULL;
    }
    r->schedule = schedule;
    r->arena = arena;
    describe_balancer_response_init(&r->status);
    r->status.bytes_left = 0;
    if (!update_plan(r)) {
        return NULL;
    }
    round_explain(r, schedule->is_refusal_grave ? schedule->refusal : BYTES(""));
    if (seen->settings.is_automatic && seen->watch.is_outage) {
        round_explain(
            r, arena_format(arena,
                            "%d brokers are down at once, so automatic moves have stopped. "
                            "Start them, or run 'weir cluster drain' for those that are lost.",
                            seen->watch.down_count));
    }
    r->is_stuck = r->status.obstacle.len > 0;
    round_review_moves(r);
    round_start_moves(r);
    round_review_intents(r);
    measure_progress(r);
    r->status.state = (int8_t)state_of(r);
    if (r->status.state == BALANCER_STALLED) {
        r->status.time_left_ms = -1;
    }
    round_explain(r, schedule->refusal);
    return arena->exhausted ? NULL : r;
}
