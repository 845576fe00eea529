/* broker/partition/trim.c: DeleteRecords on the core that owns the partition.
 *
 * The rules are Kafka's. A compact-only topic is refused, because it must keep the last value of each key. So is an offset above the
 * high watermark. An offset below the log start changes nothing, and the response has the current log start.
 * Trims wait in submission order, which is the order in which they become durable.
 */
#include "broker/partition/trim.h"

#include "broker/partition/machine.h"

static void trim_back_home(struct partition_op *op)
{
    struct trim *t = CONTAINER_OF(op, struct trim, op);
    struct request *rq = t->rq;

    t->done(t);
    request_release(rq);
}

static void trim_finish(struct trim *t, enum kafka_error error)
{
    t->error = error;
    t->log_start = error == KAFKA_NONE ? t->log_start : -1;
    partition_op_finish(&t->op);
}

static enum kafka_error refusal(const struct partition *p, int64_t offset)
{
    if (p->settings.cleanup == CLEANUP_COMPACT) {
        return KAFKA_POLICY_VIOLATION;
    }
    if (!plog_is_known(p->log)) {
        return KAFKA_STORAGE_ERROR;
    }
    return offset < 0 || offset > partition_high_watermark(p) ? KAFKA_OFFSET_OUT_OF_RANGE
                                                              : KAFKA_NONE;
}

static void trim_at_owner(struct partition_op *op, struct partition *p)
{
    struct trim *t = CONTAINER_OF(op, struct trim, op);

    if (p == NULL || !p->replica.role.serving) {
        trim_finish(t, KAFKA_NOT_LEADER_OR_FOLLOWER);
        return;
    }

    int64_t offset = t->offset == TRIM_TO_HIGH_WATERMARK ? partition_high_watermark(p) : t->offset;
    enum kafka_error error =
        p->machine != NULL ? machine_discard(p->machine, &offset) : refusal(p, offset);

    t->log_start = plog_start(p->log);
    if (error != KAFKA_NONE || offset <= t->log_start) {
        trim_finish(t, error);
        return;
    }
    t->log_start = offset;
    observers_start_may_move(p, false);
    enum err e = replica_start_set(&p->replica, offset, &t->mark);
    observers_start_may_move(p, true);
    if (e != OK) {
        trim_finish(t, e == ERR_NOT_LEADER ? KAFKA_NOT_LEADER_OR_FOLLOWER : KAFKA_STORAGE_ERROR);
        return;
    }
    if (plog_start(p->log) ==
        plog_end(p->log)) { /* the log is empty now, so delete its last segment too */
        (void)plog_retain(p->log, &(struct plog_retention){.ms = -1, .bytes = -1}, offset);
    }
    list_add_last(&p->trims_waiting, &t->link);
}

static void trim_finish_all(struct partition *p, enum kafka_error error)
{
    while (!list_empty(&p->trims_waiting)) {
        trim_finish(CONTAINER_OF(list_take(&p->trims_waiting), struct trim, link), error);
    }
}

static bool holds(const struct partition *p, const struct list_link *link)
{
    const struct trim *t = CONTAINER_OF(link, const struct trim, link);

    return replica_start_holds(&p->replica, t->log_start, t->mark);
}

void trims_advance(struct partition *p, enum err e)
{
    struct list_link *first = list_first(&p->trims_waiting);

    if (e != OK) {
        trim_finish_all(p, KAFKA_STORAGE_ERROR);
        return;
    }
    while (first != NULL && holds(p, first)) {
        list_remove(&p->trims_waiting, first);
        trim_finish(CONTAINER_OF(first, struct trim, link), KAFKA_NONE);
        first = list_first(&p->trims_waiting);
    }
}

void trims_refuse(struct partition *p, enum kafka_error error)
{
    trim_finish_all(p, error);
}

void trim_submit(struct request *rq, struct trim *t)
{
    t->rq = rq;
    t->op.run = trim_at_owner;
    t->op.done = trim_back_home;
    request_hold(rq);
    partition_op_submit(rq->core, &t->op);
}
