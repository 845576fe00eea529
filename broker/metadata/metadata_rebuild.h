/* broker/metadata/metadata_rebuild.h: the metadata of a node after the quorum was rebuilt (broker/cluster/quorum_rebuild.h).
 *
 * The data directory names the term in which the new log begins. A log or snapshot of a lower term belongs to the old quorum.
 *
 * | this node | at startup |
 * | --- | --- |
 * | is the source of the rebuild | writes all that its log has into a snapshot, and begins a new log as the only voter |
 * | has no snapshot of the new quorum | starts only to fetch one (broker/metadata/metadata_repair.h); its partitions are not touched |
 * | has such a snapshot | removes the older ones, empties its old log, and joins as a new member |
 *
 * Each step follows from the terms on the disk, so a crash at any point only repeats it.
 *
 * OWNER    Startup, core 0; part of broker/metadata/metadata.c.
 */
#pragma once

#include "broker/core/core.h"
#include "broker/image/image.h"

/* B. After the log is opened and before it is replayed. Errors of the disk; ERR_CORRUPT: the source's metadata is damaged. */
enum err metadata_rebuild_prepare(struct metadata *m);

/* What a rebuild from this node would keep. */
struct metadata_survey {
    const struct image
        *image; /* with the records that are not known to be committed; the caller's to release */
    int64_t next_producer_id;
    int64_t committed_offset;
    uint32_t last_term, highest_term; /* of its last record; that it has seen */
};
/* B. ERR_USAGE: the node has no metadata of a cluster; ERR_CORRUPT. */
enum err metadata_survey(struct metadata *m, struct metadata_survey *out);
