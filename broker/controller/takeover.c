/* broker/controller/takeover.c: decides takeovers and writes them to the metadata log.
 *
 * EPOCHS   Unreachable replicas may have held elections that the surviving replica never saw. Clients ignore a leader whose epoch is
 *          lower than an epoch that they have already seen. A forced recovery therefore skips FORCED_TERM_GAP terms. The safety of
 *          the log does not depend on the gap. The first recovery skips more, for protocol/reused_offsets.h.
 */
#include "broker/controller/takeover.h"

#include "base/log.h"
#include "broker/image/leaders.h"
#include "broker/image/provisional.h"
#include "broker/replica/replica_id.h"
#include "protocol/election_type.h"
#include "protocol/reused_offsets.h"

bool takeover_is_assigned(const struct image_partition *p, uint64_t replica_id)
{
    for (int32_t i = 0; i < p->replica_count; i++) {
        if (image_replica_id(p, i) == replica_id) {
            return true;
        }
    }
    return false;
}

bool takeover_is_allowed(const struct image_partition *p, const struct takeover_request *r)
{
    return takeover_is_assigned(p, r->replica_id) && p->takeover.replica_id != TAKEOVER_UNKNOWN &&
           (p->takeover.replica_id == r->replica_id || r->log_term >= p->takeover.term);
}

void takeover_grant(struct metadata *m, const struct image_topic *topic, int32_t partition,
                    const struct takeover_request *r)
{
    struct image_partition now = topic->partitions[partition];
    bool has_grant = now.takeover.replica_id == r->replica_id && now.takeover.term > r->term;
    int32_t newest = MAX(now.takeover.term, r->term);

    if (!takeover_is_allowed(&now, r) || has_grant || newest == INT32_MAX) {
        return;
    }
    now.takeover.replica_id = r->replica_id;
    now.takeover.term = newest + 1;
    metadata_put_partition_change(m, topic, partition, &now);
}

void takeover_confirm(struct metadata *m, const struct image_topic *topic, int32_t partition,
                      int32_t term)
{
    struct image_partition now = topic->partitions[partition];

    if (now.takeover.replica_id == TAKEOVER_UNKNOWN && term > 0) {
        now.takeover.replica_id = 0;
        now.takeover.term = MAX(now.takeover.term, term);
        metadata_put_partition_change(m, topic, partition, &now);
    }
}

bool takeover_awaits_node(const struct image *image, const struct image_partition *p)
{
    for (int32_t i = 0; i < p->replica_count; i++) {
        const struct image_broker *b = image_broker_find(image, p->replicas[i]);

        if (b != NULL && b->epoch >= 0 && uuid_is_zero(b->incarnation)) {
            return true;
        }
    }
    return false;
}

/* Returns the membership of a new replica on the same node. It keeps the old replica's role in any reassignment. */
static struct image_membership replacement(struct metadata *m, const struct image_partition *p,
                                           int32_t at)
{
    bool joins = image_replica_joins(p, at), leaves = image_replica_leaves(p, at);
    bool stays = joins || !leaves;

    return (struct image_membership){.nonce = (uint32_t)env_random(metadata_core(m)->env) | 1,
                                     .unfinished = !stays,
                                     .joins = stays,
                                     .leaves = leaves || !joins};
}

bool takeover_force(struct metadata *m, const struct image_topic *topic, int32_t partition,
                    struct takeover_survivor from, uint32_t term_seen)
{
    const int32_t survivor = from.at;
    const struct image_partition *old = &topic->partitions[partition];
    struct image_membership memberships[PARTITION_REPLICA_COUNT_MAX];
    struct image_partition now = *old;
    int32_t recorded = MAX(old->takeover.term, leader_of(topic, partition).epoch);
    int64_t seen = MAX((int64_t)term_seen, (int64_t)recorded);
    /* The old disk of a sole replica may return and hold elections, and must still be a whole gap behind (returned_disk.h). */
    int64_t gap = old->replica_count == 1 ? 2 * FORCED_TERM_GAP : FORCED_TERM_GAP;
    int64_t term = MAX(seen + gap, (int64_t)RESTORE_EPOCH_GAP);

    ASSERT(old->replica_count <= PARTITION_REPLICA_COUNT_MAX && survivor < old->replica_count);
    if (term >= INT32_MAX) {
        return false;
    }
    for (int32_t i = 0; i < old->replica_count; i++) {
        memberships[i] = replacement(m, old, i);
    }
    if (!from.starts_empty) {
        memberships[survivor] =
            old->memberships != NULL ? old->memberships[survivor] : (struct image_membership){0};
    } else if (old->replica_count == 1) {
        memberships[survivor].joins = memberships[survivor].leaves = false;
    }
    now.memberships = memberships;
    now.takeover = (struct image_takeover){.replica_id = image_replica_id(&now, survivor),
                                           .term = (int32_t)term,
                                           .forced_term = (int32_t)term,
                                           .first_forced_term = old->takeover.first_forced_term};
    if (now.takeover.first_forced_term == 0 &&
        image_allows(metadata_draft(m), TAKEOVER_REWIND_LEVEL)) {
        now.takeover.first_forced_term = (int32_t)term;
    }
    metadata_put_partition_change(m, topic, partition, &now);
    if (old->replica_count > 1 || from.starts_empty) {
        log_warn(
            "forcing an unclean leader election; records that only other replicas have are lost",
            "topic=%.*s partition=%d leader=%d epoch=%d", BYTES_ARG(topic->name), partition,
            old->replicas[survivor], now.takeover.term);
    }
    return true;
}

void takeover_recover_lost_end(struct metadata *m, const struct image_topic *topic,
                               int32_t partition, const struct takeover_request *r)
{
    const struct image_partition *p = &topic->partitions[partition];
    const int32_t at = provisional_sole_original(p);
    /* Keeps the double gap of a sole replica. */
    const uint32_t extra = p->replica_count > 1 ? FORCED_TERM_GAP : 0;

    if (at >= 0 && image_replica_id(p, at) == r->replica_id &&
        p->takeover.forced_term <= r->log_term) {
        /* It fails only if the epochs are used up. */
        (void)takeover_force(m, topic, partition, (struct takeover_survivor){.at = at},
                             (uint32_t)MAX(r->term, r->log_term) + extra);
    }
}
