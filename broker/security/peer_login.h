/* broker/security/peer_login.h: nodes authenticate each other as Kafka's brokers and controllers do.
 *
 * A node that dials behaves as a client of the other's listener: TLS handshake, SASL login, and only then the greeting of
 * broker/peers/peer_hello.h. Which protocol and credentials it uses follows from the address:
 *
 *     controller.quorum.voters, controller.quorum.bootstrap.servers    the first of controller.listener.names, if there is one
 *     a registered endpoint                                            the controller or inter-broker listener, by its name
 *     any other, such as weir.seeds                                    both in turn
 *
 * The node that is dialed accepts the greeting only on a listener for nodes, after authentication, and from a principal with
 * ClusterAction. A new cluster has neither ACLs nor SCRAM users, so its nodes must be in super.users.
 * A node whose metadata is too old for that check gets the metadata another way: broker/peers/peer_catch_up.h.
 *
 * EMPTY  With allow.everyone.if.no.acl.found, a node without metadata would accept anybody, because it has no ACLs. So until it has
 *        caught up it ignores that setting, if its own principal is in super.users. Otherwise it cannot: the nodes of a new cluster,
 *        which look the same, then depend on the setting to accept each other.
 */
#pragma once

#include "broker/core/caller.h"
#include "broker/core/core.h"

/* May the caller act as a node? A denial is audited. */
bool peer_login_admit(struct core *c, const struct caller *caller);
/* Is the caller denied what allow.everyone.if.no.acl.found would give it? See EMPTY. */
bool peer_login_ignores_default(const struct core *c, const struct caller *caller);
/* Is the listener meant for nodes alone? */
bool peer_login_reserves(const struct core *c, struct bytes listener);
/* Might another node log in to this listener with this user name? It does if this node uses the name itself, or if super.users or
 * an ACL give it ClusterAction. */
bool peer_login_expects(const struct core *c, struct bytes listener, const struct env_address *peer,
                        struct bytes user);
/* A login has failed on this core. It may have been that of a node whose credentials this one does not know yet. */
void peer_login_note_refusal(struct core *c);

/* Parts of a core's life, after node_tls_open() and after handshakes_free(). ERR_USAGE: a node of a cluster lacks credentials. */
enum err peer_login_open(struct core *c);
void peer_login_free(struct core *c);
