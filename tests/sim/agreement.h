/* tests/sim/agreement.h: what the replicas of one log have committed, and what must hold of each of them ever after.
 *
 * CHECKED  What a leader commits is durable on a majority of each set of voters. A committed index has one term and one offset
 *          on every replica, and every later leader has it. While a leader serves, commit index and log start never go back.
 *          A violation ends the seed.
 */
#pragma once

#include "broker/replica/raft_group_internal.h"

struct agreed {
    uint64_t index;
    int64_t offset;
    int32_t term;
};

/* Zeroes are a log of which nothing is known. */
struct agreement {
    struct agreed *at; /* each commit index that was the highest when it was seen */
    size_t count, cap;
    uint32_t seen_in_term; /* of the replica that showed the last of them */
    struct {
        uint32_t term;
        uint64_t commit;
        int64_t start;
    } served; /* by the newest leader */
};

/* The replica of the same log on that node; NULL: the node is down, or has none. */
typedef const struct raft_group *agreement_find(const struct plog_key *key, int32_t node);

/* Between two steps of the replica. */
void agreement_look(struct agreement *a, const struct raft_group *g, agreement_find *find);
void agreement_deinit(struct agreement *a);
