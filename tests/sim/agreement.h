/* tests/sim/agreement.h: tracks what the replicas of one log have committed, and checks Raft's safety properties.
 *
 * CHECKED  What a leader commits is durable on a majority of each set of voters. A committed index has one term and one offset
 *          on every replica, and every later leader has it. While a leader serves, commit index and log start never decrease.
 *          A violation fails the seed.
 */
#pragma once

#include "broker/replica/raft_group_internal.h"

struct agreed {
    uint64_t index;
    int64_t offset;
    int32_t term;
};

/* Zero-initialize for a new log. */
struct agreement {
    struct agreed *at; /* every new highest commit index observed */
    size_t count, cap;
    uint32_t seen_in_term; /* the term of the replica that reported the newest commit index */
    struct {
        uint32_t term;
        uint64_t commit;
        int64_t start;
    } served; /* as reported by the newest leader */
};

/* Returns that node's replica of the log, or NULL if the node is down or has none. */
typedef const struct raft_group *agreement_find(const struct plog_key *key, int32_t node);

/* Checks a replica. Call between two of its steps. */
void agreement_check(struct agreement *a, const struct raft_group *g, agreement_find *find);
void agreement_deinit(struct agreement *a);
