/* broker/handlers/queue_admin.c: QueueAdmin, one of Weir's own requests: counts or purges the messages of a partition of an SQS queue
 * that this node leads. broker/sqs/route/queue_fanout.c sends it.
 */
#include "schema/queue_admin.h"
#include "broker/handlers/handler.h"

#include "broker/queues/share_admin.h"
#include "broker/sqs/route/queue_access.h"

struct administration {
    struct request *rq;
    struct share_admin admin;
};

static void administered(struct share_admin *admin)
{
    struct request *rq = CONTAINER_OF(admin, struct administration, admin)->rq;
    struct queue_admin_response *out = rq->out;
    const struct share_depth *depth = &admin->summary.depth;

    out->error_code = admin->error;
    if (admin->error == KAFKA_NONE && admin->action == SHARE_ADMIN_DESCRIBE) {
        /* A new leader knows the counts only once it has loaded its index. The caller retries. */
        out->error_code = admin->summary.lag < 0 ? KAFKA_OFFSET_NOT_AVAILABLE : KAFKA_NONE;
        out->visible = depth->ready + depth->waiting;
        out->in_flight = depth->locked;
        out->delayed = depth->scheduled;
    }
    request_release(rq);
}

void handle_queue_admin(struct request *rq, const struct queue_admin_request *in,
                        struct queue_admin_response *out)
{
    struct administration *a = ARENA_NEW(rq->arena, struct administration);

    if (a == NULL) {
        return;
    }
    out->error_code = queue_access(rq, in->topic_id, in->partition,
                                   in->purge ? ACL_READ : ACL_DESCRIBE, &a->admin.group);
    if (out->error_code != KAFKA_NONE) {
        return;
    }
    out->purged_group = in->purge ? a->admin.group : BYTES("");
    a->rq = rq;
    a->admin.topic_id = in->topic_id;
    a->admin.partition = in->partition;
    a->admin.action = in->purge ? SHARE_ADMIN_PURGE : SHARE_ADMIN_DESCRIBE;
    a->admin.may_create = true;
    a->admin.done = administered;
    request_hold(rq);
    share_admin_start(rq->core, &a->admin);
}
