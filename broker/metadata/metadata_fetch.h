/* broker/metadata/metadata_fetch.h: a snapshot of metadata goes from one node to another.
 *
 * A node whose log ends before that of the leader begins cannot follow it entry by entry. It asks for the leader's newest
 * snapshot piece by piece, and only when that is durable here does its log begin anew. A crash at any moment leaves a log and
 * a snapshot that belong together.
 *
 * OWNER    Core 0; files are read and written by the helper that writes this node's own snapshots.
 */
#pragma once

#include "broker/metadata/metadata_internal.h"
#include "broker/peers/peers.h"

/* The replica of the metadata log may begin at `log_start`, as that of `node` does: this node has a snapshot for it.
 * False: not yet, it is being fetched; the leader will ask again. */
bool metadata_may_begin(void *context, int64_t log_start, int32_t node);
/* Asks that node for its newest snapshot, unless one is being fetched or written. */
void metadata_fetch_from(struct metadata *m, int32_t node);
/* A snapshot has come, and nothing else is being done with the image: takes its place. */
void metadata_adopt(struct metadata *m);
/* No core runs any more, and no helper. */
void metadata_fetch_close(struct metadata *m);

/* For the table in broker/node_life.c. */
void metadata_snapshot_asked(struct core *on, const struct peer_message *m, struct peer_request *q);
