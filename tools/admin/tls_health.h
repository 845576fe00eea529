/* tools/admin/tls_health.h: the check "tls" of `weir cluster health`. */
#pragma once

#include "tools/admin/nodes.h"
#include "tools/cli/findings.h"

/* Adds a finding for each listener of a broker that has rejected new TLS files or settings, or has an expired revocation list. */
void tls_health_check(struct findings *f, const struct cluster_nodes *n);
