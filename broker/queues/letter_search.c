/* broker/queues/letter_search.c: reads one partition of the dead-letter queue, as this node, from a timestamp to its end.
 *
 * No letter is older than the first receive of its message. A letter is recognized by its `weir-id`, as the queue itself would do.
 */
#include "broker/queues/letter_search.h"

#include "protocol/queue_headers.h"
#include "protocol/sqs_record.h"
#include "schema/apis.h"

enum {
    CLOCK_SKEW_MS = 60 * 1000,
    /* Allows for the duration of the write and for clock skew. */
    WINDOW_MARGIN_MS = 3 * CLOCK_SKEW_MS,
    FETCH_BYTES = 256 << 10,
    RECORDS_BYTES_MAX = 128 << 20,
    CALL_US = 5 * US_PER_S,
};

void letter_search_close(struct letter_search *s)
{
    task_deinit(&s->task);
}

static void finish(struct letter_search *s, bool is_complete)
{
    letter_search_close(s);
    s->done(s, is_complete);
}

static enum err read_letter(const struct letter_search *s, struct bytes headers)
{
    const struct partition *p = s->sp->partition;
    struct sqs_record_place place = {.topic_id = p->key.topic_id, .partition = p->key.partition};
    bool has_offset = false, has_id = false;
    struct uuid id = {0}, expected;

    for (struct record_header h; record_header_next(&headers, &h);) {
        if (bytes_equal(h.key, BYTES("__dlq.errors.offset"))) {
            has_offset = bytes_to_i64(h.value, &place.offset) == OK;
        } else if (bytes_equal(h.key, BYTES(QUEUE_HEADER_ID))) {
            has_id = uuid_dashed_parse(h.value, &id);
        }
    }
    if (has_offset && has_id) {
        TRY(sqs_derived_id(&place, &expected));
        if (uuid_equal(id, expected)) {
            s->found(s->sp, place.offset);
        }
    }
    return OK;
}

static enum err read_batches(struct letter_search *s, struct bytes rest, struct buf *room)
{
    struct core *c = s->sp->partition->core;
    struct record_reader reader;
    struct record record;

    TRY(c->compression == NULL ? compression_new(&c->compression) : OK);
    for (struct batch b; batch_next(&rest, &b) == OK;) {
        buf_reset(room);
        enum err e = compression_unpack(c->compression, (enum codec)batch_codec(&b.header),
                                        batch_records(b.bytes), room);

        TRY(e == ERR_LIMIT ? OK : e); /* no batch of letters is that large */
        record_reader_init(&reader, buf_view(room), b.header.record_count);
        while (e == OK && record_next(&reader, &record) == OK) {
            TRY(read_letter(s, record.headers));
        }
        s->next_offset = batch_next_offset(&b.header);
    }
    return OK;
}

static void fetch(struct letter_search *s);

static void fetched(struct task *t)
{
    struct letter_search *s = CONTAINER_OF(t, struct letter_search, task);
    const int64_t before = s->next_offset;
    struct buf room;

    if (t->err != OK || s->fetched.responses.len != 1 ||
        s->fetched.responses.at[0].partitions.len != 1 ||
        s->fetched.responses.at[0].partitions.at[0].error_code != KAFKA_NONE) {
        finish(s, false);
        return;
    }
    const struct fetch_response_partition *p = s->fetched.responses.at[0].partitions.at;
    struct share_partition *sp = s->sp;

    s->end = MIN(s->end, p->high_watermark);
    share_partition_refresh(sp);
    buf_init(&room, RECORDS_BYTES_MAX);
    const enum err e = read_batches(s, p->records, &room);
    buf_deinit(&room);
    if (e != OK || s->next_offset >= s->end || s->next_offset <= before ||
        sp->partition->core->stopping) {
        finish(s, e == OK && s->next_offset >= s->end);
    } else {
        fetch(s);
        share_partition_changed(sp);
    }
}

static void fetch(struct letter_search *s)
{
    struct fetch_request_topic topic = {.topic_id = s->leader.topic_id};
    struct fetch_request in;

    fetch_request_init(&in);
    arena_reset(s->task.arena);
    topic.partitions = fetch_request_partitions_new(s->task.arena, 1);
    if (topic.partitions.len == 1) { /* otherwise the call fails, as its arena is exhausted */
        topic.partitions.at[0].partition = s->leader.partition;
        topic.partitions.at[0].fetch_offset = s->next_offset;
        topic.partitions.at[0].partition_max_bytes = FETCH_BYTES;
    }
    in.topics = (struct fetch_request_topics){&topic, 1};
    task_call(&s->task,
              (struct task_call){.to = s->leader,
                                 .api = API_FETCH,
                                 .in = &in,
                                 .out = &s->fetched,
                                 .timeout_us = CALL_US},
              fetched);
}

static void start_found(struct task *t)
{
    struct letter_search *s = CONTAINER_OF(t, struct letter_search, task);
    const bool is_known = t->err == OK && s->listed.topics.len == 1 &&
                          s->listed.topics.at[0].partitions.len == 1 &&
                          s->listed.topics.at[0].partitions.at[0].error_code == KAFKA_NONE;

    s->next_offset = is_known ? s->listed.topics.at[0].partitions.at[0].offset : -1;
    if (s->next_offset < 0) {
        finish(s, is_known);
    } else {
        fetch(s);
    }
}

/* The earliest time at which a letter of a dead record may have been written, or INT64_MAX. Loaded spans have the generation 0. */
static int64_t in_doubt_since_ms(const struct share_partition *sp)
{
    struct share_span *span = share_spans_next(&sp->state, SHARE_RECORD_DEAD);
    const bool is_in_doubt =
        sp->dead_letters.failures > 0 ||
        (span != NULL && span->by_state.major == 0 && sp->dead_letters.finished_in == 0);
    int64_t since_ms = INT64_MAX;

    for (; is_in_doubt && span != NULL; span = share_spans_after(&sp->state, span)) {
        since_ms = MIN(since_ms, span->first_received_ms);
    }
    return since_ms;
}

bool letter_search_start(struct letter_search *s, const struct image_topic *queue)
{
    struct core *c = s->sp->partition->core;
    const int64_t since_ms = in_doubt_since_ms(s->sp);

    if (since_ms > c->wall_ms - queue->settings.queue.dedup_ms + WINDOW_MARGIN_MS) {
        return false;
    }
    struct list_offsets_request_partition partition = {
        .partition_index = s->sp->partition->key.partition % queue->partition_count,
        .current_leader_epoch = -1,
        .timestamp = MAX(since_ms, (int64_t)CLOCK_SKEW_MS) - CLOCK_SKEW_MS,
        .weir_time_of_offset = -1};
    struct list_offsets_request_topic topic = {.name = queue->name, .partitions = {&partition, 1}};
    const struct list_offsets_request in = {.replica_id = -1, .topics = {&topic, 1}};

    task_init(&s->task, c, RECORDS_BYTES_MAX);
    s->end = INT64_MAX;
    s->leader = task_leader(queue->id, partition.partition_index);
    task_call(&s->task,
              (struct task_call){.to = s->leader,
                                 .api = API_LIST_OFFSETS,
                                 .in = &in,
                                 .out = &s->listed,
                                 .timeout_us = CALL_US},
              start_found);
    return true;
}
