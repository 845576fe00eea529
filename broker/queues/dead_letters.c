/* broker/queues/dead_letters.c: builds one batch of dead letters at a time and produces it.
 *
 * The batch is produced as the group's owner, so the leader of the dead-letter partition checks the owner's Write permission again.
 * As in Kafka, the dead-letter topic must have the configured name prefix and the setting errors.deadletterqueue.group.enable.
 * Only the group of an SQS queue may instead write to another SQS queue (sqs_letters.h).
 */
#include "broker/queues/dead_letters.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/calls/broker_produce.h"
#include "broker/image/sqs_catalog.h"
#include "broker/queues/letter_search.h"
#include "broker/queues/share_format.h"
#include "broker/queues/share_leader.h"
#include "broker/queues/sqs_letters.h"
#include "broker/security/owner.h"
#include "protocol/batch_builder.h"

#include <stdio.h>

enum {
    LETTERS_MAX = 1000,
    BATCH_BYTES_SOFT = 256 << 10,
    NEW_TOPIC_BYTES_MAX = 1 << 20, /* batch size limit if the topic does not exist yet */
    RECORD_OVERHEAD_BYTES = 16,    /* for a record's timestamp and offset deltas */
    PACKED_BYTES_MAX = 64 << 20,   /* largest letter to compress; compression blocks the core */
    WORK_MAX = 16384,
    RETRY_US_FIRST = 100 * US_PER_MS,
    RETRY_DOUBLINGS_MAX = 6,
    WRITE_US = 10 * US_PER_S,
    TOPIC_BYTES_MAX = 249,
    NUMBER_BYTES = 24,
    EXPLANATION_BYTES = 512,
};

#define HEADER_PREFIX "__dlq.errors."
#define ENABLE_KEY    "errors.deadletterqueue.group.enable"

struct dead_letter_write {
    struct list_link link; /* share_core.dead_letter_writes */
    struct share_partition *sp;
    struct broker_produce produce;
    struct letter_search search;
    bool has_searched;
    struct share_reader reader;
    struct batch_builder letters;
    struct buf headers, batch; /* the batch is empty until the letters are complete */
    struct buf owner_text;     /* empty: the group has no owner */
    struct caller owner;
    bool has_expired;              /* the batch has a letter for an expired record */
    bool is_for_sqs, deduplicates; /* the target is an SQS queue; it has a de-duplication window */
    size_t bytes_max;
    enum codec codec; /* for a letter that fits only compressed */
    size_t
        packed_bytes_max; /* that letter's size limit before compression, or 0 if the topic is uncompressed */
    int64_t offsets[LETTERS_MAX]; /* source offsets of the letters in the batch */
    uint8_t topic[TOPIC_BYTES_MAX];
};

/* ---- failures ---- */

static void retry(struct timer *t)
{
    struct share_partition *sp = CONTAINER_OF(t, struct share_partition, dead_letters.retry);

    share_partition_refresh(sp);
    share_partition_changed(sp);
}

void dead_letters_close(struct share_partition *sp)
{
    struct dead_letter_write *w = sp->dead_letters.write;

    timer_wheel_cancel(&sp->partition->core->timers, &sp->dead_letters.retry);
    if (w != NULL) {
        list_remove(&sp->partition->core->share_core->dead_letter_writes, &w->link);
        broker_produce_cancel(&w->produce);
        letter_search_close(&w->search);
        share_reader_close(&w->reader);
        batch_builder_deinit(&w->letters);
        buf_deinit(&w->headers);
        buf_deinit(&w->batch);
        buf_deinit(&w->owner_text);
        mem_free(w);
        sp->dead_letters.write = NULL;
    }
}

static void back_off(struct share_partition *sp, const char *why)
{
    struct dead_letters *d = &sp->dead_letters;

    /* The first failure is logged, and then about one a minute. */
    if (d->failures % 10 == 0) {
        log_warn("cannot write dead letters; they are kept and written later",
                 "group=%.*s topic=%.*s partition=%d target=%.*s pending=%" PRId64 ": %s",
                 BYTES_ARG(share_partition_group(sp)), BYTES_ARG(sp->partition->topic),
                 sp->partition->key.partition, BYTES_ARG(sp->settings.dead_letter_topic),
                 sp->state.records[SHARE_RECORD_DEAD], why);
    }
    dead_letters_close(sp);
    d->retry.fire = retry;
    core_timer(sp->partition->core, &d->retry,
               (uint64_t)RETRY_US_FIRST << MIN(d->failures, RETRY_DOUBLINGS_MAX));
    d->failures = d->failures % 1000000 + 1;
    d->failed_total++;
}

