/* broker/partition/marker.c: validates and appends transaction markers on the partition's core.
 *
 * Appended markers wait in offset order, which is the order in which they are committed.
 */
#include "broker/partition/marker.h"

#include "base/log.h"
#include "broker/partition/machine.h"
#include "broker/partition/mirror_access.h"
#include "broker/partition/partition_internal.h"
#include "broker/partition/remote_log.h"
#include "broker/partition/transaction_observer.h"
#include "storage/plog_mirror.h"
#include "storage/plog_producers.h"

enum { MARKER_BYTES_MAX = 256 };

static void back_home(struct partition_op *op)
{
    struct marker *m = CONTAINER_OF(op, struct marker, op);

    m->done(m);
}

static void finish(struct marker *m, enum kafka_error error)
{
    m->error = error;
    partition_op_finish(&m->op);
}

static bool is_late(const struct partition *p, struct marker *m)
{
    struct producer_fence named = m->stand;

    m->stand = partition_producer_fence(p, m->end.producer_id);
    return m->only_at && !producer_fence_equal(named, m->stand) &&
           m->end.producer_epoch <= producers_epoch(plog_producers(p->log), m->end.producer_id);
}

/* True if the producer has an open transaction here that it may have aborted. The producer must be loaded. */
static bool may_be_aborted(const struct partition *p, const struct marker *m)
{
    const int32_t epoch = producers_epoch(plog_producers(p->log), m->end.producer_id);
    struct marker_position begun = {
        .offset = transactions_begun_at(partition_transactions(p), m->end.producer_id)};

    if (begun.offset < 0 || epoch >= m->abort_free_epoch) {
        return false;
    }
    /* A commit cannot expose deleted records. Open ones are never tiered. */
    begun.offset = MAX(begun.offset, plog_start(p->log));
    begun.leader_epoch = partition_epoch_at(p, begun.offset);
    return epoch != m->end.producer_epoch || !marker_position_is_before(m->last_abort, begun);
}

/* See RECOVERY in the header. */
static bool may_commit_aborted(const struct partition *p, const struct marker *m)
{
    return partition_may_have_lost_marker(p, m->end.producer_id) && may_be_aborted(p, m);
}

/* A commit may have to become an abort. An abort within the producer's epoch needs a position that later commits can rely on. */
static bool depends_on_recovery(const struct partition *p, const struct marker *m)
{
    return m->end.commit ? may_be_aborted(p, m)
                         : !m->bumped && m->abort_free_epoch > m->end.producer_epoch;
}

static enum kafka_error refusal(const struct partition *p, struct marker *m)
{
    const struct producers *producers = plog_producers(p->log);

    if (!p->replica.role.serving) {
        return KAFKA_NOT_LEADER_OR_FOLLOWER;
    }
    if (!plog_is_known(p->log)) {
        return KAFKA_STORAGE_ERROR;
    }
    if (plog_load_producer(p->log, m->end.producer_id) != OK) {
        return KAFKA_NOT_ENOUGH_REPLICAS; /* the coordinator retries */
    }
    if (m->abort_free_epoch > 0 && partition_awaits_recovery(p) && depends_on_recovery(p, m)) {
        return KAFKA_NOT_ENOUGH_REPLICAS;
    }
    m->written = m->end;
    m->written.commit = m->end.commit && !may_commit_aborted(p, m);
    if (!m->written.commit && observers_hold_abort(p)) {
        return KAFKA_NOT_ENOUGH_REPLICAS;
    }
    if (producers_check_end(producers, &m->end) == PRODUCER_FENCED) {
        m->unneeded = transactions_begun_at(partition_transactions(p), m->end.producer_id) < 0;
        return KAFKA_INVALID_PRODUCER_EPOCH;
    }
    if (producers_coordinator_epoch(producers, m->end.producer_id) > m->end.coordinator_epoch) {
        return KAFKA_TRANSACTION_COORDINATOR_FENCED;
    }
    m->next_is_open = m->bumped &&
                      producers_epoch(producers, m->end.producer_id) == m->end.producer_epoch &&
                      transactions_begun_at(partition_transactions(p), m->end.producer_id) >= 0;
    return !m->next_is_open && is_late(p, m) ? KAFKA_CONCURRENT_TRANSACTIONS : KAFKA_NONE;
}

