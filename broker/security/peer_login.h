/* broker/security/peer_login.h: nodes authenticate each other as Kafka's brokers and controllers do.
 *
 * A node that connects to another node behaves as a client of that node's listener. It does the TLS handshake and the SASL login, and
 * only then sends the hello of broker/peers/peer_hello.h. The source of the address determines which listener's protocol and
 * credentials it uses:
 *
 *     controller.quorum.voters, controller.quorum.bootstrap.servers    the first of controller.listener.names, if there is one
 *     a registered endpoint                                            the controller or inter-broker listener, by its name
 *     any other, such as weir.seeds                                    both, alternately
 *
 * The receiving node accepts the hello only on a listener for nodes, after authentication, and from a principal with
 * ClusterAction. A new cluster has neither ACLs nor SCRAM users, so its nodes must be in super.users.
 * A node whose metadata is too old for that check gets the metadata another way: broker/peers/peer_catch_up.h.
 *
 * EMPTY  A node with an empty disk has no ACLs and only its initial passwords. That is right in a new cluster, and outdated after a disk
 *        replacement. The node learns which is the case from the metadata offsets in the hellos of the nodes that it dials. Until one
 *        has answered and the node has reached that offset, other users' SCRAM logins and rights are *provisional*. A provisional
 *        connection gets this node's hello and is closed, which is enough for the nodes of a new cluster to recognize each other.
 *        A node whose own principal is in super.users is stricter: it ignores allow.everyone.if.no.acl.found until it has registered.
 */
#pragma once

#include "broker/core/caller.h"
#include "broker/core/core.h"

/* May the caller act as a node? A denial is audited. */
bool peer_login_admit(struct core *c, const struct caller *caller);
/* True if allow.everyone.if.no.acl.found is currently ignored for this caller. See EMPTY above. */
bool peer_login_ignores_default(const struct core *c, const struct caller *caller);
/* True if this node has a new disk, and the cluster may have users and ACLs that it has not received. See EMPTY above. Any core. */
bool peer_login_awaits_metadata(const struct core *c);
/* True if the caller's right to act as a node depends on ACLs that this node has not received
 * yet. */
bool peer_login_lacks_acls(const struct core *c, const struct caller *caller);
/* True if this node is known to log in to the others as a super user. */
bool peer_login_is_super_user(const struct core *c);
/* True if the listener is reserved for other nodes. */
bool peer_login_reserves(const struct core *c, struct bytes listener);
/* Returns true if another node might log in to this listener with this user name. That is the case if this node uses the name itself,
 * or if super.users or an ACL gives the name ClusterAction. */
bool peer_login_expects(const struct core *c, struct bytes listener, const struct env_address *peer,
                        struct bytes user);
/* Reports that a login has failed on this core. The login may have come from a node whose credentials this node does not know yet. */
void peer_login_note_refusal(struct core *c);

/* Core lifecycle hooks. peer_login_open() runs after node_tls_open(), and returns ERR_USAGE if a node of a cluster lacks credentials.
 * peer_login_free() runs after handshakes_free(). */
enum err peer_login_open(struct core *c);
void peer_login_free(struct core *c);
