/* broker/balancer/changes.h: the metadata changes with which the balancer starts and ends moves and intents.
 *
 * A move is an ordinary reassignment (broker/controller/reassignment.h) with a BalancerMoveRecord, which marks it as the balancer's own.
 *
 * OWNER  Core 0, inside decide().
 */
#pragma once

#include "base/arena.h"
#include "broker/image/balancer_intents.h"
#include "broker/metadata/metadata.h"
#include "broker/replica/replica_id.h"

/* Limits of one round, which keep its metadata change short. */
enum { ROUND_STEPS_MAX = 64, ROUND_INTENTS_MAX = 128 };

struct move_step {
    struct uuid topic_id;
    int32_t partition;
    int32_t epoch; /* of the partition. The step is skipped if the partition has changed since */
    enum { STEP_START, STEP_REVERT, STEP_FINISH } kind;
    const int32_t *replicas; /* STEP_START: the target */
    int32_t replica_count;
    struct bytes reason; /* not for STEP_FINISH */
};

struct round_changes {
    struct move_step steps[ROUND_STEPS_MAX]; /* at most one for each partition */
    int32_t step_count;
    struct balancer_intent_record intents[ROUND_INTENTS_MAX]; /* to store or to remove */
    int32_t intent_count;
};

/* Writes the changes, which were derived from `basis`. Writes nothing if an operator has changed the intents or paused since. */
void round_changes_put(struct metadata *m, struct round_changes *changes, const struct image *basis,
                       struct arena *arena);
/* Gives the partition the replicas from before the balancer's running move. */
void move_revert(struct metadata *m, const struct balancer_move_record *move, struct bytes reason,
                 struct arena *arena);
/* True if no intent was stored or removed between the two images. */
bool intents_are_same(const struct image *a, const struct image *b);
