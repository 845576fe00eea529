/* broker/handlers/write_txn_markers.c: WriteTxnMarkers: writes commit or abort markers. Operators use it to abort a hanging transaction
 * (kafka-transactions.sh abort). Weir's coordinator sends its markers another way (broker/coordinators/transactions/marker_sender.h).
 */
#include "schema/write_txn_markers.h"
#include "broker/handlers/handler.h"
#include "broker/partition/marker.h"

struct marker_order {
    struct marker marker;
    struct request *rq;
    struct write_txn_markers_response_partition *out;
};

static void marker_written(struct marker *m)
{
    struct marker_order *o = CONTAINER_OF(m, struct marker_order, marker);

    o->out->error_code = m->error;
    request_release(o->rq);
}

static void write_one(struct request *rq, const struct write_txn_markers_request_marker *in,
                      const struct image_topic *topic,
                      struct write_txn_markers_response_partition *out)
{
    struct marker_order *o = ARENA_NEW(rq->arena, struct marker_order);

    if (topic == NULL || out->partition_index < 0 ||
        out->partition_index >= topic->partition_count) {
        out->error_code = KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
        return;
    }
    if (o == NULL) {
        return; /* out of memory: the connection is closed */
    }
    *o = (struct marker_order){
        .marker = {.op = {.topic_id = topic->id, .partition = out->partition_index},
                   .end = {.commit = in->transaction_result,
                           .coordinator_epoch = in->coordinator_epoch,
                           .producer_id = in->producer_id,
                           .producer_epoch = in->producer_epoch},
                   .done = marker_written},
        .rq = rq,
        .out = out};
    request_hold(rq);
    marker_submit(rq->core, &o->marker);
}

static void write_topic(struct request *rq, const struct write_txn_markers_request_marker *marker,
                        const struct write_txn_markers_request_topic *in,
                        struct write_txn_markers_response_topic *out, bool allowed)
{
    const struct image_topic *topic = access_checked_topic(rq->image, in->name);

    out->name = in->name;
    out->partitions =
        write_txn_markers_response_partitions_new(rq->arena, in->partition_indexes.len);
    for (int32_t i = 0; i < out->partitions.len; i++) {
        out->partitions.at[i].partition_index = in->partition_indexes.at[i];
        if (allowed) {
            write_one(rq, marker, topic, &out->partitions.at[i]);
        } else {
            out->partitions.at[i].error_code = KAFKA_CLUSTER_AUTHORIZATION_FAILED;
        }
    }
}

void handle_write_txn_markers(struct request *rq, const struct write_txn_markers_request *in,
                              struct write_txn_markers_response *out)
{
    bool allowed = access_whole_cluster(rq, ACL_ALTER) || access_cluster(rq, ACL_CLUSTER_ACTION);

    out->markers = write_txn_markers_response_markers_new(rq->arena, in->markers.len);
    for (int32_t i = 0; i < out->markers.len; i++) {
        const struct write_txn_markers_request_marker *from = &in->markers.at[i];
        struct write_txn_markers_response_marker *to = &out->markers.at[i];

        to->producer_id = from->producer_id;
        to->topics = write_txn_markers_response_topics_new(rq->arena, from->topics.len);
        for (int32_t k = 0; k < to->topics.len; k++) {
            write_topic(rq, from, &from->topics.at[k], &to->topics.at[k], allowed);
        }
    }
}
