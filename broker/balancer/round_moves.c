/* broker/balancer/round_moves.c: follows the running moves, and starts waiting ones.
 *
 * SLOTS    A target has SLOTS_PER_MOVE slots for each of weir.balancer.moves.per.node. A small replica takes one. A move with an
 *          obstacle takes none, so it cannot hold up the others.
 * REVERT   A move whose target has died or filled up is reverted. That frees the copy's space, and the next plan picks another target.
 */
#include "broker/balancer/round.h"

#include "base/array.h"
#include "broker/controller/reassignment.h"

enum {
    SLOTS_PER_MOVE = 8,
    SMALL_REPLICA_BYTES = 1 << 20,
    OWN_MOVES_MAX = 256,
    LISTED_MOVES_MAX = 1000,
};

static int32_t slots_of(const struct planner_partition *p)
{
    return p->bytes < SMALL_REPLICA_BYTES ? 1 : SLOTS_PER_MOVE;
}

static int64_t bytes_to_copy(const struct planner_partition *p, int32_t copies)
{
    return copies > 0 && p->bytes < 0 ? PLANNER_UNKNOWN : copies * p->bytes;
}

static void add_bytes_left(struct round *r, int64_t bytes)
{
    int64_t *left = &r->status.bytes_left;

    *left = *left < 0 || bytes < 0 ? PLANNER_UNKNOWN : *left + bytes;
}

/* A step that does not fit is found again in the next round. */
static void add_step(struct round *r, struct move_step step)
{
    if (r->changes.step_count < ROUND_STEPS_MAX) {
        r->changes.steps[r->changes.step_count++] = step;
    }
}

/* The new replicas of a move, as indexes of the snapshot's nodes. */
struct targets {
    int32_t at[PARTITION_REPLICA_COUNT_MAX], count;
};

static struct targets targets_of(const struct round *r, const int32_t *from, int32_t from_count,
                                 const int32_t *to, int32_t to_count)
{
    struct targets targets = {.count = 0};

    for (int32_t i = 0; i < to_count && targets.count < PARTITION_REPLICA_COUNT_MAX; i++) {
        const int32_t at = node_watch_find(&r->snapshot->seen->watch, to[i]);

        if (at >= 0 && !nodes_have(from, from_count, to[i])) {
            targets.at[targets.count++] = at;
        }
    }
    return targets;
}

/* ---- running moves ---- */

struct obstacle {
    struct bytes text; /* empty: there is none */
    bool is_lasting;   /* waiting is pointless, and another target may help */
};

static struct obstacle obstacle_of(const struct round *r, const struct planner_partition *p,
                                   const struct targets *targets)
{
    const struct observation *seen = r->snapshot->seen;

    if (p->leader == PLANNER_NO_NODE) {
        return (struct obstacle){BYTES("the partition has no leader"), false};
    }
    for (int32_t i = 0; i < targets->count; i++) {
        const struct watched_node *watched = &seen->watch.nodes[targets->at[i]];
        const struct planner_node *n = &r->snapshot->nodes[targets->at[i]];

        if (watched->is_down) {
            return (struct obstacle){arena_format(r->arena, "node %d is down", n->id),
                                     seen->now_us - watched->down_since_us >=
                                         seen->settings.grace_us};
        }
        if (n->capacity > 0 &&
            planner_pauses_copies(n->capacity, n->free, seen->settings.disk_percent)) {
            return (struct obstacle){
                arena_format(r->arena, "the disk of node %d is too full", n->id), true};
        }
    }
    return (struct obstacle){BYTES(""), false};
}

static struct describe_balancer_response_move review_running(struct round *r, int32_t topic_at,
                                                             int32_t index)
{
    const struct image *image = r->snapshot->seen->image;
    const struct image_topic *t = image_topic_at(image, topic_at);
    const struct planner_partition *p = &r->snapshot->partitions[topic_at][index];
    const struct balancer_move_record *own = image_balancer_move(image, t->id, index);
    const struct targets targets =
        targets_of(r, p->previous, p->previous_count, p->replicas, p->replica_count);
    const struct obstacle obstacle = obstacle_of(r, p, &targets);
    const int64_t bytes = bytes_to_copy(p, targets.count);
    const int64_t copied = MIN(r->snapshot->copied[topic_at][index], bytes);

    add_bytes_left(r, bytes < 0 ? bytes : bytes - copied);
    r->running_left += own != NULL ? bytes - copied : 0;
    r->own_count += own != NULL;
    for (int32_t i = 0; own != NULL && obstacle.text.len == 0 && i < targets.count; i++) {
        r->slots[targets.at[i]] += slots_of(p);
    }
    if (obstacle.text.len > 0) {
        r->blocked_count += own != NULL;
        r->is_stuck = true;
        round_explain(
            r, arena_format(r->arena,
                            "The move of %.*s[%d] waits because %.*s. See 'weir cluster health'.",
                            BYTES_ARG(t->name), index, BYTES_ARG(obstacle.text)));
    }
    if (own != NULL && obstacle.is_lasting) {
        add_step(r, (struct move_step){.kind = STEP_REVERT,
                                       .topic_id = t->id,
                                       .partition = index,
                                       .epoch = t->partitions[index].epoch,
                                       .reason = arena_format(r->arena, "moving back because %.*s",
                                                              BYTES_ARG(obstacle.text))});
    }
    return (struct describe_balancer_response_move){
        .topic = t->name,
        .partition = index,
        .from = nodes_copy(r->arena, p->previous, p->previous_count),
        .to = nodes_copy(r->arena, p->replicas, p->replica_count),
        .bytes = bytes,
        .bytes_copied = copied,
        .reason = move_reason(image, t->id, index),
        .obstacle = obstacle.text,
        .is_manual = own == NULL};
}

