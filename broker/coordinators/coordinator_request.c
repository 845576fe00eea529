/* broker/coordinators/coordinator_request.c: routes requests to the cores of their coordinators.
 *
 * WHY      A key hashes to a partition of the internal topic, and that partition belongs to a core. Only one core at a time may
 *          use the request's arena, so several keys are served sequentially.
 * TRIPS    Keys are sorted by partition, and equal keys keep their order. One round trip to a partition's core serves that
 *          partition's keys until a key has to wait. Leadership is confirmed once for all keys of the trip.
 * DEPTH    A coordinator may respond synchronously. To avoid recursion, loops advance to the next key (`running`) and to the
 *          next trip (`submitting`, `returned`).
 * DEPOSED  A coordinator that has lost leadership must not respond with stale state. A response that waits for its records to commit
 *          is safe, because a deposed leader cannot commit them. For a response without records, a quorum confirms the leadership
 *          first (`confirms`).
 * IN SYNC  An operation cannot be undone, so min.insync.replicas is checked before operations that write. Records that a
 *          coordinator writes on its own (for expired members, for example) skip the check, but still need a majority.
 * FAILURE  If the topic does not exist, or the partition is not on this node, the error is NOT_COORDINATOR. The client then sends
 *          FindCoordinator, which creates the topic.
 */
#include "broker/coordinators/coordinator_request.h"

#include "broker/image/group_partition.h"
#include "broker/partition/in_sync.h"
#include "broker/partition/machine.h"
#include "broker/security/access.h"

#include <stdlib.h>

enum { TRIP_KEYS_MAX = 512 }; /* limits how long one trip occupies another core */

static void submit_next(struct coordinator_request *r);

static void select_key(struct coordinator_request *r, int32_t index)
{
    r->call.at = r->keys[index].at;
    r->call.topic_errors = r->keys[index].topic_errors;
}

/* ---- on the partition's core ---- */

static void confirmed(struct replica_confirmation *c, bool leads)
{
    struct coordinator_request *r = CONTAINER_OF(c, struct coordinator_request, confirmation);

    for (int32_t i = r->trip_first; !leads && i < r->next; i++) {
        if (r->keys[i].needs_confirmation) {
            select_key(r, i);
            r->refuse(&r->call, KAFKA_NOT_COORDINATOR);
        }
    }
    partition_op_finish(&r->op);
}

static void end_trip(struct coordinator_request *r)
{
    for (int32_t i = r->trip_first; i < r->next; i++) {
        if (r->keys[i].needs_confirmation) {
            r->confirmation.done = confirmed;
            replica_confirm(&r->op.at->replica, &r->confirmation);
            return;
        }
    }
    partition_op_finish(&r->op);
}

static void answered(struct coordinator_call *call)
{
    struct coordinator_request *r = CONTAINER_OF(call, struct coordinator_request, call);

    r->keys[r->next++].needs_confirmation =
        r->confirms && !call->wrote && !call->early && replica_is_replicated(&r->op.at->replica);
    if (!r->running) {
        end_trip(r);
    }
}

/* Returns false if the key's response is deferred. */
static bool serve_key(struct coordinator_request *r, struct partition *p)
{
    int32_t index = r->next;
    bool is_here = p != NULL && p->machine != NULL;

    select_key(r, index);
    if (!is_here || (r->writes && p->replica.role.serving && !in_sync_enough(p))) {
        r->refuse(&r->call, is_here ? KAFKA_COORDINATOR_NOT_AVAILABLE : KAFKA_NOT_COORDINATOR);
        r->next++;
        return true;
    }
    r->epoch = machine_epoch(p->machine);
    r->running = true;
    r->run(p->machine, r);
    r->running = false;
    return r->next > index;
}

static void at_owner(struct partition_op *op, struct partition *p)
{
    struct coordinator_request *r = CONTAINER_OF(op, struct coordinator_request, op);

    r->trip_first = r->next;
    do {
        if (!serve_key(r, p)) {
            return;
        }
    } while (r->next < r->key_count && r->keys[r->next].partition == op->partition &&
             r->next - r->trip_first < TRIP_KEYS_MAX && !r->call.arena->exhausted);
    end_trip(r);
}

/* ---- on the request's core ---- */

static void trip_done(struct partition_op *op)
{
    submit_next(CONTAINER_OF(op, struct coordinator_request, op));
}

