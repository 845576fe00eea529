/* broker/queues/share_part_ops.c: acknowledgements and fetches on the partition's core.
 *
 * A leader may have been deposed without knowing it. It must not deliver a record that a consumer has already accepted at the new
 * leader. So records are sent only after a majority has confirmed the leadership. If the same call also acknowledges records, the
 * commit of those acknowledgements is proof enough, because a new leader fences the stored state before it accepts anything.
 */
#include "broker/queues/share_part_ops.h"

#include "broker/partition/remote_log.h"
#include "broker/queues/share_acquire.h"
#include "broker/queues/share_events.h"
#include "broker/queues/share_leader.h"
#include "broker/queues/share_min_bytes.h"
#include "broker/queues/share_start.h"

/* ---- acknowledging ---- */

static void acknowledged(struct share_waiter *w, enum kafka_error error)
{
    struct share_part *part = CONTAINER_OF(w, struct share_part, ack_waiter);

    if (error != KAFKA_NONE) {
        part->ack_error = error;
        part->ack_message = BYTES(
            "The acknowledgements were not committed; the records may be "
            "delivered again");
    }
    partition_op_finish(&part->ack_op);
}

static void acknowledge(struct share_partition *sp, struct share_part *part, struct share_time now)
{
    struct share_acks acks = {
        .member = part->call->member, .at = part->acks, .count = part->ack_count};
    const char *message = NULL;
    struct share_summary summary;

    part->ack_error = share_spans_acknowledge(&sp->state, &acks, now, &message);
    if (part->ack_error == KAFKA_NONE) {
        return;
    }
    /* The start offset is expensive to compute, and it matters only for records that the member does not hold. */
    share_partition_describe(sp, &summary);
    acks.start_offset = summary.start_offset;
    part->ack_error = share_spans_acknowledge(&sp->state, &acks, now, &message);
    if (part->ack_error == KAFKA_NONE) {
        return;
    }
    part->ack_message = bytes_of(message);
    if (sp->state.spans.root != NULL &&
        part->acks[part->ack_count - 1].last_offset >= partition_high_watermark(sp->partition)) {
        part->ack_error = KAFKA_INVALID_REQUEST;
        part->ack_message = BYTES("The offsets are past the acquired records");
    }
}

void share_part_acknowledge(struct partition_op *op, struct partition *p)
{
    struct share_part *part = CONTAINER_OF(op, struct share_part, ack_op);
    struct share_leader *l = share_leader_active(p);
    struct share_partition *sp = l == NULL ? NULL : share_leader_find(l, part->call->group);

    /* Locks exist only in memory, so if the group is not loaded, no member holds one. */
    if (sp == NULL) {
        bool leads = p != NULL && partition_check_epoch(p, -1) == KAFKA_NONE;

        if (part->ack_count > 0 && leads) {
            part->ack_error = KAFKA_INVALID_RECORD_STATE;
            part->ack_message = BYTES("The record is not acquired from this leader");
        } else if (part->ack_count > 0) {
            part->ack_error = KAFKA_NOT_LEADER_OR_FOLLOWER;
        }
        partition_op_finish(op);
        return;
    }
    struct share_time now = share_partition_time(sp);

    acknowledge(sp, part, now);
    if (part->release) {
        share_spans_release_all(&sp->state, part->call->member, now);
    }
    share_partition_plan_sweep(sp);
    share_partition_changed(sp);
    if (part->ack_error != KAFKA_NONE && !part->release) {
        partition_op_finish(op);
        return;
    }
    part->ack_proves_leadership =
        sp->state.wants_save && part->ack_error == KAFKA_NONE && replica_is_replicated(&p->replica);
    part->ack_waiter.done = acknowledged;
    share_leader_await(l, &part->ack_waiter);
}

/* ---- acquiring ---- */

