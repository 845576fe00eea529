/* broker/partition/marker.h: writes a transaction's commit or abort marker to a partition (KIP-98).
 *
 * DONE     A marker completes when it has the guarantees of acks=all, so that no crash or failover can undo it.
 * RETRIES  A coordinator that got no response sends the marker again. The duplicate changes nothing for consumers.
 * LATE     A marker that came over the network may be older than the transaction that is now open in the same producer epoch. So it
 *          carries the producer_fence that its sender last saw (`only_at`). A marker that bumps the epoch cannot be late, because
 *          the next transaction would already have brought that epoch.
 * RECOVERY A forced recovery may have lost the marker of the transaction that is open here, so a commit marker may belong to a later
 *          one. An abort marker is written instead if the open transaction can be one that its producer has aborted.
 *          That is ruled out by its producer epoch (`abort_free_epoch`), or because it began after the last abort (`last_abort`).
 *          A returned disk serves before its recovery is recorded. Until then, a commit marker that would be replaced must be retried.
 *          So must an abort marker whose position the coordinator stores.
 * ERRORS   INVALID_PRODUCER_EPOCH: the partition has a newer producer epoch. TRANSACTION_COORDINATOR_FENCED: a newer coordinator has
 *          written here. CONCURRENT_TRANSACTIONS: the fence does not match, and `stand` is set to the current one.
 *          NOT_LEADER_OR_FOLLOWER, NOT_ENOUGH_REPLICAS, KAFKA_STORAGE_ERROR: retry.
 */
#pragma once

#include "broker/partition/marker_position.h"
#include "broker/partition/partition.h"
#include "protocol/batch_builder.h"

/* A request to write one marker. The struct must stay valid until done() is called. That happens exactly once, unless the node shuts
 * down first. */
struct marker {
    struct partition_op op; /* the caller sets topic_id and partition */
    struct batch_end_transaction end;
    void (*done)(struct marker *m); /* on the core that submitted it */
    void *context;
    bool only_at; /* write the marker only if `stand` is still the producer's current fence */
    struct producer_fence stand;
    /* Set if the marker bumps the producer epoch, so the transaction ran in the epoch before end.producer_epoch. If a transaction is
     * already open in the new epoch, it is the producer's next one, which began after this marker was committed. In that case nothing
     * is written, the result is KAFKA_NONE, and next_is_open is set. */
    bool bumped;
    /* No transaction of this producer epoch or a later one was aborted. 0 if the sender does not know of any abort. */
    int32_t abort_free_epoch;
    /* This partition's last abort marker of end.producer_epoch. Must be set if abort_free_epoch is. */
    struct marker_position last_abort;

    enum kafka_error error;
    /* Set together with the error INVALID_PRODUCER_EPOCH if the producer has no open transaction here, so that no marker is needed. */
    bool unneeded;
    bool next_is_open;
    /* With KAFKA_NONE, the position of an abort marker that is not `bumped`. May be MARKER_POSITION_UNKNOWN. */
    struct marker_position aborted_at;

    /* Private to marker.c. */
    struct list_link link; /* in partition->markers_waiting */
    int64_t offset;
    struct batch_end_transaction written; /* `end`, or the abort that replaces it */
};

void marker_submit(struct core *from, struct marker *m);

/* Called by partition_events.c on the partition's core when the log has advanced. If `e` is an error, uncommitted markers fail. */
void markers_advance(struct partition *p, enum err e);
/* Fails all waiting markers. Called when the partition is deleted or this replica loses leadership. */
void markers_refuse(struct partition *p, enum kafka_error error);
