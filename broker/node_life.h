/* broker/node_life.h: creates, starts, stops and frees a node. The calling thread is not one of the node's cores.
 *
 * STARTUP  node_new(), then node_start(). That recovers the store, opens the metadata log, builds the first image, opens the
 *          logs of every core and the listeners, and finally starts the cores' threads.
 * SHUTDOWN node_stop_begin() makes the cores exit their loops. node_stop() joins them and closes the stores, so that the next
 *          startup needs no recovery scan. After a failed startup or a simulated crash, call node_free() without node_stop(): it
 *          frees memory and writes nothing. No core may be running then.
 * REPAIR   A cluster node with corrupt metadata starts with node->repairs set. It opens no partition and no listener, fetches one
 *          corrupt range again from other nodes, and stops itself. The caller then starts a new node.
 */
#pragma once

#include "broker/core/node.h"

/* The most restarts for metadata repair. If more are needed, the disk is losing what is written to it. */
enum { NODE_REPAIRING_STARTS_MAX = 100 };

/* Fails with ERR_NOMEM or ERR_USAGE. options->config and options->env must outlive the node. */
enum err node_new(const struct node_options *options, struct node **out);
/* Blocks. Returns ERR_EXISTS if another process uses the data directory. Returns ERR_USAGE if a
 * listener cannot be bound. Other errors come from the disk. After an error, only node_free() may
 * be called. */
enum err node_start(struct node *n);
/* Starts the shutdown: the cores finish their work and exit their loops. Call it once, from any thread. */
void node_stop_begin(struct node *n);
/* Have all cores exited their loops? The simulator checks this before it calls node_stop(). */
bool node_stopped(const struct node *n);
/* Blocks until the node has stopped. Calls node_stop_begin() if the caller has not. */
enum err node_stop(struct node *n);
/* `n` may be NULL. */
void node_free(struct node *n);
