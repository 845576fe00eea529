/* tools/admin/cordon.h: nodes that are leaving. A cordoned broker gets no new replicas (cordoned.log.dirs, KIP-1066). */
#pragma once

#include "tools/admin/nodes.h"
#include "tools/cli/cli.h"

/* Asks the broker itself. False also if it does not answer or does not have the setting. */
bool node_is_cordoned(struct cli *c, int32_t node);
/* Also works for a broker that is down. Prints what went wrong and returns the exit code. */
int node_cordon(struct cli *c, int32_t node, bool cordoned);
/* A node that is only a controller, which cluster_node_find() does not know. NULL: the metadata quorum has no such member. */
struct cluster_node *controller_node_find(struct cli *c, const struct cluster_nodes *n, int32_t id);
