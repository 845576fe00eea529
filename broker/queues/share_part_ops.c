/* broker/queues/share_part_ops.c: acknowledgements and fetches on the partition's core.
 *
 * A leader may have been deposed without knowing it. It must not deliver a record that a consumer has already accepted at the new
 * leader. So records are sent only after a majority has confirmed the leadership. A commit of the group's state is no such proof: it
 * shows only that no successor has loaded that state yet. That is enough for a receipt, whose use is committed even if it changes nothing.
 */
#include "broker/queues/share_part_ops.h"

#include "broker/image/backup_restore.h"
#include "broker/partition/remote_log.h"
#include "broker/queues/share_acquire.h"
#include "broker/queues/share_decision.h"
#include "broker/queues/share_events.h"
#include "broker/queues/share_hidden.h"
#include "broker/queues/share_leader.h"
#include "broker/queues/share_start.h"

/* Like share_leader_get(), but also checks the feature level if the call uses receipts. */
static enum kafka_error leader_for(struct partition *p, bool uses_receipts,
                                   struct share_leader **out)
{
    enum kafka_error error = share_leader_get(p, out);

    if (error == KAFKA_NONE && image_is_restoring_topic(p->core->image, p->key.topic_id)) {
        return KAFKA_NOT_LEADER_OR_FOLLOWER;
    }
    return error == KAFKA_NONE && uses_receipts && !image_allows(p->core->image, FEATURE_LEVEL_4)
               ? KAFKA_UNSUPPORTED_VERSION
               : error;
}

/* ---- acknowledging ---- */

static void acknowledged(struct share_waiter *w, enum kafka_error error)
{
    struct share_part *part = CONTAINER_OF(w, struct share_part, on_partition.ack_waiter);

    if (error != KAFKA_NONE) {
        part->result.ack_error = error;
        part->result.ack_message = BYTES(
            "The acknowledgements were not committed; the records may be "
            "delivered again");
    }
    partition_op_finish(&part->ack_op);
}

static void acknowledge(struct share_partition *sp, struct share_part *part, struct share_time now)
{
    struct share_acks acks = {
        .member = part->call->member, .at = part->request.acks, .count = part->request.ack_count};
    const char *message = NULL;
    struct share_summary summary;

    part->result.ack_error = share_spans_acknowledge(&sp->state, &acks, now, &message);
    if (part->result.ack_error == KAFKA_NONE) {
        return;
    }
    /* The start offset is expensive to compute, and it matters only for records that the member does not hold. */
    share_partition_describe(sp, &summary);
    acks.start_offset = summary.start_offset;
    part->result.ack_error = share_spans_acknowledge(&sp->state, &acks, now, &message);
    if (part->result.ack_error == KAFKA_NONE) {
        return;
    }
    part->result.ack_message = bytes_of(message);
    if (sp->state.spans.root != NULL &&
        part->request.acks[part->request.ack_count - 1].last_offset >=
            partition_high_watermark(sp->partition)) {
        part->result.ack_error = KAFKA_INVALID_REQUEST;
        part->result.ack_message = BYTES("The offsets are past the acquired records");
    }
}

static void use_receipts(struct share_leader *l, struct share_part *part)
{
    struct share_partition *sp = share_leader_find(l, part->call->group);

    if (sp != NULL && (sp->is_corrupt || sp->state.failed)) {
        acknowledged(&part->on_partition.ack_waiter, KAFKA_STORAGE_ERROR);
        return;
    }
    for (struct share_receipt *r = part->request.receipts;
         r < part->request.receipts + part->request.receipt_count; r++) {
        r->result = sp == NULL || sp->state.failed || r->state_epoch != sp->state_epoch
                        ? SHARE_RECEIPT_GONE
                        : share_hidden_use(&sp->state, r, share_partition_time(sp));
    }
    if (sp != NULL) {
        sp->state.wants_save = true;
        share_partition_plan_sweep(sp);
        share_partition_changed(sp);
    } else {
        share_leader_prove(l);
    }
    part->on_partition.ack_waiter.done = acknowledged;
    share_leader_await(l, &part->on_partition.ack_waiter);
}