/* Schedules a retry. `why` must be a string literal, because the pointer is stored. */
static void retry_later(struct share_partition *sp, const char *why)
{
    sp->dead_letters.problem = why;
    sp->dead_letters.denial = SHARE_ALLOWED;
    back_off(sp, why);
}

/* Returns true if the letter may be written. Otherwise it cancels the write and schedules a retry. */
static bool authorize(struct share_partition *sp, enum share_cause cause)
{
    struct dead_letters *d = &sp->dead_letters;
    enum share_denial denial = share_rights_of_letter(sp, cause);
    char why[EXPLANATION_BYTES];

    if (denial != d->denial) {
        share_rights_audit(sp, denial);
        d->denial = denial;
    }
    if (denial != SHARE_ALLOWED) {
        share_rights_explain(sp, denial, why, sizeof(why));
        d->problem = NULL;
        back_off(sp, why);
    }
    return denial == SHARE_ALLOWED;
}

/* Returns why dead letters cannot be written to this topic, or NULL. */
static const char *check_target(const struct share_partition *sp)
{
    const struct image *image = sp->partition->core->image;
    const struct share_settings *settings = &sp->settings;
    struct bytes name = settings->dead_letter_topic, group = share_partition_group(sp);
    const struct image_topic *target = image_topic_by_name(image, name);
    const struct sqs_queue_record *source = image_sqs_queue_of_group(image, group);

    if (sqs_letters_apply(image, group, name)) {
        return NULL;
    }
    if (source != NULL && bytes_equal(source->dead_letter_queue, name)) {
        return "the queue that RedrivePolicy names does not exist; create it, or change the policy";
    }
    if (name.len > TOPIC_BYTES_MAX || bytes_starts_with(name, BYTES("__")) ||
        !bytes_starts_with(name, settings->dead_letter_prefix)) {
        return "the name must start with errors.deadletterqueue.topic.name.prefix, and not with __";
    }
    if (target == NULL) {
        return settings->dead_letter_create ? NULL
                                            : "the topic does not exist; create it with " ENABLE_KEY
                                              "=true";
    }
    struct bytes enabled =
        own_config((struct own_configs){target->configs, target->config_count}, BYTES(ENABLE_KEY));

    if (!bytes_equal_ignoring_case(bytes_trim(enabled), BYTES("true"))) {
        return "set " ENABLE_KEY "=true on the topic";
    }
    if (target->settings.queue.enabled) {
        return "the topic has weir.queue=true, which would delay, expire or drop dead letters by "
               "their original headers";
    }
    return NULL;
}

bool dead_letters_are_compacted(const struct share_partition *sp)
{
    const struct image_topic *target =
        image_topic_by_name(sp->partition->core->image, sp->settings.dead_letter_topic);

    return target != NULL && (target->settings.cleanup & CLEANUP_COMPACT) != 0;
}

struct bytes dead_letters_target(const struct share_partition *sp)
{
    const struct partition *p = sp->partition;
    struct uuid id;
    const struct forwarding_record *r = subscription_of_group(share_partition_group(sp), &id)
                                            ? image_forwarding(p->core->image, p->key.topic_id, id)
                                            : NULL;

    for (int32_t i = 0; r != NULL && i < r->attributes.len; i++) {
        if (bytes_equal(r->attributes.at[i].name, BYTES(SUBSCRIPTION_DEAD_LETTER_QUEUE))) {
            return r->attributes.at[i].value;
        }
    }
    return sp->settings.dead_letter_topic;
}

bool dead_letters_are_validated(const struct share_partition *sp)
{
    const struct image_topic *target =
        image_topic_by_name(sp->partition->core->image, dead_letters_target(sp));

    return target != NULL &&
           (target->settings.validation.keys || target->settings.validation.values);
}