static void finish_moves(struct round *r)
{
    const struct image *image = r->snapshot->seen->image;

    for (int32_t i = 0; i < image_record_count(image, RECORDS_MOVE); i++) {
        const struct balancer_move_record *move = image_record_at(image, RECORDS_MOVE, i);
        const struct image_partition *p =
            &image_topic_by_id(image, move->topic_id)->partitions[move->partition];

        if (!reassignment_is_running(p)) {
            add_step(r, (struct move_step){.kind = STEP_FINISH,
                                           .topic_id = move->topic_id,
                                           .partition = move->partition,
                                           .epoch = p->epoch});
        }
    }
}

void round_review_moves(struct round *r)
{
    const struct snapshot *s = r->snapshot;
    int32_t room = 0;

    finish_moves(r);
    for (int32_t at = 0; at < s->input.topic_count; at++) {
        for (int32_t i = 0; i < s->input.topics[at].partition_count; i++) {
            if (s->partitions[at][i].previous_count == 0) {
                continue;
            }
            const struct describe_balancer_response_move row = review_running(r, at, i);

            if (r->status.moves_running++ < LISTED_MOVES_MAX) {
                (void)ARRAY_APPEND(r->arena, r->status.moves.at, r->status.moves.len, room, row);
            }
        }
    }
}

/* ---- waiting moves ---- */

static bool has_step(const struct round *r, const struct move_step *step)
{
    for (int32_t i = 0; i < r->changes.step_count; i++) {
        if (r->changes.steps[i].partition == step->partition &&
            uuid_equal(r->changes.steps[i].topic_id, step->topic_id)) {
            return true;
        }
    }
    return false;
}

static bool is_within_limits(const struct round *r, const struct planner_partition *p,
                             const struct targets *targets)
{
    const struct observation *seen = r->snapshot->seen;

    for (int32_t i = 0; i < targets->count; i++) {
        if (r->slots[targets->at[i]] + slots_of(p) >
            seen->settings.moves_per_node * SLOTS_PER_MOVE) {
            return false;
        }
    }
    return r->own_count - r->blocked_count < OWN_MOVES_MAX &&
           r->changes.step_count < ROUND_STEPS_MAX && !image_balancer(seen->image).is_paused;
}

/* Does a move that only removes replicas keep one that is out of sync? */
static bool keeps_lagging(const struct waiting_move *w, const struct planner_partition *p)
{
    for (int32_t i = 0; w->step.replica_count < p->replica_count && i < p->replica_count; i++) {
        if ((p->lagging >> i & 1) != 0 &&
            nodes_have(w->step.replicas, w->step.replica_count, p->replicas[i])) {
            return true;
        }
    }
    return false;
}

/* Do the facts on which an earlier round has planned this move still hold? */
static bool is_still_right(const struct round *r, const struct waiting_move *w,
                           const struct planner_partition *p, const struct targets *targets)
{
    const struct snapshot *s = r->snapshot;
    const bool is_repair = w->reason <= PLANNER_REASON_NODE_LEAVING;
    const int32_t percent =
        MAX(s->input.disk_limit_percent, is_repair ? (int32_t)PLANNER_REPAIR_LIMIT_PERCENT : 0);

    for (int32_t i = 0; i < targets->count; i++) {
        const int32_t at = targets->at[i];

        if (p->bytes < 0 ||
            disk_exceeds(&s->nodes[at], s->totals[at].incoming + p->bytes, percent)) {
            return false;
        }
    }
    return p->leader != PLANNER_NO_NODE && (is_repair || !p->pinned) && !keeps_lagging(w, p);
}

/* Returns true if the move is still waiting. Otherwise it has started, or is out of date. */
static bool review_waiting(struct round *r, const struct waiting_move *w)
{
    struct snapshot *s = r->snapshot;
    const int32_t index = w->step.partition, at = snapshot_topic(s, w->step.topic_id, index);

    if (at < 0 || image_topic_at(s->seen->image, at)->partitions[index].epoch != w->step.epoch) {
        return false;
    }
    const struct planner_partition *p = &s->partitions[at][index];
    const struct targets targets =
        targets_of(r, p->replicas, p->replica_count, w->step.replicas, w->step.replica_count);

    add_bytes_left(r, bytes_to_copy(p, w->copies));
    if (!is_within_limits(r, p, &targets) || has_step(r, &w->step)) {
        return true;
    }
    if (r->has_planned || is_still_right(r, w, p, &targets)) {
        ASSERT(w->step.replica_count >= MIN(p->wanted, p->replica_count) ||
               s->input.topics[at].may_shrink);
        add_step(r, w->step);
        r->own_count++;
        for (int32_t i = 0; i < targets.count; i++) {
            r->slots[targets.at[i]] += slots_of(p);
            s->totals[targets.at[i]].incoming += MAX(p->bytes, 0);
        }
    }
    return false;
}

void round_start_moves(struct round *r)
{
    struct schedule *s = r->schedule;
    int32_t kept = 0;

    r->status.moves_waiting = s->waiting_count;
    for (int32_t i = 0; i < s->waiting_count; i++) {
        if (review_waiting(r, &s->waiting[i])) {
            s->waiting[kept++] = s->waiting[i];
        }
    }
    s->waiting_count = kept;
}
