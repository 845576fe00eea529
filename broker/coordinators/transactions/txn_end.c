/* broker/coordinators/transactions/txn_end.c: ends transactions: EndTxn, timeouts, and markers.
 *
 * FLOW     EndTxn writes a PREPARE_* record. When that record is durable, the coordinator responds and sends markers to all
 *          partitions. When the markers are written, it writes a COMPLETE_* record. A timeout, or a new producer with the same
 *          transactional id, takes the same path with an abort and an epoch bump.
 * TIMEOUT  As in Kafka, a timeout is recorded like an abort that a version 2 producer requested. The producer recovers with an
 *          abort, which looks like a retry, or with InitProducerId. A commit fails with INVALID_TXN_STATE.
 * ROTATION No producer is given the epoch TXN_EPOCH_MAX; it gets a fresh producer id instead. The timeout handler has no fresh id
 *          available. So after a timeout in the last epoch, the id is replaced only by the producer's recovery request.
 * EPOCHS   With transaction version 2 (KIP-890), every commit or abort bumps the producer epoch, and the markers carry the new epoch.
 *          So a late request of an ended transaction cannot join the next one. A retry is recognized by its previous epoch.
 * LINGER   With version 2, the COMPLETE_* record is briefly held back, to be written together with the start of the next transaction.
 *          That transaction's first batch can then be appended without waiting for the coordinator's log (txn_partitions.c). If a
 *          coordinator resends the markers and finds the next transaction open on a partition, the coordinator records of that
 *          transaction were lost. The coordinator then adopts the transaction, and gives it all partitions of the previous one.
 * REORDER  In the Java client, a commit can overtake the transaction's first batch. The sender thread checks for unsent batches before
 *          it takes the lock on its requests, and may be preempted in between. Kafka responds with INVALID_TXN_STATE, which is fatal
 *          for the producer. Weir responds to the first such commit with the retriable CONCURRENT_TRANSACTIONS, and the client then
 *          sends the batch first.
 * EMPTY    A version 2 client may abort with no open transaction, because it cannot know whether its first request arrived.
 * SPLIT    A new metadata disk recovers a node's sole replicas, without the operator accepting a loss of their records. A commit marker
 *          then needs the position of the last abort, or it becomes an abort there (RECOVERY in broker/partition/marker.h). If that
 *          position is unknown, the commit is refused with UNKNOWN_PRODUCER_ID. Clients then abort and get a new epoch (KIP-360).
 */
#include "base/log.h"
#include "broker/coordinators/transactions/txn_aborts.h"
#include "broker/coordinators/transactions/txns_internal.h"
#include "broker/image/cluster_links.h"
#include "schema/end_txn.h"

enum { BUMPS_FROM = 5, FENCED_FROM = 2 };

bool txn_end_needs_id(int16_t version, int16_t producer_epoch)
{
    return version >= BUMPS_FROM && producer_epoch >= TXN_EPOCH_LAST;
}

/* ---- timeouts ---- */

static void timed_out(struct coordinator *c, struct coordinator_timer *timer)
{
    c->host.stats->txn_timed_out++;
    txn_abort(txns_of(c), CONTAINER_OF(timer, struct txn, timeout), true);
}

/* Increments the producer epoch, but not beyond TXN_EPOCH_MAX. Older versions could leave a transaction open in that epoch. */
static void bump(struct transaction_log_value *v)
{
    v->producer_epoch = (int16_t)MIN(v->producer_epoch + 1, (int)TXN_EPOCH_MAX);
}

void txn_abort(struct txns *t, struct txn *one, bool may_recover)
{
    struct transaction_log_value v = txn_value(t, one);

    ASSERT(v.transaction_status == TXN_ONGOING);
    one->last_epoch = may_recover ? v.producer_epoch : TXN_NO_EPOCH;
    one->abort_free_epoch = v.producer_epoch + 1;
    v.client_transaction_version = may_recover ? TXN_BUMPS_EPOCH : 0; /* see is_retry() */
    bump(&v);
    v.transaction_status = TXN_PREPARE_ABORT;
    v.transaction_last_update_timestamp_ms = txns_wall_ms(t);
    (void)txns_put(t, one->id, &v);
}

/* ---- markers ---- */

/* Makes room for the positions of an abort's markers. An abort cannot be refused, so without memory all positions become unknown. */
static void reserve_aborts(struct txns *t, struct txn *one)
{
    size_t partitions = 0;

    if (one->aborts == NULL || one->value.transaction_status != TXN_PREPARE_ABORT) {
        return;
    }
    for (int32_t i = 0; i < one->topic_count; i++) {
        partitions += (size_t)one->topics[i].count;
    }
    const size_t growth = txn_aborts_growth(one->aborts, partitions);

    if (growth == 0 || coordinator_admits(&t->base, MEMORY_TRANSACTIONS, GROWTH_ENTRY, growth)) {
        one->aborts = txn_aborts_reserve(txns_memory(t), one->aborts, partitions);
    } else {
        mem_counted_free(one->aborts);
        one->aborts = NULL;
    }
}

