/* broker/partition/trim.h: advances a partition's log start offset for DeleteRecords.
 *
 * The operation completes when the new log start is durable on a majority of the replicas, so that no crash or failover can bring the
 * records back. Segments that lie entirely below it are deleted, including the active one if no records remain.
 *
 * It also waits until the object store and the folders of a move have the new start or can no longer be used, so that a restore cannot
 * bring the records back either. If that takes too long, the result is REQUEST_TIMED_OUT, although clients may already see the new start.
 */
#pragma once

#include "broker/core/request.h"
#include "broker/partition/partition.h"

enum { TRIM_TO_HIGH_WATERMARK = -1 };

/* Lives in the request's arena, and holds a reference to the request until done() returns. */
struct trim {
    struct partition_op op; /* the caller sets topic_id and partition */
    struct request *rq;
    int64_t offset;               /* the first offset to keep, or TRIM_TO_HIGH_WATERMARK */
    uint64_t timeout_us;          /* limits the wait for observers and the object store */
    void (*done)(struct trim *t); /* on the request's core */

    enum kafka_error error;
    int64_t log_start; /* the resulting log start offset; -1 on error */

    /* Private to trim.c. */
    struct list_link link; /* in partition->trims_waiting */
    struct timer timer;
    uint64_t started_us;
    uint64_t other_waits_us; /* how long it had waited when it last did not wait for a move */
    bool waits;              /* an observer is not ready for the local start to move */
    int64_t local_start;     /* the requested offset, which must hold before the trim succeeds */
    uint64_t mark;           /* for replica_start_holds() */
};

void trim_submit(struct request *rq, struct trim *t);

/* Called on the partition's core when the log or its remote start has advanced. If `e` is an error, all waiting trims fail. */
void trims_advance(struct partition *p, enum err e);
/* Appends the log start to an unreplicated log that lacks it, so that the loss of its checkpoint does not bring deleted records back.
 * A trim does that too, but must succeed even if the entry is refused. So each retention check calls this. */
void trims_record_start(struct partition *p);
/* Fails all waiting trims. Called when the partition is deleted or this replica loses leadership. */
void trims_refuse(struct partition *p, enum kafka_error error);
/* Teardown: forgets the core's waiting trims without finishing them. Must run before their requests are freed. */
void trims_release(struct core *c);
