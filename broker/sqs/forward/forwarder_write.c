/* broker/sqs/forward/forwarder_write.c: the steps from a fetch to the end of its writes.
 *
 * A batch that needs a search, current metadata or more time for its filter is planned again afterwards.
 */
#include "broker/sqs/forward/forwarder_steps.h"

#include "broker/sqs/forward/forwarder_move.h"
#include "broker/sqs/forward/forwarder_status.h"
#include "schema/apis.h"

enum {
    CROWDED_US = US_PER_S,        /* the pause if the budget for retries is used up */
    CONFLICT_US = 20 * US_PER_MS, /* lets a conflicting copy commit, so that a search finds it */
    HOLD_POLL_US = 5 * US_PER_MS,
    FILTER_PAUSE_US = US_PER_MS,
    HELD_US_MAX = 10 * US_PER_S, /* from a fetch to its write; the locks expire after 30 s */
};

static void searched(struct task *t);
static void caught_up_for_write(struct task *t);
static void written(struct task *t);

void forwarder_write(struct forwarder *f)
{
    forwarder_set_state(f, FORWARDER_QUEUED);
    forward_claim_start(&f->claim);
}

/* Gives up the batch before any of it is written. */
static void release_records(struct forwarder *f)
{
    share_call_end(&f->call);
    f->needs_release = true;
    forwarder_decide_soon(f);
}

static void after_hold(struct task *t)
{
    forwarder_write(forwarder_in(t, FORWARDER_HELD));
}

void forwarder_write_granted(struct forward_claim *claim)
{
    struct forwarder *f = CONTAINER_OF(claim, struct forwarder, claim);
    const struct partition *p = forwarder_partition(f);
    const struct forwarding_record *r = p == NULL ? NULL : forwarder_record(f);

    ASSERT(f->state == FORWARDER_QUEUED);
    if (r == NULL || f->pool->core->now_us - f->fetched_us > HELD_US_MAX ||
        !forwarder_authorize(f, r)) {
        release_records(f);
        return;
    }
    if (f->pool->core->copies_held_until_us != 0) {
        forwarder_set_state(f, FORWARDER_HELD);
        task_sleep(&f->task, HOLD_POLL_US, after_hold);
        return;
    }
    if (f->failures > 0 && !forward_budget_admits_retry(claim->budget)) {
        f->not_before_us = f->pool->core->now_us + CROWDED_US;
        release_records(f);
        return;
    }
    f->repeats.was_interrupted = f->move.was_interrupted;
    enum err e = forward_batch_start(&f->batch, r, &f->part, f->is_image_current);

    if (e == OK) {
        if (f->batch.pending > 0) {
            f->copied_end =
                MAX(f->copied_end, f->batch.acks[f->batch.ack_count - 1].last_offset + 1);
            f->clean_count += f->batch.written == 0;
        }
        forwarder_begin_step(f, FORWARDER_WRITING, written);
        forward_claim_hold(claim, f->batch.bytes, f->failures > 0);
        if (f->kind ==
            FORWARDING_SUBSCRIPTION) { /* a move task needs the records again after a conflict */
            share_call_end(&f->call);
        }
    } else if (f->batch.needs_turn) {
        forwarder_set_state(f, FORWARDER_HELD);
        task_sleep(&f->task, FILTER_PAUSE_US, after_hold);
    } else if (f->repeats.needs_search) {
        forwarder_begin_step(f, FORWARDER_SEARCHING, searched);
        forward_repeats_search(&f->repeats);
    } else if (e == ERR_AGAIN) {
        f->syncing_epoch = p->replica.role.epoch;
        forwarder_catch_up(f, caught_up_for_write);
    } else {
        forwarder_back_off(f, bytes_of(err_cause(e)), false);
        release_records(f);
    }
}

static void mark_failed(struct forwarder *f)
{
    forward_repeats_invalidate(&f->repeats);
    forwarder_back_off(f, BYTES("the controller cannot be reached"), false);
    release_records(f);
}

