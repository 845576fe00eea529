/* broker/handlers/delete_records.c: DeleteRecords: advances the log start offset of partitions.
 *
 * Internal topics are refused, except the share state topic, where this discards corrupt queue state (broker/maps/durable_map_discard.h).
 * The request's timeout limits the wait for a queue's index. Disk writes are awaited, at worst until a leader without a quorum steps down.
 */
#include "schema/delete_records.h"
#include "broker/handlers/handler.h"
#include "broker/image/internal_topics.h"
#include "broker/partition/trim.h"
#include "schema/dispatch.h"

enum { DEFAULT_TIMEOUT_MS = 30 * 1000 }; /* for a request without a positive timeout */

struct deletion {
    struct trim trim;
    struct delete_records_response_partition *out;
};

static void done(struct trim *t)
{
    const struct deletion *d = CONTAINER_OF(t, struct deletion, trim);

    d->out->error_code = t->error;
    d->out->low_watermark = t->log_start;
}

static void delete_one(struct request *rq, const struct image_topic *topic, int32_t timeout_ms,
                       const struct delete_records_request_partition *in,
                       struct delete_records_response_partition *out)
{
    if (in->partition_index < 0 || in->partition_index >= topic->partition_count) {
        out->error_code = KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
        return;
    }
    const struct internal_topic *internal = internal_topic_of(topic);
    if (internal != NULL && !internal->allows_delete_records) {
        out->error_code = KAFKA_INVALID_TOPIC_EXCEPTION;
        return;
    }

    struct deletion *d = ARENA_NEW(rq->arena, struct deletion);

    if (d != NULL) {
        *d = (struct deletion){
            .trim = {.op = {.topic_id = topic->id, .partition = in->partition_index},
                     .offset = in->offset,
                     .timeout_us =
                         (uint64_t)(timeout_ms > 0 ? timeout_ms : DEFAULT_TIMEOUT_MS) * US_PER_MS,
                     .done = done},
            .out = out};
        trim_submit(rq, &d->trim);
    }
}

void handle_delete_records(struct request *rq, const struct delete_records_request *in,
                           struct delete_records_response *out)
{
    out->topics = delete_records_response_topics_new(rq->arena, in->topics.len);
    for (int32_t i = 0; i < out->topics.len; i++) {
        const struct delete_records_request_topic *from = &in->topics.at[i];
        struct delete_records_response_topic *to = &out->topics.at[i];
        const struct image_topic *topic;
        enum kafka_error error = access_topic(rq, from->name, ACL_DELETE, &topic);

        to->name = from->name;
        to->partitions = delete_records_response_partitions_new(rq->arena, from->partitions.len);
        for (int32_t j = 0; j < to->partitions.len; j++) {
            to->partitions.at[j].partition_index = from->partitions.at[j].partition_index;
            to->partitions.at[j].low_watermark = -1;
            to->partitions.at[j].error_code = error;
            if (topic != NULL) {
                delete_one(rq, topic, in->timeout_ms, &from->partitions.at[j],
                           &to->partitions.at[j]);
            }
        }
    }
}