static void submit_next(struct coordinator_request *r)
{
    if (r->submitting) {
        r->returned = true;
        return;
    }
    r->submitting = true;
    do {
        r->returned = false;
        if (r->next >= r->key_count || r->rq->arena->exhausted) {
            if (r->done != NULL) {
                r->done(r);
            }
            request_release(r->rq);
            return;
        }
        r->op.partition = r->keys[r->next].partition;
        partition_op_submit(r->rq->core, &r->op);
    } while (r->returned);
    r->submitting = false;
}

/* Adds the key at call.at to r->keys, or rejects it. */
static void admit_key(struct coordinator_request *r, const struct image_topic *topic)
{
    enum kafka_error refusal = r->refusal;

    r->call.topic_errors = NULL;
    if (refusal == KAFKA_NONE && r->authorize != NULL && r->rq->caller.checks != CALLER_UNCHECKED) {
        refusal = r->authorize(r);
    }
    /* If the arena is exhausted, topic_errors may be incomplete. */
    if (refusal == KAFKA_NONE && (topic == NULL || r->rq->arena->exhausted)) {
        refusal = KAFKA_NOT_COORDINATOR;
    }
    if (refusal != KAFKA_NONE) {
        r->refuse(&r->call, refusal);
        return;
    }
    r->op.topic_id = topic->id;
    r->keys[r->key_count++] = (struct coordinator_key){
        .at = r->call.at,
        .partition = group_partition_of(r->key_of(r), topic->partition_count),
        .topic_errors = r->call.topic_errors};
}

static int by_partition(const void *a, const void *b)
{
    const struct coordinator_key *x = a, *y = b;

    return x->partition != y->partition ? x->partition - y->partition : x->at - y->at;
}

void coordinator_request_init(struct coordinator_request *r, struct request *rq, const void *in,
                              void *out)
{
    *r = (struct coordinator_request){.rq = rq, .count = 1};
    r->call = (struct coordinator_call){
        .arena = rq->arena,
        .in = in,
        .out = out,
        .version = rq->version,
        .client_id = rq->client_id.at == NULL ? BYTES("") : rq->client_id,
        .client_host = arena_format(rq->arena, "/%s", rq->caller.peer.host),
        .caller = &rq->caller,
        .answer = answered,
    };
}

void coordinator_request_start(struct coordinator_request *r)
{
    const struct image_topic *topic =
        r->rq->image == NULL ? NULL : image_topic_by_name(r->rq->image, r->topic);

    r->call.refuse = r->refuse;
    r->op.run = at_owner;
    r->op.done = trip_done;
    r->keys =
        r->count > 1 ? ARENA_ARRAY(r->rq->arena, struct coordinator_key, r->count) : &r->only_key;
    for (r->call.at = 0; r->call.at < r->count && !r->rq->arena->exhausted; r->call.at++) {
        admit_key(r, topic);
    }
    if (r->key_count > 1) {
        qsort(r->keys, (size_t)r->key_count, sizeof(*r->keys), by_partition);
    }
    request_hold(r->rq);
    submit_next(r);
}

bool coordinator_request_lacks_topic(const struct coordinator_request *r)
{
    return r->rq->image != NULL && image_topic_by_name(r->rq->image, r->topic) == NULL;
}

enum kafka_error coordinator_request_needs(const struct coordinator_request *r,
                                           enum acl_operation operation, enum acl_resource type)
{
    return access_allowed(r->rq, operation, type, r->key_of(r)) ? KAFKA_NONE : access_error(type);
}

void coordinator_request_check_topic(struct coordinator_request *r, enum acl_operation operation,
                                     struct coordinator_topic topic)
{
    const struct image_topic *found;
    enum kafka_error error = topic.name.at == NULL
                                 ? access_topic_id(r->rq, topic.id, operation, &found)
                                 : access_topic(r->rq, topic.name, operation, &found);

    /* An unknown topic id is kept as an error. The coordinator's image may be newer and know the topic, and the coordinator would then
     * use the topic without authorization. */
    if (error == KAFKA_NONE || error == KAFKA_UNKNOWN_TOPIC_OR_PARTITION) {
        return;
    }
    if (r->call.topic_errors == NULL) {
        r->call.topic_errors = ARENA_ARRAY(r->call.arena, enum kafka_error, topic.count);
    }
    if (r->call.topic_errors != NULL) {
        r->call.topic_errors[topic.at] = error;
    }
}
