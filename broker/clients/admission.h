/* broker/clients/admission.h: holds back client requests until a cluster node has current metadata.
 *
 * A node that has just started has stale metadata or none. Clients would believe its responses: that a topic does not exist, or that
 * the cluster has one broker. So requests wait, for at most ADMISSION_US, until this process is registered, and in a new
 * cluster the other live voters too. ApiVersions and SASL requests are served at once.
 *
 * If the cluster is running and this node has a new or wiped disk, the connection is closed instead. Joining takes seconds, and a
 * disconnected client tries another broker at once. With an authorizer, a node that has no metadata and reaches no other node keeps
 * closing connections after ADMISSION_US, except those of super users. Share consumers are always disconnected by such a node,
 * because it would tell them that the cluster has no share groups.
 *
 * A node that is cut off from most brokers does not learn of new leaders. A client with no other connection would get stale metadata
 * for as long as the network partition lasts. So on such a node Metadata and FindCoordinator close the connection, and the client
 * tries another broker. A new connection still gets a response: the other brokers may be down, and tools must be able to show that.
 * It is new for ADMISSION_NEW_US from its first request after the login, because a TLS handshake and a login can take longer.
 *
 * OWNER  Each core, through its module hooks (broker/node_modules.c). A single node never holds requests back.
 */
#pragma once

#include "broker/clients/exchange.h"

enum { ADMISSION_US = 10 * 1000 * 1000, ADMISSION_NEW_US = 500 * 1000 };

/* Returns true if the request was taken over: either dispatch_serve() is called for it later, or its connection is closed. */
bool admission_wait(struct exchange *e, struct bytes frame);

/* Records whether a running cluster does not know this node's data directory. While that is so, clients are disconnected. */
void admission_set_outside(struct core *c, bool outside);

enum err admission_open(struct core *c);
void admission_image_changed(struct core *c, const struct image *old);
void admission_stop(struct core *c);