static void loaded_for_ack(struct share_waiter *w, enum kafka_error error)
{
    struct share_part *part = CONTAINER_OF(w, struct share_part, on_partition.ack_waiter);

    if (error == KAFKA_NONE) {
        share_part_acknowledge(&part->ack_op, part->ack_op.at);
    } else {
        acknowledged(w, error);
    }
}

static bool may_have_stored_locks(const struct share_part *part, const struct partition *p)
{
    return p != NULL && group_config_i64(p->core->config, p->core->image, part->call->group,
                                         GROUP_CONFIG_WEIR_SHARE_LOCK_MS) > 0;
}

/* Stored locks outlast their leader, so the state is loaded for a request that may refer to one. Returns false if the operation has
 * failed or waits. */
static bool load_for_ack(struct share_part *part, struct partition *p, struct share_leader **l)
{
    part->result.ack_error = leader_for(p, part->request.receipt_count > 0, l);
    if (part->result.ack_error != KAFKA_NONE) {
        partition_op_finish(&part->ack_op);
        return false;
    }
    if ((*l)->phase != SHARE_LEADER_ACTIVE) {
        part->on_partition.ack_waiter.done = loaded_for_ack;
        share_leader_await(*l, &part->on_partition.ack_waiter);
        return false;
    }
    return true;
}

void share_part_acknowledge(struct partition_op *op, struct partition *p)
{
    struct share_part *part = CONTAINER_OF(op, struct share_part, ack_op);
    struct share_leader *l = share_leader_active(p);

    if ((part->request.receipt_count > 0 || (l == NULL && may_have_stored_locks(part, p))) &&
        !load_for_ack(part, p, &l)) {
        return;
    }
    if (part->request.receipt_count > 0) {
        use_receipts(l, part);
        return;
    }
    struct share_partition *sp = l == NULL ? NULL : share_leader_find(l, part->call->group);

    /* Ordinary locks exist only in memory, so no member holds a lock if the group is not loaded. */
    if (sp == NULL) {
        bool leads = p != NULL && partition_check_epoch(p, -1) == KAFKA_NONE;

        if (part->request.ack_count > 0 && leads) {
            part->result.ack_error = KAFKA_INVALID_RECORD_STATE;
            part->result.ack_message = BYTES("The record is not acquired from this leader");
        } else if (part->request.ack_count > 0) {
            part->result.ack_error = KAFKA_NOT_LEADER_OR_FOLLOWER;
        }
        partition_op_finish(op);
        return;
    }
    struct share_time now = share_partition_time(sp);

    acknowledge(sp, part, now);
    if (part->request.release && !(part->request.is_shutdown && sp->settings.stores_locks)) {
        share_spans_release_all(&sp->state, part->call->member, part->call->session,
                                part->request.is_superseded, now);
    }
    share_partition_plan_sweep(sp);
    share_partition_changed(sp);
    if (part->result.ack_error != KAFKA_NONE && !part->request.release) {
        partition_op_finish(op);
        return;
    }
    part->on_partition.ack_waiter.done = acknowledged;
    share_leader_await(l, &part->on_partition.ack_waiter);
}

/* ---- repeating a receive ---- */

/* Copies the records that lie in the batch of offsets[0], and sets *copied to their number. */
static enum err copy_batch(struct share_reader *reader, const int64_t *offsets, int count,
                           struct buf *out, int *copied)
{
    struct share_range ranges[SHARE_ATTEMPT_RECORDS_MAX];
    int64_t next = 0;
    int n = 0;

    TRY(share_reader_batch(reader, offsets[0], &next));
    TRY(buf_reserve(out, reader->batch.bytes.len));
    do {
        ranges[n] = (struct share_range){offsets[n], offsets[n]};
        n++;
    } while (n < count && offsets[n] < batch_next_offset(&reader->batch.header));
    share_reader_copy(reader, ranges, (size_t)n, out);
    *copied = n;
    return OK;
}

