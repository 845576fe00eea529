/* broker/coordinators/share/share_request.c: turns a ShareFetch or ShareAcknowledge into a share_call, and collects its results.
 *
 * A client normally sends all requests of a session on one connection, so the session is on the request's core. The other cores
 * are searched only to open a session, or if it is not found here.
 */
#include "broker/coordinators/share/share_request.h"

#include <stdlib.h>

#include "broker/coordinators/share/share_feature.h"
#include "broker/core/node.h"
#include "broker/security/access.h"

enum { MEMBER_ID_BYTES_MAX = 36 };

/* ---- the response ---- */

int32_t share_request_topic_len(const struct share_request *r, int32_t at)
{
    int32_t end = at + 1;

    while (end < r->count && uuid_equal(r->targets[end].id.topic_id, r->targets[at].id.topic_id)) {
        end++;
    }
    return end - at;
}

int32_t share_request_topic_count(const struct share_request *r)
{
    int32_t count = 0;

    for (int32_t at = 0; at < r->count; at += share_request_topic_len(r, at)) {
        count++;
    }
    return count;
}

static void finish(struct share_request *r)
{
    r->done(r);
    request_release(r->rq);
}

static void refuse(struct share_request *r, enum kafka_error error, struct bytes message)
{
    r->error = error;
    r->message = message;
    r->count = r->lock_ms = 0;
    finish(r);
}

static bool is_led_elsewhere(enum kafka_error error)
{
    return error == KAFKA_NOT_LEADER_OR_FOLLOWER || error == KAFKA_FENCED_LEADER_EPOCH;
}

/* True if the partition belongs in the response. A session's partition is omitted if it has nothing to report. */
static bool is_shown(const struct share_request *r, const struct share_target *t)
{
    return (t->is_named && (r->has_acks || !r->is_fetch)) || t->is_new || t->error != KAFKA_NONE ||
           (t->part != NULL && t->part->result.acquired_count > 0);
}

static void called(struct share_call *call)
{
    struct share_request *r = CONTAINER_OF(call, struct share_request, call);
    int32_t shown = 0;

    timer_wheel_cancel(&call->core->timers, &r->timer);
    if (r->lost_wait_us > 0 && call->record_count == 0) {
        request_end_wait_early(r->rq, r->lost_wait_us);
    }

    share_session_leave(&r->fetch);
    for (int32_t i = 0; i < r->count; i++) {
        struct share_target *t = &r->targets[i];

        if (t->part != NULL) {
            t->error = t->part->result.error;
            t->ack_error =
                t->part->request.ack_count > 0 ? t->part->result.ack_error : t->ack_error;
        }
        if (is_led_elsewhere(t->error) || is_led_elsewhere(t->ack_error)) {
            t->leader = leader_hint(&r->hints, r->rq, t->topic, t->id.partition);
        }
        if (is_shown(r, t)) {
            r->targets[shown++] = *t;
        }
    }
    r->count = shown;
    r->rq->fetch_queued_us = call->claim.since_us;
    finish(r);
}

static void sent(struct request *rq)
{
    struct share_request *r = rq->handler_state;

    timer_wheel_cancel(&rq->core->timers, &r->timer);
    share_session_leave(&r->fetch);
    if (r->is_started) {
        share_call_end(&r->call);
    }
}

/* ---- the call ---- */

static bool acks_are_valid(const struct share_request *r, const struct share_target *t)
{
    int8_t highest = r->may_renew ? SHARE_ACK_RENEW : SHARE_ACK_REJECT;
    int64_t last = -1;

    for (int32_t i = 0; i < t->ack_count; i++) {
        const struct share_ack *a = &t->acks[i];

        if (a->first_offset <= last || a->last_offset < a->first_offset ||
            a->last_offset == INT64_MAX ||
            (a->type_count != 1 && a->type_count - 1 != a->last_offset - a->first_offset)) {
            return false;
        }
        for (int32_t k = 0; k < a->type_count; k++) {
            if (a->types[k] < SHARE_ACK_GAP || a->types[k] > highest) {
                return false;
            }
        }
        last = a->last_offset;
    }
    return true;
}

/* Builds the share_part for a target. If the target has an error, the part does nothing. */
static struct share_part part_of(const struct share_request *r, struct share_target *t,
                                 enum kafka_error error)
{
    bool is_closing = r->epoch == SHARE_SESSION_CLOSE;
    bool acquires = r->is_fetch && t->is_in_session && !is_closing && r->call.records_max > 0 &&
                    r->call.bytes_max > 0;
    struct share_part part = {
        .request = {.topic_id = t->id.topic_id, .partition = t->id.partition}};

