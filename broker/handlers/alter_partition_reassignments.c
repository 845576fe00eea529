/* broker/handlers/alter_partition_reassignments.c: AlterPartitionReassignments (KIP-455): starts or cancels reassignments.
 * The response is sent once the metadata change is committed; the data is copied afterwards.
 */
#include "schema/alter_partition_reassignments.h"
#include "broker/handlers/handler.h"

#include "broker/controller/pins.h"
#include "broker/controller/reassignment.h"

struct reassignments {
    struct metadata_change change;
    struct request *rq;
    const struct alter_partition_reassignments_request *in;
    struct alter_partition_reassignments_response *out;
};

static void reassign_one(struct metadata *m, struct reassignments *a,
                         const struct alter_partition_reassignments_request_topic *topic,
                         struct alter_partition_reassignments_response_partition *out, int32_t at)
{
    const struct alter_partition_reassignments_request_partition *in = &topic->partitions.at[at];
    struct reassignment r = {.topic = access_checked_topic(metadata_draft(m), topic->name),
                             .partition = in->partition_index,
                             .brokers = in->replicas.len < 0 ? NULL : in->replicas.at,
                             .count = in->replicas.len,
                             .keep_count = !a->in->allow_replication_factor_change};
    const int32_t none = 0;

    if (r.topic == NULL || r.partition < 0 || r.partition >= r.topic->partition_count) {
        out->error_code = KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
        out->error_message = BYTES("The partition does not exist.");
        return;
    }
    r.brokers = r.count == 0 ? &none : r.brokers;
    out->error_code = reassignment_put(m, &r, a->rq->arena, &out->error_message);
}

/* A cancellation pins the partition too, or the balancer would start the same move again. */
static void pin_reassigned(struct metadata *m,
                           const struct alter_partition_reassignments_response_topic *out)
{
    const struct image_topic *topic = access_checked_topic(metadata_draft(m), out->name);

    if (topic == NULL) {
        return;
    }
    struct pins_edit pins = pins_begin(m, topic->id, topic->partition_count);

    for (int32_t i = 0; i < out->partitions.len; i++) {
        if (out->partitions.at[i].error_code == KAFKA_NONE) {
            pins_add(&pins, out->partitions.at[i].partition_index);
        }
    }
    pins_end(&pins);
}

static void decide_reassignments(struct metadata *m, struct metadata_change *change)
{
    struct reassignments *a = CONTAINER_OF(change, struct reassignments, change);

    for (int32_t i = 0; i < a->out->responses.len; i++) {
        struct alter_partition_reassignments_response_topic *out = &a->out->responses.at[i];

        for (int32_t j = 0; j < out->partitions.len; j++) {
            reassign_one(m, a, &a->in->topics.at[i], &out->partitions.at[j], j);
        }
        if (!a->rq->caller.is_node) {
            pin_reassigned(m, out);
        }
    }
}

static void reassignments_decided(struct metadata_change *change)
{
    struct reassignments *a = CONTAINER_OF(change, struct reassignments, change);

    if (change->err != OK) {
        a->out->error_code = metadata_error_of(change->err);
        a->out->error_message = BYTES("The change could not be written to the metadata log.");
    }
    request_release(a->rq);
}

void handle_alter_partition_reassignments(struct request *rq,
                                          const struct alter_partition_reassignments_request *in,
                                          struct alter_partition_reassignments_response *out)
{
    struct reassignments *a = ARENA_NEW(rq->arena, struct reassignments);
    int32_t topics = MAX(in->topics.len, 0);
    enum kafka_error denial =
        access_cluster(rq, ACL_ALTER) ? KAFKA_NONE : KAFKA_CLUSTER_AUTHORIZATION_FAILED;

    out->allow_replication_factor_change = in->allow_replication_factor_change;
    out->responses = alter_partition_reassignments_response_topics_new(rq->arena, topics);
    for (int32_t i = 0; i < out->responses.len; i++) {
        const struct alter_partition_reassignments_request_topic *topic = &in->topics.at[i];
        int32_t count = MAX(topic->partitions.len, 0);

        out->responses.at[i].name = topic->name;
        out->responses.at[i].partitions =
            alter_partition_reassignments_response_partitions_new(rq->arena, count);
        for (int32_t j = 0; j < out->responses.at[i].partitions.len; j++) {
            out->responses.at[i].partitions.at[j].partition_index =
                topic->partitions.at[j].partition_index;
            out->responses.at[i].partitions.at[j].error_code = denial;
        }
    }
    out->error_code = denial;
    if (rq->arena->exhausted || denial != KAFKA_NONE) {
        return;
    }
    *a = (struct reassignments){
        .change = {.decide = decide_reassignments, .done = reassignments_decided},
        .rq = rq,
        .in = in,
        .out = out};
    request_hold(rq);
    metadata_submit(rq->core, &a->change);
}
