/* broker/peers/peer_identity.h: decides whether a process with the right cluster id and node id really is that node.
 *
 * | the other process | evidence |
 * | --- | --- |
 * | belongs to another installation with the same cluster id | the cluster's random identity (broker/image/cluster_identity.h) |
 * | runs on an older copy of the node's directory | it lacks a step that this node has seen (peer_history.h) |
 * | runs on a copy that cannot be told from the original | the original still answers, or went on answering after the copy appeared |
 *
 * HELLO   Each side sends what it knows about the other, and checks what the other knows against its own history. The first two rows
 *         need feature level 5.
 * TRUST   A copy can dial any node, so what an inbound connection says only ever closes that connection. A node records sightings, and
 *         believes that it is itself a copy, only on connections that it has dialed. The same goes for following a rebuilt quorum, unless
 *         the operator has marked the node as restored.
 * OWNER   Each core. Only core 0 records sightings; broker/cluster/history_keeper.c passes them to the others.
 */
#pragma once

#include "broker/peers/peer_hello.h"

struct core;
struct peer_inbound;
struct peer_link;
struct peer_node;
struct peers;

/* Returns this core's sightings of other nodes. Call this function and the following ones only after peers_join(). */
struct history_sightings *peers_sightings(const struct core *c);
/* Records that the process at the node's address has reached `mark`. Ignores the mark of any other process. */
void peers_note_mark(struct core *zero, int32_t node, struct history_mark mark);
/* True if the sightings have changed since the last call. */
bool peers_take_news(struct core *zero);
/* True if a second process was refused for this node since the last call. */
bool peers_take_rival(struct core *zero, int32_t node);
/* The incarnation of the process that was last reached at the node's address, or 0. */
uint64_t peers_incarnation(const struct core *c, int32_t node);
/* True if the node has connected with metadata that may be another installation's, so that it must not become a member yet. */
bool peers_has_other_identity(const struct core *zero, int32_t node);

/* ---- internal to broker/peers ---- */

/* Adds the lineage to this node's hello. `theirs` is the hello that it answers, or NULL if this node speaks first. */
void peer_identity_describe(const struct peers *p, struct peer_hello *mine,
                            const struct peer_hello *theirs);
/* Returns ERR_USAGE with the reason if the connection must be refused. `mine` must have the lineage that answers `theirs`. Call it
 * before peer_hello_check(), whose refusals can make a node discard its metadata. */
enum err peer_identity_check(struct peers *p, const struct peer_hello *mine,
                             const struct peer_hello *theirs, bool dialled);
/* True if the hello proves that its sender's directory is at least as new as this node has seen it. */
bool peer_identity_is_proven(const struct peer_hello *mine, const struct peer_hello *theirs);
/* Records the process that has accepted a connection to `n`, and closes inbound connections from copies of it. */
void peer_identity_reached(struct peer_node *n, const struct peer_hello *theirs);
/* True if the two nodes cannot compare cluster identities: the other's metadata is from below feature level 5, and this node has no
 * identity. */
bool peer_identity_is_lacking(const struct peer_hello *mine, const struct peer_hello *theirs);
/* True if a connection that was accepted without comparing identities comes from an unknown directory, and this node now has an
 * identity. */
bool peer_identity_needs_new_hello(const struct peer_inbound *g);
/* Checks an open connection against what this node has learned since the hello. Returns why it must be closed, or NULL. */
const char *peer_identity_objection(const struct peer_link *l);
