/* broker/balancer/status.h: keeps the result of the latest round for DescribeBalancer and the metrics. Core 0 only. */
#pragma once

#include "broker/balancer/round.h"

struct balancer_status {
    struct arena arena;
    struct describe_balancer_response last; /* with the nodes' bytes and disks; in `arena` */
    int64_t version;                        /* of the round's image; -1: there was no round */
    uint64_t observed_us;
};

/* Frees the status, and makes everything in it unknown. Also initializes a zeroed one. */
void status_clear(struct balancer_status *s);
/* `r` is NULL if the round ran out of memory. */
void status_take(struct balancer_status *s, const struct round *r);
enum balancer_state status_state(const struct balancer_status *s, const struct image *image);
/* On the controller. Adds the intents and switches of the newest metadata. `out` points only into `arena`. */
void status_describe(const struct balancer_status *s, const struct core *zero,
                     const struct node_watch *watch, struct arena *arena,
                     struct describe_balancer_response *out);