void txn_changed(struct txns *t, struct txn *one)
{
    const struct transaction_log_value *v = &one->value;

    if (v->transaction_status != TXN_ONGOING) {
        coordinator_timer_stop(&t->base, &one->timeout);
    } else if (!coordinator_timer_runs(&one->timeout)) {
        /* The remaining time is capped at the transaction's timeout, in case the wall clock was set back. */
        int64_t left_ms =
            v->transaction_start_timestamp_ms + v->transaction_timeout_ms - txns_wall_ms(t);

        coordinator_timer_start(&t->base, &one->timeout,
                                MIN(left_ms, (int64_t)v->transaction_timeout_ms), timed_out);
    }
    if (txn_is_prepared(one) && !one->marks && !list_linked(&one->decided)) {
        const bool ends_producer_id =
            v->transaction_status == TXN_PREPARE_ABORT && v->producer_epoch == TXN_EPOCH_MAX;

        reserve_aborts(t, one);
        one->marking =
            (struct txn_marking){.transactional_id = one->id,
                                 .producer_id = v->producer_id,
                                 .producer_epoch = v->producer_epoch,
                                 .commit = v->transaction_status == TXN_PREPARE_COMMIT,
                                 .bumped = v->client_transaction_version >= TXN_BUMPS_EPOCH &&
                                           v->producer_epoch < TXN_EPOCH_MAX,
                                 .may_be_outdated = one->age != TXN_CURRENT || ends_producer_id,
                                 .abort_free_epoch = one->abort_free_epoch,
                                 .aborts = one->aborts,
                                 .topics = one->topics,
                                 .topic_count = one->topic_count};
        list_add_last(&t->decided, &one->decided);
    }
}

struct txn *txn_settle(struct txns *t, struct txn *one)
{
    if (one == NULL || !one->marked) {
        return one;
    }
    struct transaction_log_value v = txn_value(t, one);
    v.transaction_status = one->marking.commit ? TXN_COMPLETE_COMMIT : TXN_COMPLETE_ABORT;
    v.transaction_partitions = (struct transaction_log_value_transaction_partitions){0};
    v.transaction_last_update_timestamp_ms = txns_wall_ms(t);
    if (v.next_producer_id != -1) {
        txn_rotate(&v, v.next_producer_id);
    }
    (void)txns_put(t, one->id, &v);
    return one;
}

static void lingered(struct coordinator *c, struct coordinator_timer *timer)
{
    (void)txn_settle(txns_of(c), CONTAINER_OF(timer, struct txn, timeout));
}

/* Makes the next transaction Ongoing (see LINGER). This record replaces the Prepare record, so no Complete record is needed. */
static void adopt_next(struct txns *t, struct txn *one)
{
    struct transaction_log_value v = txn_value(t, one);

    v.transaction_status = TXN_ONGOING;
    v.transaction_start_timestamp_ms = v.transaction_last_update_timestamp_ms = txns_wall_ms(t);
    one->last_epoch = TXN_NO_EPOCH;
    (void)txns_put(t, one->id, &v);
}

/* Requires feature level 1, because a coordinator of level 0 would not adopt the next transaction. */
bool txn_may_cover(const struct txns *t, const struct txn *one)
{
    return one->marked && one->marking.bumped &&
           image_allows(t->base.host.image(t->base.host.context), FEATURE_LEVEL_1);
}

void txns_marked(struct txns *t, struct txn_marking *m)
{
    struct txn *one = CONTAINER_OF(m, struct txn, marking);

    ASSERT(one->marks && txn_is_prepared(one));
    ASSERT(m->bumped || !m->next_is_open);
    one->marks = false;
    if (t->base.state != COORDINATOR_ACTIVE) {
        return; /* the next coordinator resends the markers */
    }
    coordinator_begin(&t->base);
    one->marked = true;
    if (one->age != TXN_CURRENT) {
        txn_outdated_abort(t, one);
    } else if (m->next_is_open) {
        adopt_next(t, one);
    }
    txn_resume(t, one);
    if (txn_may_cover(t, one)) {
        coordinator_timer_start(&t->base, &one->timeout, TXN_LINGER_MS, lingered);
    } else {
        (void)txn_settle(t, one);
    }
    coordinator_end(&t->base);
}

/* ---- EndTxn ---- */

struct ending {
    bool commit, bumps;
    int64_t producer_id, fresh_id;
    int16_t producer_epoch;
};