/* ---- letters ---- */

/* Takes the size limits and the codec from the dead-letter topic. If the topic has its own codec, letters must use it. The topic would
 * recompress a batch with any other codec, and might then reject that batch on every retry. */
static void take_limits(struct dead_letter_write *w, const struct image_topic *target)
{
    w->is_for_sqs = sqs_letters_apply(w->sp->partition->core->image, share_partition_group(w->sp),
                                      w->sp->settings.dead_letter_topic);
    w->deduplicates = target != NULL && target->settings.queue.dedup_ms > 0;
    w->bytes_max = NEW_TOPIC_BYTES_MAX;
    w->codec = CODEC_ZSTD;
    w->packed_bytes_max = PACKED_BYTES_MAX;
    if (target != NULL) {
        const struct topic_settings *s = &target->settings;

        w->bytes_max = (size_t)s->max_message_bytes;
        w->codec = s->compression < 0 ? CODEC_ZSTD : (enum codec)s->compression;
        w->packed_bytes_max =
            w->codec == CODEC_NONE ? 0 : (size_t)MIN(s->max_decompressed_bytes, PACKED_BYTES_MAX);
    }
}

static enum err add_header(struct dead_letter_write *w, struct record *letter, struct bytes key,
                           struct bytes value)
{
    letter->header_count++;
    return record_headers_write(&w->headers, &(struct record_header){key, value}, 1);
}

static enum err add_number(struct dead_letter_write *w, struct record *letter, struct bytes key,
                           int64_t number)
{
    char text[NUMBER_BYTES];

    snprintf(text, sizeof(text), "%" PRId64, number);
    return add_header(w, letter, key, bytes_of(text));
}

/* Skips the headers that were added when the record was dead-lettered before; compose() adds new ones. */
static enum err copy_headers(struct dead_letter_write *w, struct record *letter, struct bytes rest)
{
    struct record_header h;

    while (record_header_next(&rest, &h)) {
        if (!bytes_starts_with(h.key, BYTES(HEADER_PREFIX)) &&
            !bytes_equal(h.key, BYTES(QUEUE_HEADER_HISTORY)) &&
            (!w->is_for_sqs ||
             sqs_letter_keeps(w->sp->partition->core->image, w->sp->partition->topic, &h))) {
            TRY(add_header(w, letter, h.key, h.value));
        }
    }
    return OK;
}

/* Builds the dead letter for one record. `original` is NULL if the letter should not contain a copy of the record. */
static enum err compose(struct dead_letter_write *w, const struct share_span *span, int64_t offset,
                        const struct share_record *original, struct record *letter)
{
    /* The first two messages must match Kafka's, because tools compare them. */
    static const char *const messages[] = {
        [SHARE_CAUSE_REJECTED] = "Offset rejected by client.",
        [SHARE_CAUSE_EXHAUSTED] = "Offset delivery count exceeded the threshold.",
        [SHARE_CAUSE_EXPIRED] = "The record expired before it was processed."};
    const struct partition *p = w->sp->partition;

    *letter = (struct record){0};
    buf_reset(&w->headers);
    if (original != NULL) {
        letter->key = original->record.key;
        letter->value = original->record.value;
        TRY(copy_headers(w, letter, original->record.headers));
    }
    if (w->is_for_sqs) {
        const struct sqs_record_place place = {p->key.topic_id, p->key.partition, offset,
                                               original == NULL ? 0 : original->timestamp_ms};

        TRY(sqs_letter_identify(original == NULL ? NULL : &original->record, &place,
                                w->deduplicates, &w->headers, &letter->header_count));
    }
    TRY(add_header(w, letter, BYTES(HEADER_PREFIX "topic"), p->topic));
    TRY(add_number(w, letter, BYTES(HEADER_PREFIX "partition"), p->key.partition));
    TRY(add_number(w, letter, BYTES(HEADER_PREFIX "offset"), offset));
    TRY(add_header(w, letter, BYTES(HEADER_PREFIX "group"), share_partition_group(w->sp)));
    TRY(add_number(w, letter, BYTES(HEADER_PREFIX "delivery.count"), span->delivery_count));
    TRY(add_header(w, letter, BYTES(HEADER_PREFIX "message"), bytes_of(messages[span->cause])));
    /* A redrive reads such a record by its offset, so it must know whether the topic is still the same. */
    if (letter->key.at == NULL && letter->value.at == NULL &&
        image_allows(p->core->image, FEATURE_LEVEL_5)) {
        char id[UUID_TEXT_BYTES + 1];

        uuid_text(p->key.topic_id, id);
        TRY(add_header(w, letter, BYTES(HEADER_PREFIX "topic.id"), bytes_of(id)));
    }
    if (span->history != NULL) {
        TRY(add_header(w, letter, BYTES(QUEUE_HEADER_HISTORY), bytes_of(span->history)));
    }
    letter->headers = buf_view(&w->headers);
    return OK;
}

