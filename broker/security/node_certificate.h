/* broker/security/node_certificate.h: checks that the other nodes would still accept this node after its certificate is replaced.
 *
 * Connections between nodes are long-lived, so a wrong certificate would show only when some node restarts. The other nodes' settings are
 * not known here. The check assumes that they equal this node's, and demands only what the current certificate satisfies.
 */
#pragma once

#include "broker/core/node.h"
#include "broker/security/node_tls.h"

struct node_certificate_change {
    const struct node *node;
    const struct image *image; /* may be NULL */
    struct bytes listener;
    const struct tls_settings *settings; /* the settings that `next` was loaded from */
    struct tls_pair current, next;
};

/* Blocks; runs on any thread. ERR_USAGE if other nodes would reject the certificate, with advice in err_reason(). ERR_NOMEM. */
enum err node_certificate_check(const struct node_certificate_change *change);
/* The check for a listener that no node dials, where clients verify only the host name. ssl.allow.san.changes turns it off. */
enum err node_certificate_check_for_clients(const struct node_certificate_change *change);
