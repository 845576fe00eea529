/* broker/coordinators/transactions/transaction_check.c: reads the producer's state on each partition. Then it sends the coordinator
 * one AddPartitionsToTxn for the partitions where the transaction is not open yet, as a Kafka broker would.
 *
 * RACE     The coordinator may be on any node. Its response describes the transaction that was open when it responded, which may end
 *          before the batch reaches the log. So the append checks that the transaction is still the same (struct producer_fence).
 * DEPOSED  A coordinator that was replaced without knowing it may still list a transaction that its successor has ended. A partition
 *          that has the successor's marker knows the newer coordinator epoch, so a success from the old coordinator is ignored.
 * RETRY    With transaction version 2, the first batch often arrives before the previous transaction's marker. The coordinator
 *          responds only after that marker is written, and the marker changes the producer fence. So the partitions are read again
 *          after the response. If a fence has changed, the request is repeated, up to QUERIES_MAX requests in all. The client sees
 *          no retry.
 * ERRORS   Transient errors become NOT_ENOUGH_REPLICAS, which producers retry. A partition that is not in the transaction gets
 *          TRANSACTION_ABORTABLE, or INVALID_TXN_STATE for clients that do not know that error.
 */
#include "broker/coordinators/transactions/transaction_check.h"

#include "broker/controller/topic_plan.h"
#include "broker/coordinators/transactions/transaction_machine.h"
#include "broker/core/node.h"
#include "broker/image/group_partition.h"
#include "broker/image/leaders.h"

enum { VERIFIES = 4, ADDS = 5 }; /* versions of AddPartitionsToTxn */
enum { QUERIES_MAX = 3 };

static void look_at_all(struct transaction_checks *all);

/* Returns this client's oldest unfinished checks, or NULL. */
static struct transaction_checks *first_of(const struct core *c, const struct env_address *client)
{
    list_for_each (&c->transaction_checks, link) {
        struct transaction_checks *all = CONTAINER_OF(link, struct transaction_checks, link);

        if (all->rq->caller.peer.port == client->port &&
            strcmp(all->rq->caller.peer.host, client->host) == 0) {
            return all;
        }
    }
    return NULL;
}

static void finish(struct transaction_checks *all)
{
    struct core *c = all->rq->core;
    const struct env_address client = all->rq->caller.peer;

    all->ready = true;
    while ((all = first_of(c, &client)) != NULL && all->ready) {
        struct request *rq = all->rq;

        list_remove(&c->transaction_checks, &all->link);
        all->done(all);
        request_release(rq);
    }
}

/* Returns true for transient errors. The last two in the list occur when the coordinator's node does not know a new topic yet. */
static bool is_transient(enum kafka_error error)
{
    return error == KAFKA_CONCURRENT_TRANSACTIONS || error == KAFKA_COORDINATOR_LOAD_IN_PROGRESS ||
           error == KAFKA_COORDINATOR_NOT_AVAILABLE || error == KAFKA_NOT_COORDINATOR ||
           error == KAFKA_UNKNOWN_TOPIC_OR_PARTITION || error == KAFKA_OPERATION_NOT_ATTEMPTED;
}

static enum kafka_error error_for(const struct transaction_checks *all, enum kafka_error error)
{
    if (error == KAFKA_TRANSACTION_ABORTABLE && !all->knows_abortable) {
        return KAFKA_INVALID_TXN_STATE;
    }
    return is_transient(error)              ? KAFKA_NOT_ENOUGH_REPLICAS
           : error == KAFKA_PRODUCER_FENCED ? KAFKA_INVALID_PRODUCER_EPOCH
                                            : error;
}

static struct bytes id_of_check(const struct coordinator_request *r)
{
    return ((const struct add_partitions_to_txn_request *)r->call.in)
        ->transactions.at[0]
        .transactional_id;
}

static void refuse_check(struct coordinator_call *c, enum kafka_error error)
{
    struct add_partitions_to_txn_response *out = c->out;

    out->error_code = error;
    out->results_by_transaction.at[0].topic_results.len = 0;
}

/* Returns the response's error for the partition at this index of the request. */
static enum kafka_error answer_at(const struct add_partitions_to_txn_response *out, int32_t at)
{
    if (out->error_code != KAFKA_NONE || out->results_by_transaction.len == 0) {
        return out->error_code != KAFKA_NONE ? out->error_code : KAFKA_COORDINATOR_NOT_AVAILABLE;
    }
    const struct add_partitions_to_txn_response_topic_results *results =
        &out->results_by_transaction.at[0].topic_results;
    return at < results->len && results->at[at].results_by_partition.len > 0
               ? results->at[at].results_by_partition.at[0].partition_error_code
               : KAFKA_COORDINATOR_NOT_AVAILABLE;
}

/* The response has one topic entry, with one partition, for each queried check, in list order. */
static void take_answer(struct transaction_checks *all, int32_t epoch,
                        const struct add_partitions_to_txn_response *out)
{
    int32_t at = 0;

    for (struct transaction_check *one = all->first; one != NULL; one = one->next) {
        if (one->queries) {
            enum kafka_error error = answer_at(out, at++);
            bool replaced = error == KAFKA_NONE && epoch < one->look.coordinator_epoch;

            one->error = error_for(all, replaced ? KAFKA_NOT_COORDINATOR : error);
        }
    }
    if (all->adds && all->queries < QUERIES_MAX) {
        look_at_all(all);
    } else {
        finish(all);
    }
}

