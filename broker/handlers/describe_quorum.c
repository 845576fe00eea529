/* broker/handlers/describe_quorum.c: DescribeQuorum (KIP-595): the replicas of the metadata log and their progress.
 *
 * As in Kafka, a request that names any other partition is refused as a whole. Each voter is listed with the address that other nodes
 * use to reach it.
 */
#include "schema/describe_quorum.h"
#include "broker/handlers/handler.h"

#include "base/sort.h"
#include "broker/core/node.h"
#include "broker/image/cluster_view.h"
#include "broker/image/own_endpoints.h"
#include "broker/metadata/quorum.h"
#include "broker/replica/replica_id.h"

#include <stdlib.h>

#define METADATA_TOPIC BYTES("__cluster_metadata")

struct pending_quorum {
    struct quorum_query question;
    struct request *rq;
    struct describe_quorum_response *out;
};

static bool names_the_log(const struct describe_quorum_request *in)
{
    return in->topics.len == 1 && bytes_equal(in->topics.at[0].topic_name, METADATA_TOPIC) &&
           in->topics.at[0].partitions.len == 1 &&
           in->topics.at[0].partitions.at[0].partition_index == 0;
}

static void refuse_quorum(struct arena *arena, const struct describe_quorum_request *in,
                          struct describe_quorum_response *out, enum kafka_error error)
{
    out->topics = describe_quorum_response_topics_new(arena, in->topics.len);
    for (int32_t i = 0; i < out->topics.len; i++) {
        const struct describe_quorum_request_topic *requested = &in->topics.at[i];
        struct describe_quorum_response_topic *topic = &out->topics.at[i];

        topic->topic_name = requested->topic_name;
        topic->partitions =
            describe_quorum_response_partitions_new(arena, requested->partitions.len);
        for (int32_t k = 0; k < topic->partitions.len; k++) {
            topic->partitions.at[k].partition_index = requested->partitions.at[k].partition_index;
            topic->partitions.at[k].error_code = error;
            topic->partitions.at[k].error_message = bytes_of(kafka_error_info(error)->text);
        }
    }
}

/* Returns the id of the node's data directory, or zero if the node is unknown. */
static struct uuid directory_of(const struct request *rq, int32_t node)
{
    const struct image_broker *b = image_broker_find(rq->image, node);

    return node == rq->core->node->broker_id ? rq->core->node->directory_id
           : b == NULL                       ? (struct uuid){{0}}
                                             : b->directory;
}

static void fill_replicas(const struct pending_quorum *a, bool voters,
                          struct describe_quorum_response_replica_states *out)
{
    *out = describe_quorum_response_replica_states_new(a->rq->arena, a->question.count);
    int32_t room = out->len;
    out->len = 0;
    for (int32_t i = 0; i < room; i++) {
        const struct replica_progress *r = &a->question.replicas[i];

        if (r->voter == voters) {
            out->at[out->len++] = (struct describe_quorum_response_replica_state){
                .replica_id = replica_node(r->id),
                .replica_directory_id = directory_of(a->rq, replica_node(r->id)),
                .log_end_offset = r->end,
                .last_fetch_timestamp = r->last_response_ms,
                .last_caught_up_timestamp = r->caught_up_ms};
        }
    }
}

/* Returns the broker's controller listener, as Kafka does, or the inter-broker listener if it has none. */
static struct bytes listener_of(const struct request *rq, const struct image_broker *b)
{
    const struct endpoints *own = &rq->core->node->endpoints;

    for (int i = own->count; i < own->count + own->count_controllers; i++) {
        if (image_broker_endpoint(b, own->listeners[i].name) != NULL) {
            return own->listeners[i].name;
        }
    }
    return config_text(rq->core->config, CONFIG_INTER_BROKER_LISTENER_NAME);
}

static void fill_node(const struct request *rq, int32_t id,
                      struct describe_quorum_response_node *out)
{
    const struct image_broker *b = image_broker_find(rq->image, id);
    const struct image_endpoint *at =
        b == NULL ? NULL : endpoint_for_node(rq->core->node, b, listener_of(rq, b));
    struct broker_view client;

    out->node_id = id;
    if (at == NULL && !broker_view(rq, b, &client)) {
        return;
    }
    out->listeners = describe_quorum_response_listeners_new(rq->arena, 1);
    if (out->listeners.len == 1) {
        struct describe_quorum_response_listener *to = &out->listeners.at[0];
        to->name = at != NULL ? at->listener : rq->caller.listener;
        to->host = at != NULL ? at->host : client.host;
        to->port = at != NULL ? at->port : (uint16_t)client.port;
    }
}

static void fill_quorum(const struct pending_quorum *a)
{
    struct arena *arena = a->rq->arena;
    struct describe_quorum_response *out = a->out;

    out->topics = describe_quorum_response_topics_new(arena, 1);
    out->nodes = describe_quorum_response_nodes_new(arena, a->question.count);
    if (out->topics.len < 1) {
        return;
    }
    out->topics.at[0].topic_name = METADATA_TOPIC;
    out->topics.at[0].partitions = describe_quorum_response_partitions_new(arena, 1);
    if (out->topics.at[0].partitions.len == 1) {
        struct describe_quorum_response_partition *p = &out->topics.at[0].partitions.at[0];
        p->leader_id = a->question.leader;
        p->leader_epoch = a->question.epoch;
        p->high_watermark = a->question.high_watermark;
        fill_replicas(a, true, &p->current_voters);
        fill_replicas(a, false, &p->observers);
    }
    int32_t room = out->nodes.len;
    out->nodes.len = 0;
    for (int32_t i = 0; i < room; i++) {
        if (a->question.replicas[i].voter) {
            fill_node(a->rq, replica_node(a->question.replicas[i].id),
                      &out->nodes.at[out->nodes.len++]);
        }
    }
}

static int by_node(const void *a, const void *b)
{
    int32_t x = replica_node(((const struct replica_progress *)a)->id);
    int32_t y = replica_node(((const struct replica_progress *)b)->id);

    return COMPARE(x, y);
}

static void quorum_known(struct quorum_query *q)
{
    struct pending_quorum *a = CONTAINER_OF(q, struct pending_quorum, question);

    if (q->count == 0) {
        refuse_quorum(a->rq->arena, a->rq->in, a->out, KAFKA_NOT_LEADER_OR_FOLLOWER);
    } else {
        qsort(q->replicas, (size_t)q->count, sizeof(q->replicas[0]), by_node);
        fill_quorum(a);
    }
    request_release(a->rq);
}

void handle_describe_quorum(struct request *rq, const struct describe_quorum_request *in,
                            struct describe_quorum_response *out)
{
    struct pending_quorum *a =
        names_the_log(in) ? ARENA_NEW(rq->arena, struct pending_quorum) : NULL;

    if (a == NULL) {
        refuse_quorum(rq->arena, in, out, KAFKA_UNKNOWN_TOPIC_OR_PARTITION);
        return;
    }
    a->question.done = quorum_known;
    a->rq = rq;
    a->out = out;
    request_hold(rq);
    quorum_query_submit(rq->core, &a->question);
}
