/* broker/queues/bands/band_copy.c: asks the replicas in turn, one block at a time.
 *
 * Each block is written before the next is requested, which bounds the memory.
 */
#include "broker/queues/bands/band_copy.h"

#include "base/log.h"
#include "broker/controller/reassignment.h"
#include "broker/core/node.h"
#include "broker/partition/reassignment_apply.h"
#include "broker/queues/bands/band_peer.h"
#include "broker/queues/bands/band_store.h"
#include "storage/plog_raft.h"
#include "storage/producers/transactions.h"

enum {
    PATIENCE_US =
        60 * US_PER_S, /* how long a leader waits for a replica that answers without the ids */
    SUCCESSOR_PATIENCE_US = 600 * US_PER_S, /* applies only if this index has failed */
    SUCCESSOR_POLL_US = 100 * US_PER_MS,
    SUCCESSOR_VALID_US = 10 * US_PER_S,
};

/* The request needs no feature level: it changes nothing, and an older node answers ERR_UNSUPPORTED. */
static bool may_ask(const struct partition *p)
{
    return p->settings.queue.dedup_ms > 0 && p->core->peers != NULL &&
           replica_is_replicated(&p->replica);
}

/* Returns NULL if the partition was deleted. */
static const struct image_partition *assignment_of(const struct partition *p)
{
    const struct image_topic *topic = image_topic_by_id(p->core->image, p->key.topic_id);

    return topic == NULL || p->key.partition >= topic->partition_count
               ? NULL
               : &topic->partitions[p->key.partition];
}

bool band_copy_is_being_added(const struct partition *p)
{
    const struct image_partition *now = assignment_of(p);

    for (int32_t i = 0; now != NULL && i < now->replica_count; i++) {
        if (now->replicas[i] == p->core->node->broker_id) {
            return reassignment_adds(now, i);
        }
    }
    return false;
}

bool band_copy_has_source(const struct partition *p)
{
    const struct image_partition *now = assignment_of(p);

    for (int32_t i = 0; now != NULL && i < now->replica_count; i++) {
        if (now->replicas[i] != p->core->node->broker_id && !reassignment_adds(now, i)) {
            return true;
        }
    }
    return false;
}

/* The first offset that is neither indexed nor gone from the local log. */
static int64_t next_record(const struct band_index *x)
{
    return MAX(MAX(x->table.end, x->copy.empty_end), plog_start(x->partition->log));
}

void band_copy_start(struct band_index *x, int64_t empty_end)
{
    struct band_copy *c = &x->copy;

    if (c->state == COPY_IDLE) {
        c->state = COPY_READY;
        c->empty_end = empty_end;
        c->goal = c->source = 0;
        c->has_gap = c->should_retry = false;
        c->silent_node = -1;
        c->progress_us = x->partition->core->now_us;
        core_chore_wake(&x->chore);
    }
    c->has_gap = c->has_gap || x->table.end < MAX(plog_start(x->partition->log),
                                                  plog_start_said(x->partition->log));
}

bool band_copy_start_at_hole(struct band_index *x, int64_t empty_end)
{
    if (empty_end <= MAX(x->table.end, x->copy.checked_end) || !may_ask(x->partition)) {
        return false;
    }
    band_copy_start(x, empty_end);
    return true;
}

static void drop_block(struct band_copy *c)
{
    band_detail_free(c->block.detail);
    c->block.detail = NULL;
    c->state = COPY_READY;
}

void band_copy_cancel(struct band_index *x)
{
    if (x->copy.state == COPY_ASKING) {
        peers_call_cancel(x->partition->core, &x->copy.call);
    }
    drop_block(&x->copy);
    x->copy.state = COPY_IDLE;
    x->copy.checked_end = 0;
}

static void finish(struct band_index *x)
{
    x->copy.checked_end = next_record(x);
    x->copy.state = COPY_IDLE;
    band_index_skip_to(x, plog_start(x->partition->log));
    core_chore_wake(&x->chore);
}

static void next_source(struct band_copy *c, bool should_retry)
{
    drop_block(c);
    c->should_retry = c->should_retry || should_retry;
    c->goal = 0;
    c->source++;
}