static enum err fill_reply(struct share_partition *sp, struct share_part *part,
                           const int64_t *offsets, int count)
{
    for (int i = 0, copied = 0; i < count; i += copied) {
        TRY(copy_batch(&sp->reader, offsets + i, count - i, &part->attempt.record_bytes, &copied));
    }
    for (int i = 0; i < count; i++) {
        const struct share_span *span = share_spans_from(&sp->state, offsets[i]);
        const struct share_acquired range = {offsets[i], offsets[i], span->delivery_count,
                                             span->first_received_ms};

        TRY(buf_add(&part->attempt.acquired_ranges,
                    (struct bytes){(const uint8_t *)&range, sizeof(range)}));
    }
    return OK;
}

/* Answers a receive that has the attempt id of an earlier one. Returns false if the receive is a new one. Otherwise the part has all
 * the earlier records, or is busy because they are being read, or has an error. */
static bool repeat_receive(struct share_partition *sp, struct share_part *part)
{
    const struct share_receive *receive = &part->call->receive;
    int64_t offsets[SHARE_ATTEMPT_RECORDS_MAX], now_ms = share_partition_time(sp).monotonic_ms;
    int count = share_hidden_attempt(&sp->state, receive->attempt_id, now_ms, offsets);

    if (count == 0) {
        return false;
    }
    enum err e =
        count > part->attempt.records_max ? ERR_NOT_FOUND : fill_reply(sp, part, offsets, count);

    share_reader_release(&sp->reader);
    if (e == OK) {
        share_hidden_repeat(&sp->state, receive->attempt_id, now_ms, receive->hide_ms);
        part->attempt.record_count = count;
        return true;
    }
    part->attempt.record_bytes.len = part->attempt.acquired_ranges.len = 0;
    if (e == ERR_NOT_FOUND) { /* retention has deleted a record, or the receive asks for fewer */
        share_hidden_forget(&sp->state, receive->attempt_id);
        return false;
    }
    part->attempt.is_busy = e == ERR_AGAIN;
    part->result.error = e == ERR_AGAIN ? KAFKA_NONE : KAFKA_STORAGE_ERROR;
    return true;
}

/* ---- fetch.min.bytes ---- */

enum { BATCHES_MAX = 256 }; /* batches examined; the size of later ones is extrapolated */

/* The offset of the next record to deliver; -1 if that would need a search. */
static int64_t next_offset(struct share_partition *sp)
{
    const struct share_span *span = share_turns_oldest(&sp->state);
    struct bands_run run;

    if (bands_peek(sp->bands, share_partition_end(sp), &run) == OK) {
        return span == NULL ? run.offset : MIN(run.offset, span_first(span));
    }
    return span == NULL ? -1 : span_first(span);
}

/* Returns how many bytes are ready for a fetch, capped at `enough`. As in Kafka, it adds up all batches from the next record on,
 * whether or not the group would deliver them. It also returns `enough` if the records would have to be read from disk.
 * share_can_acquire() must be true. */
static size_t ready_bytes(struct share_partition *sp, size_t enough)
{
    int64_t from = next_offset(sp), offset = from, end = share_partition_end(sp), next = 0;
    size_t bytes = from < 0 ? enough : 0;

    for (int batches = 0; bytes < enough && offset < end && batches < BATCHES_MAX; batches++) {
        enum err e = share_reader_batch(&sp->reader, offset, &next);

        offset = e == OK ? batch_next_offset(&sp->reader.batch.header) : next;
        bytes += e == OK ? sp->reader.batch.bytes.len : e == ERR_NOT_FOUND ? 0 : enough;
    }
    share_reader_release(&sp->reader);
    if (bytes < enough && offset < end && offset > from) {
        double all = (double)bytes * (double)(end - from) / (double)(offset - from);

        bytes = all < (double)enough ? (size_t)all : enough;
    }
    return MIN(bytes, enough);
}

/* ---- acquiring ---- */

