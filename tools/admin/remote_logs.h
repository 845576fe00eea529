/* tools/admin/remote_logs.h: the state of tiered partitions, from their leaders. Results live in c->arena. */
#pragma once

#include "schema/describe_remote_logs.h"
#include "tools/admin/nodes.h"
#include "tools/cli/findings.h"

/* Returns one entry for each partition of a tiered topic, in the topic's order. `state` is null and the numbers are -1 where the leader
 * did not respond. NULL if out of memory. */
const struct describe_remote_logs_response_partition *
remote_logs_of_topic(struct cli *c, const struct metadata_response_topic *topic);

/* Prints an empty line, a table, and the partitions' failures. Returns an exit code. */
int remote_logs_print(struct cli *c, const struct describe_remote_logs_response_partition *logs,
                      int32_t count);
/* Prints an object in which an unknown value is null. */
void remote_log_print_json(FILE *out, const struct describe_remote_logs_response_partition *log);

/* The check "remote" of `weir cluster health`. */
void remote_logs_check(struct findings *f, const struct cluster_nodes *n);