/* Reads the dead record from the log. Returns ERR_NOT_FOUND if retention or compaction has removed it. */
static enum err read_original(struct share_reader *reader, int64_t offset, struct share_record *out)
{
    int64_t next = 0;

    TRY(share_reader_batch(reader, offset, &next));
    TRY(share_reader_seek(reader, offset));
    TRY(share_reader_next(reader, out));
    return out->offset == offset ? OK : ERR_NOT_FOUND;
}

static bool fits(const struct dead_letter_write *w, const struct record *letter)
{
    size_t max = w->letters.count == 0 ? w->bytes_max : MIN(w->bytes_max, (size_t)BATCH_BYTES_SOFT);

    return batch_builder_size(&w->letters) + record_size(letter) + RECORD_OVERHEAD_BYTES <= max;
}

/* Builds a compressed batch with only this letter. Returns ERR_LIMIT if it is still too large. After any error the batch is empty. */
static enum err pack_alone(struct dead_letter_write *w, const struct record *letter)
{
    struct core *c = w->sp->partition->core;
    struct batch_builder_options options = batch_builder_options_default();

    if (record_size(letter) + RECORD_OVERHEAD_BYTES > w->packed_bytes_max) {
        return ERR_LIMIT;
    }
    if (c->compression == NULL) {
        TRY(compression_new(&c->compression));
    }
    options.codec = w->codec;
    options.level = codec_level_default(w->codec);
    options.compression = c->compression;
    TRY(batch_builder_add_record(&w->letters, c->wall_ms, letter));

    enum err e = batch_builder_finish(&w->letters, &options, &w->batch);

    e = e == OK && w->batch.len > w->bytes_max ? ERR_LIMIT : e;
    if (e != OK) {
        batch_builder_reset(&w->letters);
        buf_reset(&w->batch);
    }
    return e;
}

/* Adds the dead letter for one record to the batch. Returns ERR_LIMIT if the batch is full. */
static enum err add_letter(struct dead_letter_write *w, const struct share_span *span,
                           int64_t offset)
{
    const struct share_partition *sp = w->sp;
    struct share_record original;
    struct record letter;
    enum err e = sp->settings.dead_letter_copy ? read_original(&w->reader, offset, &original)
                                               : ERR_NOT_FOUND;

    /* A corrupt record cannot be repaired without another replica. It is then treated as gone, so that it does not block other
     * letters. */
    bool is_gone =
        e == ERR_NOT_FOUND || (e == ERR_CORRUPT && !replica_is_replicated(&sp->partition->replica));

    TRY(is_gone ? OK : e);
    TRY(compose(w, span, offset, e == OK ? &original : NULL, &letter));
    if (!fits(w, &letter) && w->letters.count > 0) {
        return ERR_LIMIT;
    }
    w->offsets[w->letters.count] = offset;
    if (!fits(w, &letter) && e == OK) {
        e = pack_alone(w, &letter);
        if (e != ERR_LIMIT) {
            return e == OK ? ERR_LIMIT : e;
        }
        log_warn("a record is too large for the dead-letter topic; its dead letter has no copy",
                 "group=%.*s topic=%.*s partition=%d offset=%" PRId64 " max.message.bytes=%zu",
                 BYTES_ARG(share_partition_group(sp)), BYTES_ARG(sp->partition->topic),
                 sp->partition->key.partition, offset, w->bytes_max);
        TRY(compose(w, span, offset, NULL, &letter));
    }
    return batch_builder_add_record(&w->letters, sp->partition->core->wall_ms, &letter);
}

