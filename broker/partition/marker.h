/* broker/partition/marker.h: the end of a transaction is written to a partition (KIP-98).
 *
 * ANSWERED When the marker is as safe as acks=all promises: from then on no crash and no other leader takes it back.
 * AGAIN    A marker may come twice, from a coordinator that did not hear the answer. The second one changes nothing for readers.
 * LATE     One that came by the network may be older than the transaction that is open now, in the same epoch of the producer.
 *          So it names the producer's stand that its sender was told (`only_at`). A marker that brings a new epoch cannot be
 *          late, because the next transaction would have brought that epoch.
 * REFUSED  INVALID_PRODUCER_EPOCH: the producer has a newer epoch here. TRANSACTION_COORDINATOR_FENCED: another coordinator has
 *          written here since. CONCURRENT_TRANSACTIONS: the stand is another, `stand` says which.
 *          NOT_LEADER_OR_FOLLOWER, KAFKA_STORAGE_ERROR: try again.
 */
#pragma once

#include "broker/partition/partition.h"
#include "protocol/batch_builder.h"

/* Lives until done(), which is called once, but for a node that is taken apart. */
struct marker {
    struct partition_op op; /* topic_id and partition are the caller's to set */
    struct batch_end_transaction end;
    void (*done)(struct marker *m); /* on the core that submitted it */
    void *context;
    bool only_at; /* `stand` */
    struct producer_fence stand;
    /* The transaction ran in the epoch before end.producer_epoch. If one is open in that epoch, it is the next one, which began
     * after this marker was committed: nothing is written, and the answer is KAFKA_NONE with next_is_open. */
    bool bumped;

    enum kafka_error error;
    /* INVALID_PRODUCER_EPOCH, and the producer has no open transaction here: there is nothing to end. */
    bool unneeded;
    bool next_is_open;

    /* marker.c's own. */
    struct list_link link; /* partition.markers_waiting */
    int64_t offset;
};

void marker_submit(struct core *from, struct marker *m);

/* On the owner, called by broker/partition/partition.c. The log made progress, or what is not durable failed (e). */
void markers_advance(struct partition *p, enum err e);
/* The partition is deleted, or another replica leads. */
void markers_refuse(struct partition *p, enum kafka_error error);
