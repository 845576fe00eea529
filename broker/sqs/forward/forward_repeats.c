/* broker/sqs/forward/forward_repeats.c: reads a partition of a queue, as this node, from a timestamp to its end.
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
#include "broker/sqs/forward/move_change.h"
#include "protocol/batch_copy_range.h"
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
    int32_t partition;
    int64_t next_offset;
    int64_t since_ms;      /* for a move task: the time from which the log was read */
    int64_t searched_ms;   /* when the last search began */
    ARRAY_OF(int64_t) ids; /* the numbers of the ids that were found; inverted for old_tasks() */
    int64_t expired_ms;    /* retention may have deleted older records before the first search */
    int64_t
        redriven_ms; /* the time of the newest last batch of a redrive before expired_ms, or 0 */
    int32_t block_ids;
    bool has_dropped_ids;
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

static void forget_ids(const struct forward_repeats *r, struct searched_queue *q)
{
    memory_release(&r->core->memory[MEMORY_QUEUES], (size_t)q->ids.capacity * sizeof(int64_t));
    mem_free(q->ids.at);
    q->ids.at = NULL;
    q->ids.len = q->ids.capacity = 0;
    q->next_offset = 0;
}

/* Without memory the search fails, and starts over later. It keeps nothing meanwhile, so that another search can finish. */
static enum err grow_ids(const struct forward_repeats *r, struct searched_queue *q)
{
    struct memory_account *memory = &r->core->memory[MEMORY_QUEUES];
    const size_t before = (size_t)q->ids.capacity * sizeof(int64_t);

    if (2 * before > memory_room(memory) ||
        !ARRAY_RESERVE(ARRAY_HEAP, q->ids.at, q->ids.capacity, q->ids.len + 1, q->ids.max)) {
        memory->refusals++;
        forget_ids(r, q);
        return fail(ERR_NOMEM, "out of memory for the ids of forwarded messages");
    }
    memory_charge(memory, (size_t)q->ids.capacity * sizeof(int64_t) - before);
    return OK;
}

static enum err remember(const struct forward_repeats *r, int64_t number)
{
    struct searched_queue *q = r->wanted;

    if (q->ids.len == q->ids.max) {
        q->has_dropped_ids = true;
        q->ids.len /= 2;
        memcpy(q->ids.at, q->ids.at + q->ids.len, (size_t)q->ids.len * sizeof(int64_t));
    }
    TRY(q->ids.len == q->ids.capacity ? grow_ids(r, q) : OK);
    q->ids.at[q->ids.len++] = number;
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
        forget_ids(r, &r->queues.at[i]);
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

static enum err select_queue(struct forward_repeats *r, struct uuid topic_id, int32_t partition)
{
    for (int32_t i = 0; i < r->queues.len; i++) {
        r->wanted = &r->queues.at[i];
        if (uuid_equal(r->wanted->topic_id, topic_id) && r->wanted->partition == partition) {
            return OK;
        }
    }
    r->wanted = ARRAY_ADD(ARRAY_HEAP, &r->queues);
    if (r->wanted == NULL) {
        return fail(ERR_NOMEM, "out of memory for the search of a queue");
    }
    const int64_t retention_ms = image_topic_by_id(r->core->image, topic_id)->settings.retention_ms;

