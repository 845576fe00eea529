/* tests/sim/promises.h: checks that replicas never forget the votes and acknowledgements that they have sent.
 *
 *     struct promises *p = promises_new();
 *     ... node_new(&options, &node); promises_follow(p, node); node_start(node) ...
 *     ... promises_leave(p, node); node_free(node) ...
 *     promises_free(p);
 *
 * CHECKED  On every Raft message: a term has one leader. A replica votes once per term, and remembers its term and vote across
 *          restarts. What it reported as durable stays in its log until a later leader truncates it, unless the replica has
 *          detected damage. Sender and receiver have all committed entries (agreement.h).
 *          After each event loop iteration: the same for all replicas of the core, and invariants.h.
 * LIMITS   One instance per process, because message handlers have no context argument.
 */
#pragma once

#include "broker/core/node.h"

struct plog_key;
struct promises;

struct promises *promises_new(void);
/* Starts checking a node. Call after node_new() and before node_start(). */
void promises_follow(struct promises *p, struct node *n);
/* Call after the node's process has died. It is safe for a node that was never followed. */
void promises_leave(struct promises *p, const struct node *n);
/* Forgets the history of a partition whose only replica has lost its disk. */
void promises_forget(struct promises *p, const struct plog_key *key);
void promises_free(struct promises *p);
