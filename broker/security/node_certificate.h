/* broker/security/node_certificate.h: checks that the other nodes would still accept this node after its certificate is replaced.
 *
 * Connections between nodes are long-lived, so a wrong certificate would be noticed only when some node restarts. This node does not
 * know the other nodes' settings, so the check assumes that they equal its own. The new certificate has to pass only those checks that
 * the current certificate passes.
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

/* Returns ERR_USAGE if other nodes would reject the new certificate, with advice in err_reason(). May also return ERR_NOMEM. It
 * blocks, and may run on any thread. */
enum err node_certificate_check(const struct node_certificate_change *change);
/* Like node_certificate_check(), for a listener that only clients connect to. Clients verify only the host name. The setting
 * ssl.allow.san.changes turns this check off. */
enum err node_certificate_check_for_clients(const struct node_certificate_change *change);
/* Returns ERR_USAGE if the new settings do not ask for the certificates that give other nodes their ClusterAction. Call it only in a
 * cluster, for a listener that asked for certificates before. It does not use `current` and `next`. */
enum err node_certificate_check_client_auth(const struct node_certificate_change *change);
