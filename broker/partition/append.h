/* broker/partition/append.h: one batch for one partition: from the connection's core into the log and back.
 *
 * ANSWERED acks=0: when it is in the log. acks=1: when the kernel has it, so that the death of the process does not
 *          lose it; readers see it from then on. acks=-1: when it is durable, or like acks=1 where the topic's
 *          durability is relaxed. A batch of a transaction with acks=1 or -1 is never answered before it is durable.
 *          A duplicate is answered like the batch it repeats, with that one's offset.
 * FAILED   KAFKA_STORAGE_ERROR: it is not in the log; or it is, written and never known to be durable. Then a
 *          retry is found to be a duplicate, if the producer is idempotent.
 * ORDER    Appends of one core to one partition are made in order of submission, also when they have to
 *          wait for memory or for a leader.
 * LEAD     While the lead goes from one replica to another, appends wait at either: the new leader takes them, the old one
 *          refuses them when it can say where to go.
 */
#pragma once

#include "broker/core/request.h"
#include "broker/partition/copy_guard.h"
#include "broker/partition/partition.h"
#include "protocol/record_batch.h"

/* Lives in the request's arena; the request holds itself for it. */
struct append {
    struct partition_op op; /* topic_id and partition are the caller's to set */
    struct request *rq;
    struct bytes batch; /* validated; stays in the request until it is copied into the log */
    struct batch_header header;
    int16_t acks;
    /* transactional: what transaction_look() said before the coordinator was asked */
    struct producer_fence stand;
    /* Transactional, and the coordinator could not answer: NOT_ENOUGH_REPLICAS. The partition is told, so that the producer's next
     * batch does not overtake this one. */
    bool unverified;
    /* Transaction version 2 (KIP-890): each transaction has its own epoch, so its first batch has sequence 0. */
    bool starts_at_zero;
    struct copy_condition copy;
    void (*done)(struct append *a); /* on the request's core */

    /* The answer. log_append_time_ms is given; it becomes later where the partition has a later one. */
    enum kafka_error error;
    int64_t base_offset, log_append_time_ms, log_start_offset;
    bool answered;
    bool disk_full; /* the cause of a KAFKA_STORAGE_ERROR */
    /* Why an observer of the partition refused it, or NULL. Never set with acks=0. The submitter calls mem_free() on it. */
    char *refusal;

    /* append.c's own. */
    struct list_link link; /* in `waits_in` */
    struct list *waits_in;
    int64_t last_offset;
    uint64_t arrived_us;  /* at the owner */
    uint64_t appended_us; /* with acks=all */
    struct message cancel;
    struct replica_confirmation confirmation;
    bool confirmed; /* this replica led when that was asked */
};

/* A look at a partition before a batch of a transaction goes there. If the producer's transaction is not open there, its
 * coordinator must say that the partition is part of it, and then the batch is taken only if the producer's stand is still the
 * same. Else a late batch would begin a transaction that is never ended. If it is not, the batch may be late, or the first of a
 * transaction that began while the markers of the one before were on their way: when it comes again, the coordinator knows. */
struct transaction_look {
    struct partition_op op; /* topic_id and partition are the caller's to set */
    int64_t producer_id;
    int16_t producer_epoch;
    void (*done)(struct transaction_look *l); /* on the core that asked */
    void *context;
    bool open; /* or not led here: the append is refused */
    int32_t
        coordinator_epoch; /* the newest that has ended a transaction of the producer here, -1: none */
    struct producer_fence stand;
};
void transaction_look(struct core *from, struct transaction_look *l);

/* Appends of one partition that wait for memory, before new ones are told REQUEST_TIMED_OUT at once. */
enum { APPENDS_PARKED_MAX = 4096 };

void append_submit(struct request *rq, struct append *a);
/* Time is up: done() comes soon, with REQUEST_TIMED_OUT if it still waits. Not when it was answered. */
void append_cancel(struct append *a);

/* On the owner, called by partition_events.c. The log made progress, or what is not durable failed (e). */
void appends_advance(struct partition *p, enum err e);
/* This replica serves from now on, or does not any more. */
void appends_follow_lead(struct partition *p);
/* Fewer than min.insync.replicas are in sync: fails the acks=all appends that are in the log and still wait. */
void appends_refuse_unreplicated(struct partition *p);
/* The partition is deleted. */
void appends_refuse(struct partition *p, enum kafka_error error);
