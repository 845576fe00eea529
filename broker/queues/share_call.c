/* broker/queues/share_call.c: the caller's side of a call: sends operations to the partitions, waits, and completes.
 *
 * All acknowledgements are sent at once. Records are acquired on one partition after another, because the limits apply to all of
 * them together. A part that finds nothing stays parked on its partition until it is woken. When the call is over, parked parts
 * are recalled, and done() is called once no other core refers to the call any more.
 *
 * A part that has records, but fewer than bytes_min, locks none of them and is retried after a tenth of the wait. It is not
 * parked, because the existing records would wake it at once.
 */
#include "broker/queues/share_call.h"

#include "broker/queues/share_core.h"
#include "broker/queues/share_part_ops.h"

enum {
    BUSY_US = US_PER_S, /* the longest wait for the disk or the stored state */
    RECHECKS = 10,
    RECHECK_US_MIN = 2 * US_PER_MS,
    RECHECK_US_MAX = 50 * US_PER_MS,
    REPLY_BYTES_MAX =
        16 << 20, /* records are copied, so a reply is limited even if the client's is not */
};

static void advance(struct share_call *call);

static void submit(struct share_part *part, struct partition_op *op,
                   void (*run)(struct partition_op *op, struct partition *p),
                   void (*done)(struct partition_op *op))
{
    *op = (struct partition_op){.topic_id = part->request.topic_id,
                                .partition = part->request.partition,
                                .run = run,
                                .done = done};
    part->call->in_flight++;
    partition_op_submit(part->call->core, op);
}

static void acknowledged(struct partition_op *op)
{
    struct share_call *call = CONTAINER_OF(op, struct share_part, ack_op)->call;

    call->in_flight--;
    advance(call);
}

/* ---- parts that wait on their partition for records ---- */

static void unpark(struct share_part *part)
{
    ASSERT(part->on_caller.state == SHARE_PART_PARKED);
    part->on_caller.state = SHARE_PART_IDLE;
    part->call->parked--;
}

static void want_acquire(struct share_part *part)
{
    ASSERT(part->on_caller.state == SHARE_PART_IDLE);
    part->on_caller.state = SHARE_PART_READY;
    part->call->acquires_wanted++;
}

static void woken(struct core *on, struct message *m)
{
    struct share_part *part = CONTAINER_OF(m, struct share_part, on_partition.wake);
    struct share_call *call = part->call;

    ASSERT(on == call->core);
    if (part->on_caller.state == SHARE_PART_ACQUIRING) {
        part->on_caller.state = SHARE_PART_WOKEN_EARLY;
    } else {
        unpark(part);
        want_acquire(part);
        advance(call);
    }
}

static void recalled(struct partition_op *op)
{
    struct share_part *part = CONTAINER_OF(op, struct share_part, acquire_op);

    if (part->attempt.did_unpark) {
        unpark(part);
    }
    part->call->in_flight--;
    advance(part->call);
}

static void recall_all(struct share_call *call)
{
    call->has_recalled = true;
    timer_wheel_cancel(&call->core->timers, &call->timer);
    for (int32_t i = 0; i < call->count; i++) {
        struct share_part *part = &call->parts[i];

        if (part->on_caller.needs_recall) {
            submit(part, &part->acquire_op, share_part_recall, recalled);
        }
    }
}

/* ---- acquiring ---- */

