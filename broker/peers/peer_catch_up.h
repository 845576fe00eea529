/* broker/peers/peer_catch_up.h: a node that cannot verify the other nodes gets the metadata over a connection that it dialed.
 *
 * PROBLEM  The controller sends metadata on connections that it dials. The receiver checks those against its own users and ACLs,
 *          which are metadata. With an empty disk, or after the nodes' password has changed, it refuses them all.
 * FLOW     The node that is behind dials another, logs in, and offers that connection (peer_offer.c). The other node uses it in
 *          place of the one that was refused, for core 0, which carries the metadata log. The connection is closed as soon as the
 *          metadata that the other node announced has arrived. That node then dials again, and is checked as always.
 * WHEN     Both must hold, so a healthy node makes no offers:
 *          - This node has refused a login or a node since its last offer.
 *          - It is behind: it has no connection from the controller, or an accepted node has announced newer metadata.
 *          The other node takes the offer only if its metadata is newer and its own connection is not open.
 *
 * SAFETY   1. Nothing changes for a party that connects to this node. It must authenticate and have ClusterAction by this node's
 *             metadata. A refused party can cause an offer, but cannot choose where it goes, and nothing that it sent is read.
 *          2. An offer goes only to the address of a node that may be a controller. That address comes from this node's settings,
 *             from its metadata, or from a node that was reached or accepted by these rules. The connection has the listener's
 *             TLS verification and SASL login. This is the trust with which a Kafka node fetches from its controllers, and with
 *             which this node already fetches snapshots. Without TLS it relies on the network, as it does in Kafka.
 *          3. The other node has newer metadata, and checks this node against it. So a node whose credentials or ClusterAction
 *             were revoked gets no connection and no metadata by offering.
 *          4. A revoked node gains nothing from other nodes' offers while the controller is connected to them: they make none and
 *             close those that are open. Otherwise it declines them, because its metadata stopped at the revocation. To lie about
 *             that, it must still hold a controller's address and server credentials; remove it from the voters to end that.
 *          5. Raft is unaffected: the messages are the same, and only the direction in which the socket was opened differs.
 * VERSIONS Offers go only to nodes whose hello has PEER_HAS_VERSION. Older nodes ignore that flag and its field.
 * OWNER    Core 0.
 */
#pragma once

#include "broker/peers/peers_internal.h"

/* True if this node should offer node `n` a connection for this channel. */
bool peer_catch_up_wants(const struct peer_node *n, enum peer_channel channel);
/* True if this node should accept the offered connection `g`, and use it as its outbound connection `line`. */
bool peer_catch_up_takes(const struct peer_line *line, const struct peer_inbound *g);
/* Returns false if `g`, a connection that this node offered, is no longer needed and must be closed. */
bool peer_catch_up_continues(const struct peers *p, const struct peer_inbound *g);
