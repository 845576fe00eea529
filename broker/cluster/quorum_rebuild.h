/* broker/cluster/quorum_rebuild.h: rebuilding the metadata quorum from one data directory, after a majority of its voters is lost.
 *
 * Offline, for `weir raft recover`. Committing replaces one file, meta.properties, so a crash leaves the rebuild done or not done.
 * The node's next start begins the new quorum (broker/metadata/metadata_rebuild.h). Nodes of the old quorum are refused when they
 * connect, and then resynchronise (broker/cluster/rejoin.h).
 *
 * BLOCKS   Every function.
 */
#pragma once

#include "base/env.h"
#include "broker/replica/replica_id.h"

struct quorum_rebuild;

/* Describes the directory's metadata. Among several directories, the most complete has the highest last_term, then end_offset. */
struct quorum_rebuild_plan {
    int32_t node;
    const char *cluster_id; /* valid until quorum_rebuild_close() */
    uint32_t last_term;
    int64_t end_offset, committed_offset;
    int32_t voters[REPLICA_COUNT_MAX];
    int32_t voter_count;
    int32_t topic_count;
    int64_t partition_count;
    int64_t partitions_elsewhere; /* number of partitions that have no replica on this node */
    bool is_upgrading;   /* the feature level is below 5, so some nodes may run an older version */
    bool is_broker_only; /* the node last registered without the controller role */
};

/* Locks the directory and reads its metadata. Returns:
 *   ERR_EXISTS       if a broker is using the directory
 *   ERR_NOT_FOUND    if it is not a data directory
 *   ERR_USAGE        if its node was never in a cluster
 *   ERR_CORRUPT      if the metadata is damaged
 *   ERR_UNSUPPORTED  if a newer version wrote it */
enum err quorum_rebuild_open(struct env *env, const char *data_dir, struct quorum_rebuild **out);
const struct quorum_rebuild_plan *quorum_rebuild_plan(const struct quorum_rebuild *r);
/* Records the rebuild durably. Returns ERR_LIMIT if the quorum has been rebuilt too often, or a disk error. */
enum err quorum_rebuild_commit(struct quorum_rebuild *r);
/* Unlocks the directory and frees `r`, which may be NULL. */
void quorum_rebuild_close(struct quorum_rebuild *r);
