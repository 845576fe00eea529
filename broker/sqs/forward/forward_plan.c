/* broker/sqs/forward/forward_plan.c: filters a subscription's message, chooses its queue, and leaves out a repeat.
 *
 * If a message must wait, so do all later ones. That keeps the order, on which cursors rely.
 */
#include "broker/sqs/forward/forward_plan.h"

enum {
    MS_PER_S = 1000,
    /* Upper bounds on the lengths and deltas in a record, and in each of its headers. */
    RECORD_FRAMING_BYTES = 24,
    HEADER_FRAMING_BYTES = 6,
};

static int refusals_of(const struct forward_batch *b, int64_t offset)
{
    int refusals = 0;

    for (int32_t i = 0; i < b->refused.len; i++) {
        refusals += b->refused.at[i] == offset;
    }
    return refusals;
}

/* Returns true if a batch with only this record fits the size limits of the queue's topic. */
static bool fits_topic(const struct forward_plan *p, const struct planned_record *r)
{
    const struct topic_settings *s = &image_topic_by_id(p->image, r->queue->topic_id)->settings;
    size_t bytes =
        BATCH_HEADER_BYTES + RECORD_FRAMING_BYTES + r->record.key.len + r->record.value.len;

    for (int32_t i = 0; i < r->record.header_count; i++) {
        bytes +=
            HEADER_FRAMING_BYTES + r->record.headers[i].key.len + r->record.headers[i].value.len;
    }
    return (int64_t)bytes <= MIN((int64_t)s->max_message_bytes, s->segment_bytes);
}

static void wait_because(struct forward_plan *p, struct bytes problem)
{
    p->is_full = true;
    p->batch->error = KAFKA_OPERATION_NOT_ATTEMPTED;
    p->batch->problem = problem;
}

static void wait_for_room(struct forward_plan *p, struct bytes queue)
{
    p->is_full = true;
    p->batch->error = KAFKA_MESSAGE_TOO_LARGE;
    p->batch->problem =
        arena_format(&p->batch->arena,
                     "a message is too large for the topic %.*s; raise its max.message.bytes or "
                     "segment.bytes, or give the subscription a RedrivePolicy",
                     BYTES_ARG(queue));
}

static bool has_validation(const struct forward_plan *p, const struct sqs_queue_record *queue)
{
    const struct topic_settings *s = &image_topic_by_id(p->image, queue->topic_id)->settings;

    return s->validation.keys || s->validation.values;
}

/* A message that the dead-letter queue refused would be lost, so the subscription waits instead of writing it. */
static void wait_for_dead_letter_queue(struct forward_plan *p, struct bytes queue)
{
    p->is_full = true;
    p->batch->error = KAFKA_INVALID_RECORD;
    p->batch->problem = arena_format(&p->batch->arena,
                                     "the dead-letter queue %.*s has schema validation; turn it "
                                     "off, or change the RedrivePolicy",
                                     BYTES_ARG(queue));
}

/* Makes the record for the first of the subscription's queue and its dead-letter queue that can take the message. MaximumMessageSize
 * applies to the message as it was published, and only decides between the two. Leaves out->queue NULL if there is no such queue.
 * A message that the filter could not decide may be wanted or not, so only the dead-letter queue takes it. */
static enum err choose_queue(struct forward_plan *p, const struct forward_source *source,
                             struct sqs_message *message, bool is_undecided,
                             struct planned_record *out)
{
    const struct bytes names[] = {
        p->forwarding->target,
        name_values_get(NAME_VALUES(p->forwarding->attributes), SUBSCRIPTION_DEAD_LETTER_QUEUE)};
    const size_t bytes = sqs_message_bytes(message);
    int refusals = refusals_of(p->batch, source->place.offset);
    struct bytes too_small = BYTES_NULL, validated = BYTES_NULL;

    TRY(forward_wrap_message(&p->arena, source, message));
    for (size_t i = 0; i < 2 * COUNT_OF(names); i++) {
        const bool is_second_round = i >= COUNT_OF(names);

        TRY(forward_plan_queue(p, names[i % COUNT_OF(names)], &out->queue));
        if (out->queue == NULL || (is_undecided && i % COUNT_OF(names) == 0) ||
            (bytes > (size_t)out->queue->max_message_bytes) != is_second_round) {
            continue;
        }
        TRY(forward_message_record(&p->arena, source, message, out->queue, &out->record));
        if (!fits_topic(p, out)) {
            too_small = too_small.at == NULL ? out->queue->name : too_small;
        } else if (i % COUNT_OF(names) == 1 && has_validation(p, out->queue)) {
            validated = out->queue->name;
        } else if (refusals-- == 0) {
            return OK;
        }
    }
    out->queue = NULL;
    if (validated.at != NULL) {
        wait_for_dead_letter_queue(p, validated);
    } else if (too_small.at != NULL) {
        wait_for_room(p, too_small);
    } else if (is_undecided) {
        wait_because(
            p, arena_format(
                   &p->batch->arena,
                   "its filter needs too many comparisons for the message at offset %" PRId64
                   "; give the subscription a RedrivePolicy, whose queue then gets that message",
                   source->place.offset));
    } else {
        p->batch->dropped++;
    }
    return OK;
}