static void mark_seen(struct task *t)
{
    (t->err == OK ? forwarder_write : mark_failed)(forwarder_in(t, FORWARDER_SYNCING));
}

static void mark_stored(struct task *t)
{
    struct forwarder *f = forwarder_in(t, FORWARDER_SYNCING);

    arena_reset(t->arena);
    if (t->err == OK && f->move.response.error_code == KAFKA_NONE) {
        forwarder_catch_up(f, mark_seen);
    } else {
        mark_failed(f);
    }
}

static void mark_and_write(struct forwarder *f)
{
    const struct forwarding_record *r = image_forwarding(f->pool->core->image, f->topic_id, f->id);
    struct alter_move_task_request in = {.action = BYTES(MOVE_ACTION_MARK),
                                         .source_topic_id = f->topic_id,
                                         .task_id = f->id,
                                         .destination_arn = BYTES(""),
                                         .failure = BYTES("")};

    if (r != NULL) {
        in.source = forward_repeats_unmarked(&f->repeats, r, &in.end_offset);
    }
    if (in.source.at == NULL) {
        forwarder_write(f);
        return;
    }
    forwarder_set_state(f, FORWARDER_SYNCING);
    task_call(&f->task,
              (struct task_call){.to = task_controller(),
                                 .api = API_ALTER_MOVE_TASK,
                                 .in = &in,
                                 .out = &f->move.response,
                                 .timeout_us = FORWARDER_REPORT_US},
              mark_stored);
}

static void searched(struct task *t)
{
    struct forwarder *f = forwarder_in(t, FORWARDER_SEARCHING);

    if (f->repeats.error == KAFKA_NONE && f->repeats.needs_new_fetch) {
        release_records(f);
    } else if (f->repeats.error == KAFKA_NONE) {
        mark_and_write(f);
    } else {
        forwarder_back_off(f, BYTES("its queue cannot be read to rule out a repeat"), false);
        release_records(f);
    }
}

static void caught_up_for_write(struct task *t)
{
    struct forwarder *f = forwarder_in(t, FORWARDER_SYNCING);

    if (t->err == OK) {
        f->is_image_current = true;
        f->repeats.synced_epoch = f->syncing_epoch;
        forwarder_write(f);
    } else {
        forwarder_back_off(
            f, BYTES("it must look up its queues, and the controller cannot be reached"), false);
        release_records(f);
    }
}

static void write_again(struct task *t)
{
    forwarder_write(forwarder_in(t, FORWARDER_WRITING));
}

static void written(struct task *t)
{
    struct forwarder *f = forwarder_in(t, FORWARDER_WRITING);
    const struct forward_batch *b = &f->batch;

    if (b->may_have_written) {
        f->repeats.copied_end = f->copied_end;
    }
    forward_claim_end(&f->claim);
    /* A move task keeps its locks, because another fetch would count as a receive of the messages. */
    if (b->has_conflict && f->kind == FORWARDING_SUBSCRIPTION) {
        f->not_before_us = f->pool->core->now_us + CONFLICT_US;
    } else if (b->has_conflict && b->written == 0 && b->error == KAFKA_NONE) {
        forward_batch_clear(&f->batch);
        task_sleep(t, CONFLICT_US, write_again);
        return;
    }
    share_call_end(&f->call);
    forwarder_count_losses(f, b->dropped);
    f->finished_end = MAX(f->finished_end, b->accepted_end);
    f->is_behind = f->is_behind && f->finished_end < f->fetch_end;
    if (f->kind == FORWARDING_MOVE_TASK) {
        forwarder_move_written(f, forwarder_record(f));
    }
    if (b->error != KAFKA_NONE) {
        f->move.was_interrupted = true;
        forward_repeats_invalidate(&f->repeats);
        forwarder_back_off(f, b->problem, b->error == KAFKA_TOPIC_AUTHORIZATION_FAILED);
    } else {
        forwarder_succeeded(f);
    }
    forwarder_decide(f);
}
