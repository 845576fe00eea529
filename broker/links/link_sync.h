/* broker/links/link_sync.h: the steps that copy everything around the records. broker/links/link_task.h runs them. */
#pragma once

#include "broker/links/link_task.h"

extern const struct link_step link_sync_settings; /* of the mirrored topics */
extern const struct link_step link_sync_group_settings;
extern const struct link_step link_sync_offsets; /* of consumer and share groups */
extern const struct link_step link_sync_acls;
extern const struct link_step link_sync_quotas;
extern const struct link_step link_sync_users; /* only reports the SCRAM users that are missing */
extern const struct link_step link_sync_schemas;
