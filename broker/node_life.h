/* broker/node_life.h: a node made, started, stopped and freed, by one thread that is none of its cores.
 *
 * START    node_new -> node_start (B): store_recover, the metadata log, this broker's first image, the logs of
 *          every core, listeners, then the actors.
 * STOP     node_stop_begin (any thread) -> the actors end by themselves -> node_stop (B): joins them and
 *          closes the stores, so that the next start scans nothing. node_free without node_stop is for what a
 *          failed start or (in simulation) a crash leaves: memory is freed, nothing is written; no core
 *          may run any more.
 * MENDS    A node of a cluster whose metadata are damaged starts with `mends` set. It opens no partition and no listener, gets
 *          one damaged place back from other nodes, and stops by itself. The caller then starts a new node.
 */
#pragma once

#include "broker/core/node.h"

/* A disk that needs more starts than this does not keep what is written to it. */
enum { NODE_REPAIRING_STARTS_MAX = 100 };

/* ERR_NOMEM, ERR_USAGE. The options' config and env outlive the node. */
enum err node_new(const struct node_options *options, struct node **out);
/* B. ERR_EXISTS: another process runs on this directory; ERR_USAGE: a listener cannot be bound; else
 * what the disk said. After an error only node_free() is left. */
enum err node_start(struct node *n);
/* Any thread, once: the cores finish what they have and leave their loops. */
void node_stop_begin(struct node *n);
/* Have all cores left their loops? (In simulation, before node_stop().) */
bool node_stopped(const struct node *n);
/* B. Calls node_stop_begin() if it was not called. */
enum err node_stop(struct node *n);
/* NULL is allowed. */
void node_free(struct node *n);