static enum err append(struct partition *p, struct marker *m)
{
    struct plog_appended at;
    struct buf batch;

    m->written.timestamp_ms = p->core->wall_ms;
    buf_init(&batch, MARKER_BYTES_MAX);
    enum err e = batch_end_transaction_build(&batch, &m->written);
    if (e == OK) {
        e = replica_append(&p->replica, buf_view(&batch), &at);
    }
    if (e == OK) {
        m->offset = at.last_offset;
        /* Until its recovery, a returned disk has a lower leader epoch than the disk that may hold the aborted records. */
        if (!m->end.commit && !m->bumped && !partition_awaits_recovery(p)) {
            m->aborted_at = (struct marker_position){p->replica.role.epoch, m->offset};
        }
        partition_appended(p, batch.len);
    }
    buf_deinit(&batch);
    return e;
}

/* A mirror has refused the transaction's batches, so it needs no marker, and the coordinator must
 * not retry forever. An open transaction with this producer id was copied from the source cluster,
 * unless the log has yet to become a mirror. */
static enum kafka_error answer_of_mirror(const struct partition *p, const struct marker *m)
{
    enum mirror_mode mode = plog_mirror(p->log, NULL).mode;

    return mode != MIRROR_LOG_COPYING && mode != MIRROR_LOG_ENDING &&
                   transactions_begun_at(partition_transactions(p), m->end.producer_id) >= 0
               ? KAFKA_NOT_LEADER_OR_FOLLOWER
               : KAFKA_NONE;
}

static void at_owner(struct partition_op *op, struct partition *p)
{
    struct marker *m = CONTAINER_OF(op, struct marker, op);

    if (p != NULL && p->replica.role.serving && mirror_access(p) != MIRROR_WRITABLE) {
        finish(m, p->holds_writes ? KAFKA_NOT_LEADER_OR_FOLLOWER : answer_of_mirror(p, m));
        return;
    }
    enum kafka_error error = p == NULL ? KAFKA_NOT_LEADER_OR_FOLLOWER : refusal(p, m);

    if (error != KAFKA_NONE || m->next_is_open) {
        finish(m, error);
        return;
    }
    enum err e = append(p, m);
    if (e != OK) {
        finish(m, e == ERR_NOT_LEADER ? KAFKA_NOT_LEADER_OR_FOLLOWER : KAFKA_STORAGE_ERROR);
        return;
    }
    if (m->written.commit != m->end.commit) {
        log_warn(
            "aborting a transaction instead of committing it, because an unclean election may have "
            "lost its abort marker",
            "topic=%.*s partition=%d producer_id=%" PRId64, BYTES_ARG(p->topic), op->partition,
            m->end.producer_id);
    }
    list_add_last(&p->markers_waiting, &m->link);
}

void markers_refuse(struct partition *p, enum kafka_error error)
{
    while (!list_empty(&p->markers_waiting)) {
        finish(CONTAINER_OF(list_take(&p->markers_waiting), struct marker, link), error);
    }
}

void markers_advance(struct partition *p, enum err e)
{
    int64_t safe = replica_promised(&p->replica);

    while (!list_empty(&p->markers_waiting)) {
        struct marker *m = CONTAINER_OF(list_first(&p->markers_waiting), struct marker, link);

        if (m->offset >= safe) {
            break;
        }
        list_remove(&p->markers_waiting, &m->link);
        if (p->machine != NULL) {
            machine_transaction_ended(p->machine, &m->written);
        }
        finish(m, KAFKA_NONE);
    }
    if (e != OK) {
        markers_refuse(p, KAFKA_STORAGE_ERROR);
    }
}

void marker_submit(struct core *from, struct marker *m)
{
    m->unneeded = m->next_is_open = false;
    m->aborted_at = MARKER_POSITION_UNKNOWN;
    m->op.run = at_owner;
    m->op.done = back_home;
    partition_op_submit(from, &m->op);
}
