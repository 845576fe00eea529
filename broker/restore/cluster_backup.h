/* broker/restore/cluster_backup.h: writes the cluster's heartbeat and snapshots to the object store (cluster_files.h).
 *
 * The leader of partition 0 of __remote_log_state does so, on core 0, while the cluster has a tiered topic. These are the hooks of
 * broker/core/module.h.
 */
#pragma once

#include "broker/core/core.h"

enum err cluster_backup_open(struct core *c);
void cluster_backup_image_changed(struct core *c, const struct image *old);
void cluster_backup_release(struct core *c);

/* Returns why this node's last heartbeat or snapshot failed, or NULL. Call it on core 0. */
const char *cluster_backup_failure(const struct core *c);
/* Returns this node's enum claim_evidence (store_claim.h), for other brokers. Call it on core 0. */
int8_t cluster_backup_evidence(const struct core *c);
