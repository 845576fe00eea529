/* tools/links/old_nodes.h: finds nodes of version 0.2.0 in a cluster below feature level 5.
 *
 * Both functions fail as client_do() does, and print nothing.
 */
#pragma once

#include "tools/links/link_view.h"

enum controller_version { CONTROLLER_OLD, CONTROLLER_NEW, CONTROLLER_HIDDEN };

/* The version is hidden from users who lack Alter on the cluster. */
enum err link_controller_version(struct cli *c, enum controller_version *out);
/* Makes the check of broker/links/upgrade_check.h, for a dry run or an old controller. Sets *why to the obstacle, or to null. Sets
 * *has_begun to whether any node is known to be upgraded. `link` must include its status. */
enum err link_upgrade_obstacle(struct cli *c, const struct describe_links_response_link *link,
                               bool *has_begun, struct bytes *why);
