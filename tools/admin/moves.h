/* tools/admin/moves.h: submits partition reassignments in batches and waits for them to finish. */
#pragma once

#include "schema/list_partition_reassignments.h"
#include "tools/admin/nodes.h"
#include "tools/cli/cli.h"

struct move {
    struct bytes topic;
    int32_t partition;
    struct int32_array from, to; /* node ids; the first is the preferred leader */
    struct bytes reason;         /* null if the user chose the move */
    /* The controller is to refuse the move if it would change the replication factor. Kafka can do that from version 4.1. */
    bool keeps_factor;
};

struct move_plan {
    struct move *at; /* grouped by topic */
    int32_t count;
};

/* Prints a row with this result for each move. Only a table shows the reasons. */
int moves_print(struct cli *c, const struct move_plan *plan, const char *result);
/* Runs a plan under --throttle and prints a row for each move; with --dry-run only prints. Ctrl-C stops the waiting,
 * but the reassignments that have started continue. */
int moves_run(struct cli *c, const struct move_plan *plan);
/* Cancels the reassignments of the plan's partitions. Each move's `to` must list the replicas that the partition reverts to. */
int moves_cancel(struct cli *c, const struct move_plan *plan);

/* Lists the reassignments in progress. Fails like client_do(), or with ERR_AGAIN if the controller returns an error. */
enum err moves_list(struct cli *c, struct list_partition_reassignments_response_topics *out);
/* Like moves_list(), but returns an empty list on error. For display only. */
struct list_partition_reassignments_response_topics moves_now(struct cli *c);
/* Returns the number of replicas that the topic's first partition has once its running move, if any, has ended. */
int32_t moves_target_factor(struct cli *c, const struct metadata_response_topic *t);
/* Returns the partition's entry in `now`, or NULL if the partition is not being reassigned. */
const struct list_partition_reassignments_response_partition *
moves_find(const struct list_partition_reassignments_response_topics *now, struct bytes topic,
           int32_t partition);
