/* broker/handlers/share_acknowledge.c: ShareAcknowledge: a member of a share group accepts, releases, rejects or renews records,
 * or closes its share session (broker/coordinators/share/share_request.h).
 */
#include "schema/share_acknowledge.h"
#include "broker/coordinators/share/share_request.h"
#include "broker/handlers/handler.h"

static void write_response(struct share_request *r)
{
    struct arena *a = r->rq->arena;
    struct share_acknowledge_response *out = r->rq->out;
    int32_t at = 0;

    out->error_code = r->error;
    out->error_message = r->message;
    out->acquisition_lock_timeout_ms = r->lock_ms;
    out->responses = share_acknowledge_response_topics_new(a, share_request_topic_count(r));
    for (int32_t i = 0; i < out->responses.len; i++) {
        struct share_acknowledge_response_topic *topic = &out->responses.at[i];

        topic->topic_id = r->targets[at].id.topic_id;
        topic->partitions =
            share_acknowledge_response_partitions_new(a, share_request_topic_len(r, at));
        for (int32_t k = 0; k < topic->partitions.len; k++) {
            const struct share_target *t = &r->targets[at++];

            topic->partitions.at[k] = (struct share_acknowledge_response_partition){
                .partition_index = t->id.partition,
                .error_code = t->ack_error,
                .error_message =
                    t->part != NULL && t->part->ack_count > 0 ? t->part->ack_message : BYTES_NULL,
                .current_leader = {.leader_id = t->leader.broker, .leader_epoch = t->leader.epoch},
            };
        }
    }
    out->node_endpoints = share_acknowledge_response_node_endpoints_new(a, r->hints.count);
    for (int32_t i = 0; i < out->node_endpoints.len; i++) {
        const struct broker_view *b = &r->hints.at[i];

        out->node_endpoints.at[i] = (struct share_acknowledge_response_node_endpoint){
            .node_id = b->id, .host = b->host, .port = b->port, .rack = b->rack};
    }
}

static struct share_target target_of(struct arena *a, struct uuid topic_id,
                                     const struct share_acknowledge_request_partition *in)
{
    int32_t count = in->acknowledgement_batches.len;
    struct share_ack *acks = ARENA_ARRAY(a, struct share_ack, count);

    for (int32_t i = 0; acks != NULL && i < count; i++) {
        const struct share_acknowledge_request_acknowledgement_batch *b =
            &in->acknowledgement_batches.at[i];

        acks[i] = (struct share_ack){b->first_offset, b->last_offset, b->acknowledge_types.at,
                                     b->acknowledge_types.len};
    }
    return (struct share_target){
        .id = {topic_id, in->partition_index}, .acks = acks, .ack_count = count};
}

void handle_share_acknowledge(struct request *rq, const struct share_acknowledge_request *in,
                              struct share_acknowledge_response *out)
{
    int32_t count = 0, at = 0;

    (void)out;
    for (int32_t i = 0; i < in->topics.len; i++) {
        count += in->topics.at[i].partitions.len;
    }
    struct share_request *r = share_request_new(rq, count);
    if (r == NULL) {
        return;
    }
    for (int32_t i = 0; i < in->topics.len; i++) {
        const struct share_acknowledge_request_topic *topic = &in->topics.at[i];

        for (int32_t k = 0; k < topic->partitions.len; k++) {
            r->targets[at++] = target_of(rq->arena, topic->topic_id, &topic->partitions.at[k]);
        }
    }
    r->call.group = in->group_id;
    r->call.member = in->member_id;
    r->epoch = in->share_session_epoch;
    r->may_renew = in->is_renew_ack;
    r->done = write_response;
    share_request_start(r);
}