/* Returns `span` if its dead state is committed, or else NULL. Before that commit, a failover could still let a consumer accept the
 * record. */
static struct share_span *if_committed(const struct share_spans *s, struct share_span *span)
{
    return span != NULL && span->by_state.major <= s->committed ? span : NULL;
}

static enum err add_letters(struct dead_letter_write *w)
{
    const struct share_spans *s = &w->sp->state;

    w->reader.work = 0;
    w->has_expired = false;
    for (struct share_span *span = if_committed(s, share_spans_next(s, SHARE_RECORD_DEAD));
         span != NULL; span = if_committed(s, share_spans_after(s, span))) {
        if (span->cause == SHARE_CAUSE_EXPIRED && !w->has_expired) {
            if (share_rights_of_letter(w->sp, SHARE_CAUSE_EXPIRED) != SHARE_ALLOWED) {
                return OK;
            }
            w->has_expired = true;
        }
        for (int64_t offset = span_first(span); offset <= span->last; offset++) {
            if (w->letters.count == LETTERS_MAX || w->reader.work > WORK_MAX) {
                return OK;
            }
            TRY(add_letter(w, span, offset));
        }
    }
    return OK;
}

/* ---- writing ---- */

static void finish_records(struct share_spans *s, const int64_t *offsets, int32_t count)
{
    for (int32_t i = 0; i < count && !s->failed;) {
        struct share_span *span = share_spans_from(s, offsets[i]);

        /* Only this file changes dead spans, and it always finishes a span's records starting with the first. */
        ASSERT(span != NULL && span->state == SHARE_RECORD_DEAD && span_first(span) == offsets[i]);
        ASSERT(if_committed(s, span) != NULL);
        if (share_spans_cut(s, span, offsets[i] + (count - i) - 1)) {
            i += (int32_t)span_size(span);
            s->outcomes[SHARE_DEAD_LETTERED] += (uint64_t)span_size(span);
            share_spans_finish(s, span);
        }
    }
}

static void written(struct broker_produce *p, enum kafka_error error)
{
    struct dead_letter_write *w = CONTAINER_OF(p, struct dead_letter_write, produce);
    struct share_partition *sp = w->sp;

    share_partition_refresh(sp);
    if (error == KAFKA_NONE) {
        finish_records(&sp->state, w->offsets, w->letters.count);
        sp->dead_letters.finished_in = sp->state.generation;
        sp->dead_letters.failures = 0;
        sp->dead_letters.problem = NULL;
        dead_letters_close(sp);
        share_partition_plan_sweep(sp);
    } else if (error == KAFKA_INVALID_RECORD && dead_letters_are_validated(sp)) {
        retry_later(sp,
                    "the topic has schema validation, and refuses a dead letter; turn validation "
                    "off on it, because a job may have failed for not matching its schema");
    } else if (error == KAFKA_INVALID_RECORD && dead_letters_are_compacted(sp)) {
        retry_later(sp,
                    "the topic is compacted, and refuses a dead letter without a key; set "
                    "cleanup.policy=delete on it");
    } else {
        retry_later(sp, kafka_error_info(error)->name);
    }
    share_partition_changed(sp);
}

/* Returns the cause for which to authorize the batch. Dead letters of expired records need the most permissions. */
static enum share_cause cause_to_check(const struct dead_letter_write *w)
{
    return w->has_expired ? SHARE_CAUSE_EXPIRED : SHARE_CAUSE_REJECTED;
}

static enum err produce(struct dead_letter_write *w, bool creates)
{
    static const struct image_config configs[] = {
        {{(const uint8_t *)ENABLE_KEY, sizeof(ENABLE_KEY) - 1}, {(const uint8_t *)"true", 4}},
        {{(const uint8_t *)"cleanup.policy", 14}, {(const uint8_t *)"delete", 6}}};
    static const struct broker_produce_topic new_topic = {.partitions = -1,
                                                          .replication_factor = -1,
                                                          .configs = configs,
                                                          .config_count = COUNT_OF(configs)};
    const struct batch_builder_options options = batch_builder_options_default();
    struct bytes topic = w->sp->settings.dead_letter_topic;

