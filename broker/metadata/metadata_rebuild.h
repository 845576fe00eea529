/* broker/metadata/metadata_rebuild.h: the metadata of a node after the quorum was rebuilt (broker/cluster/quorum_rebuild.h).
 *
 * The data directory records the first term of the new log. A log or snapshot with a lower term belongs to the old quorum.
 *
 * | this node | at startup |
 * | --- | --- |
 * | is the source of the rebuild | writes its whole log into a snapshot, and starts a new log as the only voter |
 * | has no snapshot of the new quorum | starts only to fetch one (broker/metadata/metadata_repair.h); its partitions are not touched |
 * | has such a snapshot | removes the older ones, empties its old log, and joins as a new member |
 *
 * Each step is determined by the terms on disk, so after a crash the step is simply repeated.
 *
 * OWNER    Startup, core 0; part of broker/metadata/metadata.c.
 */
#pragma once

#include "broker/core/core.h"
#include "broker/image/image.h"

/* Blocks. Call after opening the log and before replaying it. Returns disk errors, or ERR_CORRUPT if the source's metadata is damaged. */
enum err metadata_rebuild_prepare(struct metadata *m);

/* What a rebuild from this node would keep. */
struct metadata_survey {
    const struct image
        *image; /* includes records not known to be committed; the caller must unref it */
    int64_t next_producer_id;
    int64_t committed_offset;
    /* The term of the last record, and the highest term that this node has seen. */
    uint32_t last_term, highest_term;
};
/* Reads what a quorum rebuild from this node would keep. Blocks. Returns ERR_USAGE if the node was never in a cluster, and ERR_CORRUPT
 * if its metadata is damaged. */
enum err metadata_survey(struct metadata *m, struct metadata_survey *out);
