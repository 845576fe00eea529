/* tools/commands/dev_cluster.h: `weir dev --nodes N` runs a cluster on this machine, for trying things out.
 *
 * Each node is a separate process, so that it can be killed like a real node; it is restarted after a delay. All nodes stop
 * when this command ends.
 */
#pragma once

#include "tools/cli/cli.h"

enum { DEV_NODES_MAX = 7, DEV_CONSOLE_PORT = 9680, DEV_REGISTRY_PORT = 8081, DEV_SQS_PORT = 9324 };

/* Returns the usual port of an HTTP listener, or 0 (any free port) if that is in use or --port is given. */
uint16_t dev_http_port(const struct cli *c, int usual);

/* Runs until SIGTERM or SIGINT; 2 <= nodes <= DEV_NODES_MAX. Returns the exit code. */
int dev_cluster(struct cli *c, int nodes);
/* The file URL of the directory that --remote names. */
struct bytes dev_remote_url(const struct cli *c);