    r->wanted->expired_ms = retention_ms < 0 ? 0 : r->core->wall_ms - retention_ms;
    r->wanted->topic_id = topic_id;
    r->wanted->partition = partition;
    r->wanted->since_ms = INT64_MAX;
    r->wanted->ids.max = r->is_for_move ? MOVE_IDS_MAX : SUBSCRIPTION_IDS_MAX;
    r->wanted->block_ids = r->is_for_move ? MOVE_BLOCK_IDS : SUBSCRIPTION_BLOCK_IDS;
    return OK;
}

/* Lists the source's other move tasks that may have left a copy and have ids of their own, as below feature level 5. Returns their number. */
static int32_t old_tasks(const struct forward_repeats *r,
                         const struct forwarding_record *out[MOVE_TASKS_KEPT])
{
    int32_t count = 0;

    for (int32_t i = 0; r->is_for_move && i < MOVE_TASKS_KEPT; i++) {
        const struct forwarding_record *task = image_forwarding_at(r->core->image, r->topic_id, i);

        if (task != NULL && !move_shares_ids(task) &&
            (task->state != MOVE_COMPLETED || r->has_leftovers) &&
            !uuid_equal(task->id, r->forwarding_id)) {
            out[count++] = task;
        }
    }
    return count;
}

/* Makes the search begin at or before `since_ms`. A search that must start again goes twice as far back, so that this stays rare. */
static void extend_back(struct searched_queue *q, int64_t since_ms, int64_t now_ms)
{
    if (since_ms < q->since_ms) {
        q->since_ms = q->since_ms == INT64_MAX ? since_ms : since_ms - (now_ms - since_ms);
        q->next_offset = q->ids.len = 0;
        q->is_current = q->has_dropped_ids = false;
    }
}

/* Returns true if a redrive or an unfinished task may have copied the record so long ago that the search could not find the copy. */
static bool may_have_expired(const struct forward_repeats *r, const struct repeat_query *query)
{
    const struct forwarding_record *task;

    for (int32_t i = 0; (task = image_forwarding_at(r->core->image, r->topic_id, i)) != NULL; i++) {
        const int64_t end = move_progress_of(task, r->partition).end_offset;
        const bool is_unfinished = move_shares_ids(task) ? task->created_ms >= query->since_ms
                                                         : task->state != MOVE_COMPLETED;

        if (is_unfinished && forwarding_since_ms(task) < r->wanted->expired_ms &&
            query->timestamp_ms < r->wanted->expired_ms && (end < 0 || query->offset < end)) {
            return true;
        }
    }
    return query->received_ms > 0 && query->received_ms - CLOCK_SKEW_MS <= r->wanted->redriven_ms;
}

static enum err check_partition(struct forward_repeats *r, struct repeat_query query,
                                int32_t partition, enum repeat_result *out)
{
    const int64_t now_ms = r->core->wall_ms;
    const bool may_be_redriven = r->is_for_move && query.received_ms > 0;
    int64_t since_ms = may_be_redriven ? MIN(query.since_ms, query.received_ms) : query.since_ms;
    const struct forwarding_record *tasks[MOVE_TASKS_KEPT];
    const int32_t task_count = old_tasks(r, tasks);

    for (int32_t i = 0; i < task_count; i++) {
        since_ms = MIN(since_ms, tasks[i]->created_ms);
    }
    if (query.is_fifo && since_ms > now_ms - RECENT_MS && task_count == 0) {
        return OK;
    }
    TRY(select_queue(r, query.queue, partition));
    struct searched_queue *q = r->wanted;

    if (r->is_for_move) {
        extend_back(q, since_ms, now_ms);
        since_ms = q->since_ms;
    }
    /* A redrive can write while the task runs. */
    if (!q->is_current || (may_be_redriven && q->searched_ms < now_ms - RECENT_MS)) {
        q->searched_ms = now_ms;
        r->since_ms = MAX(since_ms, (int64_t)CLOCK_SKEW_MS) - CLOCK_SKEW_MS;
        r->needs_search = true;
        return ERR_AGAIN;
    }
    if (has_id(q, query.number) ||
        (r->is_for_move && query.move_number != query.number && has_id(q, query.move_number))) {
        *out = REPEAT_FOUND;
    } else if (task_count > 0 && has_id(q, ~query.offset)) {
        *out = REPEAT_SAME_OFFSET;
    } else if (r->is_for_move && may_have_expired(r, &query)) {
        *out = REPEAT_MAY_HAVE_EXPIRED;
    } else if (q->has_dropped_ids) {
        *out = REPEAT_NOT_AMONG_NEWEST;
    }
    return OK;
}

/* An older broker completes an interrupted task although a consumer hides a message that the task has copied. */
static void note_leftover(struct forward_repeats *r, int64_t offset)
{
    const struct forwarding_record *task;

    for (int32_t i = 0;
         !r->has_leftovers && (task = image_forwarding_at(r->core->image, r->topic_id, i)) != NULL;
         i++) {
        r->has_leftovers = task->state == MOVE_COMPLETED && !move_shares_ids(task) &&
                           offset < move_progress_of(task, r->partition).end_offset;
        for (int32_t k = 0; r->has_leftovers && k < r->queues.len; k++) {
            r->queues.at[k].since_ms = INT64_MAX; /* makes extend_back() start the search again */
        }
    }
}

/* A forwarder writes records with ids to the first partition. A redrive returns a message to the partition that it came from. */
enum err forward_repeats_check(struct forward_repeats *r, struct repeat_query query,
                               enum repeat_result *out)
{
    const int32_t partitions = r->is_for_move && query.received_ms > 0
                                   ? image_topic_by_id(r->core->image, query.queue)->partition_count
                                   : 1;

