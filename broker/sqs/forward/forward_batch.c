/* broker/sqs/forward/forward_batch.c: chooses a queue for each acquired record, and makes one send for each queue.
 *
 * The new records are needed only until the sends have started, so they live in the arena of a forward_plan.
 */
#include "broker/sqs/forward/forward_batch.h"

#include "base/mem.h"
#include "broker/security/owner.h"
#include "broker/sqs/forward/forward_plan.h"
#include "broker/sqs/forward/move_holds.h"
#include "broker/sqs/forward/prefilter.h"
#include "broker/sqs/route/queue_ops.h"

enum {
    BATCH_ARENA_BYTES = 4 << 20,
    PLAN_ARENA_BYTES = 256 << 20,
    UNPACKED_BYTES_MAX = 128 << 20,
    WRITE_BYTES_SOFT = 512 << 10, /* further records are released, and come with the next fetch */
    FILTER_US_SOFT = 10 * US_PER_MS, /* the same after this time, if there is a filter */
    REFUSALS_MAX = 8192,
    HALVINGS_MAX = 8, /* leaves one record */
};

/* The records for one queue. */
struct forward_write {
    struct queue_send send;
    struct forward_batch *batch;
    struct list_link link;
    struct bytes queue;
    struct source_slot *slots; /* one for each entry */
};

static enum err no_memory(void)
{
    return fail(ERR_NOMEM, "out of memory for forwarded messages");
}

/* ---- records that a queue has refused ---- */

static void forget_refusals(struct forward_batch *b, int64_t below)
{
    int32_t kept = 0;

    for (int32_t i = 0; i < b->refused.len; i++) {
        if (b->refused.at[i] >= below) {
            b->refused.at[kept++] = b->refused.at[i];
        }
    }
    b->refused.len = kept;
}

/* ---- planning ---- */

enum err forward_plan_queue(const struct forward_plan *p, struct bytes name,
                            const struct sqs_queue_record **out)
{
    *out = name.len == 0 ? NULL : image_sqs_queue(p->image, name);
    return *out == NULL && name.len > 0 && !p->is_image_current ? ERR_AGAIN : OK;
}

/* Anyone who can write to the dead-letter queue can forge a letter's origin. So a letter returns only to a queue whose redrive policy
 * names this one. */
static enum err plan_letter(struct forward_plan *p, const struct forward_source *source,
                            struct planned_record *out)
{
    struct bytes target = p->forwarding->target;
    const struct sqs_queue_record *queue = NULL;

    TRY(forward_plan_queue(p, target.len > 0 ? target : forward_letter_origin(&source->record),
                           &queue));
    if (queue == NULL ||
        (target.len == 0 && !bytes_equal(queue->dead_letter_queue, p->source->name))) {
        p->is_full = true;
        p->batch->failure = target.len > 0 ? BYTES("AWS.SimpleQueueService.NonExistentQueue")
                                           : BYTES("CouldNotDetermineMessageSource");
        return OK;
    }
    out->queue = queue;
    return forward_letter_record(&p->arena, source, queue, &out->record);
}

static struct move_history history_of(const struct forward_plan *p,
                                      const struct forward_source *source)
{
    const struct move_message message = {.topic_id = source->place.topic_id,
                                         .partition = source->place.partition,
                                         .offset = source->place.offset,
                                         .was_received = source->first_received_ms > 0,
                                         .was_reset = source->state_epoch != 0,
                                         .was_resumed = p->batch->repeats->was_resumed};

    return move_history_of(p->image, message, p->forwarding);
}

static struct bytes refusal_text(struct arena *arena, enum repeat_result result, int64_t offset)
{
    if (result == REPEAT_SAME_OFFSET) {
        return arena_format(arena,
                            "an interrupted task has already copied the message at offset %" PRId64
                            "; delete it, or send it again with 'weir dlq redrive --force'",
                            offset);
    }
    return arena_format(arena,
                        "%s, so the message at offset %" PRId64
                        " could arrive twice; 'weir dlq redrive --force' sends the rest back",
                        result == REPEAT_SAME_BODY
                            ? "an interrupted task may have written the same body"
                        : result == REPEAT_MAY_BE_DELETED
                            ? "the destination may have deleted the copies of an unfinished move"
                            : "too many messages were moved to check them all",
                        offset);
}

