/* broker/handlers/describe_balancer.c: DescribeBalancer. The response is built in broker/balancer/status.c.
 *
 * Like ListPartitionReassignments, it names topics to anyone who may describe the cluster.
 */
#include "schema/describe_balancer.h"
#include "broker/handlers/handler.h"

#include "broker/balancer/balancer.h"

struct description {
    struct balancer_query query;
    struct request *rq;
};

static void described(struct balancer_query *query)
{
    request_release(CONTAINER_OF(query, struct description, query)->rq);
}

void handle_describe_balancer(struct request *rq, const struct describe_balancer_request *in,
                              struct describe_balancer_response *out)
{
    struct description *d = ARENA_NEW(rq->arena, struct description);

    (void)in;
    if (!image_allows(rq->image, FEATURE_LEVEL_6)) {
        out->error_code = KAFKA_UNSUPPORTED_VERSION;
        out->error_message = BYTES("There is no balancer, because " FEATURE_LEVEL_ADVICE ".");
    } else if (d != NULL) {
        *d = (struct description){{.arena = rq->arena, .status = out, .done = described}, rq};
        request_hold(rq);
        balancer_ask(rq->core, &d->query);
    }
}