/* A block must extend the index, and must not leave out records that only the source has deleted. */
static bool continues_index(const struct band_index *x, const struct band_reply *reply)
{
    const struct band_summary *s = &x->copy.block.summary;

    return s->end > x->table.end &&
           (s->first <= next_record(x) || MAX(s->after, reply->log_start) <= next_record(x));
}

static void warn_about_old_node(struct band_index *x)
{
    const struct partition *p = x->partition;

    if (x->warned_us == 0 || p->core->now_us - x->warned_us >= PATIENCE_US) {
        x->warned_us = p->core->now_us;
        log_warn("a move waits for a node whose version cannot copy de-duplication ids",
                 "topic=%.*s partition=%d do=\"upgrade the partition's nodes or move it back; or "
                 "accept repeats, and set weir.queue.dedup.ms=0\"",
                 BYTES_ARG(p->topic), p->key.partition);
    }
}

static void answered(struct core *on, struct peer_call *call, enum err e, struct bytes response)
{
    struct band_index *x = CONTAINER_OF(call, struct band_index, copy.call);
    struct band_copy *c = &x->copy;
    struct band_reply reply;

    (void)on;
    ASSERT(c->state == COPY_ASKING && x->state == BAND_INDEX_LOADED);
    core_chore_wake(&x->chore);
    if (e != OK || !band_reply_read(response, &reply)) {
        const bool waits = e != ERR_UNSUPPORTED || c->is_moved;

        if (e == ERR_UNSUPPORTED && waits && c->has_gap) {
            warn_about_old_node(x);
        }
        c->silent_node = waits ? c->asked_node : c->silent_node;
        next_source(c, waits);
    } else if (reply.block.len == 0 && reply.end >= next_record(x) && reply.is_settled) {
        finish(x);
    } else if (reply.block.len == 0) {
        next_source(c, reply.is_settled || reply.end > x->table.end);
    } else if (band_block_decode(reply.block, &c->block.summary, &c->block.detail) != OK ||
               !continues_index(x, &reply)) {
        next_source(c, true);
    } else {
        c->goal = c->goal == 0 && reply.is_settled ? reply.end : c->goal;
        c->state = COPY_HOLDING;
    }
}

/* Returns the node of c->source, or -1 at the end of the round. */
static int32_t find_source(const struct partition *p, struct band_copy *c)
{
    const struct image_topic *topic =
        may_ask(p) ? image_topic_by_id(p->core->image, p->key.topic_id) : NULL;

    while (topic != NULL && c->source < topic->partitions[p->key.partition].replica_count) {
        const int32_t node = topic->partitions[p->key.partition].replicas[c->source];
        const bool is_self = node == p->core->node->broker_id;

        if (!is_self && peers_is_alive(p->core, node)) {
            return node;
        }
        c->silent_node = is_self ? c->silent_node : node;
        next_source(c, !is_self);
    }
    return -1;
}

/* A leader waits for a silent replica for as long as a record may repeat one of the missing ids. */
static bool leader_waits(struct band_index *x)
{
    const struct partition *p = x->partition;
    const uint64_t now_us = p->core->now_us, waited_us = now_us - x->copy.progress_us;

    if (waited_us < PATIENCE_US) {
        return true;
    }
    if (x->copy.silent_node < 0 ||
        (plog_start(p->log) == plog_end(p->log) &&
         (int64_t)(waited_us / US_PER_MS) > p->settings.queue.dedup_ms)) {
        return false;
    }
    if (now_us - x->warned_us >= PATIENCE_US) {
        x->warned_us = now_us;
        log_error(
            "a queue delivers nothing until a replica sends the de-duplication ids of deleted "
            "records",
            "topic=%.*s partition=%d node=%d do=\"start or upgrade that node; or accept repeats, "
            "and remove "
            "its replica or set weir.queue.dedup.ms=0\"",
            BYTES_ARG(p->topic), p->key.partition, x->copy.silent_node);
    }
    return true;
}

