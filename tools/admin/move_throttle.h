/* tools/admin/move_throttle.h: --throttle of the commands that reassign replicas.
 *
 * Uses Kafka's replication throttle, so it works against both servers: a rate on every broker, and a mark on each topic
 * that moves. Functions print their errors and return an exit code.
 */
#pragma once

#include "tools/admin/move_plan.h"
#include "tools/cli/cli.h"

/* --throttle in bytes per second; 0 if it is not given. */
int move_throttle_rate(const struct cli *c, int64_t *out);
int move_throttle_set(struct cli *c, const struct move_plan *plan, int64_t rate);
/* Removes the mark from the plan's topics that no longer move, and the rates once nothing moves at all. */
int move_throttle_clear(struct cli *c, const struct move_plan *plan);
