/* broker/balancer/observation.h: everything that the balancer knows in one round.
 *
 * Core 0 fills it in. It does not change until the next round, so the helper thread may read it.
 */
#pragma once

#include "broker/balancer/load_poll.h"
#include "broker/image/balancer_intents.h"

#define BALANCER_NEVER UINT64_MAX

/* The settings weir.balancer.*. */
struct balancer_settings {
    bool is_automatic;
    int32_t disk_percent, moves_per_node;
    uint64_t interval_us;
    uint64_t grace_us; /* how long a start, a join or a target's absence must last to count */
    uint64_t down_us, skew_us; /* may be BALANCER_NEVER */
};

struct observation {
    const struct image *image;
    /* The metadata from when the intents last changed. A partition that has moved since does not move again for balance. */
    const struct image *baseline;
    struct balancer_settings settings;
    struct node_watch watch;
    const struct broker_report *reports; /* in the order of watch.nodes */
    uint64_t now_us;
    bool
        acts_alone; /* automatic mode is on, there is no outage, and this node has not just started */
};

struct balancer_settings balancer_settings_of(const struct config *config,
                                              const struct image *image);
/* Returns the time until the node counts as lost: 0 if it does, or BALANCER_NEVER. */
uint64_t repair_in_us(const struct balancer_settings *s, const struct watched_node *n,
                      uint64_t now_us);