static void end_round(struct band_index *x)
{
    const struct partition *p = x->partition;
    struct band_copy *c = &x->copy;

    /* A follower delivers nothing, so it can wait for as long as it takes. */
    if (c->has_gap && c->should_retry && (!p->replica.role.serving || leader_waits(x))) {
        c->silent_node = -1;
        c->source = 0;
        c->should_retry = false;
        band_index_wake_later(x);
        return;
    }
    if (x->table.end < plog_start(p->log) && p->settings.queue.dedup_ms > 0) {
        log_warn(
            "no replica has the de-duplication ids of deleted records; if they had any, a repeat "
            "within the window is delivered",
            "topic=%.*s partition=%d from=%" PRId64 " to=%" PRId64, BYTES_ARG(p->topic),
            p->key.partition, x->table.end, plog_start(p->log));
    }
    finish(x);
}

static void ask(struct band_index *x)
{
    const struct partition *p = x->partition;
    struct band_copy *c = &x->copy;

    if (may_ask(p) && p->replica.role.leader < 0) {
        c->progress_us = p->core->now_us;
        band_index_wake_later(x);
        return;
    }
    const int32_t node = find_source(p, c);

    if (node < 0) {
        end_round(x);
        return;
    }
    c->state = COPY_ASKING;
    c->asked_node = node;
    c->epoch = p->replica.role.epoch;
    c->call = (struct peer_call){.done = answered};
    band_peer_ask(p, node, x->table.end, &c->call);
}

static void take_block(struct band_index *x)
{
    const struct partition *p = x->partition;
    const struct band_id_rules rules = band_index_id_rules(p);
    struct band_copy *c = &x->copy;

    if (c->epoch != p->replica.role.epoch ||
        (p->replica.role.serving && c->block.summary.end > plog_end(p->log))) {
        next_source(c, true);
        return;
    }
    if (c->block.summary.end > MAX(band_index_indexable_end(x), plog_start(p->log))) {
        return;
    }
    band_index_skip_to(x, c->block.summary.first);
    if (image_allows(p->core->image, FEATURE_LEVEL_8)) { /* the source may have used outcomes */
        x->outcomes.unsaved_used_end =
            MIN(c->block.summary.end,
                transactions_stable_end(partition_transactions(p), plog_durable_end(p->log)));
    }
    const enum err e = band_table_adopt(&x->table, &c->block, &rules);

    drop_block(c);
    c->progress_us = p->core->now_us;
    x->needs_wake = true;
    if (e != OK) {
        band_index_fail(x, "copy", e);
        band_index_unload(x);
    } else if (c->goal != 0 && x->table.end >= MAX(c->goal, next_record(x))) {
        finish(x);
    }
}

void band_copy_work(struct band_index *x)
{
    if (x->copy.state == COPY_HOLDING) {
        take_block(x);
    }
    if (x->copy.state == COPY_READY) {
        band_table_seal(&x->table);
        /* A full disk must not stop delivery. */
        if (x->has_write_failed ? band_store_unsaved(x) < BAND_UNSAVED_MAX
                                : band_store_unsaved(x) == 0 && !timer_pending(&x->retry)) {
            ask(x);
        }
    }
}

/* ---- the leader during a move ---- */

static void successor_timer_fired(struct timer *t)
{
    struct band_index *x = CONTAINER_OF(t, struct band_index, copy.successor.timer);

    if (x->partition->reassigning && !x->partition->core->stopping) {
        reassignment_apply_continue(x->partition);
    }
}

static void successor_answered(struct core *on, struct peer_call *call, enum err e,
                               struct bytes response)
{
    struct band_index *x = CONTAINER_OF(call, struct band_index, copy.successor.call);
    struct band_reply reply;

    x->copy.successor.is_asked = false;
    x->copy.successor.is_ready =
        e == ERR_UNSUPPORTED || (e == OK && band_reply_read(response, &reply) && reply.is_settled &&
                                 reply.end >= plog_start(x->partition->log));
    x->copy.successor.timer.fire = successor_timer_fired;
    core_timer(on, &x->copy.successor.timer, SUCCESSOR_POLL_US);
}

void band_copy_forget_successor(struct band_index *x)
{
    if (x->copy.successor.is_asked) {
        peers_call_cancel(x->partition->core, &x->copy.successor.call);
    }
    timer_wheel_cancel(&x->partition->core->timers, &x->copy.successor.timer);
    x->copy.successor.is_asked = x->copy.successor.is_ready = false;
}

