/* tools/admin/move_throttle.h: --throttle for the moves that a command starts itself.
 *
 * It uses Kafka's replication throttle settings, so it works with both Weir and Kafka. It sets a rate on every broker, and marks each
 * reassigned topic as throttled. Functions print their errors and return an exit code.
 */
#pragma once

#include "tools/admin/moves.h"
#include "tools/cli/cli.h"

/* Sets *out to the value of --throttle in bytes per second, or to 0 if the option is not given. */
int move_throttle_rate(const struct cli *c, int64_t *out);
int move_throttle_set(struct cli *c, const struct move_plan *plan, int64_t rate);
/* Unmarks the plan's topics that have no running reassignment. Removes the brokers' rates if no reassignment is running at all. */
int move_throttle_clear(struct cli *c, const struct move_plan *plan);
