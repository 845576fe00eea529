/* broker/sqs/forward/forward_repeats.c: reads a queue's first partition, as this node, from a timestamp to its end.
 *
 * A subscription has one fetch in progress at a time, so the records that can come again are among the last that it wrote. A move task
 * must remember far more ids: a consumer may hide a copied message in the source while any number of later ones are moved.
 *
 * The ids are kept in blocks, oldest first. Each block is sorted separately, so that no sort stalls the core. When the list is full,
 * its older half is dropped.
 */
#include "broker/sqs/forward/forward_repeats.h"

#include "base/mem.h"
#include "base/sort.h"
#include "broker/controller/sqs_settings.h"
#include "broker/sqs/forward/forward_batch.h"
#include "broker/sqs/forward/forward_record.h"
#include "protocol/queue_headers.h"
#include "schema/apis.h"

#include <stdlib.h>

enum {
    CLOCK_SKEW_MS = 60 * 1000,
    /* The queue itself drops the repeat of a write this recent. The margin covers a slow write and clock skew. */
    RECENT_MS = SQS_DEDUPLICATION_MS - 3 * CLOCK_SKEW_MS,
    SUBSCRIPTION_BLOCK_IDS = 2 * FORWARD_RECORDS_MAX,
    SUBSCRIPTION_IDS_MAX = 2 * SUBSCRIPTION_BLOCK_IDS,
    MOVE_BLOCK_IDS = 16 << 10,
    MOVE_IDS_MAX = 128 * MOVE_BLOCK_IDS,
    QUEUES_MAX = 1 << 18,
    FETCH_BYTES = 256 << 10,
    RECORDS_BYTES_MAX = 128 << 20,
    CALL_US = 5 * US_PER_S,
};

struct searched_queue {
    struct uuid topic_id;
    int64_t next_offset;
    ARRAY_OF(int64_t) ids; /* forward_id_number() of the records that were found */
    int32_t block_ids;
    bool is_current; /* the search has reached the end, and nothing has failed since */
};

/* ---- the ids that were found ---- */

static void sort_last_block(struct searched_queue *q)
{
    const int32_t first = (q->ids.len - 1) / q->block_ids * q->block_ids;

    if (q->ids.len > 0) {
        qsort(q->ids.at + first, (size_t)(q->ids.len - first), sizeof(int64_t), sort_compare_i64);
    }
}

static enum err remember(struct searched_queue *q, int64_t number)
{
    if (q->ids.len == q->ids.max) {
        q->ids.len /= 2;
        memcpy(q->ids.at, q->ids.at + q->ids.len, (size_t)q->ids.len * sizeof(int64_t));
    }
    int64_t *id = ARRAY_ADD(ARRAY_HEAP, &q->ids);

    if (id == NULL) {
        return fail(ERR_NOMEM, "out of memory for the ids of forwarded messages");
    }
    *id = number;
    if (q->ids.len % q->block_ids == 0) {
        sort_last_block(q);
    }
    return OK;
}

static bool has_id(const struct searched_queue *q, int64_t number)
{
    for (int32_t first = 0; first < q->ids.len; first += q->block_ids) {
        if (bsearch(&number, q->ids.at + first, (size_t)MIN(q->ids.len - first, q->block_ids),
                    sizeof(int64_t), sort_compare_i64) != NULL) {
            return true;
        }
    }
    return false;
}

/* ---- checking a record ---- */

void forward_repeats_init(struct forward_repeats *r)
{
    r->queues.max = QUEUES_MAX;
    arena_init(&r->arena, RECORDS_BYTES_MAX);
}

void forward_repeats_deinit(struct forward_repeats *r)
{
    routed_call_cancel(&r->call);
    for (int32_t i = 0; i < r->queues.len; i++) {
        mem_free(r->queues.at[i].ids.at);
    }
    mem_free(r->queues.at);
    arena_deinit(&r->arena);
}

void forward_repeats_invalidate(struct forward_repeats *r)
{
    for (int32_t i = 0; i < r->queues.len; i++) {
        r->queues.at[i].is_current = false;
    }
}

static enum err select_queue(struct forward_repeats *r, struct uuid topic_id)
{
    for (int32_t i = 0; i < r->queues.len; i++) {
        r->wanted = &r->queues.at[i];
        if (uuid_equal(r->wanted->topic_id, topic_id)) {
            return OK;
        }
    }
    r->wanted = ARRAY_ADD(ARRAY_HEAP, &r->queues);
    if (r->wanted == NULL) {
        return fail(ERR_NOMEM, "out of memory for the search of a queue");
    }
    r->wanted->topic_id = topic_id;
    r->wanted->ids.max = r->is_for_move ? MOVE_IDS_MAX : SUBSCRIPTION_IDS_MAX;
    r->wanted->block_ids = r->is_for_move ? MOVE_BLOCK_IDS : SUBSCRIPTION_BLOCK_IDS;
    return OK;
}

enum err forward_repeats_check(struct forward_repeats *r, struct uuid queue, int64_t number,
                               int64_t since_ms, bool *is_written)
{
    *is_written = false;
    if (since_ms > r->core->wall_ms - RECENT_MS) {
        return OK;
    }
    TRY(select_queue(r, queue));
    if (!r->wanted->is_current) {
        r->since_ms = MAX(since_ms, (int64_t)CLOCK_SKEW_MS) - CLOCK_SKEW_MS;
        r->needs_search = true;
        return ERR_AGAIN;
    }
    *is_written = has_id(r->wanted, number);
    return OK;
}

/* ---- reading the queue ---- */

