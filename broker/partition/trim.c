/* broker/partition/trim.c: DeleteRecords on the core that owns the partition.
 *
 * The rules are Kafka's. A compact-only topic is refused, because it must keep the last value of each key. So is an offset above the
 * high watermark. An offset below the log start changes nothing, and the response has the current log start.
 *
 * If corruption hides the end of a sole replica, only TRIM_TO_HIGH_WATERMARK discards that end. The offset at which the readable records end
 * gets CORRUPT_MESSAGE, because an application that deletes what it has read does not mean the later records.
 */
#include "broker/partition/trim.h"

#include "broker/image/remote_folders.h"
#include "broker/partition/directory_moves.h"
#include "broker/partition/lost_end.h"
#include "broker/partition/machine.h"
#include "broker/partition/remote_log.h"
#include "broker/partition/tail_watch.h"
#include "storage/move/plog_move.h"
#include "storage/plog_raft.h"

enum {
    FIRST_CHECK_US = 10 * 1000,       /* the checks then become rarer */
    CHECK_US = 1000 * 1000,           /* also the shortest timeout of a tiered partition */
    COPY_WAIT_US = 2 * 1000 * 1000,   /* a hanging disk must not hold up the connection */
    REMOTE_WAIT_US = 20 * 1000 * 1000 /* below the request timeout of common clients */
};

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
    if (t->op.at != NULL) {
        timer_wheel_cancel(&t->op.at->core->timers, &t->timer);
        tail_watches_publish(t->op.at);
    }
    partition_op_finish(&t->op);
}

static enum kafka_error refusal(const struct partition *p, int64_t offset)
{
    if (p->settings.cleanup == CLEANUP_COMPACT) {
        return KAFKA_POLICY_VIOLATION;
    }
    if (!plog_is_known(p->log) || (p->settings.remote.enabled && observers_remote(p) == NULL)) {
        return KAFKA_STORAGE_ERROR;
    }
    return offset < 0 || offset > partition_high_watermark(p) ? KAFKA_OFFSET_OUT_OF_RANGE
                                                              : KAFKA_NONE;
}

static enum kafka_error prepare(struct partition *p, const struct trim *t)
{
    const enum kafka_error error = refusal(p, t->log_start);

    if (error != KAFKA_NONE || !plog_end_is_hidden(p->log) || replica_is_replicated(&p->replica) ||
        t->log_start < plog_end(p->log)) {
        return error;
    }
    if (t->offset != TRIM_TO_HIGH_WATERMARK) {
        return KAFKA_CORRUPT_MESSAGE;
    }
    return lost_end_discard_hidden(p) == OK ? KAFKA_NONE : KAFKA_STORAGE_ERROR;
}

/* An entry would hide a lost end that still awaits its recovery, so a partition that holds writes gets none. */
static void record_start(struct partition *p, bool is_urgent)
{
    const struct replica *r = &p->replica;

    if (!replica_is_replicated(r) && r->role.serving && r->awaited == NULL && p->machine == NULL &&
        !p->holds_writes) {
        (void)plog_record_start(p->log, r->role.epoch, p->core->wall_ms, is_urgent);
    }
}

void trims_record_start(struct partition *p)
{
    record_start(p, false);
}

static enum err move_start(struct partition *p, struct trim *t)
{
    observers_start_may_move(p, false);
    enum err e = replica_start_set(&p->replica, t->local_start, &t->mark);
    observers_start_may_move(p, true);
    TRY(e);
    record_start(p, true);
    if (plog_start(p->log) == plog_end(p->log)) { /* the log is empty: delete its last segment */
        (void)plog_retain(p->log, &(struct plog_retention){.ms = -1, .bytes = -1}, t->local_start);
    }
    return OK;
}

/* True if the store may still have a restorable folder from before tiering was disabled. */
static bool has_former_folder(const struct partition *p)
{
    return remote_deletion_is_pending(p->core->image, p->key.topic_id);
}

static bool copies_have_start(struct partition *p, const struct trim *t)
{
    return plog_move_save_start(p->log, t->local_start) && !directory_move_has_unused_copy(p);
}

/* True if no failover can undo the trim, and no restore from the object store or from a folder of a move. */
static bool is_durable(struct partition *p, const struct trim *t)
{
    struct partition_observer *o = observers_remote(p);

    return copies_have_start(p, t) && replica_start_holds(&p->replica, t->local_start, t->mark) &&
           (o == NULL || o->hooks->remote_publish_start(o, t->local_start)) &&
           !has_former_folder(p);
}

/* Moves the local start to t->log_start, unless it is there already. Returns false if that has finished the trim. A repeated trim must wait
 * like the first, because the local start moves before it is durable on a majority. */
static bool trim_locally(struct partition *p, struct trim *t)
{
    const bool is_repeated = t->log_start <= plog_start(p->log);
    enum err e;

    t->local_start = t->log_start;
    if (is_repeated) {
        t->log_start = MAX(t->log_start, partition_log_start_min(p));
        e = replica_start_confirm(&p->replica, t->local_start, &t->mark);
    } else {
        e = move_start(p, t);
    }
    if (e != OK) {
        trim_finish(t, e == ERR_NOT_LEADER ? KAFKA_NOT_LEADER_OR_FOLLOWER : KAFKA_STORAGE_ERROR);
        return false;
    }
    if (is_repeated && is_durable(p, t)) {
        trim_finish(t, KAFKA_NONE);
        return false;
    }
    return true;
}