static void answered_here(struct coordinator_request *r)
{
    take_answer(r->context, r->epoch, r->call.out);
}

static void called(struct transaction_call *t)
{
    take_answer(CONTAINER_OF(t, struct transaction_checks, call), t->epoch, t->out);
}

static struct add_partitions_to_txn_request *build_request(const struct transaction_checks *all,
                                                           int32_t count)
{
    struct arena *a = all->rq->arena;
    struct add_partitions_to_txn_request *in = ARENA_NEW(a, struct add_partitions_to_txn_request);
    int32_t at = 0;

    if (in == NULL) {
        return NULL;
    }
    add_partitions_to_txn_request_init(in);
    in->transactions = add_partitions_to_txn_request_transactions_new(a, 1);
    if (a->exhausted) {
        return NULL;
    }
    struct add_partitions_to_txn_request_transaction *t = &in->transactions.at[0];
    t->transactional_id = all->transactional_id;
    t->producer_id = all->first->producer_id;
    t->producer_epoch = all->first->producer_epoch;
    t->verify_only = !all->adds;
    t->topics = add_partitions_to_txn_request_topics_new(a, count);
    for (struct transaction_check *one = all->first; one != NULL && at < t->topics.len;
         one = one->next) {
        if (one->queries) {
            t->topics.at[at].name = one->topic->name;
            t->topics.at[at++].partitions = (struct int32_array){&one->partition, 1};
        }
    }
    return a->exhausted ? NULL : in;
}

/* Locates the coordinator. Returns false if it is on this node, or unknown. */
static bool is_elsewhere(const struct transaction_checks *all, struct transaction_place *out)
{
    const struct core *c = all->rq->core;
    const struct image_topic *topic = image_topic_by_name(all->rq->image, TRANSACTIONS_TOPIC);

    if (topic == NULL || c->peers == NULL) {
        return false;
    }
    out->topic_id = topic->id;
    out->partition = group_partition_of(all->transactional_id, topic->partition_count);
    out->node = leader_of(topic, out->partition).broker;
    return out->node >= 0 && out->node != c->node->broker_id;
}

static void query_local(struct transaction_checks *all,
                        const struct add_partitions_to_txn_request *in,
                        struct add_partitions_to_txn_response *out)
{
    struct coordinator_request *r = transaction_request_new(all->rq, in, out, txn_add_for_batch);

    out->results_by_transaction =
        add_partitions_to_txn_response_transactions_new(all->rq->arena, 1);
    if (all->rq->arena->exhausted) {
        finish(all);
        return;
    }
    r->call.version = all->adds ? ADDS : VERIFIES;
    r->key_of = id_of_check;
    r->refuse = refuse_check;
    r->done = answered_here;
    r->context = all;
    coordinator_request_start(r);
}

static void query_coordinator(struct transaction_checks *all, int32_t count)
{
    const struct add_partitions_to_txn_request *in = build_request(all, count);
    struct add_partitions_to_txn_response *out =
        ARENA_NEW(all->rq->arena, struct add_partitions_to_txn_response);
    struct transaction_place place;

    if (in == NULL || out == NULL) {
        finish(all); /* the arena is exhausted, so the connection will be closed */
        return;
    }
    add_partitions_to_txn_response_init(out);
    if (!is_elsewhere(all, &place)) {
        query_local(all, in, out);
        return;
    }
    all->call = (struct transaction_call){.in = in,
                                          .out = out,
                                          .version = all->adds ? ADDS : VERIFIES,
                                          .arena = all->rq->arena,
                                          .done = called};
    transaction_call_start(all->rq->core, &place, &all->call);
}

static void looked(struct transaction_look *l)
{
    struct transaction_checks *all = l->context;
    int32_t count = 0;

    if (--all->in_flight > 0) {
        return;
    }
    for (struct transaction_check *one = all->first; one != NULL; one = one->next) {
        one->queries =
            one->error == KAFKA_NONE && !one->look.open &&
            (all->queries == 0 || !producer_fence_equal(one->look.stand, one->queried_fence));
        one->queried_fence = one->look.stand;
        count += one->queries ? 1 : 0;
    }
    if (count == 0) {
        finish(all);
    } else {
        all->queries++;
        query_coordinator(all, count);
    }
}

static void look_at_all(struct transaction_checks *all)
{
    struct core *c = all->rq->core;

    all->in_flight =
        all->count; /* set first, because transaction_look() may complete synchronously */
    for (struct transaction_check *one = all->first, *next; one != NULL; one = next) {
        next = one->next;
        one->look = (struct transaction_look){
            .op = {.topic_id = one->topic->id, .partition = one->partition},
            .producer_id = one->producer_id,
            .producer_epoch = one->producer_epoch,
            .done = looked,
            .context = all};
        transaction_look(c, &one->look);
    }
}

void transaction_check_add(struct transaction_checks *all, struct transaction_check *one)
{
    if (all->last == NULL) {
        all->first = one;
    } else {
        all->last->next = one;
    }
    all->last = one;
    all->count++;
}

void transaction_checks_start(struct transaction_checks *all)
{
    struct core *c = all->rq->core;

    request_hold(all->rq);
    list_add_last(&c->transaction_checks, &all->link);
    if (all->count == 0) {
        finish(all);
    } else {
        look_at_all(all);
    }
}
