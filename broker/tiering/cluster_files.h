/* broker/tiering/cluster_files.h: the objects in which a cluster describes itself. Their messages are in remote_snapshots.json.
 *
 *     clusters/NAME/heartbeat        ClusterHeartbeat, overwritten at intervals
 *     clusters/NAME/deletions-N      a copy of a heartbeat that had new deleted folders; N is its metadata offset, in place of a time
 *     clusters/NAME/metadata-TIME    MetadataBackup
 *     clusters/NAME/offsets-TIME     OffsetsBackup
 *
 * NAME is the cluster id and the topic id of __remote_log_state, which is random. So two clusters with one cluster id have two folders.
 * An object is "WCLU", a u32 version, the message, and a CRC-32C of all that. No I/O; any thread.
 */
#pragma once

#include "broker/image/remote_folders.h"
#include "broker/objects/object_store.h"
#include "broker/tiering/cluster_name.h"
#include "schema/remote_snapshots.h"

enum backup_series { BACKUP_METADATA, BACKUP_OFFSETS, BACKUP_DELETIONS, BACKUP_SERIES_COUNT };

/* Returns the id that this cluster writes into owner files. The id never changes, so a late write is harmless. __remote_log_state
 * must exist. The result is invalid if the arena is exhausted. */
int64_t cluster_owner_id(const struct image *image, struct arena *arena);

/* Derives from a cluster's name the owner id that it uses below feature level 5. Returns false if the name is invalid. */
bool cluster_owner_id_of(struct bytes name, int64_t *out);

struct bytes cluster_folder(struct arena *arena, struct bytes name);
struct bytes cluster_backup_key(struct arena *arena, struct bytes name, enum backup_series series,
                                int64_t ms);
/* The time in the key of a backup of this series, or -1 for any other key. */
int64_t cluster_backup_time(struct bytes key, enum backup_series series);

/* Encodes a message as an object. Returns BYTES_NULL if the arena is exhausted. */
struct bytes cluster_file_write(struct arena *arena, const struct message_info *type,
                                const void *message);
/* Decodes an untrusted `file`; *out points into it. Fails with ERR_CORRUPT, ERR_NOMEM, or
 * ERR_UNSUPPORTED for a newer format. */
enum err cluster_file_read(struct bytes file, struct arena *arena, const struct message_info *type,
                           void *out);

bool heartbeat_lists(const struct cluster_heartbeat *h, int64_t process);
/* True if the heartbeat lists the process, and its writer has seen that process in its own cluster. */
bool heartbeat_admits(const struct cluster_heartbeat *h, int64_t process);
/* Returns the heartbeat's entry for the folder, or NULL. */
const struct cluster_heartbeat_folder *
heartbeat_find_folder(const struct cluster_heartbeat *h, const struct remote_folder_record *folder);