/* The local start of a tiered partition may move only after its log start. Otherwise a crash would leave a hole in the log. */
static bool must_wait(struct partition *p, const struct trim *t)
{
    struct partition_observer *o = observers_remote(p);

    return plog_is_paused(p->log) || (partition_holds_lost_end(p) && plog_end_is_hidden(p->log)) ||
           observers_deletable_end(p, t->log_start) < t->log_start ||
           (o != NULL && !o->hooks->remote_trim(o, t->log_start));
}

/* An observer may keep the records for as long as a transaction is open, and a disk or the object store may hang. The wait for a majority
 * needs no limit, because it ends with the leadership. */
static uint64_t wait_limit_us(struct partition *p, const struct trim *t)
{
    if (t->waits && observers_deletable_end(p, t->log_start) < t->log_start) {
        return t->timeout_us;
    }
    const uint64_t limit_us =
        observers_remote(p) == NULL && !has_former_folder(p)
            ? UINT64_MAX
            : MIN(MAX(t->timeout_us, (uint64_t)CHECK_US), (uint64_t)REMOTE_WAIT_US);

    return t->waits || copies_have_start(p, t) ? limit_us
                                               : MIN(limit_us, t->other_waits_us + COPY_WAIT_US);
}

/* No event tells that an unused copy or a former folder is gone, so this also polls. */
static void check_time(struct timer *timer)
{
    struct trim *t = CONTAINER_OF(timer, struct trim, timer);
    struct partition *p = t->op.at;
    const uint64_t waited_us = p->core->now_us - t->started_us, limit_us = wait_limit_us(p, t);
    const uint64_t pause_us = MIN(MAX(waited_us / 2, (uint64_t)FIRST_CHECK_US), (uint64_t)CHECK_US);
    const bool is_done = !t->waits && is_durable(p, t);

    if (!is_done && waited_us < limit_us) {
        t->other_waits_us = t->waits || copies_have_start(p, t) ? waited_us : t->other_waits_us;
        core_timer(p->core, timer, MIN(limit_us - waited_us, pause_us));
    } else {
        list_remove(&p->trims_waiting, &t->link);
        trim_finish(t, is_done ? KAFKA_NONE : KAFKA_REQUEST_TIMED_OUT);
    }
}

static void trim_at_owner(struct partition_op *op, struct partition *p)
{
    struct trim *t = CONTAINER_OF(op, struct trim, op);

    if (p == NULL || !p->replica.role.serving) {
        trim_finish(t, KAFKA_NOT_LEADER_OR_FOLLOWER);
        return;
    }
    t->log_start = t->offset == TRIM_TO_HIGH_WATERMARK ? partition_high_watermark(p) : t->offset;
    enum kafka_error error =
        p->machine != NULL ? machine_discard(p->machine, &t->log_start) : prepare(p, t);

    if (error != KAFKA_NONE) {
        trim_finish(t, error);
        return;
    }
    t->waits = must_wait(p, t);
    if (t->waits || trim_locally(p, t)) {
        list_add_last(&p->trims_waiting, &t->link);
        t->started_us = p->core->now_us;
        t->other_waits_us = 0;
        t->timer.fire = check_time;
        core_timer(p->core, &t->timer, FIRST_CHECK_US);
    }
}

static void trim_finish_all(struct partition *p, enum kafka_error error)
{
    while (!list_empty(&p->trims_waiting)) {
        trim_finish(CONTAINER_OF(list_take(&p->trims_waiting), struct trim, link), error);
    }
}

void trims_advance(struct partition *p, enum err e)
{
    if (e != OK) {
        trim_finish_all(p, KAFKA_STORAGE_ERROR);
        return;
    }
    for (size_t left = p->trims_waiting.len; left > 0 && !list_empty(&p->trims_waiting); left--) {
        struct trim *t = CONTAINER_OF(list_take(&p->trims_waiting), struct trim, link);

        if (!t->waits && is_durable(p, t)) {
            trim_finish(t, KAFKA_NONE);
            continue;
        }
        if (t->waits && !must_wait(p, t)) {
            t->waits = false;
            if (!trim_locally(p, t)) {
                continue;
            }
        }
        list_add_last(&p->trims_waiting, &t->link);
    }
}

void trims_refuse(struct partition *p, enum kafka_error error)
{
    trim_finish_all(p, error);
}

void trims_release(struct core *c)
{
    map_for_each(&c->partitions.by_key, link)
    {
        struct list *waiting = &CONTAINER_OF(link, struct partition, link)->trims_waiting;

        while (!list_empty(waiting)) {
            timer_wheel_cancel(&c->timers,
                               &CONTAINER_OF(list_take(waiting), struct trim, link)->timer);
        }
    }
}

void trim_submit(struct request *rq, struct trim *t)
{
    t->rq = rq;
    t->op.run = trim_at_owner;
    t->op.done = trim_back_home;
    request_hold(rq);
    partition_op_submit(rq->core, &t->op);
}
