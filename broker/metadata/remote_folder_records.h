/* broker/metadata/remote_folder_records.h: writes a topic's RemoteFolderRecord in the same change that enables or ends its tiering.
 * metadata.c calls these inside decide(), so no caller can forget it.
 */
#pragma once

#include "broker/metadata/metadata.h"

/* Call when a setting of the topic is written. The topic need not be in the draft yet. */
void remote_folder_follow_config(struct metadata *m, struct uuid topic_id, struct bytes topic_name,
                                 const struct image_config *config);
/* Marks the topic's folder as deleted, if it has one. */
void remote_folder_delete(struct metadata *m, struct uuid topic_id);
