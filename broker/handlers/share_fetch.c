/* broker/handlers/share_fetch.c: ShareFetch: a member of a share group acknowledges records and acquires new ones
 * (broker/coordinators/share/share_request.h).
 */
#include "schema/share_fetch.h"
#include "broker/coordinators/share/share_messages.h"
#include "broker/handlers/handler.h"

enum {
    ACQUIRE_RECORD_LIMIT = 1,
    /* Caps the wait: a fetch keeps waiting after its connection closes, unless that connection opened the share session. */
    WAIT_MS_MAX = 30 * 1000,
};

static void write_partition(struct arena *a, const struct share_target *t,
                            struct share_fetch_response_partition *out)
{
    out->partition_index = t->id.partition;
    out->error_code = t->error;
    out->acknowledge_error_code = t->ack_error;
    out->current_leader.leader_id = t->leader.broker;
    out->current_leader.leader_epoch = t->leader.epoch;
    out->records = BYTES("");
    if (t->part == NULL) {
        return;
    }
    out->error_message = t->part->result.message;
    out->acknowledge_error_message =
        t->part->request.ack_count > 0 ? t->part->result.ack_message : BYTES_NULL;
    out->records = t->part->result.records.len > 0 ? t->part->result.records : BYTES("");
    out->acquired_records =
        share_fetch_response_acquired_records_new(a, t->part->result.acquired_count);
    for (int32_t i = 0; i < out->acquired_records.len; i++) {
        const struct share_acquired *range = &t->part->result.acquired[i];

        out->acquired_records.at[i] =
            (struct share_fetch_response_acquired_record){.first_offset = range->first_offset,
                                                          .last_offset = range->last_offset,
                                                          .delivery_count = range->delivery_count};
    }
}

static void write_response(struct share_request *r)
{
    SHARE_RESPONSE_WRITE(r, share_fetch, write_partition);
}

static void read_forgotten(struct share_request *r, const struct share_fetch_request *in)
{
    int32_t count = 0;

    for (int32_t i = 0; i < in->forgotten_topics_data.len; i++) {
        count += in->forgotten_topics_data.at[i].partitions.len;
    }
    r->forgotten = ARENA_ARRAY(r->rq->arena, struct share_partition_id, count);
    for (int32_t i = 0; r->forgotten != NULL && i < in->forgotten_topics_data.len; i++) {
        const struct share_fetch_request_forgotten_topic *topic = &in->forgotten_topics_data.at[i];

        for (int32_t k = 0; k < topic->partitions.len; k++) {
            r->forgotten[r->forgotten_count++] =
                (struct share_partition_id){topic->topic_id, topic->partitions.at[k]};
        }
    }
}

void handle_share_fetch(struct request *rq, const struct share_fetch_request *in,
                        struct share_fetch_response *out)
{
    int32_t count = 0;

    if (in->is_renew_ack && (in->max_bytes != 0 || in->min_bytes != 0 || in->max_records != 0 ||
                             in->max_wait_ms != 0)) {
        out->error_code = KAFKA_INVALID_REQUEST;
        out->error_message =
            BYTES("With IsRenewAck, MaxBytes, MinBytes, MaxRecords and MaxWaitMs must be 0.");
        return;
    }
    for (int32_t i = 0; i < in->topics.len; i++) {
        count += in->topics.at[i].partitions.len;
    }
    struct share_request *r = share_request_new(rq, count);
    if (r == NULL) {
        return;
    }
    SHARE_REQUEST_READ(r, share_fetch, in);
    read_forgotten(r, in);
    r->call.records_max = MAX(in->max_records, 0);
    r->call.bytes_max = (size_t)MAX(in->max_bytes, 0);
    r->call.bytes_min = (size_t)MAX(MIN(in->min_bytes, in->max_bytes), 0);
    r->call.batch_size = MAX(in->batch_size, 0);
    r->call.record_limit = in->share_acquire_mode == ACQUIRE_RECORD_LIMIT;
    r->call.wait_us = (uint64_t)MIN(MAX(in->max_wait_ms, 0), (int32_t)WAIT_MS_MAX) * US_PER_MS;
    r->is_fetch = true;
    r->done = write_response;
    share_request_start(r);
}