/* Clears next->queue if that queue has the record already. A move task does not take its records in the order of their times. */
static enum err skip_repeat(struct forward_plan *p, const struct forward_source *source,
                            struct planned_record *next)
{
    enum repeat_result result;

    if (next->queue == NULL) {
        return OK;
    }
    const struct repeat_query query = {
        .queue = next->queue->topic_id,
        .is_fifo = next->queue->fifo,
        .record = &source->record,
        .history = history_of(p, source),
        .mark = move_mark_of(p->forwarding, next->queue->name),
        .number = forward_id_number(source, next->queue),
        .offset = source->place.offset,
        .timestamp_ms = source->place.timestamp_ms,
        .move_number =
            move_id_number(source->place.offset, source->place.timestamp_ms, source->state_epoch),
        .since_ms = forwarding_since_ms(p->forwarding),
        .received_ms = source->first_received_ms};
    const bool may_have_old_copy = query.received_ms > 0 ||
                                   query.history.old_task_ms != MOVE_NEVER ||
                                   query.since_ms < p->forwarding->created_ms;

    TRY(forward_repeats_check(p->batch->repeats, query, &result));
    if (result == REPEAT_FOUND) {
        p->batch->written++;
        next->queue = NULL;
    } else if (result != REPEAT_ABSENT &&
               (result != REPEAT_NOT_AMONG_NEWEST || may_have_old_copy)) {
        p->is_full = true;
        p->batch->failure = refusal_text(&p->batch->arena, result, query.offset);
        next->queue = NULL;
    }
    return OK;
}

/* A cursor must not pass a record whose write to another queue may fail. */
static bool ends_write(const struct forward_plan *p, const struct planned_record *next)
{
    return p->cursor_limit >= 0 && next->queue != NULL &&
           (next->queue != p->records[0].queue ||
            p->count == FORWARD_RECORDS_MAX >> p->batch->halvings);
}

/* A costly message is the last of its plan, so that its verdict is still known if the plan is made again. */
static bool is_out_of_time(const struct forward_plan *p, int64_t offset)
{
    return p->has_verdict &&
           ((p->policy->costly.state != COSTLY_NONE && p->policy->costly.offset == offset) ||
            env_now_us(p->batch->core->env) - p->started_us >= FILTER_US_SOFT);
}

static enum err plan_record(struct forward_plan *p, const struct forward_source *source,
                            int8_t *ack)
{
    struct planned_record *next = &p->records[p->count];

    *next = (struct planned_record){.slot = {source->place.offset, ack}};
    p->is_full = p->is_full || source->place.offset >= p->policy->end;
    if (!p->is_full && p->batch->is_move) {
        TRY(plan_letter(p, source, next));
        TRY(skip_repeat(p, source, next));
    } else if (!p->is_full) {
        TRY(forward_plan_message(p, *source, next));
    }
    if (ends_write(p, next)) {
        p->is_full = true;
        next->queue = NULL;
    }
    *ack = (int8_t)(next->queue != NULL || p->is_full ? SHARE_ACK_RELEASE : SHARE_ACK_ACCEPT);
    if (next->queue != NULL) {
        p->count++;
        p->batch->bytes += next->record.value.len + source->record.headers.len;
    }
    p->is_full = p->is_full || p->batch->bytes >= WRITE_BYTES_SOFT ||
                 p->arena.bytes >= PLAN_ARENA_BYTES / 8 || is_out_of_time(p, source->place.offset);
    return OK;
}

/* Returns NULL if the offset was not acquired. */
static int8_t *ack_of(const struct forward_plan *p, int64_t offset, int64_t *first_received_ms)
{
    int8_t *types = p->ack_types;

    for (int32_t i = 0; i < p->part->result.acquired_count; i++) {
        const struct share_acquired *range = &p->part->result.acquired[i];

        if (offset <= range->last_offset) {
            *first_received_ms = range->first_received_ms;
            return offset < range->first_offset ? NULL : &types[offset - range->first_offset];
        }
        types += range->last_offset - range->first_offset + 1;
    }
    return NULL;
}