    ASSERT(share_rights_of_letter(w->sp, cause_to_check(w)) == SHARE_ALLOWED);
    if (w->batch.len == 0) {
        TRY(batch_builder_finish(&w->letters, &options, &w->batch));
    }
    /* While the write waits, it needs only the batch and the number of letters. */
    buf_deinit(&w->letters.records);
    buf_deinit(&w->headers);
    memcpy(w->topic, topic.at, topic.len);
    if (w->sp->settings.owner.len > 0) {
        TRY(buf_add(&w->owner_text, w->sp->settings.owner));
        owner_of(w->sp->partition->core->config, buf_view(&w->owner_text), &w->owner);
    }
    w->produce = (struct broker_produce){.caller = w->owner_text.len > 0 ? &w->owner : NULL,
                                         .topic = {w->topic, topic.len},
                                         .partition = (uint32_t)w->sp->partition->key.partition,
                                         .batch = buf_view(&w->batch),
                                         .create = creates ? &new_topic : NULL,
                                         .timeout_us = WRITE_US,
                                         .done = written};
    broker_produce_start(w->sp->partition->core, &w->produce);
    return OK;
}

static void read_ended(struct share_reader *r)
{
    struct share_partition *sp = CONTAINER_OF(r, struct dead_letter_write, reader)->sp;

    share_partition_refresh(sp);
    share_partition_changed(sp);
}

static void letter_found(struct share_partition *sp, int64_t offset)
{
    struct share_span *span = share_spans_from(&sp->state, offset);

    if (if_committed(&sp->state, span) != NULL && span->state == SHARE_RECORD_DEAD &&
        span_first(span) == offset) {
        finish_records(&sp->state, &offset, 1);
        sp->dead_letters.finished_in = sp->state.generation;
        share_partition_plan_sweep(sp);
    }
}

static void search_ended(struct letter_search *search, bool is_complete)
{
    struct share_partition *sp = search->sp;

    share_partition_refresh(sp);
    sp->dead_letters.write->has_searched = true;
    if (sp->state.records[SHARE_RECORD_DEAD] == 0) {
        sp->dead_letters.failures = 0;
        sp->dead_letters.problem = NULL;
        dead_letters_close(sp);
    } else if (!is_complete) {
        retry_later(sp, "the dead-letter queue cannot be read; see 'weir cluster health'");
    }
    share_partition_changed(sp);
}

static struct dead_letter_write *write_new(struct share_partition *sp)
{
    struct dead_letter_write *w = mem_zalloc(1, sizeof(*w));

    if (w != NULL) {
        w->sp = sp;
        w->search = (struct letter_search){.sp = sp, .found = letter_found, .done = search_ended};
        list_add_last(&sp->partition->core->share_core->dead_letter_writes, &w->link);
        share_reader_init(&w->reader, sp->partition, read_ended);
        batch_builder_init(&w->letters, INT32_MAX);
        buf_init(&w->headers, INT32_MAX);
        buf_init(&w->batch, INT32_MAX);
        buf_init(&w->owner_text, INT32_MAX);
    }
    return w;
}

/* Discards dead records, because the group no longer has a dead-letter topic. Only a limited number is discarded per commit. */
static void discard(struct share_partition *sp)
{
    struct share_span *span;

    dead_letters_close(sp);
    sp->dead_letters.problem = NULL;
    while (share_format_pending(&sp->state) < SHARE_PENDING_MAX &&
           (span = share_spans_next(&sp->state, SHARE_RECORD_DEAD)) != NULL) {
        sp->state.outcomes[SHARE_DISCARDED] += (uint64_t)span_size(span);
        share_spans_finish(&sp->state, span);
    }
}

/* May free `w`. */
static void recheck(const struct dead_letter_write *w)
{
    struct share_partition *sp = w->sp;

    if (w->letters.count == 0) {
        return;
    }
    share_partition_refresh(sp);

    const char *problem = bytes_equal(w->produce.topic, sp->settings.dead_letter_topic)
                              ? check_target(sp)
                              : "the group has another dead-letter topic now";

    if (problem != NULL) {
        retry_later(sp, problem);
    } else {
        (void)authorize(sp, cause_to_check(w));
    }
}