/* Ends one of the waits of an acquisition. Its records are sent only if all of them succeed. */
static void end_wait(struct share_part *part, enum kafka_error error)
{
    if (error != KAFKA_NONE) {
        part->result.error = error;
        part->attempt.record_count = 0;
    }
    if (--part->on_partition.waits == 0) {
        partition_op_finish(&part->acquire_op);
    }
}

static void confirmed(struct replica_confirmation *c, bool leads)
{
    end_wait(CONTAINER_OF(c, struct share_part, on_partition.confirmation),
             leads ? KAFKA_NONE : KAFKA_NOT_LEADER_OR_FOLLOWER);
}

static bool is_unrepeated_receipt(const struct share_span *span)
{
    return span->member == NULL || (span->member->is_attempt && !span->member->was_repeated);
}

/* Makes the records of a reply that will not be sent available again, unless a receive may have been repeated since. */
static void undo_delivery(struct share_partition *sp, const struct share_part *part)
{
    const struct share_acquired *at = (const void *)part->attempt.acquired_ranges.at;
    bool is_receive = part->call->receive.is_wanted;

    for (size_t i = 0; i < part->attempt.acquired_ranges.len / sizeof(*at); i++) {
        for (struct share_span *span = share_spans_from(&sp->state, at[i].first_offset);
             span != NULL && span->last <= at[i].last_offset;
             span = share_spans_from(&sp->state, span->last + 1)) {
            if ((is_receive ? span->state == SHARE_RECORD_HIDDEN : span_is_held(span)) &&
                span->delivery_count == at[i].delivery_count &&
                (is_receive ? is_unrepeated_receipt(span) : span_has_member(span))) {
                share_hidden_undo(&sp->state, span);
            }
        }
    }
    share_partition_changed(sp);
}

static void state_committed(struct share_waiter *w, enum kafka_error error)
{
    struct share_part *part = CONTAINER_OF(w, struct share_part, on_partition.acquire_waiter);
    struct share_leader *l =
        error == KAFKA_REQUEST_TIMED_OUT ? share_leader_active(part->acquire_op.at) : NULL;
    struct share_partition *sp = l == NULL ? NULL : share_leader_find(l, part->call->group);

    if (sp != NULL && sp->state_epoch == part->result.state_epoch) {
        undo_delivery(sp, part);
    }
    end_wait(part, error);
}

static void receive(struct share_partition *sp, struct share_part *part)
{
    share_partition_advance(sp);
    if ((part->call->receive.attempt_id.len == 0 || sp->state.failed ||
         !repeat_receive(sp, part)) &&
        !part->call->receive.only_repeats) {
        share_acquire(sp, part);
    }
}

static void acquire_if_enough(struct share_partition *sp, struct share_part *part)
{
    size_t ready = part->attempt.bytes_min > 1 && share_free_locks(sp) > 0 && share_can_acquire(sp)
                       ? ready_bytes(sp, part->attempt.bytes_min)
                       : part->attempt.bytes_min;

    if (ready > 0 && ready < part->attempt.bytes_min) {
        part->attempt.bytes_ready = ready;
        sp->fetched_us = sp->partition->core->now_us;
    } else {
        share_acquire(sp, part);
    }
}