enum err forward_unpack(struct core *c, const struct batch *batch, struct buf *room,
                        struct bytes *out)
{
    *out = batch_records(batch->bytes);
    if (batch_codec(&batch->header) == CODEC_NONE) {
        return OK;
    }
    if (c->compression == NULL) {
        TRY(compression_new(&c->compression));
    }
    buf_reset(room);
    TRY(compression_unpack(c->compression, (enum codec)batch_codec(&batch->header), *out, room));
    *out = buf_view(room);
    return OK;
}

static enum err read_batch(struct forward_repeats *r, const struct batch *batch,
                           struct bytes prefix, struct buf *room)
{
    struct record_reader reader;
    struct record record;
    struct bytes records;
    enum err e = forward_unpack(r->core, batch, room, &records);

    if (e != OK) {
        return e == ERR_LIMIT ? OK : e; /* no forwarder writes so large a batch */
    }
    record_reader_init(&reader, records, batch->header.record_count);
    while (record_next(&reader, &record) == OK) {
        struct queue_headers h;
        int64_t number = 0;

        (void)queue_headers_parse(&record, 0, &h);
        if (bytes_starts_with(h.id, prefix) &&
            bytes_to_i64(bytes_slice(h.id, prefix.len, h.id.len), &number) == OK) {
            TRY(remember(r->wanted, number));
        }
    }
    return OK;
}

static enum err read_batches(struct forward_repeats *r, struct bytes rest)
{
    const struct bytes prefix = forward_id_prefix(&r->arena, r->forwarding_id, r->partition);
    enum err e = r->arena.exhausted ? ERR_NOMEM : OK;
    struct batch batch;
    struct buf room;

    buf_init(&room, RECORDS_BYTES_MAX);
    while (e == OK && batch_next(&rest, &batch) == OK &&
           (e = read_batch(r, &batch, prefix, &room)) == OK) {
        r->wanted->next_offset = batch_next_offset(&batch.header);
    }
    buf_deinit(&room);
    return e;
}

static void finish(struct forward_repeats *r, enum kafka_error error)
{
    struct searched_queue *q = r->wanted;

    sort_last_block(q);
    q->is_current = error == KAFKA_NONE;
    q->next_offset = error == KAFKA_OFFSET_OUT_OF_RANGE ? 0 : q->next_offset;
    arena_deinit(&r->arena);
    arena_init(&r->arena, RECORDS_BYTES_MAX);
    r->error = error;
    r->done(r);
}

static enum kafka_error error_of_fetch(const struct routed_call *call)
{
    const struct fetch_response *out = call->out;

    return out->responses.len == 1 && out->responses.at[0].partitions.len == 1
               ? out->responses.at[0].partitions.at[0].error_code
               : KAFKA_UNKNOWN_SERVER_ERROR;
}

static void fetch(struct forward_repeats *r);

static void fetched(struct routed_call *call, enum kafka_error error)
{
    struct forward_repeats *r = CONTAINER_OF(call, struct forward_repeats, call);
    const struct searched_queue *q = r->wanted;
    const int64_t before = q->next_offset;

    if (error != KAFKA_NONE) {
        finish(r, error);
        return;
    }
    const struct fetch_response_partition *p = r->fetched.responses.at[0].partitions.at;

    r->end = MIN(r->end, p->high_watermark);
    if (read_batches(r, p->records) == OK && q->next_offset >= r->end) {
        finish(r, KAFKA_NONE);
    } else if (q->next_offset <= before || r->core->stopping) {
        finish(r, KAFKA_STORAGE_ERROR);
    } else {
        fetch(r);
    }
}

static void fetch(struct forward_repeats *r)
{
    struct fetch_request_topic topic = {.topic_id = r->call.topic_id};
    struct fetch_request in;

    fetch_request_init(&in);
    arena_reset(&r->arena);
    topic.partitions = fetch_request_partitions_new(&r->arena, 1);
    if (topic.partitions.len == 1) { /* otherwise the call fails, as its arena is exhausted */
        topic.partitions.at[0].fetch_offset = r->wanted->next_offset;
        topic.partitions.at[0].partition_max_bytes = FETCH_BYTES;
    }
    in.topics = (struct fetch_request_topics){&topic, 1};
    r->call.api = API_FETCH;
    r->call.out = &r->fetched;
    r->call.until_us = r->core->now_us + CALL_US;
    r->call.error_of = error_of_fetch;
    r->call.done = fetched;
    routed_call_start(sqs_router_of(r->core), &r->call, &in);
}

static void start_found(struct routed_call *call, enum kafka_error error)
{
    struct forward_repeats *r = CONTAINER_OF(call, struct forward_repeats, call);
    struct searched_queue *q = r->wanted;
    const int64_t start = error == KAFKA_NONE ? offset_lookup_result(call) : -1;

    if (start < 0) {
        finish(r, error);
    } else {
        q->next_offset = MAX(q->next_offset, start);
        fetch(r);
    }
}

void forward_repeats_search(struct forward_repeats *r)
{
    struct sqs_router *router = sqs_router_of(r->core);

    ASSERT(r->needs_search);
    r->needs_search = false;
    r->end = INT64_MAX;
    r->call = (struct routed_call){.topic_id = r->wanted->topic_id,
                                   .out = &r->listed,
                                   .arena = &r->arena,
                                   .until_us = r->core->now_us + CALL_US,
                                   .done = start_found};
    if (router == NULL) {
        finish(r, KAFKA_STORAGE_ERROR);
    } else {
        offset_lookup_start(router, &r->call, r->since_ms);
    }
}
