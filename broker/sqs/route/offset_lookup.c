/* broker/sqs/route/offset_lookup.c: ListOffsets for one partition.
 *
 * ListOffsets needs the topic's name. If the topic has been deleted, the routed call fails before it sends anything.
 */
#include "broker/sqs/route/offset_lookup.h"

#include "broker/image/image.h"
#include "schema/apis.h"

static enum kafka_error error_of(const struct routed_call *call)
{
    const struct list_offsets_response *out = call->out;

    return out->topics.len == 1 && out->topics.at[0].partitions.len == 1
               ? out->topics.at[0].partitions.at[0].error_code
               : KAFKA_UNKNOWN_SERVER_ERROR;
}

void offset_lookup_start(struct sqs_router *r, struct routed_call *call, int64_t timestamp_ms)
{
    const struct image_topic *known = image_topic_by_id(r->core->image, call->topic_id);
    struct list_offsets_request_partition partition = {.partition_index = call->partition,
                                                       .current_leader_epoch = -1,
                                                       .timestamp = timestamp_ms,
                                                       .weir_time_of_offset = -1};
    struct list_offsets_request_topic topic = {.name = known == NULL ? BYTES("") : known->name,
                                               .partitions = {&partition, 1}};
    const struct list_offsets_request in = {.replica_id = -1, .topics = {&topic, 1}};

    call->api = API_LIST_OFFSETS;
    call->is_for_any_topic = true;
    call->error_of = error_of;
    routed_call_start(r, call, &in);
}

int64_t offset_lookup_result(const struct routed_call *call)
{
    const struct list_offsets_response *out = call->out;

    return out->topics.at[0].partitions.at[0].offset;
}
