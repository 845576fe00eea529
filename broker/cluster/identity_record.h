/* broker/cluster/identity_record.h: the controller stores the cluster's random identity (broker/image/cluster_identity.h).
 *
 * It does so once, when the cluster reaches feature level 5. A single node needs none. The first controller of a fork stores the record
 * again under the new cluster id, and in the same change gives up what the fork shares with the original.
 * A controller that runs on a restored, forked or copied directory also skips the ids that were assigned after the backup.
 *
 * OWNER    Core 0, through its module hooks (broker/node_modules.c).
 */
#pragma once

#include "broker/core/core.h"

/* True if this is core 0 of the controller, and the identity is not stored or the ids are not skipped yet. */
bool identity_record_is_pending(const struct core *c);

enum err identity_record_open(struct core *c);
void identity_record_image_changed(struct core *c, const struct image *old);
void identity_record_free(struct core *c);
