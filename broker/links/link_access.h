/* broker/links/link_access.h: what the owner of a link needs for its background work (broker/security/owner.h). Any core. */
#pragma once

#include "broker/image/cluster_links.h"
#include "broker/security/owner.h"

/* Returns NULL if the link may connect to its source and copy `topic` now. Otherwise returns a constant sentence that names the
 * missing right. With a null `topic`, only the connection is checked. */
const char *link_missing_right(const struct config *config, const struct image *image,
                               const struct link_record *link, struct bytes topic);
