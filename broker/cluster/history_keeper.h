/* broker/cluster/history_keeper.h: saves this node's history, announces it, and stops a node that runs on an older copy.
 *
 * STEPS    A node takes a step (broker/peers/peer_history.h) at startup, at a clean shutdown, every HISTORY_STEP_US while its logs
 *          are written, and when another node has met a second process with its id. So an idle node writes nothing.
 * COPY     A witness is a node that has seen a later step. A node that meets one before registering stops for good, because the
 *          witness may be down next time. A registered node only refuses the witness, because a quorum has accepted its history.
 *          It remembers that witness, and the nodes that were absent from its restore, so that they cannot stop it after a restart.
 * LEVEL    Steps are taken from feature level 5 on. A single node takes one at startup, and only if it has an object store.
 * OWNER    Core 0, through its module hooks (broker/node_modules.c).
 */
#pragma once

#include "broker/core/core.h"
#include "broker/peers/peers.h"

enum { HISTORY_STEP_US = 2 * 1000 * 1000 };

/* Blocks. Reads the history and sets node.history, before any log is opened. `starts` counts the directory's earlier runs. Returns
 * ERR_USAGE if the directory is known to be an older copy, ERR_NOMEM, or a disk error. */
enum err history_keeper_load(struct node *n, uint32_t starts);
/* Call when the node `witness` has proved that this directory is an older copy. */
void history_keeper_contradicted(struct core *zero, int32_t witness);

enum err history_keeper_open(struct core *c);
void history_keeper_image_changed(struct core *c, const struct image *old);
void history_keeper_take(struct core *on, const struct peer_message *m);
void history_keeper_peer_changed(struct core *on, int32_t node, bool alive);
bool history_keeper_handover_done(struct core *c);
void history_keeper_free(struct core *c);