static enum err filter_message(struct forward_plan *p, const struct forward_source *source,
                               struct planned_record *out)
{
    struct sqs_message message;
    enum sns_verdict verdict = SNS_MATCH;

    if (p->policy->filter != NULL) {
        struct message_cache *cache = &p->batch->prefilter->all->cache;
        const struct message_key key = {
            .partition = message_cache_partition(source->place.topic_id, source->place.partition),
            .offset = source->place.offset,
            .is_raw = source->is_raw};
        struct cached_message *cached = NULL;

        TRY(message_cache_add(cache, key, &source->record, &cached));
        const enum err e =
            message_cache_apply(cache, cached, p->policy->filter, &p->policy->costly, &verdict);

        if (e == ERR_AGAIN && p->has_verdict) {
            p->is_full = true;
            return OK;
        }
        p->needs_turn = e == ERR_AGAIN;
        TRY(e);
        p->has_verdict = true;
        p->verdicts[verdict]++;
        if (!sns_verdict_may_match(verdict)) {
            return OK;
        }
    }
    TRY(forward_read_message(&p->arena, source, &message));
    return choose_queue(p, source, &message, verdict == SNS_UNDECIDED, out);
}

static enum err skip_repeat(struct forward_plan *p, const struct delivery *d,
                            struct planned_record *out)
{
    const struct sqs_record_place *at = &d->source->place;
    const struct image_topic *queue = image_topic_by_id(p->image, d->queue->topic_id);
    const int64_t longest_delay_ms =
        queue->settings.queue.delay_max_ms - (int64_t)d->queue->delay_seconds * MS_PER_S;
    struct forward_batch *b = p->batch;
    enum delivery_state state;

    TRY(subscription_repeats_check(b->repeats, d, &state));
    b->written += state == DELIVERY_DONE;
    p->is_full = state == DELIVERY_LATER;
    if (state == DELIVERY_UNKNOWN) {
        wait_because(p,
                     arena_format(&b->arena,
                                  "its queue may already have got the messages from offset %" PRId64
                                  " on; to deliver them anyway, run "
                                  "'weir group seek %.*s --topic %.*s -p %d --to %" PRId64
                                  "', or skip some with a higher offset",
                                  at->offset, BYTES_ARG(p->forwarding->group),
                                  BYTES_ARG(p->source->name), at->partition, at->offset));
    } else if (state == DELIVERY_NEEDED && d->source->delay_ms > MAX(longest_delay_ms, 0)) {
        wait_because(p, arena_format(&b->arena,
                                     "a message has a longer delay than the topic %.*s allows; "
                                     "raise its weir.queue.delay.max.ms",
                                     BYTES_ARG(queue->name)));
    }
    out->queue = state == DELIVERY_NEEDED && !p->is_full ? out->queue : NULL;
    return OK;
}

static int64_t delay_of(const struct forward_plan *p, const struct forward_source *source)
{
    struct queue_headers h = {0};

    if (p->group->settings.is_sequential && p->source->settings.queue.enabled) {
        (void)queue_headers_parse(&source->record, source->place.timestamp_ms, &h);
    }
    return MAX(h.due_ms, source->now_ms) - source->now_ms;
}

enum err forward_plan_message(struct forward_plan *p, struct forward_source source,
                              struct planned_record *out)
{
    struct delivery d = {.group = p->group,
                         .source = &source,
                         .cursors = forward_cursors_at(p->group->partition, &source),
                         .copy = &out->record,
                         .follows_repeat = p->batch->written > 0};

    if (p->cursor_limit >= 0 && source.place.offset > p->cursor_limit) {
        wait_because(p, arena_format(&p->batch->arena,
                                     "the earlier message at offset %" PRId64
                                     " is unfinished; stop the other consumers of its share group",
                                     p->cursor_limit));
        return OK;
    }
    out->cursor = d.cursors.here;
    p->first = p->first.producer_id == 0 ? out->cursor : p->first;
    p->is_full = !copy_cursor_covers(out->cursor, p->first);
    source.delay_ms = delay_of(p, &source);
    TRY(p->is_full ? OK : filter_message(p, &source, out));
    d.queue = out->queue;
    return d.queue == NULL ? OK : skip_repeat(p, &d, out);
}