static enum err plan_batch(struct forward_plan *p, const struct batch *batch)
{
    const struct batch_header *h = &batch->header;
    struct forward_source source = {
        .forwarding = p->forwarding,
        .is_raw = p->policy->is_raw,
        .has_checked_sender = !image_topic_is_adopted(p->image, p->source),
        .has_hashed_id = !p->batch->is_move && image_allows(p->image, FEATURE_LEVEL_7),
        .leader_epoch = h->leader_epoch,
        .state_epoch = p->part->result.state_epoch,
        .now_ms = p->batch->core->wall_ms,
        .place = {.topic_id = p->part->request.topic_id, .partition = p->part->request.partition}};
    struct record *r = &source.record;
    struct record_reader reader;
    struct bytes records;
    enum err e;

    TRY(forward_unpack(p->batch->core, batch, &p->unpacked, &records));
    record_reader_init(&reader, records, h->record_count);
    while ((e = record_next(&reader, r)) == OK) {
        int8_t *ack = ack_of(p, h->base_offset + r->offset_delta, &source.first_received_ms);

        if (ack == NULL || *ack != SHARE_ACK_GAP) {
            continue;
        }
        source.place.offset = h->base_offset + r->offset_delta;
        source.place.timestamp_ms =
            (h->attributes & BATCH_LOG_APPEND_TIME) != 0
                ? h->max_timestamp
                : (int64_t)((uint64_t)h->base_timestamp + (uint64_t)r->timestamp_delta);
        if (batch_codec(h) != CODEC_NONE && !p->is_full) {
            r->key = arena_copy(&p->arena, r->key);
            r->value = arena_copy(&p->arena, r->value);
            r->headers = arena_copy(&p->arena, r->headers);
        }
        TRY(p->arena.exhausted ? no_memory() : plan_record(p, &source, ack));
    }
    return e == ERR_NOT_FOUND ? OK : e;
}

/* Every acquired offset begins as a gap, which is right for those without a record. */
static enum err plan_acks(struct forward_plan *p)
{
    struct forward_batch *b = p->batch;
    int32_t total = 0;

    b->acks = ARENA_ARRAY(&b->arena, struct share_ack, p->part->result.acquired_count);
    p->ack_types = ARENA_ARRAY(&b->arena, int8_t, FORWARD_RECORDS_MAX);
    if (b->acks == NULL || p->ack_types == NULL) {
        return no_memory();
    }
    for (; b->ack_count < p->part->result.acquired_count; b->ack_count++) {
        const struct share_acquired *range = &p->part->result.acquired[b->ack_count];
        int32_t size = (int32_t)(range->last_offset - range->first_offset + 1);

        b->acks[b->ack_count] =
            (struct share_ack){range->first_offset, range->last_offset, p->ack_types + total, size};
        total += size;
        ASSERT(total <= FORWARD_RECORDS_MAX);
    }
    p->records = ARENA_ARRAY(&p->arena, struct planned_record, total + 1);
    return p->records == NULL ? no_memory() : OK;
}

static void sent(struct queue_send *send);

/* Takes all records that go to the same queue as record number `first` out of the plan. */
static enum err plan_write(struct forward_plan *p, int32_t first)
{
    struct forward_batch *b = p->batch;
    const struct sqs_queue_record *queue = p->records[first].queue;
    struct forward_write *w = ARENA_NEW(&b->arena, struct forward_write);
    int32_t count = 0;

    for (int32_t i = first; i < p->count; i++) {
        count += p->records[i].queue == queue;
    }
    struct queue_send_entry *entries = ARENA_ARRAY(&b->arena, struct queue_send_entry, count);
    struct source_slot *slots = ARENA_ARRAY(&b->arena, struct source_slot, count);

