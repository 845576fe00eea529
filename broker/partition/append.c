/* broker/partition/append.c: what happens to a batch on the core that owns its partition.
 *
 *     submit -> leader and room? --no--> room_waiting --.        cancel, deletion: out of either list
 *                |                                      |
 *                +<--------- there again ---------------'   another leads: NOT_LEADER_OR_FOLLOWER
 *                v
 *            producers_check -> duplicate: as if appended, at the old offset
 *                |   wrong: error; among replicas, once a majority says that this one leads
 *                v
 *            plog_append --error--> KAFKA_STORAGE_ERROR
 *                |
 *                +-- acks 0 --------------------------------> answer
 *                +-- acks 1 --> write_waiting --written-----> answer
 *                +-- acks -1 -> acks_waiting ---durable-----> answer
 *                                           ---failed-------> KAFKA_STORAGE_ERROR
 *
 * WAITING  Both lists are in order of arrival, which is the order of offsets but for duplicates; these wait
 *          behind their elders at no loss. Memory comes back when segments are written, of which nobody
 *          tells: every durable event and a timer of ROOM_RETRY_US try again, and only while somebody waits.
 * SPILLED  An append whose producer is being loaded from disk also waits in room_waiting. Other producers pass it.
 * LEAD     A change of leader takes some syncs, a client that was refused waits much longer before it tries again. So appends
 *          wait for the news, up to LEAD_WAIT_US.
 * OWNER    append_submit, append_cancel and done(): the request's core. All else: the partition's.
 * LIMITS   APPENDS_PARKED_MAX; their bytes are in the requests' budget.
 */
#include "broker/partition/append.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/core/directories.h"
#include "broker/image/backup_restore.h"
#include "broker/partition/in_sync.h"
#include "broker/partition/mirror_access.h"
#include "broker/partition/new_producer_id.h"
#include "broker/partition/remote_log.h"
#include "broker/partition/traffic.h"
#include "broker/partition/transaction_observer.h"
#include "protocol/batch_copy_range.h"
#include "storage/plog_producers.h"
#include "storage/producers/forgotten.h"
#include "storage/producers/retry_gap.h"
#include "storage/store.h"

enum {
    ROOM_RETRY_US = 2000,
    APPEND_TIME_BACK_MS_MAX = 60 * 1000, /* more: the machine's clock was set back */
    TAKEOVER_US = 10 * 1000 * 1000, /* requests of before a change of leader may still arrive */
    LEAD_WAIT_US = 3 * 1000 * 1000, /* some elections */
    LEAD_LOOK_US = 50 * 1000,
};

static void append_back_home(struct partition_op *op)
{
    struct append *a = CONTAINER_OF(op, struct append, op);
    struct request *rq = a->rq;

    a->answered = true;
    a->done(a);
    request_release(rq);
}

static void answer(struct append *a, enum kafka_error error)
{
    a->error = error;
    a->disk_full = error == KAFKA_STORAGE_ERROR && a->op.at != NULL &&
                   !store_journal_lacks_memory(plog_store(a->op.at->log)) &&
                   (a->disk_full || plog_state(a->op.at->log) == ERR_NOSPACE);
    if (error != KAFKA_NONE) {
        a->base_offset = -1;
        a->log_append_time_ms = -1;
    }
    if (kafka_error_info(error)->retriable && a->op.at != NULL) {
        producers_refused(plog_producers(a->op.at->log), &a->header,
                          store_now(a->op.at->core->store).latest_ms);
    }
    partition_op_finish(&a->op);
}

static void append_finish(struct append *a, enum kafka_error error)
{
    if (error != KAFKA_NONE && kafka_error_info(error)->retriable && a->op.at != NULL) {
        retry_gap_open(plog_producers(a->op.at->log), &a->header,
                       store_now(a->op.at->core->store).latest_ms);
    }
    answer(a, error);
}

static void wait_in(struct list *list, struct append *a)
{
    list_add_last(list, &a->link);
    a->waits_in = list;
}

static void unlink_append(struct append *a)
{
    list_remove(a->waits_in, &a->link);
    a->waits_in = NULL;
}

