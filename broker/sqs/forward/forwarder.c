/* broker/sqs/forward/forwarder.c: a loop of asynchronous steps, of which decide() chooses the next.
 *
 * Each step starts one operation and names the function that takes its result. That function runs from the core's mailbox, never inside
 * the module that completed the operation. The forwarder keeps no pointer into the image or to the partition between steps.
 */
#include "broker/sqs/forward/forwarder.h"

#include "base/mem.h"
#include "broker/partition/remote_log.h"
#include "broker/sqs/forward/forwarder_status.h"

#include <stdio.h>

enum {
    FETCH_BYTES = 256 << 10,
    OWNER_BYTES_MAX = 64 << 10,
    IDLE_WAIT_US = 600 * US_PER_S,
    MOVE_WAIT_US = 100 * US_PER_MS,
    MOVE_STEPS_PER_S = 10, /* with a rate limit */
    CROWDED_US = US_PER_S, /* the pause of a retry for which there is no memory */
    SYNC_US = 5 * US_PER_S,
    HELD_US_MAX = 10 * US_PER_S, /* of fetched records before their write; their locks last 30 s */
};

static void decide(struct forwarder *f);

/* ---- steps ---- */

static void run_next(struct core *on, struct message *m)
{
    struct forwarder *f = CONTAINER_OF(m, struct forwarder, message);

    (void)on;
    f->is_scheduled = false;
    f->next(f);
}

static void resume(struct forwarder *f)
{
    ASSERT(!f->is_scheduled);
    f->is_scheduled = true;
    f->message.run = run_next;
    core_later(f->pool->core, &f->message);
}

static void timer_fired(struct timer *t)
{
    resume(CONTAINER_OF(t, struct forwarder, timer));
}

static void call_done(struct share_call *call)
{
    struct forwarder *f = CONTAINER_OF(call, struct forwarder, call);

    f->is_calling = false;
    resume(f);
}

static void admin_done(struct share_admin *admin)
{
    resume(CONTAINER_OF(admin, struct forwarder, admin));
}

static void batch_done(struct forward_batch *batch)
{
    resume(CONTAINER_OF(batch, struct forwarder, batch));
}

static void search_done(struct forward_repeats *repeats)
{
    resume(CONTAINER_OF(repeats, struct forwarder, repeats));
}

static void report_done(struct move_report *report)
{
    resume(CONTAINER_OF(report, struct forwarder, move));
}

static void sync_done(struct metadata_sync *sync, enum err e)
{
    struct forwarder *f = CONTAINER_OF(sync, struct forwarder, sync);

    f->sync_result = e;
    resume(f);
}

static void catch_up(struct forwarder *f, void (*next)(struct forwarder *f))
{
    f->next = next;
    f->sync = (struct metadata_sync){.done = sync_done};
    metadata_sync_start(f->pool->core, &f->sync, SYNC_US);
}

static void start_admin(struct forwarder *f, struct share_admin admin,
                        void (*next)(struct forwarder *f))
{
    f->next = next;
    f->admin = admin;
    f->admin.topic_id = f->topic_id;
    f->admin.partition = f->partition;
    f->admin.group = bytes_of(f->group);
    f->admin.consumer = buf_view(&f->owner_text);
    f->admin.done = admin_done;
    share_admin_start(f->pool->core, &f->admin);
}

/* Returns NULL if the forwarding is gone, or is a move task that has ended on this partition. */
static const struct forwarding_record *active_record(const struct forwarder *f)
{
    const struct forwarding_record *r = image_forwarding(f->pool->core->image, f->topic_id, f->id);

    if (r != NULL && r->kind == FORWARDING_MOVE_TASK &&
        (r->state != MOVE_RUNNING || f->move.progress.is_done ||
         move_progress_of(r, f->partition).is_done)) {
        return NULL;
    }
    return r;
}

/* ---- writing ---- */

static void note_moved(struct forwarder *f, const struct forwarding_record *task)
{
    const struct forward_batch *b = &f->batch;
    struct core *c = f->pool->core;
    int32_t rate = task == NULL ? 0 : move_rate_of(task);

    f->move.progress.moved += b->written;
    f->move.is_unsaved = true;
    if (b->failure.len > 0) {
        (void)snprintf(f->move.failure, sizeof(f->move.failure), "%.*s", BYTES_ARG(b->failure));
    }
    f->move.progress.is_done = b->failure.len > 0;
    if (b->acks[0].first_offset >= f->move.progress.end_offset) {
        f->move_phase = MOVE_FOUND_ONLY_NEWER;
    }
    if (rate > 0) {
        uint64_t partitions = (uint64_t)image_topic_by_id(c->image, f->topic_id)->partition_count;

        f->not_before_us =
            f->fetched_us + (uint64_t)b->written * partitions * US_PER_S / (uint64_t)rate;
    }
}

