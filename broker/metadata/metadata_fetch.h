/* broker/metadata/metadata_fetch.h: transfers a metadata snapshot between nodes.
 *
 * A follower whose log ends before the leader's log start cannot catch up from the log. It fetches the leader's newest snapshot
 * in chunks, and resets its log only after the snapshot is durable locally. So a crash at any point leaves a matching log and
 * snapshot.
 *
 * OWNER    Core 0. File I/O runs on the helper thread that writes this node's own snapshots.
 */
#pragma once

#include "broker/metadata/metadata_internal.h"
#include "broker/peers/peers.h"

/* Returns true if a local snapshot covers all offsets before `log_start`, so that the log may be reset to start there. Otherwise
 * starts fetching one from `node`, the leader, which will retry. */
bool metadata_may_begin(void *context, int64_t log_start, int32_t node);
/* Starts fetching the newest snapshot from `node`, unless a snapshot is already being fetched or written. */
void metadata_fetch_from(struct metadata *m, int32_t node);
/* If a fetched snapshot is ready, makes it the durable image. No log read or change may be in progress. */
void metadata_adopt(struct metadata *m);
/* Call after all cores and the helper thread have stopped. */
void metadata_fetch_close(struct metadata *m);

/* Handles a PEER_SNAPSHOT request. For the table in broker/node_modules.c. */
void metadata_snapshot_requested(struct core *on, const struct peer_message *m,
                                 struct peer_request *q);
