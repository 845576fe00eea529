/* tools/links/link_source.h: runs a command that works on a link's mirrors and on their source. */
#pragma once

#include "tools/links/link_view.h"

/* Describes the link and the topics that the arguments name, connects to the source with --source and --source-config, and calls
 * run() if there is a topic. Prints its errors, and returns an exit code. */
int link_with_source(struct cli *c, int (*run)(struct cli *c, struct cli *source,
                                               const struct describe_links_response_link *link));
