/* broker/backup/backup.h: what the rest of the broker sees of the cluster's own backup. */
#pragma once

#include "broker/core/core.h"
#include "broker/core/request.h"
#include "broker/image/backup_state.h"
#include "schema/describe_backup.h"

#define BACKUP_NEEDS_STORE \
    "a backup needs weir.remote.url on all nodes, and weir.remote.heartbeat.interval.ms above 0"

/* Returns the broker that writes the backup, or a negative number if there is none at present. Any core. */
int32_t backup_writer_id(const struct image *image);
/* Returns why this node must not write to the backup now, or NULL. Any core. */
const char *backup_refusal(const struct core *c);
/* True for an AlterBackup request that erases or expires checkpoints, on a broker that may belong to a copy. A separate controller
 * cannot know that, so the broker must not forward the request. Any core. */
bool backup_request_endangers_original(const struct request *rq);
/* The size of a pack on this node. */
size_t backup_pack_bytes(const struct core *c);

/* Makes tiered storage keep its new objects for the backup again. Inside decide(). */
void backup_share_folders(struct metadata *m);

/* A purge of all topics also replaces the cluster's snapshots (broker/restore/cluster_backup.h). Returns an id of the purge that waits for
 * this, or 0. On core 0. */
int64_t backup_snapshot_purge(const struct core *c);
void backup_snapshots_purged(struct core *c, int64_t id, enum err e);

/* Fills in the fields before has_details, except `name`. They point into the core's image. Any core. */
void backup_describe(const struct core *c, struct describe_backup_response *out);
/* Adds the details, if this core runs the writer. */
void backup_describe_details(const struct core *c, struct bytes topic, struct arena *arena,
                             struct describe_backup_response *out);

/* The hooks of broker/core/module.h. Opening fails with ERR_USAGE if weir.backup.key is too short. */
enum err backup_open(struct core *c);
void backup_image_changed(struct core *c, const struct image *old);
void backup_stop(struct core *c);
void backup_release(struct core *c);