static void written(struct forwarder *f)
{
    const struct forward_batch *b = &f->batch;

    forward_claim_end(&f->claim);
    forwarder_count_losses(f, b->dropped);
    f->finished_end = MAX(f->finished_end, b->accepted_end);
    f->is_behind = f->is_behind && f->finished_end < f->fetch_end;
    if (f->kind == FORWARDING_MOVE_TASK) {
        note_moved(f, active_record(f));
    }
    if (b->error != KAFKA_NONE) {
        forward_repeats_invalidate(&f->repeats);
        forwarder_back_off(f, b->problem, b->error == KAFKA_TOPIC_AUTHORIZATION_FAILED);
    } else {
        forwarder_succeeded(f);
    }
    decide(f);
}

/* The fetched records are released, and so come again. */
static void give_back(struct forwarder *f)
{
    share_call_end(&f->call);
    f->needs_release = true;
    f->next = decide;
    resume(f);
}

static void caught_up_for_write(struct forwarder *f)
{
    if (f->sync_result == OK) {
        f->is_image_current = true;
        forward_claim_start(&f->claim);
    } else {
        forwarder_back_off(f, BYTES("its queue is unknown, and the controller cannot be reached"),
                           false);
        give_back(f);
    }
}

static void searched(struct forwarder *f)
{
    if (f->repeats.error == KAFKA_NONE) {
        forward_claim_start(&f->claim);
    } else {
        forwarder_back_off(f, BYTES("its FIFO queue cannot be read to rule out a repeat"), false);
        give_back(f);
    }
}

static void start_writes(struct forward_claim *claim)
{
    struct forwarder *f = CONTAINER_OF(claim, struct forwarder, claim);
    const struct forwarding_record *r = forwarder_partition(f) == NULL ? NULL : active_record(f);

    if (r == NULL || f->pool->core->now_us - f->fetched_us > HELD_US_MAX ||
        !forwarder_authorize(f, r)) {
        give_back(f);
        return;
    }
    if (f->failures > 0 && !forward_budget_admits_retry(claim->budget)) {
        f->not_before_us = f->pool->core->now_us + CROWDED_US;
        give_back(f);
        return;
    }
    f->next = written;

    enum err e = forward_batch_start(&f->batch, r, &f->part, f->is_image_current);

    if (e == OK) {
        forward_claim_hold(claim, f->batch.bytes, f->failures > 0);
        share_call_end(&f->call);
    } else if (f->repeats.needs_search) {
        f->next = searched;
        forward_repeats_search(&f->repeats);
    } else if (e == ERR_AGAIN) {
        catch_up(f, caught_up_for_write);
    } else {
        forwarder_back_off(f, bytes_of(err_cause(e)), false);
        give_back(f);
    }
}

/* ---- fetching ---- */

static void fetched(struct forwarder *f)
{
    const struct share_part *part = &f->part;
    enum kafka_error error = part->ack_error != KAFKA_NONE ? part->ack_error : part->error;

    forward_batch_clear(&f->batch);
    f->fetched_us = f->pool->core->now_us;
    f->found_nothing = false;
    if (error == KAFKA_NONE && part->acquired_count > 0) {
        f->is_image_current = !metadata_sync_is_needed(f->pool->core);
        forward_claim_start(&f->claim);
        return;
    }
    if (error != KAFKA_NONE) {
        /* The member may hold locks that it does not know of. They must not be overtaken. */
        f->needs_release = true;
        forward_repeats_invalidate(&f->repeats);
        forwarder_group_failed(f, error);
    } else if (part->acquire && f->kind == FORWARDING_MOVE_TASK) {
        f->found_nothing = true;
        f->move_phase = MOVE_FOUND_NOTHING;
    } else if (part->acquire && f->call.wait_us == 0) {
        f->found_nothing = true;
        f->finished_end = MAX(f->finished_end, f->fetch_end);
        f->is_behind = false;
        forwarder_succeeded(f);
    }
    share_call_end(&f->call);
    decide(f);
}

