/* broker/controller/voter_change.c: chooses the error for a manual change of the voters.
 *
 * OWNER    The request's core.
 */
#include "broker/controller/voter_change.h"

#include "broker/image/image.h"
#include "broker/replica/replica_id.h"

static bool votes(const struct quorum_query *q, int32_t node)
{
    for (int i = 0; i < q->count; i++) {
        if (q->replicas[i].voter && replica_node(q->replicas[i].id) == node) {
            return true;
        }
    }
    return false;
}

static void refuse(const struct voter_change *v, enum kafka_error error, struct bytes message)
{
    *v->error = error;
    *v->message = message;
}

static void quorum_known(struct quorum_query *q)
{
    const struct voter_change *v = CONTAINER_OF(q, struct voter_change, query);
    struct arena *arena = v->rq->arena;
    bool is_voter = votes(q, v->node);

    if (q->count == 0) {
        refuse(v, KAFKA_NOT_LEADER_OR_FOLLOWER, BYTES("There is no active controller."));
    } else if (v->joins && is_voter) {
        refuse(v, KAFKA_DUPLICATE_VOTER,
               arena_format(arena, "Node %d is already a voter.", v->node));
    } else if (!v->joins && !is_voter) {
        refuse(v, KAFKA_VOTER_NOT_FOUND, arena_format(arena, "Node %d is not a voter.", v->node));
    } else if (v->joins) {
        refuse(v, KAFKA_UNSUPPORTED_VERSION,
               BYTES("Voters are not added with this request. Start the node with the controller "
                     "role: it becomes a voter if one is missing or controller.quorum.voters names "
                     "it."));
    } else {
        refuse(
            v, KAFKA_UNSUPPORTED_VERSION,
            arena_format(arena,
                         "Voters are not removed with this request. Run 'weir cluster drain %d', "
                         "stop the node, then run 'weir cluster remove %d'.",
                         v->node, v->node));
    }
    request_release(v->rq);
}

void voter_change_answer(struct voter_change *v)
{
    if (v->cluster_id.at != NULL && !bytes_equal(v->cluster_id, image_cluster_id(v->rq->image))) {
        refuse(v, KAFKA_INCONSISTENT_CLUSTER_ID,
               arena_format(v->rq->arena,
                            "The cluster id in the request is wrong: this is cluster %.*s.",
                            BYTES_ARG(image_cluster_id(v->rq->image))));
        return;
    }
    v->query.done = quorum_known;
    request_hold(v->rq);
    quorum_query_submit(v->rq->core, &v->query);
}