/* True if the batch may be acknowledged, given the acknowledged `end` for its acks. A batch of a transaction must also be durable,
 * because the coordinator's commit can survive a power failure that the batch does not. */
static bool is_safe(const struct append *a, int64_t end)
{
    return a->last_offset < end && (!batch_is_transactional(&a->header) ||
                                    a->last_offset < replica_promised(&a->op.at->replica));
}

/* It is in the log: answer now, or when it is as safe as the producer wants it. */
static void appended(struct append *a, struct partition *p)
{
    a->log_start_offset = partition_log_start(p);
    if (a->acks == 0 || is_safe(a, replica_acknowledged(&p->replica, a->acks))) {
        append_finish(a, KAFKA_NONE);
    } else if (a->acks == -1) {
        a->appended_us = p->core->now_us;
        wait_in(&p->acks_waiting, a);
    } else {
        replica_write_soon(&p->replica);
        wait_in(&p->write_waiting, a);
    }
}

/* The request's core stamped its own time, and cores differ by the length of a turn. The time of a partition does not
 * run back for that; it does follow a clock that was wrong and is set right. */
static void keep_time_rising(struct append *a, struct partition *p)
{
    int64_t back_ms = p->append_time_ms - a->log_append_time_ms;

    if (a->log_append_time_ms == BATCH_NO_TIMESTAMP) {
        return; /* the records keep their own */
    }
    if (back_ms > 0 && back_ms <= APPEND_TIME_BACK_MS_MAX) {
        a->log_append_time_ms = p->append_time_ms;
        /* The verdict made a copy when it stamped the batch. */
        batch_stamp_append_time((uint8_t *)(uintptr_t)a->batch.at, a->batch.len, p->append_time_ms);
    }
    p->append_time_ms = a->log_append_time_ms;
}

/* A producer sends several batches at once. When the first was refused because this replica did not lead yet, the next must
 * not be taken for the beginning: the first would come too late. */
static bool comes_too_early(const struct append *a, struct partition *p)
{
    return replica_is_replicated(&p->replica) && a->header.base_sequence > 0 &&
           p->core->now_us - p->serves_since_us < TAKEOVER_US &&
           copy_range_first(a->header.producer_id, a->header.base_sequence) < 0 &&
           !producers_know_sequence(plog_producers(p->log), a->header.producer_id);
}

static enum producer_verdict check_sequence(const struct append *a, const struct partition *p,
                                            struct producer_duplicate *old)
{
    const struct producers *producers = plog_producers(p->log);
    enum producer_verdict verdict = producers_check(producers, &a->header, old);

    return verdict == PRODUCER_APPEND && a->starts_at_zero && a->header.base_sequence != 0 &&
                   !producers_know_sequence(producers, a->header.producer_id)
               ? PRODUCER_OUT_OF_ORDER
               : verdict;
}

static void append_at_owner(struct partition_op *op, struct partition *p);

static void confirmed(struct replica_confirmation *c, bool leads)
{
    struct append *a = CONTAINER_OF(c, struct append, confirmation);

    a->confirmed = leads;
    if (!leads || a->op.at->deleted) {
        append_finish(a, KAFKA_NOT_LEADER_OR_FOLLOWER);
    } else {
        append_at_owner(&a->op, a->op.at);
    }
}

/* An error that ends what the producer does. A leader that was replaced without knowing has not seen its newest batches, so
 * it asks the others first. */
static void refuse(struct append *a, struct partition *p, enum kafka_error error)
{
    if (!replica_is_replicated(&p->replica) || a->confirmed) {
        a->log_start_offset = partition_log_start(p);
        append_finish(a, error);
        return;
    }
    a->confirmation.done = confirmed;
    replica_confirm(&p->replica, &a->confirmation);
}

/* A producer does one thing at a time: either it is in a transaction, or it is not. */
static enum kafka_error check_transaction(const struct append *a, const struct partition *p)
{
    int64_t id = a->header.producer_id;