void dead_letters_recheck(struct share_core *sc)
{
    list_for_each (&sc->dead_letter_writes, link) {
        recheck(CONTAINER_OF(link, struct dead_letter_write, link));
    }
}

bool dead_letters_are_moving(const struct share_partition *sp)
{
    const struct dead_letters *d = &sp->dead_letters;

    return (sp->state.records[SHARE_RECORD_DEAD] > 0 && d->failures == 0) ||
           d->finished_in > sp->state.committed;
}

enum share_denial dead_letters_denial(struct share_partition *sp)
{
    const struct share_span *next = share_spans_next(&sp->state, SHARE_RECORD_DEAD);

    return next == NULL || sp->settings.dead_letter_topic.len == 0
               ? SHARE_ALLOWED
               : share_rights_of_letter(sp, (enum share_cause)next->cause);
}

const char *dead_letters_problem(const struct share_partition *sp)
{
    if (sp->state.records[SHARE_RECORD_DEAD] == 0 || sp->settings.dead_letter_topic.len == 0) {
        return NULL;
    }
    const char *problem = check_target(sp);

    return problem != NULL ? problem : sp->dead_letters.problem;
}

void dead_letters_write(struct share_partition *sp)
{
    struct dead_letters *d = &sp->dead_letters;
    const struct share_spans *s = &sp->state;

    if (s->records[SHARE_RECORD_DEAD] == 0 || s->failed || timer_pending(&d->retry) ||
        (d->write != NULL && d->write->letters.count > 0) ||
        if_committed(s, share_spans_next(s, SHARE_RECORD_DEAD)) == NULL) {
        return;
    }
    if (sp->settings.dead_letter_topic.len == 0) {
        discard(sp);
        return;
    }
    if (!authorize(sp, (enum share_cause)share_spans_next(s, SHARE_RECORD_DEAD)->cause)) {
        return;
    }
    const struct image_topic *target =
        image_topic_by_name(sp->partition->core->image, sp->settings.dead_letter_topic);
    const char *problem = check_target(sp);

    if (problem != NULL || (d->write == NULL && (d->write = write_new(sp)) == NULL)) {
        retry_later(sp, problem != NULL ? problem : err_text(ERR_NOMEM));
        return;
    }
    struct dead_letter_write *w = d->write;

    take_limits(w, target);
    if (w->search.is_running || (w->is_for_sqs && w->deduplicates && !w->has_searched &&
                                 letter_search_start(&w->search, target))) {
        return;
    }
    enum err e = add_letters(w);

    if (w->letters.count > 0) {
        share_reader_close(&w->reader);
        e = produce(w, target == NULL);
    }
    if (e != OK && e != ERR_AGAIN) {
        retry_later(sp, err_text(e));
    }
}

const char *dead_letters_check(const struct share_partition *sp)
{
    const struct core *c = sp->partition->core;
    const struct dead_letter_write *w = sp->dead_letters.write;
    const struct share_spans *s = &sp->state;
    struct share_settings settings;
    struct caller owner;

    if (w == NULL || w->letters.count == 0) {
        bool is_due = if_committed(s, share_spans_next(s, SHARE_RECORD_DEAD)) != NULL;

        return is_due && w == NULL && !timer_pending(&sp->dead_letters.retry) && !s->failed &&
                       !sp->leader->is_saving && !list_linked(&sp->unsaved)
                   ? "a committed dead record waits, and nothing will write its dead letter"
                   : NULL;
    }
    struct share_span *first = share_spans_from(s, w->offsets[0]);

    if (if_committed(s, first) == NULL || first->state != SHARE_RECORD_DEAD) {
        return "a dead letter is written before the death of its record is committed";
    }
    share_settings_resolve(c->config, c->image, share_partition_group(sp), &settings);
    owner_of(c->config, settings.owner, &owner);
    return settings.owner.len > 0 &&
                   !caller_allowed(&owner, c->image, ACL_READ, ACL_TOPIC, sp->partition->topic)
               ? "a dead letter is written for an owner without Read"
               : NULL;
}