static void poll_move(struct band_index *x)
{
    if (!timer_pending(&x->copy.successor.timer)) {
        x->copy.successor.timer.fire = successor_timer_fired;
        core_timer(x->partition->core, &x->copy.successor.timer, SUCCESSOR_POLL_US);
    }
}

static void target_answered(struct core *on, struct peer_call *call, enum err e,
                            struct bytes response)
{
    struct band_index *x = CONTAINER_OF(call, struct band_index, copy.successor.call);

    (void)on, (void)response;
    x->copy.successor.is_asked = false;
    x->copy.capable_count += e == OK;
    if (e == ERR_UNSUPPORTED) {
        warn_about_old_node(x);
    }
    poll_move(x);
}

/* True if the move removes another replica that has finished its copy, and is alive or may be down for its upgrade. */
static bool removes_a_source(const struct partition *p, const struct image_partition *now)
{
    for (int32_t i = 0; i < now->replica_count; i++) {
        if (reassignment_removes(now, i) && !now->memberships[i].unfinished &&
            now->replicas[i] != p->core->node->broker_id &&
            (p->core->feature_level < FEATURE_LEVEL_6 ||
             peers_is_alive(p->core, now->replicas[i]))) {
            return true;
        }
    }
    return false;
}

/* True if a move has added this replica, and the ids may still be only on a node of an older version. */
static bool may_lack_ids(const struct band_index *x)
{
    const struct partition *p = x->partition;

    return x->state == BAND_INDEX_UNLOADED ||
           (x->copy.is_moved && (x->copy.state != COPY_IDLE || x->has_unsynced_files ||
                                 band_store_saved_end(x) < plog_start(p->log)));
}

/* A new replica that leads removes no member before it has the ids. No leader adds a replica that cannot copy them. */
static bool holds_members(struct band_index *x)
{
    const struct partition *p = x->partition;
    const struct image_partition *now = assignment_of(p);
    struct band_copy *c = &x->copy;

    if (now == NULL || p->settings.queue.dedup_ms == 0 || p->core->peers == NULL ||
        plog_start(p->log) == 0) {
        return false;
    }
    if (may_lack_ids(x) && removes_a_source(p, now)) {
        poll_move(x);
        return true;
    }
    if (c->capable_epoch != now->epoch) {
        band_copy_forget_successor(x);
        c->capable_epoch = now->epoch;
        c->capable_count = 0;
    }
    for (; c->capable_count < now->replica_count; c->capable_count++) {
        const int32_t node = now->replicas[c->capable_count];

        if (!reassignment_adds(now, c->capable_count) || node == p->core->node->broker_id) {
            continue;
        }
        if (!c->successor.is_asked && !timer_pending(&c->successor.timer)) {
            c->successor.is_asked = true;
            c->successor.call = (struct peer_call){.done = target_answered};
            band_peer_ask(p, node, INT64_MAX, &c->successor.call);
        }
        return true;
    }
    return false;
}

bool band_copy_awaits_successor(struct band_index *x, int32_t node)
{
    const struct partition *p = x->partition;
    const uint64_t now_us = p->core->now_us;
    struct band_copy *c = &x->copy;

    if (node == p->core->node->broker_id) {
        return holds_members(x);
    }
    if (!may_ask(p) || plog_start(p->log) == 0) {
        return false;
    }
    if (c->successor.node != node || c->successor.since_us == 0 ||
        now_us - c->successor.checked_us > SUCCESSOR_VALID_US) {
        band_copy_forget_successor(x);
        c->successor.node = node;
        c->successor.since_us = now_us;
    }
    c->successor.checked_us = now_us;
    if (c->successor.is_ready ||
        (band_index_has_failed(x) && now_us - c->successor.since_us > SUCCESSOR_PATIENCE_US)) {
        return false;
    }
    if (!c->successor.is_asked && !timer_pending(&c->successor.timer)) {
        c->successor.is_asked = true;
        c->successor.call = (struct peer_call){.done = successor_answered};
        band_peer_ask(p, node, INT64_MAX, &c->successor.call);
    }
    return true;
}
