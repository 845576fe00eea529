/* broker/coordinators/transactions/txn_partitions.c: adds partitions to a transaction, and verifies them (KIP-98, KIP-890).
 *
 * WHY      A transaction's markers must reach every partition that it wrote to. So each partition is recorded in the coordinator's
 *          log before the first batch is appended to it.
 * VERIFY   Before a leader appends an old client's batch, it verifies that the partition is in the transaction. Otherwise a late
 *          batch could open a transaction that never ends.
 * WAITING  A request that adds partitions while the previous transaction is ending waits for its markers (txn_wait.c).
 * COVERED  A version 2 producer usually writes to the same partitions again. The new transaction is "covered" if the previous
 *          transaction's Prepare record lists its partitions and is still the last record. The coordinator then writes the Complete
 *          and Ongoing records as one batch, and responds to the partition's leader before that batch is durable. This saves one of
 *          four sequential fsyncs.
 *          The early response is safe. If the batch is lost, the next coordinator resends the previous transaction's markers. If a
 *          marker finds the new transaction open on its partition, the coordinator adopts that transaction (txn_end.c). Otherwise
 *          the marker changes the producer's fence and coordinator epoch on the partition, which invalidates the early response.
 * UNKNOWN  If any topic or partition does not exist, no partition is added, and the others get OPERATION_NOT_ATTEMPTED.
 */
#include "base/sort.h"
#include "broker/controller/topic_plan.h"
#include "broker/coordinators/transactions/txns_internal.h"
#include "broker/image/group_partition.h"
#include "schema/add_offsets_to_txn.h"
#include "schema/add_partitions_to_txn.h"

#include <stdlib.h>

enum { BATCHED_FROM = 4, FENCED_FROM = 2, IMPLICIT_FROM = 5 };
enum { MERGE_BYTES_MAX = 64 << 20 };

/* One request, in a form independent of its version. */
struct adding {
    struct bytes id;
    int64_t producer_id;
    int16_t producer_epoch;
    const struct add_partitions_to_txn_request_topics *topics;
    bool verify, bumps;
    enum kafka_error error; /* the result for the transaction as a whole */
};

static bool has(const struct txn *one, struct bytes topic, int32_t partition)
{
    for (int32_t i = 0; i < one->topic_count; i++) {
        const struct txn_topic *at = &one->topics[i];

        if (bytes_equal(at->name, topic)) {
            return at->count > 0 && bsearch(&partition, at->partitions, (size_t)at->count,
                                            sizeof(partition), sort_compare_i32) != NULL;
        }
    }
    return false;
}

static bool has_all(const struct txn *one, const struct adding *a)
{
    for (int32_t i = 0; i < a->topics->len; i++) {
        const struct add_partitions_to_txn_request_topic *topic = &a->topics->at[i];

        for (int32_t k = 0; k < topic->partitions.len; k++) {
            if (!has(one, topic->name, topic->partitions.at[k])) {
                return false;
            }
        }
    }
    return true;
}

/* Merges the requested partitions of one topic into `to`, sorted and deduplicated. */
static void merge_topic(struct txns *t, const struct add_partitions_to_txn_request_topic *from,
                        struct transaction_log_value_transaction_partition *to)
{
    int32_t old = MAX(to->partition_ids.len, 0), more = MAX(from->partitions.len, 0), count = 0;
    int32_t *at = ARENA_ARRAY(&t->base.scratch, int32_t, old + more);

    to->topic = from->name;
    if (at == NULL || old + more == 0) {
        return;
    }
    for (int32_t i = 0; i < old + more; i++) {
        at[i] = i < old ? to->partition_ids.at[i] : from->partitions.at[i - old];
    }
    qsort(at, (size_t)old + (size_t)more, sizeof(*at), sort_compare_i32);
    for (int32_t i = 0; i < old + more; i++) {
        if (count == 0 || at[count - 1] != at[i]) {
            at[count++] = at[i];
        }
    }
    to->partition_ids = (struct int32_array){at, count};
}

/* Merges all requested partitions into the transaction's list. Returns false if that takes too much memory, which happens when a
 * request repeats a large topic many times. */
static bool merge(struct txns *t, const struct adding *a,
                  struct transaction_log_value_transaction_partitions *all)
{
    struct transaction_log_value_transaction_partitions old = *all;
    int32_t count = MAX(old.len, 0);

