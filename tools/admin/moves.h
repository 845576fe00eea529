/* tools/admin/moves.h: replicas on their way to other nodes: asked for a portion at a time, and waited for. */
#pragma once

#include "schema/list_partition_reassignments.h"
#include "tools/admin/move_plan.h"
#include "tools/cli/cli.h"

/* Makes the moves of a plan, or with --dry-run shows them: a row for each. Ctrl-C ends the waiting alone; what was asked for
 * goes on. */
int moves_run(struct cli *c, const struct move_plan *plan);

/* What is moving now; none when the cluster does not say. */
struct list_partition_reassignments_response_topics moves_now(struct cli *c);
bool is_moving(const struct list_partition_reassignments_response_topics *now, struct bytes topic,
               int32_t partition);
