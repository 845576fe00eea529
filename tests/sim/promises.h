/* tests/sim/promises.h: what replicas have told each other, and whether they still know it. For worlds of several nodes.
 *
 *     struct promises *p = promises_new();
 *     ... node_new(&options, &node); promises_follow(p, node); node_start(node) ...
 *     ... promises_leave(p, node); node_free(node) ...
 *     promises_free(p);
 *
 * CHECKED  With each message that arrives, of all groups: a term has one leader. A replica votes once in a term, and knows its
 *          term and vote after each start. What it called durable is in its log until a later leader has cut it.
 *          Only a replica that knows of damage may have less. Sender and receiver hold what is committed (agreement.h).
 *          After each turn of a core: so do all of its replicas, and invariants.h holds.
 * ONE      At a time in a process: who takes messages has no context of its own.
 */
#pragma once

#include "broker/core/node.h"

struct promises;

struct promises *promises_new(void);
/* After node_new(), before node_start(). */
void promises_follow(struct promises *p, struct node *n);
/* Its process is gone. Nothing need have been followed. */
void promises_leave(struct promises *p, const struct node *n);
void promises_free(struct promises *p);