    if (batch_is_transactional(&a->header)) {
        return partition_check_stand(p, id, a->stand);
    }
    return batch_has_producer(&a->header) &&
                   transactions_begun_at(partition_transactions(p), id) >= 0
               ? KAFKA_INVALID_TXN_STATE
               : KAFKA_NONE;
}

/* What the log cannot remember as aborted must not begin. */
static bool begins_too_many(const struct append *a, const struct partition *p)
{
    const struct transactions *t = partition_transactions(p);

    return batch_is_transactional(&a->header) && !transactions_may_begin(t) &&
           transactions_begun_at(t, a->header.producer_id) < 0;
}

static void finish_with_message(struct append *a, enum kafka_error error, const char *message)
{
    size_t bytes = strlen(message) + 1;

    if (a->acks != 0 &&
        (a->refusal = mem_alloc(bytes)) != NULL) { /* the request's arena belongs to another core */
        memcpy(a->refusal, message, bytes);
    }
    append_finish(a, error);
}

/* Refuses the append and returns true if its transaction can add no more batches. */
static bool refuse_if_final(struct append *a, const struct partition *p)
{
    const char *message = batch_is_transactional(&a->header)
                              ? observers_final_refusal(p, a->header.producer_id)
                              : NULL;

    if (message != NULL) {
        finish_with_message(a, KAFKA_POLICY_VIOLATION, message);
    }
    return message != NULL;
}

/* Asks the partition's observers. False: the append was refused. */
static bool admit(struct append *a, struct partition *p)
{
    const char *message = "";
    enum kafka_error error = p->observers == NULL ? KAFKA_NONE : observers_admit(p, &message);

    if (error == KAFKA_NOT_ENOUGH_REPLICAS && refuse_if_final(a, p)) {
        return false;
    }
    if (error == KAFKA_NONE && a->copy.source != 0) {
        error = copy_guard_check(p, a->copy);
    }
    if (error == KAFKA_NONE) {
        return true;
    }
    finish_with_message(a, error, message);
    return false;
}

/* False: the append was refused, or is a duplicate. */
static bool is_next_in_sequence(struct append *a, struct partition *p)
{
    struct producer_duplicate old;

    switch (check_sequence(a, p, &old)) {
    case PRODUCER_APPEND:
        if (a->copy.letter_session != 0 || a->copy.only_confirms) {
            enum kafka_error error = copy_guard_check_letters(p, a->header.producer_id, a->copy);

            if (error != KAFKA_NONE) {
                refuse(a, p, error);
                return false;
            }
        }
        break;
    case PRODUCER_DUPLICATE:
        a->base_offset = old.base_offset;
        a->last_offset = old.last_offset;
        a->log_append_time_ms = old.timestamp;
        appended(a, p);
        return false;
    case PRODUCER_OUT_OF_ORDER:
        if (refuse_if_final(a, p)) { /* librdkafka would keep this batch until it times out */
            return false;
        }
        if (retry_gap_excuse(plog_producers(p->log), &a->header,
                             store_now(p->core->store).latest_ms)) {
            answer(a, KAFKA_NOT_ENOUGH_REPLICAS);
            return false;
        }
        refuse(a, p, KAFKA_OUT_OF_ORDER_SEQUENCE_NUMBER);
        return false;
    case PRODUCER_FORGOTTEN: /* retriable, because another leader may know, and the batch may be stored */
        new_producer_id_request(p);
        finish_with_message(a, KAFKA_NOT_ENOUGH_REPLICAS,
                            FORGOTTEN_MESSAGE
                            ", and cannot tell "
                            "whether it already has this batch. "
                            "Send it from a new producer with a current timestamp, or lower "
                            "producer.id.expiration.ms to 600000; "
                            "either may store it twice.");
        return false;
    case PRODUCER_FENCED:
        refuse(a, p, KAFKA_INVALID_PRODUCER_EPOCH);
        return false;
    }
    return true;
}

