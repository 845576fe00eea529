/* broker/controller/takeover.h: in a takeover, the controller lets one replica of a partition lead without a majority.
 *
 * The controller grants a takeover by writing a replica and a term into the partition's metadata (struct image_takeover). A partition
 * has at most one such grant. The replica becomes leader in that term as the only voter (raft/takeover.c). The other replicas become
 * voters again by an ordinary membership change (broker/partition/reassignment_apply.h). The mechanism has two uses.
 *
 * TWO REPLICAS   When one of two voters is unreachable, the other requests a takeover. No committed entry is lost, for these reasons:
 *   1. The replica takes over only while it is essential. Essential means that it belongs to every majority of the newest
 *      configuration in its log. Without this replica, no entry can be committed, no leader can be elected and the configuration
 *      cannot be replaced. So its log has every committed entry. The old majorities and the new majority (the replica alone) all
 *      contain the replica, so they intersect as Raft requires. A leader that the takeover excluded can neither commit an entry nor
 *      pass a read barrier.
 *   2. Step 1 fails only for a replica that has missed another replica's takeover. The controller therefore grants a takeover
 *      only to the holder of the last grant, or to a replica whose durable log has an entry of that grant's term or a later
 *      term. Each grant has a higher term than the previous grant.
 *   3. If the last grant was used, a log with such an entry contains the takeover's configuration, which is the first entry of the
 *      term. The replica then knows that it was excluded. It is not essential until it has caught up and is a voter again.
 *   4. If the last grant was not used, such an entry comes from an elected leader. Either that election needed the vote of the
 *      grant's holder, whose term has then reached the grant's term, or the holder is not essential. In both cases the holder does
 *      not use the grant.
 *   So a grant expires by itself and never has to be revoked. Late requests, old images, restarts and controller failovers
 *   cannot produce two holders. No step depends on a clock. A replica that has lost part of its log is fenced and not essential.
 *   A replica that has lost its disk has another replica id.
 *   During a change between two voters and more, no replica is essential. The holder then uses its grant for an election in which one
 *   of the two is enough (raft/tie_break.c).
 *
 * REBUILT QUORUM   Step 2 needs the last grant, which the recovered metadata may lack. A rebuild therefore sets
 *   every holder to TAKEOVER_UNKNOWN (broker/image/unknown_takeovers.h), and no takeover is allowed. The partition's next leader
 *   reports its term, which is recorded as a grant without a holder. A log with an entry of that term has every earlier takeover.
 *
 * FORCED RECOVERY   When a majority is lost, the controller picks the most complete replica that responds (survey.h), called the
 *   survivor. It does so on an operator's request, or because unclean.leader.election.enable is set. Entries that only the other
 *   replicas had are lost. The same metadata record gives every other replica a new id. A node that comes back therefore deletes
 *   its old log and copies the survivor's, and until then its messages are dropped. The term jumps ahead, so clients see a higher
 *   leader epoch and truncate.
 *
 * OWNER  Core 0, inside decide(), except where stated. Callers check the feature level.
 */
#pragma once

#include "broker/image/unknown_takeovers.h"
#include "broker/metadata/metadata.h"

/* From this level on, every coordinator moves its groups back after a forced recovery. */
#define TAKEOVER_REWIND_LEVEL FEATURE_LEVEL_6

/* A replica's request for a takeover. */
struct takeover_request {
    uint64_t replica_id; /* TAKEOVER_UNKNOWN if a leader only reports its term */
    int32_t term;
    int32_t log_term; /* term of the replica's last durable entry */
};

/* Returns true if one of the partition's replicas has this id. May be called on any core. */
bool takeover_is_assigned(const struct image_partition *p, uint64_t replica_id);

/* Returns true if the requesting replica can take over without data loss, provided that it is essential. May be called on any core. */
bool takeover_is_allowed(const struct image_partition *p, const struct takeover_request *r);

/* Returns true if a node with a replica of the partition has not returned since the metadata quorum was rebuilt. That replica may hold
 * a grant that the recovered metadata lacks, so no takeover is safe. A forced recovery is still possible. May be called on any
 * core. */
bool takeover_awaits_node(const struct image *image, const struct image_partition *p);

/* Records a grant if the takeover is allowed and the replica has no usable grant yet. The replica finds the grant in the image. */
void takeover_grant(struct metadata *m, const struct image_topic *topic, int32_t partition,
                    const struct takeover_request *r);

/* Replaces TAKEOVER_UNKNOWN, given the term in which a leader has served since the rebuild. Does nothing if the grant is known. */
void takeover_confirm(struct metadata *m, const struct image_topic *topic, int32_t partition,
                      int32_t term);

struct takeover_survivor {
    int32_t at;        /* position among the replicas */
    bool starts_empty; /* it gets a new id too, and so a new log */
};

/* Records a forced recovery. `term_seen` is the highest term that any replica has reported. Returns false, and records nothing, if the
 * new term would be too large. */
bool takeover_force(struct metadata *m, const struct image_topic *topic, int32_t partition,
                    struct takeover_survivor from, uint32_t term_seen);

/* Records a forced recovery for a sole replica that has lost its end, unless there is one after r->log_term, the last lost term.
 * Replicas that a reassignment is adding start again. */
void takeover_recover_lost_end(struct metadata *m, const struct image_topic *topic,
                               int32_t partition, const struct takeover_request *r);
