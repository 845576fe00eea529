/* broker/links/unread_failover.h: keeps the groups that a link has never seen from skipping records after its failover.
 *
 * OWNER    The controller's core 0, inside decide().
 */
#pragma once

#include "broker/image/cluster_links.h"
#include "broker/metadata/metadata.h"

/* Gives the mirror's topic FIRST_OFFSET_SETTING (protocol/first_offsets.h) if the link copies offsets and is unread
 * (broker/image/unread_links.h). Does nothing for a mirror that is already writable. */
void unread_failover_protect(struct metadata *m, const struct link_record *link,
                             const struct mirror_record *mirror);
/* Removes the setting from a topic that becomes a mirror again. */
void unread_failover_end(struct metadata *m, const struct image_topic *topic);