    if (r->is_for_move && query.is_fifo && !query.was_reset) {
        note_leftover(r, query.offset);
    }
    *out = REPEAT_ABSENT;
    for (int32_t i = 0; i < partitions && *out != REPEAT_FOUND; i++) {
        TRY(check_partition(r, query, i, out));
        query.is_fifo = false; /* a partition does not drop the repeats of another one */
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

/* The prefixes of the ids to collect: the forwarder's own, that of redrives, and from `first_old` on those of old_tasks(). */
struct prefixes {
    struct bytes at[2 + MOVE_TASKS_KEPT];
    int32_t count, first_old;
};

static struct prefixes prefixes_of(struct forward_repeats *r)
{
    const struct forwarding_record *tasks[MOVE_TASKS_KEPT];
    const int32_t task_count = old_tasks(r, tasks);
    struct prefixes p = {0};

    p.at[p.count++] = forward_id_prefix(&r->arena, r->forwarding_id, r->partition);
    if (r->is_for_move && !uuid_equal(r->topic_id, r->forwarding_id)) {
        p.at[p.count++] = forward_id_prefix(&r->arena, r->topic_id, r->partition);
    }
    p.first_old = p.count;
    for (int32_t i = 0; i < task_count; i++) {
        p.at[p.count++] = forward_id_prefix(&r->arena, tasks[i]->id, r->partition);
    }
    return p;
}

static enum err read_batch(struct forward_repeats *r, const struct batch *batch,
                           const struct prefixes *prefixes, struct buf *room)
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
        for (int32_t i = 0; i < prefixes->count; i++) {
            if (bytes_starts_with(h.id, prefixes->at[i]) &&
                bytes_to_i64(bytes_slice(h.id, prefixes->at[i].len, h.id.len), &number) == OK) {
                TRY(remember(r, i < prefixes->first_old ? number : ~number));
            }
        }
    }
    return OK;
}

static enum err read_batches(struct forward_repeats *r, struct bytes rest)
{
    const struct prefixes prefixes = prefixes_of(r);
    enum err e = r->arena.exhausted ? ERR_NOMEM : OK;
    struct batch batch;
    struct buf room;

    buf_init(&room, RECORDS_BYTES_MAX);
    while (e == OK && batch_next(&rest, &batch) == OK &&
           (e = read_batch(r, &batch, &prefixes, &room)) == OK) {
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
        topic.partitions.at[0].partition = r->wanted->partition;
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

static void find_start(struct forward_repeats *r)
{
    r->call.out = &r->listed;
    r->call.done = start_found;
    offset_lookup_start(sqs_router_of(r->core), &r->call, r->since_ms);
}

static enum kafka_error error_of_description(const struct routed_call *call)
{
    const struct describe_producers_response *out = call->out;

    return out->topics.len == 1 && out->topics.at[0].partitions.len == 1
               ? out->topics.at[0].partitions.at[0].error_code
               : KAFKA_UNKNOWN_SERVER_ERROR;
}

static void redrives_found(struct routed_call *call, enum kafka_error error)
{
    struct forward_repeats *r = CONTAINER_OF(call, struct forward_repeats, call);
    struct searched_queue *q = r->wanted;

    if (error != KAFKA_NONE) {
        finish(r, error);
        return;
    }
    const struct describe_producers_response_active_producers all =
        r->described.topics.at[0].partitions.at[0].active_producers;

    for (int32_t i = 0; i < all.len; i++) {
        if (all.at[i].producer_id >= COPY_RANGE_PRODUCER_MIN &&
            all.at[i].last_timestamp < q->expired_ms) {
            q->redriven_ms = MAX(q->redriven_ms, all.at[i].last_timestamp);
        }
    }
    find_start(r);
}

/* The state of a redrive's producer outlives its records. */
static void find_redrives(struct forward_repeats *r)
{
    struct describe_producers_request_topic topic = {
        .name = image_topic_by_id(r->core->image, r->call.topic_id)->name,
        .partition_indexes = {&r->call.partition, 1}};
    const struct describe_producers_request in = {.topics = {&topic, 1}, .weir_only_derived = true};

    r->call.api = API_DESCRIBE_PRODUCERS;
    r->call.out = &r->described;
    r->call.error_of = error_of_description;
    r->call.done = redrives_found;
    routed_call_start(sqs_router_of(r->core), &r->call, &in);
}

void forward_repeats_search(struct forward_repeats *r)
{
    ASSERT(r->needs_search);
    r->needs_search = false;
    r->end = INT64_MAX;
    r->call = (struct routed_call){.topic_id = r->wanted->topic_id,
                                   .partition = r->wanted->partition,
                                   .arena = &r->arena,
                                   .until_us = r->core->now_us + CALL_US};
    if (sqs_router_of(r->core) == NULL) {
        finish(r, KAFKA_STORAGE_ERROR);
    } else if (r->is_for_move && r->since_ms < r->wanted->expired_ms) {
        find_redrives(r);
    } else {
        find_start(r);
    }
}
