/* broker/coordinators/transactions/txn_outdated.c: fences the producers whose later records the coordinator's log may have lost.
 *
 * WHY      After a forced recovery or a restore, the last record of a transactional id may be outdated. Its producer may since have
 *          added partitions, ended transactions and used later epochs. A commit could then miss partitions or include another
 *          transaction's records, and a reused epoch could make new batches look like retries. A startup from copies counts as a restore.
 * FENCING  Such an id gets TXN_EPOCH_MAX, so its producer id never commits again, and InitProducerId replaces it. For an idle id this
 *          needs no record, because each load derives it again.
 * OPEN     An open transaction is aborted. Partitions that the record does not list need `weir txn abort --hanging`.
 * COMMIT   A recorded commit is finished first if its markers bump the epoch, because they cannot end a later transaction. Other
 *          commits are finished only after a restore of copies from one moment, which is a restore without a quorum rebuild.
 */
#include "broker/coordinators/transactions/txns_internal.h"

#include "base/log.h"
#include "broker/image/cluster_identity.h"

int32_t txns_copy_count(const struct txns *t)
{
    return image_copy_count(t->host.base.image(t->host.base.context));
}

enum txn_age txn_age_of(const struct txns *t, struct txn_origin origin)
{
    if (t->host.forced_term > 0 && origin.leader_epoch < t->host.forced_term) {
        return TXN_BEFORE_RECOVERY;
    }
    if (origin.restored_ms >= t->host.restored_ms(t->host.base.context) &&
        origin.copy_count >= txns_copy_count(t)) {
        return TXN_CURRENT;
    }
    return origin.rebuilds == t->host.rebuilds ? TXN_BEFORE_RESTORE : TXN_BEFORE_RECOVERY;
}

static void fence(struct txn *one)
{
    one->value.producer_epoch = TXN_EPOCH_MAX;
    one->value.next_producer_id = -1;
    one->value.client_transaction_version = 0; /* so that no EndTxn counts as a retry */
    one->last_epoch = TXN_NO_EPOCH;
    if (txn_is_prepared(one)) {
        one->value.transaction_status = TXN_ONGOING;
    }
}

void txn_outdated_abort(struct txns *t, struct txn *one)
{
    fence(one);
    txn_abort(t, one, false);
}

static void abort_due(struct coordinator *c, struct coordinator_timer *timer)
{
    txn_outdated_abort(txns_of(c), CONTAINER_OF(timer, struct txn, timeout));
}

void txn_outdated_loaded(struct txns *t, struct txn *one)
{
    const struct transaction_log_value *v = &one->value;

    if (v->transaction_status == TXN_PREPARE_COMMIT &&
        (v->client_transaction_version >= TXN_BUMPS_EPOCH || one->age == TXN_BEFORE_RESTORE)) {
        txn_changed(t, one);
        return;
    }
    if (v->transaction_status == TXN_PREPARE_COMMIT || v->transaction_status == TXN_ONGOING) {
        log_warn("aborting a transaction from before an unclean election or a restore",
                 "transactional_id=%.*s producer_id=%" PRId64 " state=%.*s", BYTES_ARG(one->id),
                 v->producer_id, BYTES_ARG(txn_state_name(v->transaction_status)));
    }
    fence(one);
    if (v->transaction_status == TXN_ONGOING) {
        /* Each abort is an operation of its own, because together they may not fit into a batch. */
        coordinator_timer_start(&t->base, &one->timeout, 0, abort_due);
    }
}