static void acquire_done(struct partition_op *op)
{
    struct share_part *part = CONTAINER_OF(op, struct share_part, acquire_op);
    struct share_call *call = part->call;
    const bool was_woken = part->on_caller.state == SHARE_PART_WOKEN_EARLY;

    ASSERT(was_woken || part->on_caller.state == SHARE_PART_ACQUIRING);
    call->in_flight--;
    call->is_acquiring = false;
    part->on_caller.state = part->attempt.did_park ? SHARE_PART_PARKED : SHARE_PART_IDLE;
    part->on_caller.needs_recall = part->attempt.did_park;
    call->parked += part->attempt.did_park;
    part->on_caller.counts_as_busy = part->attempt.did_park && part->attempt.is_busy;
    call->busy += part->on_caller.counts_as_busy;
    if (was_woken) {
        unpark(part);
        want_acquire(part);
    }
    call->bytes_ready += part->attempt.bytes_ready;
    if (part->attempt.bytes_ready > 0 && call->recheck_us == 0) {
        uint64_t pause_us = MIN(call->wait_us / RECHECKS, (uint64_t)RECHECK_US_MAX);

        call->recheck_us = MIN(call->core->now_us + MAX(pause_us, (uint64_t)RECHECK_US_MIN),
                               call->start_us + call->wait_us);
    }
    call->has_failed = call->has_failed || part->result.error != KAFKA_NONE;
    call->is_over = call->is_over || part->result.is_ready;
    if (part->attempt.record_count > 0) {
        call->record_count += part->attempt.record_count;
        call->bytes += part->attempt.record_bytes.len;
        fetch_memory_lend(call->core, part->attempt.record_bytes.len);
        if (part->attempt.record_bytes.len > call->bytes_reserved) {
            fetch_memory_note_batch(call->core, part->attempt.record_bytes.len);
        }
    } else {
        share_buffer_give(call->core, &part->attempt.record_bytes);
        buf_deinit(&part->attempt.acquired_ranges);
    }
    fetch_memory_unreserve(call->core, call->bytes_reserved);
    call->bytes_reserved = 0;
    advance(call);
}

static size_t bytes_left(const struct share_call *call)
{
    size_t max = MIN(call->bytes_max, (size_t)REPLY_BYTES_MAX);

    return MIN(max - MIN(call->bytes, max),
               fetch_memory_room(call->core, &call->claim, call->bytes));
}

static size_t bytes_missing(const struct share_call *call)
{
    bool may_wait = call->record_count == 0 && call->core->now_us - call->start_us < call->wait_us;

    return may_wait ? call->bytes_min - MIN(call->bytes_ready, call->bytes_min) : 0;
}

/* Marks the parts that had too few bytes for a retry, at recheck_us or once another part has acquired records. */
static void recheck(struct share_call *call)
{
    if (call->recheck_us == 0 ||
        (call->core->now_us < call->recheck_us && call->record_count == 0)) {
        return;
    }
    call->recheck_us = 0;
    call->acquire_count = 0;
    for (int32_t i = 0; i < call->count; i++) {
        if (call->parts[i].attempt.bytes_ready > 0 &&
            call->parts[i].on_caller.state != SHARE_PART_READY) {
            want_acquire(&call->parts[i]);
        }
    }
}

static void acquire_next(struct share_call *call)
{
    while (call->parts[call->next].on_caller.state != SHARE_PART_READY) {
        call->next = (call->next + 1) % call->count;
    }
    struct share_part *part = &call->parts[call->next];

    part->on_caller.state = SHARE_PART_ACQUIRING;
    call->acquires_wanted--;
    call->acquire_count = MIN(call->acquire_count + 1, call->count);
    call->busy -= part->on_caller.counts_as_busy;
    call->is_acquiring = true;
    call->next = (call->next + 1) % call->count;
    part->attempt.records_max = call->records_max - call->record_count;
    part->attempt.bytes_max = call->bytes_reserved = bytes_left(call);
    fetch_memory_reserve(call->core, call->bytes_reserved);
    call->bytes_ready -= part->attempt.bytes_ready;
    part->attempt.bytes_ready = 0;
    part->attempt.bytes_min = bytes_missing(call);
    part->attempt.is_first = call->record_count == 0;
    part->attempt.record_bytes = share_buffer_take(call->core);
    buf_init(&part->attempt.acquired_ranges, INT32_MAX);
    submit(part, &part->acquire_op, share_part_acquire, acquire_done);
}

/* ---- waiting and completing ---- */

static void timer_fired(struct timer *t)
{
    struct share_call *call = CONTAINER_OF(t, struct share_call, timer);

    advance(call);
}

/* Called when no part is ready to acquire. Returns true, and sets the timer, if the call should keep waiting. */
static bool keeps_waiting(struct share_call *call)
{
    struct core *c = call->core;
    uint64_t wait_us = call->busy > 0 ? MAX(call->wait_us, (uint64_t)BUSY_US) : call->wait_us;
    uint64_t until_us = call->recheck_us != 0 ? call->recheck_us : call->start_us + wait_us;

    if (call->record_count > 0 || call->has_failed ||
        (call->parked == 0 && call->recheck_us == 0) || c->now_us >= until_us) {
        return false;
    }
    if (!timer_pending(&call->timer) || call->timer.due_us != until_us) {
        timer_wheel_cancel(&c->timers, &call->timer);
        timer_wheel_add(&c->timers, &call->timer, until_us);
    }
    return true;
}

