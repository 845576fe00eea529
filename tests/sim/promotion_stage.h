/* tests/sim/promotion_stage.h: what the scenarios of stalled reassignments share. All of it is about partition 0 of one topic.
 *
 * Sets of brokers are bit masks. Lists of replicas are strings with one digit per broker.
 */
#pragma once

#include "tests/sim/script_client.h"
#include "tests/sim/takeover_stage.h"

enum {
    BROKERS = 6,
    FAST = 3,
    OTHER = 4,
    SLOW = 5, /* the broker that is down or throttled */
    ORIGINALS = 07,
    SETTLE_US = 5 * 1000 * 1000,
};

struct promoting {
    struct cluster_stage stage;
    struct script_client *client;
    const char *topic;
    const char *target;
    uint64_t configuration_index, demoted_by_us;
    bool is_slow; /* SLOW must not be in the ISR */
    bool has_dedup;
};

/* Forms a cluster with a writer, moves the partition to `originals`, and switches SLOW off. */
void promotion_begin(struct promoting *m, struct scenario_run *run, const char *originals);
/* The same, optionally with the feature level held at 7. */
void promotion_begin_at_level(struct promoting *m, struct scenario_run *run, const char *originals,
                              bool is_level_7);
/* Switches SLOW on, waits for the reassignment, checks the records, and frees the cluster. */
void promotion_end(struct promoting *m);

/* Starts a reassignment. An empty target cancels it. */
void promotion_move(struct promoting *m, const char *target);
/* Waits until these are the voters, and the ISR on every running broker. */
void promotion_await(struct promoting *m, uint32_t set);

/* Returns NULL if no replica serves. */
const struct partition *promotion_leader(const struct promoting *m);
/* Returns 0 if no replica serves. */
uint32_t promotion_voters(const struct promoting *m);
/* Returns 0 if the broker does not respond. */
uint32_t promotion_isr(struct promoting *m, int broker);
/* Returns a random number from 0 to limit - 1. */
int promotion_below(struct promoting *m, int limit);