static void answer(struct txns *t, const struct txn *one, struct coordinator_call *c,
                   enum kafka_error error)
{
    struct end_txn_response *out = c->out;
    bool good = error == KAFKA_NONE && c->version >= BUMPS_FROM && one != NULL;
    bool rotates = good && one->value.next_producer_id != -1;

    out->error_code = error == KAFKA_PRODUCER_FENCED && c->version < FENCED_FROM
                          ? KAFKA_INVALID_PRODUCER_EPOCH
                          : error;
    out->producer_id = rotates ? one->value.next_producer_id : good ? one->value.producer_id : -1;
    out->producer_epoch = rotates ? 0 : good ? one->value.producer_epoch : TXN_NO_EPOCH;
    coordinator_call_end(&t->base, one == NULL ? NULL : &one->subject, c);
}

/* Writes the decision: the PrepareCommit or PrepareAbort record. */
static void prepare(struct txns *t, struct txn *one, const struct ending *e)
{
    struct transaction_log_value v = txn_value(t, one);

    one->last_epoch = e->bumps ? v.producer_epoch : TXN_NO_EPOCH;
    if (!e->commit && !e->bumps && one->aborts == NULL &&
        one->abort_free_epoch <= v.producer_epoch) {
        one->aborts = txn_aborts_new(txns_memory(t)); /* the first abort of this epoch */
    }
    one->abort_free_epoch = e->commit ? one->abort_free_epoch : v.producer_epoch + 1;
    if (e->bumps) {
        v.next_producer_id = v.producer_epoch >= TXN_EPOCH_LAST ? e->fresh_id : -1;
        bump(&v);
    }
    if (v.transaction_status != TXN_ONGOING) {
        v.transaction_start_timestamp_ms = txns_wall_ms(t);
    }
    v.client_transaction_version = e->bumps ? TXN_BUMPS_EPOCH : 0;
    v.transaction_status = e->commit ? TXN_PREPARE_COMMIT : TXN_PREPARE_ABORT;
    v.transaction_last_update_timestamp_ms = txns_wall_ms(t);
    (void)txns_put(t, one->id, &v);
}

/* Handles a repeated EndTxn for a transaction that is already complete. */
static enum kafka_error repeat(struct txns *t, struct txn *one, const struct ending *e)
{
    if (e->commit != (one->value.transaction_status == TXN_COMPLETE_COMMIT)) {
        return KAFKA_INVALID_TXN_STATE;
    }
    if (e->bumps && one->value.producer_epoch == TXN_EPOCH_MAX) {
        struct transaction_log_value v = txn_value(t, one);

        txn_rotate(&v, e->fresh_id);
        v.transaction_last_update_timestamp_ms = txns_wall_ms(t);
        (void)txns_put(t, one->id, &v);
    }
    return KAFKA_NONE;
}

/* Returns true if the request is a retry of an EndTxn that was already carried out. A retry has the epoch before the current one. This
 * test is valid only if the last commit or abort bumped the epoch. Otherwise the current epoch belongs to another producer. */
static bool is_retry(const struct transaction_log_value *v, const struct ending *e)
{
    bool rotated = e->producer_id == v->previous_producer_id &&
                   e->producer_epoch == TXN_EPOCH_LAST && v->producer_epoch == 0;

    return e->bumps && v->client_transaction_version >= TXN_BUMPS_EPOCH &&
           (rotated ||
            (e->producer_id == v->producer_id && v->producer_epoch == e->producer_epoch + 1));
}

/* Validates the request's producer id and epoch. */
static enum kafka_error check(const struct txn *one, const struct ending *e, bool retry)
{
    const struct transaction_log_value *v = &one->value;

    if (txn_is_next_producer(one, e->producer_id, e->producer_epoch)) {
        return KAFKA_CONCURRENT_TRANSACTIONS;
    }
    if (e->producer_id != v->producer_id && !retry) {
        return KAFKA_INVALID_PRODUCER_ID_MAPPING;
    }
    if (e->producer_epoch == v->producer_epoch && !retry) {
        return KAFKA_NONE; /* the request may be for the next transaction, while this one is still ending */
    }
    return retry && v->transaction_status >= TXN_PREPARE_COMMIT ? KAFKA_NONE
                                                                : KAFKA_PRODUCER_FENCED;
}

/* A reversal removes the records of open transactions, so a producer that has outlived the outage must not commit. */
static bool was_reversed(const struct txns *t, const struct txn *one)
{
    const struct image *image = t->base.host.image(t->base.host.context);

    for (int32_t i = 0; image_record_count(image, RECORDS_MIRROR) > 0 && i < one->topic_count;
         i++) {
        const struct image_topic *topic = image_topic_by_name(image, one->topics[i].name);
        const struct mirror_record *mirror = topic == NULL ? NULL : image_mirror(image, topic->id);

        if (mirror != NULL && (mirror->state == MIRROR_REVERSING ||
                               one->value.transaction_start_timestamp_ms < mirror->reversed_ms)) {
            return true;
        }
    }
    return false;
}