static void acquire(struct share_leader *l, struct share_part *part, bool was_woken)
{
    const struct share_call *call = part->call;
    struct share_partition *sp = share_leader_find(l, call->group);

    l->uses++;
    if (sp == NULL &&
        (!call->may_create || (sp = share_leader_create(l, call->group, 0)) == NULL)) {
        part->result.error =
            call->may_create ? KAFKA_STORAGE_ERROR : KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
        part->result.message = call->may_create
                                   ? BYTES(
                                         "The partition has too many share groups, or the "
                                         "broker is short of memory")
                                   : BYTES("The group has no state in this partition");
        return;
    }
    if (sp->is_corrupt) {
        part->result.error = KAFKA_STORAGE_ERROR;
        part->result.message =
            BYTES("The group's stored state is invalid; see 'weir share status'");
        return;
    }
    sp->has_woken = sp->has_woken && !was_woken;
    share_rights_fetched(sp, call->caller);
    if (sp->bands == NULL && partition_log_start(l->partition) == LOG_START_UNKNOWN) {
        part->result.error = KAFKA_STORAGE_ERROR;
        part->result.message = BYTES("The partition's list of remote objects is still loading");
        return;
    }
    if (share_start(sp) != OK) {
        part->result.error = KAFKA_STORAGE_ERROR;
    } else if (!share_partition_is_started(sp)) {
        part->attempt.is_busy = true;
    } else if (call->receive.only_watches) {
        part->result.is_ready = share_free_receipts(sp) > 0 && share_can_acquire(sp);
        part->result.has_waited = was_woken;
    } else if (call->receive.is_wanted) {
        receive(sp, part);
    } else {
        acquire_if_enough(sp, part);
    }
    part->result.state_epoch = sp->state_epoch;
    part->attempt.awaits_commit = call->receive.is_wanted || sp->settings.stores_locks;
    if (part->attempt.record_count > 0 && sp->state.dropped_in > sp->state.committed &&
        share_decision_uses_keys(sp)) {
        part->attempt.awaits_commit = true;
        sp->state.wants_save |= sp->state.dropped_in == sp->state.generation;
    }
    if (part->attempt.record_count == 0 && part->result.error == KAFKA_NONE &&
        part->attempt.is_first && part->attempt.bytes_ready == 0 && !part->result.is_ready) {
        share_part_park(call->receive.is_wanted ? &sp->parked_receives : &sp->parked, part);
    }
    share_partition_changed(sp);
}

void share_part_acquire(struct partition_op *op, struct partition *p)
{
    struct share_part *part = CONTAINER_OF(op, struct share_part, acquire_op);
    struct share_leader *l = NULL;
    bool was_woken = part->on_partition.was_woken;

    part->attempt.is_busy = part->attempt.did_park = part->on_partition.was_woken = false;
    part->result.error = leader_for(p, part->call->receive.is_wanted, &l);
    if (part->result.error == KAFKA_NONE && l->phase == SHARE_LEADER_ACTIVE) {
        struct memory_account *memory = &p->core->memory[MEMORY_QUEUES];
        const size_t before = memory->bytes;

        acquire(l, part, was_woken);
        if (memory->bytes > before) {
            memory_user_adds(memory, MEMORY_USER_TOPIC, p->topic, memory->bytes - before);
        }
    } else if (part->result.error == KAFKA_NONE && part->attempt.is_first) {
        part->attempt.is_busy = true;
        share_part_park(&l->parked, part);
    }
    part->on_partition.waits = 1;
    if (part->attempt.record_count > 0 && part->attempt.awaits_commit) {
        part->on_partition.waits++;
        part->on_partition.acquire_waiter.done = state_committed;
        share_leader_await(l, &part->on_partition.acquire_waiter);
    }
    if (part->attempt.record_count > 0 && replica_is_replicated(&p->replica)) {
        part->on_partition.waits++;
        part->on_partition.confirmation.done = confirmed;
        replica_confirm(&p->replica, &part->on_partition.confirmation);
    }
    end_wait(part, KAFKA_NONE);
}

void share_part_recall(struct partition_op *op, struct partition *p)
{
    struct share_part *part = CONTAINER_OF(op, struct share_part, acquire_op);
    struct share_leader *l = share_leader_active(p);
    struct share_partition *sp = NULL;

    part->attempt.did_unpark = list_linked(&part->on_partition.parked);
    if (part->attempt.did_unpark) {
        list_remove(part->on_partition.parked_in, &part->on_partition.parked);
    } else if (l != NULL && (sp = share_leader_find(l, part->call->group)) != NULL) {
        /* This fetch was woken for records that it will not take, so wake another one instead. */
        sp->has_woken = false;
        share_partition_changed(sp);
    }
    partition_op_finish(op);
}