    if (error == KAFKA_NONE &&
        (t->id.partition < 0 || t->id.partition >= t->topic->partition_count)) {
        error = KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    }
    if (error != KAFKA_NONE) {
        t->error = acquires ? error : KAFKA_NONE;
        t->ack_error = t->ack_count > 0 || !r->is_fetch ? error : KAFKA_NONE;
        return part;
    }
    if (t->ack_error == KAFKA_NONE && acks_are_valid(r, t)) {
        part.request.acks = t->acks;
        part.request.ack_count = t->ack_count;
    } else {
        t->ack_error = KAFKA_INVALID_REQUEST;
    }
    part.request.acquire = acquires;
    part.request.release = is_closing;
    return part;
}

/* Rotates the first partition with each request, so that a busy one does not starve the others. */
static void make_parts(struct share_request *r)
{
    const struct share_target *previous = NULL;
    enum kafka_error error = KAFKA_NONE;

    for (int32_t i = 0; i < r->count; i++) {
        struct share_target *t =
            &r->targets[((uint32_t)MAX(r->epoch, 0) + (uint32_t)i) % (uint32_t)r->count];
        struct share_part *part = &r->call.parts[r->call.count];

        if (previous != NULL && uuid_equal(previous->id.topic_id, t->id.topic_id)) {
            t->topic = previous->topic;
        } else {
            error = access_topic_id(r->rq, t->id.topic_id, ACL_READ, &t->topic);
        }
        previous = t;
        *part = part_of(r, t, error);
        if (part->request.ack_count > 0 || part->request.acquire || part->request.release) {
            request_uses_partition(r->rq, &t->id.topic_id, t->id.partition);
            t->part = part;
            r->call.count++;
        }
    }
}

static void check_wait(struct timer *t)
{
    struct share_request *r = CONTAINER_OF(t, struct share_request, timer);

    if (request_may_wait(r->rq)) {
        request_timer(r->rq, t, REQUEST_WAIT_CHECK_US);
    } else {
        r->lost_wait_us = r->call.wait_us;
        share_call_stop_waiting(&r->call);
    }
}

static void charge_call(struct share_request *r)
{
    request_charge(r->rq);
    if (r->call.wait_us > 0 && !request_may_wait(r->rq)) {
        r->lost_wait_us = r->call.wait_us;
        r->call.wait_us = 0;
    } else if (r->call.wait_us > REQUEST_WAIT_CHECK_US) {
        r->timer.fire = check_wait;
        request_timer(r->rq, &r->timer, REQUEST_WAIT_CHECK_US);
    }
}

/* `session` is NULL if it is on another core, or has been closed by this request. */
static void start_call(struct share_request *r, struct share_session *session)
{
    struct request *rq = r->rq;

    if (r->call.parts == NULL) {
        r->call.parts = ARENA_ARRAY(rq->arena, struct share_part, r->count);
    }
    if (r->call.parts == NULL) {
        refuse(r, KAFKA_SHARE_SESSION_LIMIT_REACHED, BYTES_NULL);
        return;
    }
    if (request_abandoned(rq)) {
        r->call.records_max = 0;
    }
    make_parts(r);
    r->call.bytes_max =
        MIN(r->call.bytes_max, (size_t)config_i64(rq->core->config, CONFIG_FETCH_MAX_BYTES));
    r->call.claim.since_us = rq->fetch_queued_us;
    r->call.claim.is_express = rq->drains_quickly;
    r->call.wait_us = rq->core->stopping ? 0 : r->call.wait_us;
    r->call.may_create = true;
    r->call.done = called;
    if (r->call.count == 0) {
        called(&r->call);
        return;
    }
    if (session != NULL) {
        share_session_enter(session, &r->fetch, &r->call);
    }
    charge_call(r);
    r->is_started = true;
    share_call_start(&r->call);
}

/* ---- the session; this part runs on the session's core ---- */

/* Adds the session's partitions to the targets. */
static bool merge(struct share_request *r, const struct share_session *s)
{
    struct share_target *all = ARENA_ARRAY(r->rq->arena, struct share_target, r->count + s->count);
    int32_t count = 0;

    for (int32_t named = 0, kept = 0; all != NULL && (named < r->count || kept < s->count);) {
        int order = named == r->count ? 1
                    : kept == s->count
                        ? -1
                        : share_partition_compare(&r->targets[named].id, &s->partitions[kept]);
        struct share_target *t = &all[count++];

        if (order <= 0) {
            *t = r->targets[named++];
        }
        if (order >= 0) {
            t->id = s->partitions[kept++];
        }
        t->is_new = order < 0 && r->epoch != SHARE_SESSION_CLOSE;
        t->is_in_session = true;
    }
    r->targets = all;
    r->count = count;
    return all != NULL;
}