static bool may_acquire(const struct share_call *call)
{
    bool is_late = call->core->now_us - call->start_us > MAX(call->wait_us, (uint64_t)BUSY_US) &&
                   call->acquire_count >= call->count;

    return call->acquires_wanted > 0 && !is_late && call->record_count < call->records_max &&
           (call->record_count == 0 || bytes_left(call) > 0);
}

static void publish(struct share_part *part)
{
    if (part->attempt.record_count > 0) {
        part->result.records = buf_view(&part->attempt.record_bytes);
        part->result.acquired =
            (const struct share_acquired *)(const void *)part->attempt.acquired_ranges.at;
        part->result.acquired_count =
            (int32_t)(part->attempt.acquired_ranges.len / sizeof(*part->result.acquired));
    }
}

static void memory_wait_ended(struct fetch_claim *claim)
{
    struct share_call *call = CONTAINER_OF(claim, struct share_call, claim);

    call->is_over = call->is_over || !claim->has_allowance;
    advance(call);
}

/* Operations on the call's own core complete synchronously and call this again, so is_advancing prevents recursion. */
static void advance(struct share_call *call)
{
    bool needs_memory = false;

    if (call->is_advancing) {
        return;
    }
    call->is_advancing = true;
    while (!call->is_acquiring && !call->is_over && call->count > 0) {
        recheck(call);
        if (!may_acquire(call)) {
            break;
        }
        if (!fetch_memory_take(call->core, &call->claim)) {
            needs_memory = !call->has_failed;
            break;
        }
        acquire_next(call);
    }
    if (needs_memory) {
        fetch_memory_wait(call->core, &call->claim, memory_wait_ended);
    } else if (!call->is_acquiring) {
        fetch_memory_finish(call->core, &call->claim, call->bytes);
        if (!call->has_recalled && (call->is_over || !keeps_waiting(call))) {
            call->is_over = true;
            recall_all(call);
        }
    }
    call->is_advancing = false;
    if (call->has_recalled && call->in_flight == 0 && call->parked == 0) {
        for (int32_t i = 0; i < call->count; i++) {
            publish(&call->parts[i]);
        }
        call->is_done = true;
        call->done(call);
    }
}

void share_call_start(struct share_call *call)
{
    ASSERT_ON_CORE(call->core);
    ASSERT(call->receive.hide_ms >= 0 && call->receive.hide_ms <= SHARE_HIDE_MS_MAX &&
           call->receive.attempt_id.len <= SHARE_ATTEMPT_ID_BYTES_MAX);
    call->start_us = call->core->now_us;
    call->timer.fire = timer_fired;
    call->is_advancing = true;
    for (int32_t i = 0; i < call->count; i++) {
        struct share_part *part = &call->parts[i];

        ASSERT(part->request.receipt_count <= SHARE_PART_RECEIPTS_MAX);
        ASSERT(part->request.receipt_count == 0 ||
               (part->request.ack_count == 0 && !part->request.release));
        part->call = call;
        part->on_partition.wake.run = woken;
        part->on_caller.state = part->request.acquire ? SHARE_PART_READY : SHARE_PART_IDLE;
        call->acquires_wanted += part->request.acquire;
        if (part->request.ack_count > 0 || part->request.receipt_count > 0 ||
            part->request.release) {
            submit(part, &part->ack_op, share_part_acknowledge, acknowledged);
        }
    }
    call->is_advancing = false;
    advance(call);
}

void share_call_stop_waiting(struct share_call *call)
{
    if (!call->is_done) {
        call->is_over = true;
        advance(call);
    }
}

void share_call_end(struct share_call *call)
{
    timer_wheel_cancel(&call->core->timers, &call->timer);
    fetch_memory_release(call->core, &call->claim);
    fetch_memory_unreserve(call->core, call->bytes_reserved);
    fetch_memory_return(call->core, call->bytes);
    call->bytes = call->bytes_reserved = 0;
    for (int32_t i = 0; i < call->count; i++) {
        share_buffer_give(call->core, &call->parts[i].attempt.record_bytes);
        buf_deinit(&call->parts[i].attempt.acquired_ranges);
    }
}
