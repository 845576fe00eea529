/* broker/security/node_certificate.h: would the other nodes still accept this node after its certificate is replaced?
 *
 * Connections between nodes last, so a wrong certificate would show only when some node restarts. The other nodes' settings are not
 * known here. The check assumes that they equal this node's, and demands only what the current certificate satisfies.
 */
#pragma once

#include "broker/core/node.h"
#include "broker/security/node_tls.h"

struct node_certificate_change {
    const struct node *node;
    const struct image *image; /* may be NULL */
    struct bytes listener;
    const struct tls_settings *settings; /* of `next` */
    struct tls_pair current, next;
};

/* B. Any thread. ERR_USAGE: they would not, and the reason says why and what to do. ERR_NOMEM. */
enum err node_certificate_check(const struct node_certificate_change *change);
/* The same for a listener that no node dials: clients verify only the host name. ssl.allow.san.changes turns this check off. */
enum err node_certificate_check_for_clients(const struct node_certificate_change *change);
