/* tools/admin/hidden_topics.h: finds topics that Metadata leaves out, because the user may not describe them. */
#pragma once

#include "tools/admin/nodes.h"

/* Call before concluding from `n` that a node has no replicas. Refuses if a running broker has a hidden topic. Prints any error and
 * returns an exit code. */
int hidden_topics_refuse(struct cli *c, const struct cluster_nodes *n);
