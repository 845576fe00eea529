/* tools/commands/dev_cluster.h: `weir dev --nodes N`: a cluster on this machine, for trying things out.
 *
 * Each node is a process, so that it can be killed as a real one dies; it is started again after a while. All of them end
 * with this command.
 */
#pragma once

#include "tools/cli/cli.h"

enum { DEV_NODES_MAX = 7, DEV_CONSOLE_PORT = 9680 };

/* The usual port for the console of the node with this index. 0 if it is in use, or if --port asks for a place of its own. */
uint16_t dev_console_port(const struct cli *c, int index);

/* Runs until SIGTERM or SIGINT; 2 <= nodes <= DEV_NODES_MAX. Returns the exit code. */
int dev_cluster(struct cli *c, int nodes);
