/* broker/coordinators/share/share_state_api.c: requests about the state of a share group on partitions that this node leads.
 *
 * They require ClusterAction, so only brokers may send them. The partitions of a request are served independently and concurrently.
 */
#include "broker/coordinators/share/share_state_api.h"

#include "broker/security/access.h"

struct state_op {
    struct share_admin admin;
    struct request *rq;
    share_state_api_answer *answer;
    void *out;
};

enum kafka_error share_state_api_refusal(const struct request *rq, struct bytes group)
{
    if (!access_cluster(rq, ACL_CLUSTER_ACTION)) {
        return KAFKA_CLUSTER_AUTHORIZATION_FAILED;
    }
    if (!image_allows(rq->image, FEATURE_LEVEL_1)) {
        return KAFKA_UNSUPPORTED_VERSION;
    }
    return group.len == 0 ? KAFKA_INVALID_GROUP_ID : KAFKA_NONE;
}

static void op_done(struct share_admin *admin)
{
    struct state_op *op = CONTAINER_OF(admin, struct state_op, admin);

    if (admin->error == KAFKA_NOT_LEADER_OR_FOLLOWER) {
        admin->error = KAFKA_NOT_COORDINATOR;
    }
    op->answer(op->rq, admin, op->out);
    request_release(op->rq);
}

void share_state_api_run(struct request *rq, const struct share_admin *params,
                         enum kafka_error refusal, share_state_api_answer *answer, void *out)
{
    struct state_op *op = ARENA_NEW(rq->arena, struct state_op);

    if (op == NULL) {
        return;
    }
    *op = (struct state_op){.admin = *params, .rq = rq, .answer = answer, .out = out};
    op->admin.done = op_done;
    op->admin.error = refusal;
    if (refusal == KAFKA_NONE) {
        const struct image_topic *topic = image_topic_by_id(rq->image, params->topic_id);

        if (topic == NULL || params->partition < 0 || params->partition >= topic->partition_count) {
            op->admin.error = KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
        }
    }
    request_hold(rq);
    if (op->admin.error == KAFKA_NONE) {
        share_admin_start(rq->core, &op->admin);
    } else {
        op_done(&op->admin);
    }
}