    if (w == NULL || entries == NULL || slots == NULL) {
        return no_memory();
    }
    *w = (struct forward_write){
        .send = {.target = {&b->owner, queue->topic_id}, .entries = entries, .done = sent},
        .batch = b,
        .queue = arena_copy(&b->arena, queue->name),
        .slots = slots};
    w->send.copy = forward_repeats_condition(b->repeats, queue->topic_id);
    for (int32_t i = first; i < p->count; i++) {
        if (p->records[i].queue == queue) {
            entries[w->send.count].record = p->records[i].record;
            entries[w->send.count].cursor =
                p->cursor_limit >= 0 ? p->records[i].cursor : (struct copy_cursor){0};
            slots[w->send.count++] = p->records[i].slot;
            p->records[i].queue = NULL;
        }
    }
    list_add_last(&b->writes, &w->link);
    return OK;
}

static enum err plan_all(struct forward_plan *p)
{
    struct forward_batch *b = p->batch;
    struct batch batch;

    owner_of(b->core->config, arena_copy(&b->arena, p->forwarding->owner), &b->owner);
    p->group = b->is_move ? NULL : forward_group_of(b->core, p->forwarding->group, p->part);
    p->cursor_limit = p->group == NULL ? -1 : forward_cursor_limit(p->group, p->part);
    p->is_full =
        !b->is_move && (p->group == NULL || p->group->state_epoch != p->part->result.state_epoch);
    TRY(plan_acks(p));
    TRY(subscription_policy_load(p->policy, b->core, p->forwarding, p->part->request.partition,
                                 p->part->result.acquired[0].first_offset));
    for (struct bytes rest = p->part->result.records; rest.len > 0;) {
        TRY(batch_next(&rest, &batch) == OK ? OK : fail(ERR_MALFORMED, "a batch is invalid"));
        TRY(batch_is_control(&batch.header) ? OK : plan_batch(p, &batch));
    }
    for (int32_t i = 0; i < p->count; i++) {
        TRY(p->records[i].queue == NULL ? OK : plan_write(p, i));
    }
    return b->arena.exhausted ? no_memory() : OK;
}

/* ---- writing ---- */

static void finish(struct forward_batch *b)
{
    b->accepted_end = -1;
    for (int32_t i = 0; i < b->ack_count; i++) {
        const struct share_ack *ack = &b->acks[i];
        const int8_t *released = memchr(ack->types, SHARE_ACK_RELEASE, (size_t)ack->type_count);

        if (released != NULL) {
            b->accepted_end = ack->first_offset + (released - ack->types);
            break;
        }
        b->accepted_end = ack->last_offset + 1;
    }
    b->done(b);
}

static void note_error(struct forward_write *w, const struct source_slot *slot,
                       enum kafka_error error)
{
    struct forward_batch *b = w->batch;
    bool is_too_large = error == KAFKA_MESSAGE_TOO_LARGE || error == KAFKA_RECORD_LIST_TOO_LARGE;
    bool is_refused = error == KAFKA_INVALID_RECORD || error == KAFKA_INVALID_TIMESTAMP;
    int64_t *refusal = is_refused && !b->is_move ? ARRAY_ADD(ARRAY_HEAP, &b->refused) : NULL;

    if (refusal != NULL) {
        *refusal = slot->offset;
        b->halvings = HALVINGS_MAX;
        return;
    }
    if (b->error == KAFKA_NONE) {
        b->error = error;
        b->problem = error == KAFKA_TOPIC_AUTHORIZATION_FAILED
                         ? arena_format(&b->arena, "%.*s needs Write on the topic %.*s",
                                        BYTES_ARG(b->owner.principal), BYTES_ARG(w->queue))
                         : arena_format(&b->arena, "a write to the queue %.*s failed with %s",
                                        BYTES_ARG(w->queue), kafka_error_info(error)->name);
    }
    /* Each retry of a move would count as a receive of the message. */
    if (b->is_move && b->error == error &&
        (is_refused || is_too_large || error == KAFKA_TOPIC_AUTHORIZATION_FAILED)) {
        b->failure = b->problem;
    }
}