    *all =
        transaction_log_value_transaction_partitions_new(&t->base.scratch, count + a->topics->len);
    if (all->at == NULL || all->len == 0) {
        return true;
    }
    for (int32_t i = 0; i < count; i++) {
        all->at[i] = old.at[i];
    }
    for (int32_t i = 0; i < a->topics->len; i++) {
        const struct add_partitions_to_txn_request_topic *from = &a->topics->at[i];
        int32_t at = 0;

        if (t->base.scratch.bytes > MERGE_BYTES_MAX) {
            return false;
        }
        if (from->partitions.len <= 0) {
            continue; /* the topic's name was not validated */
        }
        while (at < count && !bytes_equal(all->at[at].topic, from->name)) {
            at++;
        }
        merge_topic(t, from, &all->at[at]);
        count = MAX(count, at + 1);
    }
    all->len = count;
    return true;
}

static enum kafka_error check(const struct txn *one, const struct adding *a)
{
    if (one != NULL && txn_is_next_producer(one, a->producer_id, a->producer_epoch)) {
        return KAFKA_CONCURRENT_TRANSACTIONS;
    }
    if (one == NULL || one->value.producer_id != a->producer_id) {
        return KAFKA_INVALID_PRODUCER_ID_MAPPING;
    }
    if (one->value.producer_epoch != a->producer_epoch) {
        return KAFKA_PRODUCER_FENCED;
    }
    return txn_is_prepared(one) ? KAFKA_CONCURRENT_TRANSACTIONS : KAFKA_NONE;
}

static bool has_memory(struct txns *t, const struct adding *a)
{
    size_t bytes = 0;

    for (int32_t i = 0; i < a->topics->len; i++) {
        bytes += sizeof(struct txn_topic) + a->topics->at[i].name.len +
                 (size_t)MAX(a->topics->at[i].partitions.len, 0) * sizeof(int32_t);
    }
    return coordinator_admits(&t->base, MEMORY_TRANSACTIONS, GROWTH_WORK, bytes);
}

static enum kafka_error add(struct txns *t, struct txn *one, const struct adding *a)
{
    enum kafka_error error = a->id.len == 0 ? KAFKA_INVALID_REQUEST : check(one, a);

    if (error != KAFKA_NONE || a->verify) {
        return error;
    }
    bool ongoing = one->value.transaction_status == TXN_ONGOING;
    if (ongoing && has_all(one, a)) {
        return KAFKA_NONE;
    }
    if (!has_memory(t, a)) {
        /* The client retries, and other transactions may end meanwhile. */
        return KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
    }
    struct transaction_log_value v = txn_value(t, one);
    v.transaction_last_update_timestamp_ms = txns_wall_ms(t);
    if (!ongoing) {
        v.transaction_start_timestamp_ms = v.transaction_last_update_timestamp_ms;
        v.transaction_partitions = (struct transaction_log_value_transaction_partitions){0};
    }
    if (!merge(t, a, &v.transaction_partitions)) {
        return KAFKA_INVALID_REQUEST;
    }
    v.transaction_status = TXN_ONGOING;
    v.client_transaction_version = a->bumps ? TXN_BUMPS_EPOCH : 0;
    one->last_epoch = TXN_NO_EPOCH; /* the producer has shown that it knows the current epoch */
    (void)txns_put(t, one->id, &v);
    return KAFKA_NONE;
}

/* ---- AddPartitionsToTxn ---- */

static bool exists(const struct txns *t, struct bytes name, int32_t partition)
{
    const struct image *image = t->base.host.image(t->base.host.context);
    const struct image_topic *topic = image == NULL ? NULL : image_topic_by_name(image, name);

    return topic != NULL && partition >= 0 && partition < topic->partition_count;
}

static bool all_exist(const struct txns *t, const struct adding *a)
{
    for (int32_t i = 0; i < a->topics->len; i++) {
        for (int32_t k = 0; k < a->topics->at[i].partitions.len; k++) {
            if (!exists(t, a->topics->at[i].name, a->topics->at[i].partitions.at[k])) {
                return false;
            }
        }
    }
    return true;
}

/* Returns the error for one partition of the request. */
static enum kafka_error error_of(const struct txns *t, const struct txn *one,
                                 const struct adding *a, struct bytes topic, int32_t partition)
{
    enum kafka_error error = a->error;

    if (error == KAFKA_OPERATION_NOT_ATTEMPTED && !exists(t, topic, partition)) {
        return KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    }
    return error == KAFKA_NONE && a->verify && !has(one, topic, partition)
               ? KAFKA_TRANSACTION_ABORTABLE
               : error;
}

static struct add_partitions_to_txn_response_topic_results
answers(const struct txns *t, const struct txn *one, const struct adding *a, struct arena *arena)
{
    struct add_partitions_to_txn_response_topic_results out =
        add_partitions_to_txn_response_topic_results_new(arena, a->topics->len);

    for (int32_t i = 0; i < out.len; i++) {
        const struct add_partitions_to_txn_request_topic *from = &a->topics->at[i];
        struct add_partitions_to_txn_response_topic_result *to = &out.at[i];

        to->name = from->name;
        to->results_by_partition =
            add_partitions_to_txn_response_partition_results_new(arena, from->partitions.len);
        for (int32_t k = 0; k < to->results_by_partition.len; k++) {
            to->results_by_partition.at[k].partition_index = from->partitions.at[k];
            to->results_by_partition.at[k].partition_error_code =
                error_of(t, one, a, from->name, from->partitions.at[k]);
        }
    }
    return out;
}