/* A reassignment can end or be cancelled before the marker arrives, so both of its ends count. */
static bool is_sole_with_several_dirs(const struct image *image, const struct image_partition *p)
{
    int32_t before = 0, after = 0;
    bool has_several_dirs = false;

    for (int32_t i = 0; i < p->replica_count; i++) {
        const struct image_broker *broker = image_broker_find(image, p->replicas[i]);
        const bool joins = image_replica_joins(p, i), leaves = image_replica_leaves(p, i);

        before += !joins || leaves;
        after += joins || !leaves;
        has_several_dirs = has_several_dirs || (broker != NULL && broker->log_dir_count > 0);
    }
    return has_several_dirs && MIN(before, after) <= 1;
}

/* See SPLIT. Positions apply only to the markers of their own epoch, so a commit that bumps the epoch has none. */
static bool may_be_split(const struct txns *t, const struct txn *one, const struct ending *e)
{
    const struct image *image = t->base.host.image(t->base.host.context);
    const struct txn_aborts *aborts = e->bumps ? NULL : one->aborts;

    if (one->abort_free_epoch <= one->value.producer_epoch) {
        return false;
    }
    for (int32_t i = 0; i < one->topic_count; i++) {
        const struct image_topic *topic = image_topic_by_name(image, one->topics[i].name);

        for (int32_t k = 0; topic != NULL && k < one->topics[i].count; k++) {
            const int32_t partition = one->topics[i].partitions[k];

            if (partition >= 0 && partition < topic->partition_count &&
                is_sole_with_several_dirs(image, &topic->partitions[partition]) &&
                !marker_position_is_before(txn_aborts_get(aborts, topic->id, partition),
                                           MARKER_POSITION_UNKNOWN)) {
                return true;
            }
        }
    }
    return false;
}

static enum kafka_error end(struct txns *t, struct txn *one, const struct ending *e)
{
    bool retry = is_retry(&one->value, e);
    enum kafka_error error = check(one, e, retry);

    if (error != KAFKA_NONE) {
        return error;
    }
    switch ((enum txn_state)one->value.transaction_status) {
    case TXN_ONGOING:
        if (e->commit && was_reversed(t, one)) {
            txn_abort(t, one, true);
            return KAFKA_INVALID_TXN_STATE;
        }
        if (e->commit && may_be_split(t, one, e)) {
            log_warn(
                "commit refused, because not all aborts of this producer epoch are stored; "
                "the producer must abort and retry, or restart",
                "transactional_id=%.*s", BYTES_ARG(one->id));
            return KAFKA_UNKNOWN_PRODUCER_ID;
        }
        prepare(t, one, e);
        return KAFKA_NONE;
    case TXN_PREPARE_COMMIT:
    case TXN_PREPARE_ABORT:
        return KAFKA_CONCURRENT_TRANSACTIONS;
    case TXN_COMPLETE_COMMIT:
    case TXN_COMPLETE_ABORT:
        if (retry || !e->bumps) {
            return repeat(t, one, e);
        }
        break;
    case TXN_EMPTY:
        break;
    }
    if (e->commit && e->bumps && !one->commit_deferred) {
        one->commit_deferred = true;
        return KAFKA_CONCURRENT_TRANSACTIONS;
    }
    if (e->commit || !e->bumps) {
        return KAFKA_INVALID_TXN_STATE;
    }
    prepare(t, one, e);
    return KAFKA_NONE;
}

void txn_end(struct txns *t, struct coordinator_call *c)
{
    const struct end_txn_request *in = c->in;
    struct txn *one = txn_settle(t, txn_find(t, in->transactional_id));
    struct ending e = {.commit = in->committed,
                       .bumps = c->version >= BUMPS_FROM,
                       .producer_id = in->producer_id,
                       .fresh_id = ((const struct end_txn_response *)c->out)->producer_id,
                       .producer_epoch = in->producer_epoch};

    if (in->transactional_id.len == 0) {
        answer(t, one, c, KAFKA_INVALID_REQUEST);
    } else if (one == NULL) {
        answer(t, one, c, KAFKA_INVALID_PRODUCER_ID_MAPPING);
    } else if (e.commit && one->value.transaction_status == TXN_ONGOING &&
               t->host.holds_commits != NULL && t->host.holds_commits(t->base.host.context)) {
        if (!txn_wait(t, one, c, txn_end)) {
            answer(t, one, c, KAFKA_CONCURRENT_TRANSACTIONS);
        }
    } else {
        enum kafka_error error = end(t, one, &e);

        answer(t, one, c, error);
    }
}
