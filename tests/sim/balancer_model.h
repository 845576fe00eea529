/* tests/sim/balancer_model.h: follows a cluster's metadata, and checks each move that the balancer starts.
 *
 * CHECKED  A move keeps the number of replicas, unless an intent changes it. The partition never has fewer voters than both before and
 *          after the move. Its target is not cordoned, in maintenance, or known to have a disk above the limit.
 */
#pragma once

#include "broker/image/balancer_intents.h"
#include "schema/alter_balancer.h"
#include "tests/sim/script_client.h"

enum { MODEL_EMPTY_PERCENT = 10, MODEL_TIGHT_PERCENT = 88, MODEL_FULL_PERCENT = 93 };

struct balancer_model {
    struct cluster_stage *stage;
    /* The controller may act on a report of this age, because it can be paused or cut off. */
    uint64_t report_age_us;
    bool loses_replicas; /* other faults destroy replicas, and thus remove voters */

    const struct image *image; /* the newest; the model holds a reference */
    uint64_t known_full_us
        [CLUSTER_BROKERS_MAX]; /* from then on it must receive nothing; 0: it has room */
    int copies;                /* new replicas of all moves so far */
};

/* Call after every event. */
void balancer_model_watch(void *model);
/* Other files fill the broker's disk to this percentage. */
void balancer_model_fill(struct balancer_model *m, int broker, uint32_t percent);
/* True if there are no moves of the balancer, and no intents but maintenance. */
bool balancer_model_is_idle(void *model);
int32_t balancer_model_replicas(const struct balancer_model *m, int broker);
void balancer_model_free(struct balancer_model *m);
