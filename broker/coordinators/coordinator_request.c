/* broker/coordinators/coordinator_request.c: requests travel to the cores of their coordinators.
 *
 * WHY      A key belongs to the partition of the internal topic that it hashes to, and that partition to a core. The request's arena
 *          travels along, so it is in one place at a time: several keys are served in turn.
 * DEPTH    A coordinator on the request's own core may answer inside the call. A loop, not recursion, goes to the next key
 *          (`going`, `came_back`).
 * REPLACED An answer that waits for its records is safe: a coordinator that was replaced without knowing commits none. For an
 *          answer without records, a majority confirms the leadership first (`confirms`).
 * IN SYNC  An operation cannot be undone, so min.insync.replicas is checked before those that write. What coordinators write by
 *          themselves (expired members, for example) is on a majority, like everything they write.
 * FAILURE  Without the topic, or without the partition on this node: NOT_COORDINATOR. The client then sends FindCoordinator, which
 *          creates the topic.
 */
#include "broker/coordinators/coordinator_request.h"

#include "broker/coordinators/groups/group_partition.h"
#include "broker/partition/in_sync.h"
#include "broker/partition/machine.h"
#include "broker/security/access.h"

static void go_on(struct coordinator_request *r);

static void came_home(struct partition_op *op)
{
    struct coordinator_request *r = CONTAINER_OF(op, struct coordinator_request, op);

    r->call.at++;
    go_on(r);
}

static void confirmed(struct replica_confirmation *c, bool leads)
{
    struct coordinator_request *r = CONTAINER_OF(c, struct coordinator_request, confirmation);

    if (!leads) {
        r->refuse(&r->call, KAFKA_NOT_COORDINATOR);
    }
    partition_op_finish(&r->op);
}

static void answered(struct coordinator_call *call)
{
    struct coordinator_request *r = CONTAINER_OF(call, struct coordinator_request, call);

    if (r->confirms && !call->wrote && !call->early && replica_is_replicated(&r->op.at->replica)) {
        r->confirmation.done = confirmed;
        replica_confirm(&r->op.at->replica, &r->confirmation);
    } else {
        partition_op_finish(&r->op);
    }
}

static void at_owner(struct partition_op *op, struct partition *p)
{
    struct coordinator_request *r = CONTAINER_OF(op, struct coordinator_request, op);

    if (p == NULL || p->machine == NULL) {
        r->refuse(&r->call, KAFKA_NOT_COORDINATOR);
        partition_op_finish(op);
        return;
    }
    if (r->writes && p->replica.role.serving && !in_sync_enough(p)) {
        r->refuse(&r->call, KAFKA_COORDINATOR_NOT_AVAILABLE);
        partition_op_finish(op);
        return;
    }
    r->epoch = machine_epoch(p->machine);
    r->run(p->machine, r);
}

/* False: there is nowhere to go, it is refused. */
static bool submit(struct coordinator_request *r)
{
    const struct image_topic *topic =
        r->rq->image == NULL ? NULL : image_topic_by_name(r->rq->image, r->topic);
    enum kafka_error refusal = r->refusal;

    r->call.topic_errors = NULL;
    if (refusal == KAFKA_NONE && r->authorize != NULL && r->rq->caller.checks != CALLER_UNCHECKED) {
        refusal = r->authorize(r);
    }
    if (refusal != KAFKA_NONE) {
        r->refuse(&r->call, refusal);
        return false;
    }
    if (topic == NULL || r->rq->arena->exhausted) { /* without memory, topic_errors is incomplete */
        r->refuse(&r->call, KAFKA_NOT_COORDINATOR);
        return false;
    }
    r->op.topic_id = topic->id;
    r->op.partition = group_partition_of(r->key_of(r), topic->partition_count);
    r->op.run = at_owner;
    r->op.done = came_home;
    partition_op_submit(r->rq->core, &r->op);
    return true;
}

static void go_on(struct coordinator_request *r)
{
    if (r->going) {
        r->came_back = true;
        return;
    }
    r->going = true;
    do {
        r->came_back = false;
        if (r->call.at >= r->count || r->rq->arena->exhausted) {
            if (r->done != NULL) {
                r->done(r);
            }
            request_release(r->rq);
            return;
        }
        if (!submit(r)) {
            r->call.at++;
            r->came_back = true;
        }
    } while (r->came_back);
    r->going = false;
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
    r->call.refuse = r->refuse;
    request_hold(r->rq);
    go_on(r);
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

    /* An unknown id is final, because the coordinator's image may have that topic already, and then nothing would have checked it. */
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
