/* broker/handlers/delete_share_group_state.c: DeleteShareGroupState: a node deletes a share group's state for some partitions.
 *
 * The request is served by the leader of each partition (broker/coordinators/share/share_state_api.h).
 */
#include "schema/delete_share_group_state.h"
#include "broker/coordinators/share/share_state_api.h"
#include "broker/handlers/handler.h"

static void write_result(struct request *rq, const struct share_admin *result, void *to)
{
    struct delete_share_group_state_response_partition *out = to;

    (void)rq;
    out->partition = result->partition;
    out->error_code = result->error;
    out->weir_state_epoch =
        result->error == KAFKA_FENCED_STATE_EPOCH ? result->summary.state_epoch : -1;
}

void handle_delete_share_group_state(struct request *rq,
                                     const struct delete_share_group_state_request *in,
                                     struct delete_share_group_state_response *out)
{
    enum kafka_error refusal = share_state_api_refusal(rq, in->group_id);

    out->results = delete_share_group_state_response_topics_new(rq->arena, in->topics.len);
    for (int32_t i = 0; i < out->results.len; i++) {
        const struct delete_share_group_state_request_topic *from = &in->topics.at[i];
        struct delete_share_group_state_response_topic *to = &out->results.at[i];

        to->topic_id = from->topic_id;
        to->partitions =
            delete_share_group_state_response_partitions_new(rq->arena, from->partitions.len);
        for (int32_t k = 0; k < to->partitions.len; k++) {
            const struct delete_share_group_state_request_partition *p = &from->partitions.at[k];
            const struct share_admin question = {.topic_id = from->topic_id,
                                                 .partition = p->partition,
                                                 .group = in->group_id,
                                                 .action = SHARE_ADMIN_DELETE,
                                                 .state_epoch = in->weir_state_epoch,
                                                 .begun_ms = in->weir_begun_ms};

            share_state_api_run(rq, &question, refusal, write_result, &to->partitions.at[k]);
        }
    }
}