/* Acknowledges the last batch, and acquires up to `records_max` records. */
static void call_group(struct forwarder *f, int32_t records_max, uint64_t wait_us)
{
    f->part = (struct share_part){.topic_id = f->topic_id,
                                  .partition = f->partition,
                                  .acks = f->batch.acks,
                                  .ack_count = f->batch.ack_count,
                                  .release = f->needs_release,
                                  .acquire = records_max > 0};
    f->call = (struct share_call){.core = f->pool->core,
                                  .group = bytes_of(f->group),
                                  .member = FORWARDER_MEMBER,
                                  .client_id = FORWARDER_MEMBER,
                                  .caller = &f->owner,
                                  .parts = &f->part,
                                  .count = 1,
                                  .records_max = records_max,
                                  .bytes_max = FETCH_BYTES,
                                  .record_limit = true,
                                  .wait_us = wait_us,
                                  .may_create = true,
                                  .retries_first = true,
                                  .done = call_done};
    f->needs_release = false;
    f->is_calling = true;
    f->next = fetched;
    share_call_start(&f->call);
}

/* After a failure one record is enough to find out whether the queue works again. */
static void fetch(struct forwarder *f, const struct partition *p, const struct forwarding_record *r)
{
    const int64_t end = partition_high_watermark(p);
    const bool is_idle = f->found_nothing && end == f->fetch_end;
    const int32_t records_max = f->failures > 0 ? 1 : FORWARD_RECORDS_MAX;

    f->fetch_end = end;
    if (f->kind == FORWARDING_SUBSCRIPTION) {
        call_group(f, records_max, is_idle ? IDLE_WAIT_US : 0);
        return;
    }
    const int32_t rate = move_rate_of(r);

    call_group(f, rate > 0 ? MIN(MAX(rate / MOVE_STEPS_PER_S, 1), records_max) : records_max,
               f->found_nothing ? MOVE_WAIT_US : 0);
}

/* ---- the group's state ---- */

static void started(struct forwarder *f)
{
    const struct forwarding_record *r = active_record(f);
    const struct partition *p = forwarder_partition(f);

    if (f->admin.error != KAFKA_NONE && f->admin.error != KAFKA_FENCED_STATE_EPOCH) {
        forwarder_group_failed(f, f->admin.error);
    } else if (r != NULL && p != NULL) {
        f->is_started = true;
        f->losses.group_start = f->admin.summary.start_offset;
        if (f->kind == FORWARDING_MOVE_TASK) {
            f->move.progress = move_progress_of(r, f->partition);
        }
        if (f->kind == FORWARDING_MOVE_TASK && f->move.progress.end_offset < 0) {
            f->move.progress.end_offset = partition_high_watermark(p);
        }
        forwarder_succeeded(f);
    }
    decide(f);
}

/* A subscription begins at the end of the log, but gets all records of a partition that is newer than itself. */
static void start(struct forwarder *f, const struct partition *p, const struct forwarding_record *r)
{
    if (f->kind == FORWARDING_SUBSCRIPTION && f->partition >= r->total) {
        int64_t oldest = partition_log_start(p);

        start_admin(f,
                    (struct share_admin){.action = SHARE_ADMIN_INITIALIZE,
                                         .start_offset = oldest == LOG_START_UNKNOWN ? 0 : oldest},
                    started);
    } else {
        start_admin(f, (struct share_admin){.action = SHARE_ADMIN_DESCRIBE, .may_create = true},
                    started);
    }
}

/* A move task does not wait for messages that are delayed or that a consumer holds, or for those behind them in their group. Nor does
 * it move all newer messages, because consumers may keep returning them. */
static void counted(struct forwarder *f)
{
    const struct share_summary *s = &f->admin.summary;
    bool is_blocked = s->depth.locked > 0 || s->depth.dead_letters_pending > 0;
    bool has_no_older =
        f->move_phase == MOVE_FOUND_ONLY_NEWER && (is_blocked || s->depth.scheduled > 0);

    f->move_phase = MOVE_GOES_ON;
    if (f->admin.error != KAFKA_NONE) {
        forwarder_group_failed(f, f->admin.error);
    } else if (s->start_offset >= f->move.progress.end_offset || has_no_older ||
               (s->lag >= 0 && s->depth.ready == 0 && (s->depth.waiting == 0 || is_blocked))) {
        f->move.progress.is_done = f->move.is_unsaved = true;
    }
    decide(f);
}

static void state_deleted(struct forwarder *f)
{
    f->is_state_deleted = f->admin.error == KAFKA_NONE;
    if (!f->is_state_deleted) {
        forwarder_group_failed(f, f->admin.error);
    }
    decide(f);
}

/* The image is current, so a missing subscription has been removed, and is not one that this node has yet to hear of. */
static void delete_state(struct forwarder *f)
{
    if (f->sync_result != OK) {
        forwarder_back_off(f, BYTES("the controller cannot be reached"), false);
    }
    if (f->sync_result != OK || active_record(f) != NULL) {
        decide(f);
        return;
    }
    start_admin(f, (struct share_admin){.action = SHARE_ADMIN_DELETE, .state_epoch = -1},
                state_deleted);
}

