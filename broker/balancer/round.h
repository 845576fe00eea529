/* broker/balancer/round.h: decides, from one observation, which moves and intents to start and to end.
 *
 * It does no I/O and runs on the helper thread. Core 0 then writes the changes (changes.h) and publishes the status.
 */
#pragma once

#include "broker/balancer/changes.h"
#include "broker/balancer/snapshot.h"
#include "schema/describe_balancer.h"

enum { BALANCER_ARENA_BYTES = 1 << 30 };

struct waiting_move {
    struct move_step step;
    enum planner_reason reason;
    int32_t copies;
};

/* What one round leaves to the next. Losing it loses no work: a new controller starts with an empty one, and plans again. */
struct schedule {
    /* The current plan. */
    struct arena arena;
    struct waiting_move *waiting; /* the moves that have not started, most urgent first */
    int32_t waiting_count;
    struct bytes refusal; /* what the plan cannot do; empty if nothing */
    bool
        is_refusal_grave; /* replicas lack a place; it is not only a full disk that no move can help */
    uint64_t situation; /* a hash of the nodes' states and the goals; 0: there is no plan */
    uint64_t planned_us;
    int32_t plan_count; /* plans in a row that had moves, in this situation */

    /* When skew was last looked for, and since when it has always been found; 0: it was not. */
    uint64_t probed_us, skewed_us;

    /* Progress. */
    uint64_t measured_us, progressed_us;
    int64_t bytes_left;             /* at measured_us */
    int64_t running_left;           /* the lowest round.running_left since progressed_us */
    double recent_bytes, recent_us; /* their quotient is the rate */
};

/* The result of a round. It points into its arena, the observation's image and the schedule. */
struct round {
    struct snapshot *snapshot;
    struct schedule *schedule;
    struct arena *arena;
    struct round_changes changes;
    /* The state, the obstacle, the figures and the moves. Its other fields come from the newest metadata (status.h). */
    struct describe_balancer_response status;

    int32_t own_count;     /* the balancer's moves that are running or that start in this round */
    int32_t blocked_count; /* those of them that have an obstacle */
    int32_t slots[REPLICA_COUNT_MAX]; /* what they take of each target's limit */
    int64_t running_left;             /* bytes that the balancer's running moves have yet to copy */
    bool has_planned;                 /* the schedule's plan was made in this round */
    bool is_stuck;                    /* necessary work cannot start */
};

/* Frees the plan, and forgets everything. A schedule may also start zeroed. */
void schedule_clear(struct schedule *s);
/* Returns NULL if out of memory. */
struct round *round_run(const struct observation *seen, struct schedule *schedule,
                        struct arena *arena);

/* ---- the stages of round_run(), in order ---- */

/* round_moves.c: lists the running moves, and finishes or reverts the balancer's own. */
void round_review_moves(struct round *r);
/* round_moves.c: starts as many waiting moves as the limits allow, and drops those that are out of date. */
void round_start_moves(struct round *r);
/* round_intents.c: removes the intents that are reached, and states automatic ones. */
void round_review_intents(struct round *r);

/* Sets the status's obstacle, unless it has one. */
void round_explain(struct round *r, struct bytes obstacle);
