/* broker/handlers/describe_cluster.c: DescribeCluster (KIP-700, KIP-919): the brokers, or the controllers.
 *
 * WHY      Tools ask this instead of a Metadata request without topics; the answer is the same image. By which listener they
 *          came decides what they may ask for.
 */
#include "schema/describe_cluster.h"
#include "broker/handlers/handler.h"

#include "broker/image/cluster_view.h"

enum { ENDPOINT_BROKERS = 1, ENDPOINT_CONTROLLERS = 2 };

/* Kafka's words: tools compare them. */
static void refuse_describe_cluster(struct request *rq, int8_t asked,
                                    struct describe_cluster_response *out)
{
    if (asked == ENDPOINT_CONTROLLERS || asked == ENDPOINT_BROKERS) {
        out->error_code = KAFKA_MISMATCHED_ENDPOINT_TYPE;
        out->error_message =
            asked == ENDPOINT_CONTROLLERS
                ? BYTES(
                      "The request was sent to an endpoint of type BROKER, but we wanted an "
                      "endpoint of type CONTROLLER")
                : BYTES(
                      "The request was sent to an endpoint of type CONTROLLER, but we wanted an "
                      "endpoint of type BROKER");
    } else {
        out->error_code = KAFKA_UNSUPPORTED_ENDPOINT_TYPE;
        out->error_message = arena_format(rq->arena, "Unsupported endpoint type %d", asked);
    }
}

/* Is this node one of those that are asked for? */
static bool is_asked_for(const struct request *rq, const struct describe_cluster_request *in,
                         const struct image_broker *b)
{
    return rq->to_controller ? !b->never_controls : !b->fenced || in->include_fenced_brokers;
}

/* -1: none is known, or clients of this listener cannot reach it. */
static int32_t active_controller(const struct request *rq)
{
    int32_t id = image_controller_id(rq->image);
    struct broker_view v;

    return broker_view(rq, image_broker_find(rq->image, id), &v) ? id : -1;
}

void handle_describe_cluster(struct request *rq, const struct describe_cluster_request *in,
                             struct describe_cluster_response *out)
{
    struct describe_cluster_response_brokers list =
        describe_cluster_response_brokers_new(rq->arena, image_broker_count(rq->image));
    int32_t count = 0;

    if (rq->to_controller && !access_cluster(rq, ACL_ALTER)) {
        out->error_code = KAFKA_CLUSTER_AUTHORIZATION_FAILED;
        return;
    }
    out->endpoint_type = rq->to_controller ? ENDPOINT_CONTROLLERS : ENDPOINT_BROKERS;
    if (in->endpoint_type != out->endpoint_type) {
        refuse_describe_cluster(rq, in->endpoint_type, out);
        return;
    }
    out->cluster_id = image_cluster_id(rq->image);
    out->controller_id = rq->to_controller ? active_controller(rq) : controller_view(rq);
    for (int32_t i = 0; i < list.len; i++) {
        const struct image_broker *b = image_broker_at(rq->image, i);
        struct image_broker down = *b;
        struct broker_view v;

        /* A node that has moved keeps unconfirmed addresses from clients, but operators must see those brokers. */
        down.fenced = true;
        b = rq->to_controller || broker_view(rq, b, &v) ? b : &down;
        if (is_asked_for(rq, in, b) && broker_view(rq, b, &v)) {
            list.at[count++] = (struct describe_cluster_response_broker){
                .broker_id = v.id,
                .host = v.host,
                .port = v.port,
                .rack = v.rack,
                .is_fenced = b->fenced && !rq->to_controller};
        }
    }
    list.len = MIN(count, list.len);
    out->brokers = list;
    if (in->include_cluster_authorized_operations) {
        out->cluster_authorized_operations = access_cluster_operations(rq);
    }
}
