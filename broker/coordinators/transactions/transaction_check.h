/* broker/coordinators/transactions/transaction_check.h: are partitions part of a producer's transaction? Asked before its first batch goes there
 * (KIP-890).
 *
 * Where the transaction is open already, the coordinator is not asked.
 * Clients of transaction version 2 leave the adding to the broker: then
 * partitions that lack are added.
 *
 * ORDER    Requests of one client go on in the order in which they came, however long each check takes: a batch that overtook
 *          another one would be out of sequence.
 */
#pragma once

#include "broker/coordinators/transactions/transaction_call.h"
#include "broker/core/request.h"
#include "broker/partition/append.h"

struct transaction_checks;

/* One partition. */
struct transaction_check {
    const struct image_topic *topic;
    int32_t partition;
    int64_t producer_id;
    int16_t producer_epoch;

    enum kafka_error
        error; /* the answer: as Produce says it; where another node leads now, the append says so */
    /* transaction_check.c's own, but for look.stand, which the append must be given. */
    struct transaction_look look;
    bool asks;                      /* it is in the current request to the coordinator */
    struct producer_fence asked_at; /* look.stand before that request */
    struct transaction_check *next;
};

/* In the request's arena; the request holds itself for it. */
struct transaction_checks {
    struct request *rq;
    struct bytes transactional_id;
    bool adds;                                    /* what is not in it is added */
    bool knows_abortable;                         /* the client: TRANSACTION_ABORTABLE */
    void (*done)(struct transaction_checks *all); /* perhaps inside transaction_checks_start() */
    /* transaction_check.c's own. */
    struct transaction_check *first, *last;
    int32_t count, away;
    int32_t asks;          /* requests to the coordinator so far */
    bool ready;            /* all is known; earlier requests of the client may not be */
    struct list_link link; /* core->transaction_checks */
    struct transaction_call call;
};

void transaction_check_add(struct transaction_checks *all, struct transaction_check *one);
void transaction_checks_start(struct transaction_checks *all);