/* Replaces the session's partitions with the merged targets, minus the request's forgotten partitions. */
static bool update_partitions(struct share_request *r, struct share_session *s)
{
    int32_t count = r->count, at = 0;

    for (int32_t i = 0; i < r->forgotten_count && r->count > 0; i++) {
        struct share_target *t = bsearch(&r->forgotten[i], r->targets, (size_t)r->count, sizeof(*t),
                                         share_partition_compare);

        if (t != NULL && t->is_in_session) {
            t->is_in_session = t->is_new = false;
            count--;
        }
    }
    if (count == r->count && count == s->count) {
        return true;
    }
    if (!share_session_resize(s, count)) {
        return false;
    }
    for (int32_t i = 0; i < r->count; i++) {
        if (r->targets[i].is_in_session) {
            s->partitions[at++] = r->targets[i].id;
        }
    }
    return true;
}

/* Applies the request to the session, or sets r->error. Returns the session, or NULL if the request closed it. */
static struct share_session *use_session(struct share_request *r, struct share_session *s)
{
    r->has_session = true;
    r->call.session = s->serial;
    r->lock_ms = share_session_lock_ms(s, r->rq->image);
    if (r->epoch == SHARE_SESSION_CLOSE) {
        (void)merge(r, s); /* an exhausted arena closes the connection */
        share_session_drop(s);
        return NULL;
    }
    if (r->epoch != s->epoch) {
        r->error = KAFKA_INVALID_SHARE_SESSION_EPOCH;
    } else if (r->is_fetch && !(merge(r, s) && update_partitions(r, s))) {
        r->error = KAFKA_SHARE_SESSION_LIMIT_REACHED;
    } else {
        s->epoch = s->epoch == INT32_MAX ? 1 : s->epoch + 1;
    }
    return s;
}

/* ---- finding the session ---- */

static void limit_reached(struct timer *t)
{
    refuse(CONTAINER_OF(t, struct share_request, timer), KAFKA_SHARE_SESSION_LIMIT_REACHED,
           BYTES("The broker has group.share.max.share.sessions share sessions, or no memory for "
                 "more."));
}

static void continue_with(struct share_request *r, struct share_session *session)
{
    enum { LIMIT_WAIT_US_MAX = 1000 * 1000 };

    if (r->error == KAFKA_SHARE_SESSION_LIMIT_REACHED) {
        if (session != NULL) {
            share_session_drop(session);
        }
        uint64_t delay_us = MIN(r->call.wait_us, (uint64_t)LIMIT_WAIT_US_MAX);

        if (!request_may_wait(r->rq)) {
            request_end_wait_early(r->rq, delay_us);
            delay_us = 0;
        }
        r->timer.fire = limit_reached; /* delay the error, because clients retry at once */
        request_timer(r->rq, &r->timer, delay_us);
    } else if (r->error != KAFKA_NONE) {
        refuse(r, r->error, BYTES_NULL);
    } else {
        start_call(r, session);
    }
}

static bool search_on_core(struct core *on, struct core_collect *collect)
{
    struct share_request *r = CONTAINER_OF(collect, struct share_request, collect);
    struct share_session *s =
        r->has_session ? NULL : share_session_find(on, r->call.group, r->call.member);

    if (s != NULL) {
        (void)use_session(r, s);
    }
    return false;
}

static void search_done(struct core_collect *collect)
{
    struct share_request *r = CONTAINER_OF(collect, struct share_request, collect);

    r->error = r->has_session ? r->error : KAFKA_SHARE_SESSION_NOT_FOUND;
    continue_with(r, NULL);
}

/* Runs on each core: counts its sessions, and drops an old session that the member left on another connection. */
static bool open_on_core(struct core *on, struct core_collect *collect)
{
    struct share_request *r = CONTAINER_OF(collect, struct share_request, collect);
    struct share_session *old =
        on == r->call.core ? NULL : share_session_find(on, r->call.group, r->call.member);

    if (old != NULL) {
        share_session_drop(old);
    }
    share_sessions_supersede(on, r->call.group, r->call.member, r->call.session);
    r->sessions += share_session_count(on);
    return false;
}

static void open_done(struct core_collect *collect)
{
    struct share_request *r = CONTAINER_OF(collect, struct share_request, collect);
    struct share_session *s = share_session_find(r->call.core, r->call.group, r->call.member);

    r->call.core->node->share_sessions_opening--;
    if (s == NULL) {
        r->error = KAFKA_SHARE_SESSION_NOT_FOUND;
    } else if ((int64_t)r->sessions >
               config_i64(r->call.core->config, CONFIG_GROUP_SHARE_MAX_SHARE_SESSIONS)) {
        r->error = KAFKA_SHARE_SESSION_LIMIT_REACHED;
    }
    continue_with(r, s);
}