static void sent(struct queue_send *send)
{
    struct forward_write *w = CONTAINER_OF(send, struct forward_write, send);
    struct forward_batch *b = w->batch;
    bool has_conflict = false;

    b->halvings -= b->halvings > 0;
    for (int32_t i = 0; i < send->count; i++) {
        b->may_have_written |= send->was_retried || send->entries[i].error != COPY_CONFLICT;
        if (send->entries[i].error == KAFKA_NONE) {
            *w->slots[i].ack = SHARE_ACK_ACCEPT;
            b->written++;
            b->core->stats.sqs_forwarded++;
        } else if (send->entries[i].error == COPY_CONFLICT) {
            b->has_conflict = has_conflict = true;
        } else if (send->entries[i].error != KAFKA_OPERATION_NOT_ATTEMPTED) {
            note_error(w, &w->slots[i], send->entries[i].error);
        }
    }
    forward_repeats_written(b->repeats, send->target.topic_id, send->copy.checked_end,
                            has_conflict);
    if (--b->pending == 0) {
        finish(b);
    }
}

static void start_writes(struct forward_plan *p)
{
    struct forward_batch *b = p->batch;
    const int32_t filtered = p->verdicts[SNS_NO_MATCH] + p->verdicts[SNS_UNPARSED];

    b->is_mostly_filtered = filtered > p->count;
    b->core->stats.sns_filtered += (uint64_t)filtered;
    b->core->stats.sns_filter_unparsed += (uint64_t)p->verdicts[SNS_UNPARSED];
    b->core->stats.sns_filter_undecided += (uint64_t)p->verdicts[SNS_UNDECIDED];
    list_for_each (&b->writes, link) {
        b->pending++;
        queue_send_start(b->core, &CONTAINER_OF(link, struct forward_write, link)->send);
    }
}

enum err forward_batch_start(struct forward_batch *b, const struct forwarding_record *forwarding,
                             const struct share_part *part, bool is_image_current)
{
    struct forward_plan p = {.batch = b,
                             .forwarding = forwarding,
                             .part = part,
                             .started_us = env_now_us(b->core->env),
                             .policy = &b->prefilter->policy,
                             .image = b->core->image,
                             .source =
                                 image_topic_by_id(b->core->image, forwarding->source_topic_id),
                             .is_image_current = is_image_current};

    ASSERT(b->acks == NULL && part->result.acquired_count > 0);
    b->is_move = forwarding->kind == FORWARDING_MOVE_TASK;
    b->repeats->forwarding_id = forward_id_of(forwarding);
    forget_refusals(b, part->result.acquired[0].first_offset);
    arena_init(&p.arena, PLAN_ARENA_BYTES);
    buf_init(&p.unpacked, UNPACKED_BYTES_MAX);

    enum err e = plan_all(&p);

    if (e == OK) {
        start_writes(&p);
    }
    arena_deinit(&p.arena);
    subscription_policy_trim(p.policy, b->core);
    buf_deinit(&p.unpacked);
    if (e != OK) {
        forward_batch_clear(b);
        b->needs_turn = p.needs_turn;
    } else if (b->pending == 0) {
        finish(b);
    }
    return e;
}

void forward_batch_init(struct forward_batch *b, struct forward_repeats *repeats,
                        struct prefilter *prefilter, void (*done)(struct forward_batch *b))
{
    *b = (struct forward_batch){
        .core = repeats->core, .repeats = repeats, .prefilter = prefilter, .done = done};
    arena_init(&b->arena, BATCH_ARENA_BYTES);
    b->refused.max = REFUSALS_MAX;
}

void forward_batch_clear(struct forward_batch *b)
{
    while (!list_empty(&b->writes)) {
        queue_send_end(&CONTAINER_OF(list_take(&b->writes), struct forward_write, link)->send);
    }
    arena_deinit(&b->arena);
    *b = (struct forward_batch){.core = b->core,
                                .repeats = b->repeats,
                                .prefilter = b->prefilter,
                                .done = b->done,
                                .refused = b->refused,
                                .halvings = b->halvings};
    arena_init(&b->arena, BATCH_ARENA_BYTES);
}

void forward_batch_deinit(struct forward_batch *b)
{
    forward_batch_clear(b);
    mem_free(b->refused.at);
}