/* False: there is no room, nothing happened. Otherwise the append is answered or waits for the disk. */
static bool try_append(struct append *a, struct partition *p)
{
    struct plog_appended at;

    if (a->unverified) {
        append_finish(a, KAFKA_NOT_ENOUGH_REPLICAS);
        return true;
    }
    if (!is_next_in_sequence(a, p)) {
        return true;
    }
    if (comes_too_early(a, p)) {
        append_finish(a, KAFKA_NOT_LEADER_OR_FOLLOWER);
        return true;
    }
    enum kafka_error error = check_transaction(a, p);
    if (error == KAFKA_NOT_LEADER_OR_FOLLOWER || error == KAFKA_NOT_ENOUGH_REPLICAS) {
        append_finish(a, error); /* it comes again, and the coordinator is asked again */
        return true;
    }
    if (error != KAFKA_NONE) {
        refuse(a, p, error);
        return true;
    }
    if (begins_too_many(a, p)) {
        refuse(a, p, KAFKA_POLICY_VIOLATION);
        return true;
    }
    if (batch_has_producer(&a->header) && !plog_admits_producer(p->log, &a->header)) {
        finish_with_message(a, KAFKA_NOT_ENOUGH_REPLICAS,
                            "The broker's memory for producers and aborted transactions is full. "
                            "Retry later, trim the topic, or give the broker more memory.");
        return true;
    }
    if (!admit(a, p)) {
        return true;
    }
    keep_time_rising(a, p);

    enum err e = replica_append(&p->replica, a->batch, &at);

    if (e == ERR_LIMIT) {
        return false;
    }
    if (e != OK) {
        a->disk_full = e == ERR_NOSPACE; /* also the disks of the followers */
        append_finish(a, e == ERR_NOT_LEADER ? KAFKA_NOT_LEADER_OR_FOLLOWER : KAFKA_STORAGE_ERROR);
        return true;
    }
    if (a->copy.source != 0) {
        copy_guard_appended(p, a->copy.source);
    }
    a->base_offset = at.base_offset;
    a->last_offset = at.last_offset;
    partition_appended(p, a->batch.len);
    traffic_produced(p, a->batch.len, at.last_offset - at.base_offset + 1);
    appended(a, p);
    return true;
}

/* ---- no leader, no room ---- */

static enum err load_producer(const struct append *a, const struct partition *p)
{
    return batch_has_producer(&a->header) && p->replica.role.serving
               ? plog_load_producer(p->log, a->header.producer_id)
               : OK;
}

/* The first parked append that does not wait for its producer to be loaded, or NULL. */
static struct append *next_parked(const struct partition *p)
{
    list_for_each (&p->room_waiting, link) {
        struct append *a = CONTAINER_OF(link, struct append, link);

        if (load_producer(a, p) != ERR_AGAIN) {
            return a;
        }
    }
    return NULL;
}

/* False: it has to wait, nothing happened. */
static bool take(struct append *a, struct partition *p)
{
    if (plog_is_stalled(p->log) || (!p->replica.role.serving && plog_is_offline(p->log))) {
        append_finish(a, KAFKA_STORAGE_ERROR);
        return true;
    }
    if (replica_leadership_is_pending(&p->replica) &&
        p->core->now_us - a->arrived_us < LEAD_WAIT_US) {
        return false;
    }
    if (!p->replica.role.serving) {
        append_finish(a, KAFKA_NOT_LEADER_OR_FOLLOWER);
        return true;
    }
    if (!plog_is_known(p->log)) { /* its producers are unknown too: no sequence can be validated */
        append_finish(a, KAFKA_STORAGE_ERROR);
        return true;
    }
    /* Before the sequence check, which would take the batch for a duplicate if the source had a producer with its id. */
    switch (mirror_access(p)) {
    case MIRROR_WRITABLE:
        break;
    case MIRROR_WRITABLE_SOON:
        return false;
    case MIRROR_READ_ONLY:
        if (image_is_restoring_topic(p->core->image,
                                     p->key.topic_id)) { /* producers retry this error */
            finish_with_message(a, KAFKA_NOT_ENOUGH_REPLICAS,
                                "This topic is being restored from a backup.");
            return true;
        }
        finish_with_message(a, KAFKA_POLICY_VIOLATION, MIRROR_READ_ONLY_MESSAGE);
        return true;
    }
    if (a->acks == -1 && !in_sync_enough(p)) {
        append_finish(a, KAFKA_NOT_ENOUGH_REPLICAS);
        return true;
    }
    const enum err e = load_producer(a, p);

    if (e != OK && e != ERR_AGAIN) {
        append_finish(a, KAFKA_STORAGE_ERROR);
        return true;
    }
    return e == OK && try_append(a, p);
}

