/* broker/tiering/tiered_resume.c: moves a log that lacks uploaded records to the end of its objects.
 *
 * ORDER  The leader epoch rises above that of the objects, because clients distrust a leader with a lower one. Empty batches then fill
 *        the gap, markers end the open transactions, and the local start moves past the gap. The map changes only when all that is
 *        committed, so the next leader repeats an interrupted attempt.
 * RESTORE A restored log gets its markers only after its local start has reached the restored end, because a log that has grown beyond
 *        that end no longer counts as waiting for its restore.
 */
#include "broker/tiering/tiered_log.h"

#include "base/log.h"
#include "broker/partition/mirror_access.h"
#include "broker/partition/mirror_log.h"
#include "protocol/batch_builder.h"
#include "storage/plog_raft.h"

enum { RETRY_US = 200 * 1000, EPOCH_MAX = INT32_MAX / 2, SEQUENCES_PER_APPEND = 1000 };

static int32_t uploaded_epoch(const struct remote_list *l)
{
    int32_t epoch = -1;

    for (size_t i = l->count; i > 0 && epoch < 0; i--) {
        epoch = l->at[i - 1].summary.leader_epoch;
    }
    return MIN(epoch, EPOCH_MAX);
}

static enum err append_batches(struct partition *p, struct buf *batches)
{
    struct plog_appended at;

    if (batches->len > 0) {
        TRY(replica_append(&p->replica, buf_view(batches), &at));
        partition_appended(p, batches->len);
        buf_reset(batches);
    }
    return OK;
}

/* Appends the markers, and then aborts the transactions that are still open in the local log. Readers find the real markers of those
 * in the objects, so the abort affects no record, and only releases the last stable offset. */
static enum err end_transactions(struct partition *p, struct buf *markers, int64_t end)
{
    const struct producers *producers = plog_producers(p->log);
    int64_t id;

    TRY(append_batches(p, markers));
    while ((id = transactions_oldest(partition_transactions(p))) >= 0 &&
           transactions_begun_at(partition_transactions(p), id) < end) {
        const struct batch_end_transaction marker = {
            .producer_id = id,
            .producer_epoch = (int16_t)MAX(producers_epoch(producers, id), 0),
            .coordinator_epoch = MAX(producers_coordinator_epoch(producers, id), 0),
            .timestamp_ms = p->core->wall_ms};

        TRY(batch_end_transaction_build(markers, &marker));
        TRY(append_batches(p, markers));
    }
    return OK;
}

static enum err append_sequences(struct partition *p, struct buf *batches)
{
    struct plog_appended at;

    while (batches->len > 0) {
        size_t len = MIN(batches->len, (size_t)SEQUENCES_PER_APPEND * BATCH_HEADER_BYTES);

        TRY(replica_append(&p->replica, (struct bytes){batches->at, len}, &at));
        partition_appended(p, len);
        batches->len -= len;
        memmove(batches->at, batches->at + len, batches->len);
    }
    buf_deinit(batches);
    return OK;
}

static enum err move_log(struct tiered_log *t, int64_t end)
{
    struct partition *p = t->partition;
    uint64_t mark;

    TRY(append_sequences(p, &t->session->sequences));
    if (plog_end(p->log) < end) {
        enum err e = partition_start_at(p, end);

        if (plog_end(p->log) < end) {
            return e;
        }
    }
    TRY(end_transactions(p, &t->session->markers, end));
    if (replica_promised(&p->replica) < plog_end(p->log)) {
        return ERR_AGAIN;
    }
    if (plog_start(p->log) < end && plog_start_said(p->log) < end) {
        TRY(replica_start_set(&p->replica, end, &mark));
        t->session->start_mark = mark;
    }
    return plog_start(p->log) >= end &&
                   (t->session->start_mark == 0 ||
                    replica_start_holds(&p->replica, end, t->session->start_mark))
               ? OK
               : ERR_AGAIN;
}

static enum err start_restored_log(struct tiered_log *t)
{
    TRY(append_sequences(t->partition, &t->session->sequences));
    TRY(partition_start_at(t->partition, restored_start_due(t->partition)));
    tiered_log_wake(t, 0);
    return ERR_AGAIN;
}

void tiered_session_resume(struct tiered_log *t)
{
    struct partition *p = t->partition;
    int64_t end = t->session->next.range.end;
    int32_t epoch = uploaded_epoch(&t->session->list);
    bool is_starting = restored_start_due(p) != 0;

    ASSERT(t->session->phase == TIERED_RESUMING);
    tiered_log_debug(t, "waits for replication", "continue after the uploaded records");
    tiered_log_wake(t, RETRY_US);
    if (!is_starting && t->session->starts_only) {
        t->session->must_close = true;
        return;
    }
    if (!is_starting && plog_end(p->log) < end && p->replica.role.epoch <= epoch) {
        partition_raise_epoch(p, epoch + 1);
        return;
    }
    enum err e = is_starting ? start_restored_log(t) : move_log(t, end);

    if (e == OK) {
        log_warn("the local log continues after the uploaded records",
                 "topic=%.*s partition=%d offset=%" PRId64, BYTES_ARG(p->topic), p->key.partition,
                 end);
        t->may_be_old = false;
        tiered_session_reconcile(t);
    } else if (e != ERR_AGAIN && e != ERR_LIMIT) {
        tiered_log_report(t, WORK_LOAD, "continue after the uploaded records",
                          partition_end_is_known(p) ? err_text(e)
                                                    : "corruption hides the end of the local log");
    }
}
