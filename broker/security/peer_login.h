/* broker/security/peer_login.h: nodes authenticate each other as Kafka's brokers and controllers do.
 *
 * A node that dials behaves as a client of the other's listener: TLS handshake, SASL login, and only then the hello of
 * broker/peers/peer_hello.h. The address determines which listener's protocol and credentials it uses:
 *
 *     controller.quorum.voters, controller.quorum.bootstrap.servers    the first of controller.listener.names, if there is one
 *     a registered endpoint                                            the controller or inter-broker listener, by its name
 *     any other, such as weir.seeds                                    both, alternately
 *
 * The node that is dialed accepts the hello only on a listener for nodes, after authentication, and from a principal with
 * ClusterAction. A new cluster has neither ACLs nor SCRAM users, so its nodes must be in super.users.
 * A node whose metadata is too old for that check gets the metadata another way: broker/peers/peer_catch_up.h.
 *
 * EMPTY  With allow.everyone.if.no.acl.found, a node with empty metadata would accept any principal, because it has no ACLs. So it ignores
 *        that setting until it has caught up, provided that its own principal is in super.users. Otherwise it must honor the setting:
 *        the nodes of a new cluster have empty metadata too, and need it to accept each other.
 */
#pragma once

#include "broker/core/caller.h"
#include "broker/core/core.h"

/* May the caller act as a node? A denial is audited. */
bool peer_login_admit(struct core *c, const struct caller *caller);
/* True if allow.everyone.if.no.acl.found is currently ignored for this caller. See EMPTY above. */
bool peer_login_ignores_default(const struct core *c, const struct caller *caller);
/* True if the listener is reserved for other nodes. */
bool peer_login_reserves(const struct core *c, struct bytes listener);
/* True if another node might log in to this listener with this user name: this node uses the name itself, or super.users or an ACL
 * gives it ClusterAction. */
bool peer_login_expects(const struct core *c, struct bytes listener, const struct env_address *peer,
                        struct bytes user);
/* A login has failed on this core. It may have been that of a node whose credentials this one does not know yet. */
void peer_login_note_refusal(struct core *c);

/* Core lifecycle hooks, after node_tls_open() and handshakes_free() respectively. ERR_USAGE: a clustered node lacks credentials. */
enum err peer_login_open(struct core *c);
void peer_login_free(struct core *c);
