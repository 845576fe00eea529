/* broker/sqs/forward/forward_repeats.c: reads a queue's first partition, as this node, from a timestamp to its end.
 *
 * A forwarder has one fetch in progress at a time, so the records that can come again are among the last that it wrote.
 */
#include "broker/sqs/forward/forward_repeats.h"

#include "broker/controller/sqs_settings.h"
#include "broker/sqs/forward/forward_batch.h"
#include "broker/sqs/forward/forward_record.h"
#include "protocol/queue_headers.h"
#include "schema/apis.h"

enum {
    CLOCK_SKEW_MS = 60 * 1000,
    /* The queue itself drops the repeat of a write this recent. The margin covers a slow write and clock skew. */
    RECENT_MS = SQS_DEDUPLICATION_MS - 3 * CLOCK_SKEW_MS,
    WRITTEN_BYTES_KEPT = sizeof(int64_t) * 2 * FORWARD_RECORDS_MAX,
    LIST_BYTES_MAX = 16 << 20,
    FETCH_BYTES = 256 << 10,
    RECORDS_BYTES_MAX = 128 << 20,
    CALL_US = 5 * US_PER_S,
};

struct searched_queue {
    struct uuid topic_id;
    int64_t next_offset;
    struct buf written; /* int64_t: the numbers of the ids that were found last */
    bool is_current;    /* the search has reached the end, and nothing has failed since */
};

static size_t queue_count(const struct forward_repeats *r)
{
    return r->queues.len / sizeof(struct searched_queue);
}

static struct searched_queue *queue_at(const struct forward_repeats *r, size_t index)
{
    ASSERT(index < queue_count(r));
    return (struct searched_queue *)(void *)r->queues.at + index;
}

void forward_repeats_init(struct forward_repeats *r)
{
    buf_init(&r->queues, LIST_BYTES_MAX);
    arena_init(&r->arena, RECORDS_BYTES_MAX);
}

void forward_repeats_deinit(struct forward_repeats *r)
{
    routed_call_cancel(&r->call);
    for (size_t i = 0; i < queue_count(r); i++) {
        buf_deinit(&queue_at(r, i)->written);
    }
    buf_deinit(&r->queues);
    arena_deinit(&r->arena);
}

void forward_repeats_invalidate(struct forward_repeats *r)
{
    for (size_t i = 0; i < queue_count(r); i++) {
        queue_at(r, i)->is_current = false;
    }
}

static enum err select_queue(struct forward_repeats *r, struct uuid topic_id)
{
    struct searched_queue added = {.topic_id = topic_id};

    for (r->wanted = 0; r->wanted < queue_count(r); r->wanted++) {
        if (uuid_equal(queue_at(r, r->wanted)->topic_id, topic_id)) {
            return OK;
        }
    }
    buf_init(&added.written, LIST_BYTES_MAX);
    return buf_add(&r->queues, (struct bytes){(const uint8_t *)&added, sizeof(added)});
}

enum err forward_repeats_check(struct forward_repeats *r, struct uuid queue, int64_t number,
                               int64_t since_ms, bool *is_written)
{
    *is_written = false;
    if (since_ms > r->core->wall_ms - RECENT_MS) {
        return OK;
    }
    TRY(select_queue(r, queue));

    const struct searched_queue *q = queue_at(r, r->wanted);
    const int64_t *written = (const int64_t *)(const void *)q->written.at;

    if (!q->is_current) {
        r->since_ms = MAX(since_ms, (int64_t)CLOCK_SKEW_MS) - CLOCK_SKEW_MS;
        r->needs_search = true;
        return ERR_AGAIN;
    }
    for (size_t i = 0; i < q->written.len / sizeof(*written) && !*is_written; i++) {
        *is_written = written[i] == number;
    }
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

static enum err remember(struct buf *written, int64_t number)
{
    if (written->len == 2 * (size_t)WRITTEN_BYTES_KEPT) {
        memcpy(written->at, written->at + WRITTEN_BYTES_KEPT, WRITTEN_BYTES_KEPT);
        written->len = WRITTEN_BYTES_KEPT;
    }
    return buf_add(written, (struct bytes){(const uint8_t *)&number, sizeof(number)});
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
            TRY(remember(&queue_at(r, r->wanted)->written, number));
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
        queue_at(r, r->wanted)->next_offset = batch_next_offset(&batch.header);
    }
    buf_deinit(&room);
    return e;
}

static void finish(struct forward_repeats *r, enum kafka_error error)
{
    struct searched_queue *q = queue_at(r, r->wanted);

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
    const struct searched_queue *q = queue_at(r, r->wanted);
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
        topic.partitions.at[0].fetch_offset = queue_at(r, r->wanted)->next_offset;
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
    struct searched_queue *q = queue_at(r, r->wanted);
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
    r->call = (struct routed_call){.topic_id = queue_at(r, r->wanted)->topic_id,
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
