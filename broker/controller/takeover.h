/* broker/controller/takeover.h: the controller lets one replica of a partition lead without a majority.
 *
 * The metadata of a partition name at most one replica and a term (struct image_takeover). That replica becomes leader in that
 * term as the only voter (raft/takeover.c), and the others become voters again by an ordinary membership change
 * (broker/partition/reassignment_apply.h). The mechanism has two uses.
 *
 * TWO REPLICAS   When one of two voters is away, the other asks for a takeover. Nothing that was committed is lost:
 *   1. The replica takes over only while it is essential: by the newest configuration in its log it belongs to every majority.
 *      No entry is committed, no leader elected and no configuration left behind without it, so its log has every committed
 *      entry. The old majorities and the new one, the replica alone, all contain it, so they intersect as Raft requires. A
 *      leader that was left out commits nothing and passes no read barrier.
 *   2. That reasoning fails only for a replica that has missed another replica's takeover. The controller therefore grants a
 *      takeover only to the holder of the last grant, or to a replica whose durable log has an entry of that grant's term or
 *      a later one. The term of each grant is higher than that of the one before.
 *   3. If the last grant was used, such a log contains the takeover's configuration, because that is the first entry of the
 *      term. The replica then knows that it was left out, and is not essential before it has caught up and is a voter again.
 *   4. If the last grant was not used, such an entry comes from an elected leader. The holder of the grant was either needed
 *      for that election, so its term has reached the grant's, or it is not essential. It uses a grant in neither case.
 *   So a grant expires by itself. Nothing has to be revoked, and late requests, old images, restarts and controller failovers
 *   cannot produce two holders. No step depends on a clock. A replica that has lost part of its log is fenced and not essential;
 *   one that has lost its disk has another replica id.
 *
 * FORCED RECOVERY   When a majority is lost, the controller picks the most complete replica that answers (survey.h), on an
 *   operator's request or because unclean.leader.election.enable is set. Entries that only the others had are lost. The same
 *   metadata record gives every other replica a new id: a node that comes back deletes its old log and copies the survivor's,
 *   and until then its messages are dropped. The term jumps ahead, so clients see a higher leader epoch and truncate.
 *
 * OWNER  Core 0, inside decide(), except where stated. Callers check the feature level.
 */
#pragma once

#include "broker/metadata/metadata.h"

/* A replica's request for a takeover. */
struct takeover_request {
    uint64_t replica_id;
    int32_t term;
    int32_t log_term; /* term of its last durable entry */
};

/* Any core. Is this the id of one of the partition's replicas? */
bool takeover_is_assigned(const struct image_partition *p, uint64_t replica_id);

/* Any core. May this replica get a takeover without loss, provided that it is essential? */
bool takeover_is_allowed(const struct image_partition *p, const struct takeover_request *r);

/* Any core. Has the node of one of the replicas been away since the metadata quorum was rebuilt? Its replica may hold a grant that
 * the recovered metadata lacks, so no takeover is safe. A forced recovery is still possible. */
bool takeover_awaits_node(const struct image *image, const struct image_partition *p);

/* Records the grant if it is allowed and the replica has no usable grant yet. The replica learns of it from the image. */
void takeover_grant(struct metadata *m, const struct image_topic *topic, int32_t partition,
                    const struct takeover_request *r);

/* Records a forced recovery from the replica at position `survivor`. `term_seen` is the highest term that any replica has
 * reported. False: the terms are used up, and nothing was recorded. */
bool takeover_force(struct metadata *m, const struct image_topic *topic, int32_t partition,
                    int32_t survivor, uint32_t term_seen);
