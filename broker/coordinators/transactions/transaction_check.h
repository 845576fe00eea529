/* broker/coordinators/transactions/transaction_check.h: verifies that a partition is part of a producer's transaction, before the
 * transaction's first batch is appended to it (KIP-890).
 *
 * If the transaction is already open on the partition, the coordinator is not contacted. Clients of transaction version 2 do not
 * add partitions themselves, so for them the check adds the missing ones.
 *
 * ORDER    A client's requests proceed in arrival order, however long each check takes, because a batch that overtook another
 *          would be out of sequence.
 */
#pragma once

#include "broker/coordinators/transactions/transaction_call.h"
#include "broker/core/request.h"
#include "broker/partition/append.h"

struct transaction_checks;

/* The check of one partition. */
struct transaction_check {
    const struct image_topic *topic;
    int32_t partition;
    int64_t producer_id;
    int16_t producer_epoch;

    enum kafka_error
        error; /* the result, as a Produce error; leader changes are reported by the append instead */
    /* Private to transaction_check.c, except for the producer fence in `look`, which must be passed to the append. */
    struct transaction_look look;
    bool queries; /* this partition is in the current request to the coordinator */
    struct producer_fence queried_fence; /* the partition's producer fence before that request */
    struct transaction_check *next;
};

/* All checks of one request. Allocated in the request's arena; the request is held until done() returns. */
struct transaction_checks {
    struct request *rq;
    struct bytes transactional_id;
    bool adds;            /* add missing partitions instead of only verifying */
    bool knows_abortable; /* the client understands TRANSACTION_ABORTABLE */
    void (*done)(
        struct transaction_checks *all); /* may be called inside transaction_checks_start() */
    /* Private to transaction_check.c. */
    struct transaction_check *first, *last;
    int32_t count, in_flight;
    int32_t queries; /* requests to the coordinator so far */
    bool ready; /* the checks are finished, but may still wait for the client's earlier requests */
    struct list_link link; /* in core->transaction_checks */
    struct transaction_call call;
};

void transaction_check_add(struct transaction_checks *all, struct transaction_check *one);
void transaction_checks_start(struct transaction_checks *all);