static struct adding adding_of(const struct coordinator_call *c)
{
    const struct add_partitions_to_txn_request *in = c->in;

    if (c->version < BATCHED_FROM) {
        return (struct adding){.id = in->v3_and_below_transactional_id,
                               .producer_id = in->v3_and_below_producer_id,
                               .producer_epoch = in->v3_and_below_producer_epoch,
                               .topics = &in->v3_and_below_topics};
    }
    const struct add_partitions_to_txn_request_transaction *one = &in->transactions.at[c->at];
    return (struct adding){.id = one->transactional_id,
                           .producer_id = one->producer_id,
                           .producer_epoch = one->producer_epoch,
                           .topics = &one->topics,
                           .verify = one->verify_only,
                           .bumps = c->version >= IMPLICIT_FROM};
}

static void add_partitions(struct txns *t, struct coordinator_call *c, txn_operation *operation)
{
    struct add_partitions_to_txn_response *out = c->out;
    struct adding a = adding_of(c);
    struct txn *one = txn_find(t, a.id);
    bool covered = one != NULL && a.bumps && !a.verify && txn_may_cover(t, one) && has_all(one, &a);

    (void)txn_settle(t, one);
    a.error = all_exist(t, &a) ? add(t, one, &a) : KAFKA_OPERATION_NOT_ATTEMPTED;
    if (a.error == KAFKA_CONCURRENT_TRANSACTIONS && !a.verify && txn_wait(t, one, c, operation)) {
        return;
    }
    if (a.error == KAFKA_NONE && a.bumps && !a.verify) {
        ASSERT(one != NULL); /* add() rejects an unknown id */
        one->covered = one->covered || covered;
        c->early = one->covered && operation == txn_add_for_batch;
    }
    if (a.error == KAFKA_PRODUCER_FENCED && c->version < FENCED_FROM) {
        a.error = KAFKA_INVALID_PRODUCER_EPOCH;
    }
    struct add_partitions_to_txn_response_topic_results results = answers(t, one, &a, c->arena);
    if (c->version < BATCHED_FROM) {
        out->results_by_topic_v3_and_below = results;
    } else {
        out->results_by_transaction.at[c->at].transactional_id = a.id;
        out->results_by_transaction.at[c->at].topic_results = results;
    }
    coordinator_call_end(&t->base, one == NULL ? NULL : &one->subject, c);
}

void txn_add_partitions(struct txns *t, struct coordinator_call *c)
{
    add_partitions(t, c, txn_add_partitions);
}

void txn_add_for_batch(struct txns *t, struct coordinator_call *c)
{
    add_partitions(t, c, txn_add_for_batch);
}

/* ---- AddOffsetsToTxn ---- */

void txn_add_offsets(struct txns *t, struct coordinator_call *c)
{
    const struct add_offsets_to_txn_request *in = c->in;
    struct add_offsets_to_txn_response *out = c->out;
    const struct image *image = t->base.host.image(t->base.host.context);
    const struct image_topic *offsets = image_topic_by_name(image, OFFSETS_TOPIC);
    struct txn *one = txn_settle(t, txn_find(t, in->transactional_id));

    if (offsets == NULL) {
        out->error_code =
            KAFKA_COORDINATOR_NOT_AVAILABLE; /* __consumer_offsets is created by the first FindCoordinator */
    } else {
        int32_t partition = group_partition_of(in->group_id, offsets->partition_count);
        struct add_partitions_to_txn_request_topic topic = {.name = OFFSETS_TOPIC,
                                                            .partitions = {&partition, 1}};
        struct add_partitions_to_txn_request_topics topics = {&topic, 1};

        out->error_code = add(t, one,
                              &(struct adding){.id = in->transactional_id,
                                               .producer_id = in->producer_id,
                                               .producer_epoch = in->producer_epoch,
                                               .topics = &topics});
    }
    if (out->error_code == KAFKA_CONCURRENT_TRANSACTIONS && txn_wait(t, one, c, txn_add_offsets)) {
        return;
    }
    if (out->error_code == KAFKA_PRODUCER_FENCED && c->version < FENCED_FROM) {
        out->error_code = KAFKA_INVALID_PRODUCER_EPOCH;
    }
    coordinator_call_end(&t->base, one == NULL ? NULL : &one->subject, c);
}
