/* broker/balancer/snapshot.h: turns an observation into the planner's input. This decides which goals the planner pursues.
 *
 * The work is proportional to the number of replicas, so it belongs on the helper thread.
 */
#pragma once

#include "broker/balancer/observation.h"
#include "broker/placement/planner.h"

/* An intent that is not stored. A snapshot with a proposal shows what would happen if it were. */
struct proposal {
    enum balancer_action action;
    int32_t node;
    const struct uuid *topic_ids;
    int32_t topic_count;
    int16_t replication_factor;
};

bool proposal_names(const struct proposal *p, struct uuid topic_id);

struct snapshot_node {
    int32_t replicas; /* including those that are being added or removed */
    int64_t bytes;    /* of its replicas, or PLANNER_UNKNOWN */
    int64_t incoming; /* bytes that running moves have yet to copy to it */
    bool lacks_sizes; /* the size of one of its partitions is unknown */
};

struct snapshot {
    const struct observation *seen;
    struct planner_input input; /* the topics are in the image's order */
    /* These two are in the order of seen->watch.nodes. */
    struct planner_node nodes[REPLICA_COUNT_MAX];
    struct snapshot_node totals[REPLICA_COUNT_MAX];
    struct planner_partition **partitions; /* by topic and partition */
    int64_t **copied;                      /* likewise: the bytes of the replicas being added */
    bool has_goal;                         /* there is an intent or an automatic reason to plan */
    bool has_command; /* an operator has asked for balance, which overrides pins */
    bool lacks_facts; /* a partition's leader or size is unknown although its nodes are up */
};

/* `proposal` may be NULL. Returns NULL if the arena is exhausted. */
struct snapshot *snapshot_new(const struct observation *seen, const struct proposal *proposal,
                              struct arena *arena);
/* Returns the index of the partition's topic, or -1 if there is no such partition. */
int32_t snapshot_topic(const struct snapshot *s, struct uuid topic_id, int32_t partition);
/* Would the node's disk be more than `percent` full with `more` bytes? False if that is unknown. */
bool disk_exceeds(const struct planner_node *n, int64_t more, int32_t percent);
bool nodes_have(const int32_t *nodes, int32_t count, int32_t node);
/* Returns an empty array if the arena is exhausted. */
struct int32_array nodes_copy(struct arena *arena, const int32_t *nodes, int32_t count);
/* Says in plain words why the partition's reassignment is running. */
struct bytes move_reason(const struct image *image, struct uuid topic_id, int32_t partition);