static void retry_parked(struct partition *p);

static void retry_now(struct partition *p)
{
    partition_enter(p);
    retry_parked(p);
    partition_leave(p);
}

static void room_timer_fired(struct timer *t)
{
    retry_now(CONTAINER_OF(t, struct partition, room_timer));
}

static void room_found(struct room_waiter *w)
{
    retry_now(CONTAINER_OF(w, struct partition, room_waiter));
}

static void retry_later(struct partition *p)
{
    size_t bytes = CONTAINER_OF(list_first(&p->room_waiting), struct append, link)->batch.len;

    /* In a cluster the room would otherwise always go to the entries from other leaders. */
    if (p->core->raft.windows != NULL && plog_state(p->log) == OK &&
        !plog_has_room(p->log, bytes)) {
        p->room_waiter.log = p->log;
        p->room_waiter.bytes = bytes;
        p->room_waiter.ready = room_found;
        room_queue_join(p->core, &p->room_waiter);
    }
    if (!timer_pending(&p->room_timer)) {
        p->room_timer.fire = room_timer_fired;
        core_timer(p->core, &p->room_timer,
                   replica_leadership_is_pending(&p->replica) ? LEAD_LOOK_US : ROOM_RETRY_US);
    }
}

static void park(struct append *a, struct partition *p)
{
    if (p->room_waiting.len >= APPENDS_PARKED_MAX) {
        append_finish(a, KAFKA_REQUEST_TIMED_OUT);
        return;
    }
    wait_in(&p->room_waiting, a);
    retry_later(p);
}

static void retry_parked(struct partition *p)
{
    for (struct append *a; (a = next_parked(p)) != NULL;) {
        if (p->replica.role.serving && !plog_has_room(p->log, a->batch.len) &&
            plog_state(p->log) == OK) {
            break;
        }
        unlink_append(a);
        if (!take(a, p)) {
            list_add_first(&p->room_waiting, &a->link);
            a->waits_in = &p->room_waiting;
            break;
        }
    }
    if (!list_empty(&p->room_waiting)) {
        retry_later(p);
    }
}

/* ---- the owner's events ---- */

static void append_at_owner(struct partition_op *op, struct partition *p)
{
    struct append *a = CONTAINER_OF(op, struct append, op);

    if (p == NULL) {
        append_finish(a, KAFKA_NOT_LEADER_OR_FOLLOWER);
        return;
    }
    a->arrived_us = p->core->now_us;
    if (next_parked(p) != NULL || !take(a, p)) {
        park(a, p);
    }
}

/* Answers everything in `list`, which belongs to the caller alone. */
static void append_finish_all(struct list *list, enum kafka_error error)
{
    while (!list_empty(list)) {
        struct append *a = CONTAINER_OF(list_first(list), struct append, link);

        unlink_append(a);
        append_finish(a, error);
    }
}

static void count_commit(const struct append *a)
{
    struct core *owner = a->op.owner;

    if (a->acks == -1) {
        owner->stats.commits++;
        owner->stats.commit_us += owner->now_us - a->appended_us;
    }
}

/* Answers those below `end`. The others wait on, or with e, fail: duplicates may stand anywhere among them. */
static void advance(struct list *waiting, int64_t end, enum err e)
{
    struct list lost;

    list_init(&lost);
    list_for_each (waiting, link) {
        struct append *a = CONTAINER_OF(link, struct append, link);

        if (e != OK && !is_safe(a, end)) {
            unlink_append(a);
            wait_in(&lost, a);
        }
    }
    append_finish_all(&lost, KAFKA_STORAGE_ERROR);
    while (!list_empty(waiting)) {
        struct append *a = CONTAINER_OF(list_first(waiting), struct append, link);

        if (!is_safe(a, end)) {
            break;
        }
        unlink_append(a);
        count_commit(a);
        append_finish(a, KAFKA_NONE);
    }
}

