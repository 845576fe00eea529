/* broker/links/link_truncation.h: the controller's part in truncating a stopped mirror.
 *
 * The mirror goes back to MIRROR_REVERSING with a new epoch, the new end offsets, and for each partition the replica that begins the
 * truncation (broker/replica/replica_truncation.h). The link's task then checks the ends, as after any reversal. Until then the topic
 * cannot become writable, because a replica might still remove what was written.
 *
 * The functions that take a struct metadata run inside decide(). The caller stores *mirror afterwards.
 */
#pragma once

#include "broker/links/link_change.h"

#define LINK_TRUNCATING_MESSAGE \
    "The topic is being truncated. Start the brokers that have its replicas, and try again."

/* `ends` has an offset for each partition. Needs FEATURE_LEVEL_5. Store nothing if the arena is exhausted. */
void link_truncation_begin(struct metadata *m, struct mirror_record *mirror, const int64_t *ends,
                           struct arena *arena);
/* Call when the task changes a mirror. Ends the truncation if the state has changed, and otherwise replaces removed replicas. */
void link_truncation_update(struct metadata *m, struct mirror_record *mirror, struct arena *arena);
/* Has a replica that must begin the truncation been removed from its partition? Any core. */
bool link_truncation_lacks_replica(const struct image_topic *topic,
                                   const struct mirror_record *mirror);
/* Is any mirror of the link being truncated? Any core. */
bool link_is_truncating(const struct image *image, const struct link_record *link);