static void confirmed(struct replica_confirmation *c, bool leads)
{
    struct share_part *part = CONTAINER_OF(c, struct share_part, confirmation);

    if (!leads) {
        part->error = KAFKA_NOT_LEADER_OR_FOLLOWER;
        part->record_count = 0;
    }
    partition_op_finish(&part->acquire_op);
}

static void acquire_if_enough(struct share_partition *sp, struct share_part *part)
{
    size_t ready = part->bytes_min > 1 && share_can_acquire(sp)
                       ? share_ready_bytes(sp, part->bytes_min)
                       : part->bytes_min;

    if (ready > 0 && ready < part->bytes_min) {
        part->bytes_ready = ready;
        sp->fetched_us = sp->partition->core->now_us;
    } else {
        share_acquire(sp, part);
    }
}

static void acquire(struct share_leader *l, struct share_part *part, bool was_woken)
{
    const struct share_call *call = part->call;
    struct share_partition *sp = share_leader_find(l, call->group);

    if (sp == NULL &&
        (!call->may_create || (sp = share_leader_create(l, call->group, 0)) == NULL)) {
        part->error = call->may_create ? KAFKA_STORAGE_ERROR : KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
        part->message = call->may_create ? BYTES(
                                               "The partition has too many share groups, or the "
                                               "broker is short of memory")
                                         : BYTES("The group has no state in this partition");
        return;
    }
    if (sp->is_corrupt) {
        part->error = KAFKA_STORAGE_ERROR;
        part->message = BYTES("The group's stored state is invalid; see 'weir share status'");
        return;
    }
    sp->has_woken = sp->has_woken && !was_woken;
    share_rights_fetched(sp, call->caller);
    int64_t oldest = partition_log_start(l->partition);

    if (sp->bands == NULL && oldest == LOG_START_UNKNOWN) {
        part->error = KAFKA_STORAGE_ERROR;
        part->message = BYTES("The partition's list of remote objects is still loading");
        return;
    }
    if (l->has_lost_state && sp->bands == NULL && sp->state_epoch == 0) {
        share_start_at(sp, (struct share_start){oldest, oldest});
    }
    if (share_start(sp) != OK) {
        part->error = KAFKA_STORAGE_ERROR;
    } else if (share_partition_is_started(sp)) {
        acquire_if_enough(sp, part);
    } else {
        part->is_busy = true;
    }
    if (part->record_count == 0 && part->error == KAFKA_NONE && part->is_first &&
        part->bytes_ready == 0) {
        share_part_park(&sp->parked, part);
    }
    share_partition_changed(sp);
}

void share_part_acquire(struct partition_op *op, struct partition *p)
{
    struct share_part *part = CONTAINER_OF(op, struct share_part, acquire_op);
    struct share_leader *l = NULL;
    bool was_woken = part->was_woken;

    part->is_busy = part->did_park = part->was_woken = false;
    part->error = share_leader_get(p, &l);
    if (part->error == KAFKA_NONE && l->phase == SHARE_LEADER_ACTIVE) {
        acquire(l, part, was_woken);
    } else if (part->error == KAFKA_NONE && part->is_first) {
        part->is_busy = true;
        share_part_park(&l->parked, part);
    }
    if (part->record_count > 0 && replica_is_replicated(&p->replica) &&
        !part->ack_proves_leadership) {
        part->confirmation.done = confirmed;
        replica_confirm(&p->replica, &part->confirmation);
        return;
    }
    partition_op_finish(op);
}

void share_part_recall(struct partition_op *op, struct partition *p)
{
    struct share_part *part = CONTAINER_OF(op, struct share_part, acquire_op);
    struct share_leader *l = share_leader_active(p);
    struct share_partition *sp = NULL;

    part->did_unpark = list_linked(&part->parked);
    if (part->did_unpark) {
        list_remove(part->parked_in, &part->parked);
    } else if (l != NULL && (sp = share_leader_find(l, part->call->group)) != NULL) {
        /* This fetch was woken for records that it will not take, so wake another one instead. */
        sp->has_woken = false;
        share_partition_changed(sp);
    }
    partition_op_finish(op);
}