/* After the last report the image must show that the task is done here, or it would be started again. */
static void reported(struct forwarder *f)
{
    if (f->move.is_unsaved) {
        forwarder_back_off(f, BYTES("the controller cannot be reached"), false);
    } else if (f->move.progress.is_done) {
        catch_up(f, decide);
        return;
    }
    decide(f);
}

static void report(struct forwarder *f)
{
    f->next = reported;
    move_report_start(f->pool->core, &f->move, f->topic_id, f->partition, f->id);
}

/* ---- the loop ---- */

static void end(struct forwarder *f)
{
    forwarder_status_end(f);
    f->pool->ended(f);
    forwarder_release(f);
    forwarder_free(f);
}

static void retire(struct forwarder *f)
{
    if (f->kind == FORWARDING_SUBSCRIPTION && !f->is_state_deleted) {
        catch_up(f, delete_state);
    } else if (f->move.is_unsaved) {
        report(f);
    } else {
        end(f);
    }
}

static void decide(struct forwarder *f)
{
    struct core *c = f->pool->core;
    const struct partition *p = forwarder_partition(f);
    const struct forwarding_record *r = active_record(f);
    bool may_go_on =
        p != NULL && r != NULL && c->now_us >= f->not_before_us && forwarder_authorize(f, r);
    bool has_locks = f->batch.ack_count > 0 || (f->needs_release && f->failures == 0);

    forwarder_count_losses(f, 0);
    forwarder_note_backlog(f, p);
    if (p == NULL) {
        end(f);
    } else if (has_locks && (!may_go_on || f->kind == FORWARDING_MOVE_TASK)) {
        call_group(f, 0, 0);
    } else if (c->now_us < f->not_before_us) {
        f->next = decide;
        timer_wheel_add(&c->timers, &f->timer, f->not_before_us);
    } else if (r == NULL) {
        retire(f);
    } else if (!f->is_started) {
        start(f, p, r);
    } else if (f->move_phase != MOVE_GOES_ON) {
        start_admin(f, (struct share_admin){.action = SHARE_ADMIN_DESCRIBE}, counted);
    } else if (move_report_is_due(&f->move, c->now_us)) {
        report(f);
    } else {
        fetch(f, p, r);
    }
}

struct forwarder *forwarder_new(struct forwarder_pool *pool, const struct forwarding_record *key,
                                int32_t partition)
{
    struct forwarder *f = mem_zalloc(1, sizeof(*f));

    if (f == NULL) {
        return NULL;
    }
    f->pool = pool;
    f->topic_id = key->source_topic_id;
    f->id = key->id;
    f->partition = partition;
    f->kind = (enum forwarding_kind)key->kind;
    (void)snprintf(f->group, sizeof(f->group), "%.*s", BYTES_ARG(key->group));
    f->timer.fire = timer_fired;
    f->claim = (struct forward_claim){.budget = &pool->budget, .granted = start_writes};
    f->move.done = report_done;
    f->needs_release = true; /* an earlier forwarder of the group may have left locks */
    f->call.core = pool->core;
    buf_init(&f->owner_text, OWNER_BYTES_MAX);
    f->repeats =
        (struct forward_repeats){.core = pool->core, .partition = partition, .done = search_done};
    forward_repeats_init(&f->repeats);
    forward_batch_init(&f->batch, &f->repeats, batch_done);
    f->next = decide;
    resume(f);
    return f;
}

void forwarder_poll(struct forwarder *f)
{
    if (f->is_calling && f->call.wait_us > 0) {
        share_call_stop_waiting(&f->call);
    }
}

void forwarder_wake(struct forwarder *f)
{
    forwarder_note_backlog(f, forwarder_partition(f));
    forwarder_poll(f);
    if (timer_pending(&f->timer) && (f->failures > 0 || active_record(f) == NULL)) {
        timer_wheel_cancel(&f->pool->core->timers, &f->timer);
        f->not_before_us = 0;
        resume(f);
    }
}

void forwarder_release(struct forwarder *f)
{
    timer_wheel_cancel(&f->pool->core->timers, &f->timer);
    forward_claim_end(&f->claim);
    metadata_sync_cancel(&f->sync);
    share_call_end(&f->call);
    forward_batch_deinit(&f->batch);
    forward_repeats_deinit(&f->repeats);
    move_report_deinit(&f->move);
    buf_deinit(&f->owner_text);
}

void forwarder_free(struct forwarder *f)
{
    mem_free(f);
}
