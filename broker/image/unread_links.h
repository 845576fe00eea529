/* broker/image/unread_links.h: finds the links whose copies of the groups may all come from version 0.2.0. Any core. */
#pragma once

#include "broker/image/cluster_links.h"

/* Returns true if the link has stored neither a checkpoint nor the notes of a complete reading of the source's groups. Always false
 * below FEATURE_LEVEL_8, which stores no notes. */
bool image_link_is_unread(const struct image *image, struct uuid link_id);
/* Returns the wall time in FIRST_OFFSET_SETTING, which the failover of such a link sets, or 0. */
int64_t topic_replay_until_ms(const struct image_topic *t);