void appends_advance(struct partition *p, enum err e)
{
    advance(&p->write_waiting, replica_acknowledged(&p->replica, 1), e);
    advance(&p->acks_waiting, replica_acknowledged(&p->replica, -1), e);
    retry_parked(p);
}

void appends_follow_lead(struct partition *p)
{
    new_producer_id_request(p);
    if (!p->replica.role.serving) { /* what these have written may be gone */
        append_finish_all(&p->acks_waiting, KAFKA_NOT_LEADER_OR_FOLLOWER);
        append_finish_all(&p->write_waiting, KAFKA_NOT_LEADER_OR_FOLLOWER);
    }
    retry_parked(p);
}

void appends_refuse_unreplicated(struct partition *p)
{
    append_finish_all(&p->acks_waiting, KAFKA_NOT_ENOUGH_REPLICAS_AFTER_APPEND);
}

void appends_refuse(struct partition *p, enum kafka_error error)
{
    append_finish_all(&p->acks_waiting, error);
    append_finish_all(&p->write_waiting, error);
    append_finish_all(&p->room_waiting, error);
}

/* ---- before a batch of a transaction ---- */

static bool is_open(const struct partition *p, const struct transaction_look *l)
{
    return transactions_begun_at(partition_transactions(p), l->producer_id) >= 0 &&
           producers_epoch(plog_producers(p->log), l->producer_id) == l->producer_epoch;
}

static void look_at_owner(struct partition_op *op, struct partition *p)
{
    struct transaction_look *l = CONTAINER_OF(op, struct transaction_look, op);

    bool led = p != NULL && p->replica.role.serving;

    l->open = !led || is_open(p, l);
    if (led) { /* else the stand is none that there is, also when this replica begins to lead before the append */
        l->stand = partition_producer_fence(p, l->producer_id);
        l->coordinator_epoch = producers_coordinator_epoch(plog_producers(p->log), l->producer_id);
    }
    if (led && mirror_access(p) != MIRROR_WRITABLE) {
        l->open = false; /* an open transaction with this producer id is the source's */
    }
    partition_op_finish(op);
}

static void look_back_home(struct partition_op *op)
{
    struct transaction_look *l = CONTAINER_OF(op, struct transaction_look, op);

    l->done(l);
}

void transaction_look(struct core *from, struct transaction_look *l)
{
    l->op.run = look_at_owner;
    l->op.done = look_back_home;
    l->stand = (struct producer_fence){.leader_epoch = -1, .last_end = -1};
    partition_op_submit(from, &l->op);
}

/* ---- the request's side ---- */

void append_submit(struct request *rq, struct append *a)
{
    a->rq = rq;
    a->op.run = append_at_owner;
    a->op.done = append_back_home;
    a->base_offset = -1;
    a->log_start_offset = -1;
    request_uses_partition(rq, &a->op.topic_id, a->op.partition);
    request_hold(rq);
    partition_op_submit(rq->core, &a->op);
}

static void cancel_came_back(struct core *on, struct message *m)
{
    struct append *a = CONTAINER_OF(m, struct append, cancel);

    ASSERT(on == a->rq->core);
    request_release(a->rq);
}

static void cancel_on_owner(struct core *on, struct message *m)
{
    struct append *a = CONTAINER_OF(m, struct append, cancel);

    if (a->waits_in != NULL) {
        unlink_append(a);
        append_finish(a, KAFKA_REQUEST_TIMED_OUT);
    }
    m->run = cancel_came_back;
    mailbox_send(on, a->rq->core->index, m);
}

void append_cancel(struct append *a)
{
    struct core *from = a->rq->core;

    ASSERT(!a->answered);
    request_hold(a->rq);
    a->cancel.run = cancel_on_owner;
    mailbox_send(from, a->op.sent_to, &a->cancel);
}