/* The session is added before the sessions are counted, so that two cores cannot both take the last slot. */
static void open_session(struct share_request *r, struct share_session *old)
{
    if (request_abandoned(r->rq) || r->rq->close_watches == NULL) {
        refuse(r, KAFKA_SHARE_SESSION_NOT_FOUND, BYTES_NULL);
        return;
    }
    if (old != NULL) {
        share_session_drop(old);
    }
    r->call.core->node->share_sessions_opening++;
    struct share_session *s =
        share_session_open(r->call.core, r->call.group, r->call.member, r->rq->close_watches);
    r->forgotten_count = 0;
    if (s == NULL || !merge(r, s) || !update_partitions(r, s)) {
        r->call.core->node->share_sessions_opening--;
        r->error = KAFKA_SHARE_SESSION_LIMIT_REACHED;
        continue_with(r, s);
        return;
    }
    r->call.session = s->serial;
    r->lock_ms = share_session_lock_ms(s, r->rq->image);
    /* This array is most of the request's memory, so it must be counted before the core reads
     * further requests. */
    r->call.parts = ARENA_ARRAY(r->rq->arena, struct share_part, r->count);
    request_charge(r->rq);
    r->collect = (struct core_collect){.visit = open_on_core, .done = open_done};
    core_collect_start(r->call.core, &r->collect);
}

/* ---- the request ---- */

/* Sorts and deduplicates the targets. Acknowledgements for a partition that is listed twice are rejected. */
static void sort_targets(struct share_request *r)
{
    int32_t count = 0;

    if (r->count > 1) {
        qsort(r->targets, (size_t)r->count, sizeof(r->targets[0]), share_partition_compare);
    }
    for (int32_t i = 0; i < r->count; i++) {
        struct share_target *t = &r->targets[i];

        t->is_named = true;
        r->has_acks = r->has_acks || t->ack_count > 0;
        if (count == 0 || share_partition_compare(t, &r->targets[count - 1]) != 0) {
            r->targets[count++] = *t;
        } else if (t->ack_count > 0 || r->targets[count - 1].ack_count > 0) {
            r->targets[count - 1].ack_error = KAFKA_INVALID_REQUEST;
        }
    }
    r->count = count;
}

/* Validates the request. Returns false if it was rejected. */
static bool check(struct share_request *r)
{
    if (share_feature_refusal(r->rq).at != NULL) {
        refuse(r, KAFKA_UNSUPPORTED_VERSION, share_feature_refusal(r->rq));
    } else if (r->call.group.len == 0) {
        refuse(r, KAFKA_INVALID_REQUEST, BYTES("The group id is empty."));
    } else if (r->call.member.len == 0 || r->call.member.len > MEMBER_ID_BYTES_MAX) {
        refuse(r, KAFKA_INVALID_REQUEST, BYTES("The member id must have 1 to 36 characters."));
    } else if (r->epoch == SHARE_SESSION_OPEN && !r->is_fetch) {
        refuse(r, KAFKA_INVALID_SHARE_SESSION_EPOCH, BYTES_NULL);
    } else if (r->epoch == SHARE_SESSION_OPEN && r->has_acks) {
        refuse(r, KAFKA_INVALID_REQUEST,
               BYTES("The first request of a share session cannot acknowledge records."));
    } else {
        return true;
    }
    return false;
}

struct share_request *share_request_new(struct request *rq, int32_t count)
{
    struct share_request *r = ARENA_NEW(rq->arena, struct share_request);
    struct share_target *targets = ARENA_ARRAY(rq->arena, struct share_target, count);

    if (r == NULL || targets == NULL) {
        return NULL;
    }
    r->rq = rq;
    r->targets = targets;
    r->count = count;
    r->call.core = rq->core;
    r->call.client_id = rq->client_id;
    r->call.caller = &rq->caller;
    return r;
}

void share_request_start(struct share_request *r)
{
    struct request *rq = r->rq;

    if (rq->arena->exhausted) {
        return;
    }
    request_hold(rq);
    sort_targets(r);
    if (!check(r)) {
        return;
    }
    rq->handler_state = r;
    rq->sent = sent;
    struct share_session *s = share_session_find(rq->core, r->call.group, r->call.member);
    if (r->epoch == SHARE_SESSION_OPEN) {
        open_session(r, s);
    } else if (s != NULL) {
        continue_with(r, use_session(r, s));
    } else {
        r->collect = (struct core_collect){.visit = search_on_core, .done = search_done};
        core_collect_start(rq->core, &r->collect);
    }
}
