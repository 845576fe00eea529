/* tools/admin/redrive_sender.c: sends each copy as an idempotent producer whose id and epoch follow from the dead letter's offset.
 *
 * From feature level 5 on, a batch names its range of offsets (protocol/batch_copy_range.h). Below that level, each copy is a batch: the broker
 * answers a second write of the newest one as a duplicate, and fences a write of an older one. A transaction would not help: share groups
 * deliver aborted records by default, and the redrive's position cannot be part of one.
 */
#include "tools/admin/redrive_sender.h"

#include "protocol/batch_copy_range.h"
#include "protocol/queue_headers.h"
#include "protocol/record_batch.h"
#include "protocol/redrive_member.h"
#include "tools/admin/feature_level.h"

enum {
    PROGRESS_BYTES_MAX = 256 << 20,
    PLAIN_BYTES_MAX =
        16 << 20, /* a larger record may exceed the broker's request size uncompressed */
    GZIP_LEVEL = 9,
    ZSTD_LEVEL = 3,
    ZSTD_LEVEL_HIGH = 19,
};

enum result { NOT_STORED, STORED, STORED_BEFORE };

struct redrive_progress {
    uint64_t version; /* the sender's progress_version when it was loaded */
    struct describe_producers_response_active_producers producers;
};

/* The leader epoch tells apart two dead letters that got the same offset, as after a forced recovery. */
static struct producer_identity identity_of(const struct redrive_sender *s,
                                            const struct consumed *letter)
{
    const uint64_t numbers[] = {bytes_hash(s->letters->group, s->salt), (uint64_t)letter->partition,
                                (uint64_t)letter->batch->leader_epoch,
                                (uint64_t)letter->offset / COPY_RANGE_POSITIONS};
    const int16_t position = (int16_t)(letter->offset % COPY_RANGE_POSITIONS);

    return (struct producer_identity){
        .id = producer_id_derived(s->letters->topic.topic_id, numbers, COUNT_OF(numbers)),
        .epoch = position,
        .sequence = s->has_ranges ? copy_range_sequence(position) : 0};
}

bool redrive_items_match(const struct redrive_item *a, const struct redrive_item *b)
{
    return a->action == b->action && a->letter.partition == b->letter.partition &&
           a->letter.batch->leader_epoch == b->letter.batch->leader_epoch &&
           a->letter.offset / COPY_RANGE_POSITIONS == b->letter.offset / COPY_RANGE_POSITIONS;
}

int redrive_sender_open(struct redrive_sender *s)
{
    int level = 0;
    enum err e = feature_level_query(s->cli, &level);

    s->dead_letter_topic.topic = s->letters->topic;
    s->has_ranges = level >= COPY_RANGE_FEATURE_LEVEL;
    s->has_lock = level >= REDRIVE_MEMBER_FEATURE_LEVEL;
    s->progress_version = 1;
    arena_init(&s->progress, PROGRESS_BYTES_MAX);
    return e == OK ? CLI_OK : cli_fail_err(s->cli, e, "redrive");
}

/* ---- what other redrives have written ---- */

static int load_progress(struct redrive_sender *s, struct redrive_target *t, int32_t partition)
{
    const struct bytes name = t->topic.name;
    struct describe_producers_request_topic topic = {.name = name,
                                                     .partition_indexes = {&partition, 1}};
    const struct describe_producers_request rq = {.topics = {&topic, 1}, .weir_only_derived = true};
    struct describe_producers_response rs;
    struct client_call call = {.api = API_DESCRIBE_PRODUCERS, .request = &rq, .response = &rs};
    struct client_retry retry = {0};
    struct metadata_response m;

    for (;;) {
        /* A former leader would answer too, so the leader is looked up each time. */
        enum err e = client_metadata(s->cli->client, s->scratch, &name, 1, &m);

        call.broker = e == OK ? client_leader(&m, name, partition) : CLIENT_ANY_BROKER;
        e = e == OK ? client_do(s->cli->client, &call, &s->progress) : e;
        if (e == OK && (rs.topics.len != 1 || rs.topics.at[0].partitions.len != 1)) {
            e = ERR_MALFORMED;
        }
        const enum kafka_error error = e != OK || call.broker < 0
                                           ? KAFKA_LEADER_NOT_AVAILABLE
                                           : rs.topics.at[0].partitions.at[0].error_code;

        if (error == KAFKA_TOPIC_AUTHORIZATION_FAILED && !t->is_hidden) {
            t->is_hidden = true;
            (void)cli_fail(s->cli, CLI_OK,
                           "warning: without Read on topic %.*s, what an interrupted redrive has "
                           "sent can be sent again",
                           BYTES_ARG(name));
        }
        if (error == KAFKA_NONE || error == KAFKA_TOPIC_AUTHORIZATION_FAILED) {
            t->progress[partition] = (struct redrive_progress){
                s->progress_version, rs.topics.at[0].partitions.at[0].active_producers};
            return CLI_OK;
        }
        if (!kafka_error_info(error)->retriable || !client_retry(s->cli->client, &retry)) {
            return e == OK ? cli_fail_kafka(s->cli, name, error, BYTES_NULL)
                           : cli_fail_err(s->cli, e, "redrive");
        }
    }
}

void redrive_refresh(struct redrive_sender *s)
{
    arena_reset(&s->progress);
    s->progress_version++;
}

int redrive_producers(struct redrive_sender *s, struct redrive_target *t, int32_t partition,
                      struct describe_producers_response_active_producers *out)
{
    *out = (struct describe_producers_response_active_producers){0};
    if (t->progress == NULL) {
        t->progress = ARENA_ARRAY(s->cli->arena, struct redrive_progress, t->topic.partitions.len);
    }
    if (t->progress == NULL) {
        return cli_fail(s->cli, CLI_REFUSED, "out of memory");
    }
    const struct redrive_progress *p = &t->progress[partition];
    int exit = p->version == s->progress_version ? CLI_OK : load_progress(s, t, partition);

    *out = exit == CLI_OK ? p->producers : *out;
    return exit;
}

int redrive_has_reached(struct redrive_sender *s, const struct consumed *letter,
                        struct redrive_target *t, int32_t partition, bool *out)
{
    const struct producer_identity own = identity_of(s, letter);
    struct describe_producers_response_active_producers all;
    int exit = redrive_producers(s, t, partition, &all);

    *out = false;
    for (int32_t i = 0; i < all.len; i++) {
        *out |= all.at[i].producer_id == own.id && all.at[i].producer_epoch >= own.epoch;
    }
    return exit;
}

/* ---- writing ---- */

void redrive_target_close(struct redrive_target *t)
{
    if (t->producer != NULL) {
        producer_free(t->producer);
        t->producer = NULL;
    }
}

void redrive_sender_close(struct redrive_sender *s)
{
    redrive_lock_release(&s->lock);
    redrive_target_close(&s->dead_letter_topic);
    arena_deinit(&s->progress);
}

static void on_sent(void *context, int32_t partition, int64_t offset, int32_t count)
{
    struct redrive_target *t = context;
    const int64_t end = t->ends[partition].error == KAFKA_NONE ? t->ends[partition].offset : 0;

    (void)count;
    t->results[partition] = offset < end ? STORED_BEFORE : STORED;
}

static enum err open_target(struct cli *c, struct redrive_target *t)
{
    if (t->producer != NULL) {
        return OK;
    }
    t->ends = cluster_offsets_of(c->arena, &t->topic, CLUSTER_OFFSET_END);
    t->results = ARENA_ARRAY(c->arena, uint8_t, t->topic.partitions.len);
    if (t->ends == NULL || t->results == NULL) {
        return fail(ERR_NOMEM, "out of memory for partitions");
    }
    /* Only the counts depend on them. */
    (void)cluster_offsets_once(c->client, c->arena, t->ends, t->topic.partitions.len,
                               CLUSTER_READ_ALL);
    return producer_new(&(struct producer_options){.env = c->env,
                                                   .client = c->client,
                                                   .topic = &t->topic,
                                                   .acks = PRODUCER_ACKS_ALL,
                                                   .has_own_identity = true,
                                                   .never_splits = true,
                                                   .on_sent = on_sent,
                                                   .context = t},
                        &t->producer);
}

/* Reports a failed write. `e` is the result of producer_flush(); it is OK if the failure is in the producer's outcome. */
static int report_failure(struct cli *c, const struct redrive_target *t, enum err e)
{
    if (t->producer == NULL || producer_outcome(t->producer)->failed == 0) {
        return cli_fail_err(c, e, "redrive");
    }
    const struct producer_outcome *o = producer_outcome(t->producer);
    int exit = cli_fail_kafka(c, t->topic.name, o->error, bytes_of(o->message));

    return e == ERR_CLOSED ? CLI_NO_SERVER : exit;
}

static bool is_too_large(enum kafka_error e)
{
    return e == KAFKA_MESSAGE_TOO_LARGE || e == KAFKA_RECORD_LIST_TOO_LARGE;
}

/* Whether the error is specific to this record, so that other records may still succeed. */
static bool is_fault_of_record(enum kafka_error e)
{
    return is_too_large(e) || e == KAFKA_INVALID_RECORD;
}

struct writing {
    struct redrive_target *to;
    struct producer_identity identity;
    struct producer_record record;
    enum kafka_error error; /* the broker's result */
};

/* A record that was stored compressed may fit only when compressed again. Tries no compression and gzip first, because nearly every
 * client can read those. */
static enum err write_record(struct cli *c, struct writing *w)
{
    static const struct {
        enum codec codec;
        int level;
    } forms[] = {{CODEC_NONE, 0},
                 {CODEC_GZIP, GZIP_LEVEL},
                 {CODEC_ZSTD, ZSTD_LEVEL},
                 {CODEC_ZSTD, ZSTD_LEVEL_HIGH}};
    /* The high zstd level needs more memory than a command may use inside a broker. */
    size_t count = COUNT_OF(forms) - (c->embedding != NULL);

    TRY(open_target(c, w->to));
    w->error = KAFKA_MESSAGE_TOO_LARGE;
    for (size_t i = w->record.key.len + w->record.value.len > PLAIN_BYTES_MAX;
         i < count && is_too_large(w->error); i++) {
        producer_restart(w->to->producer, forms[i].codec, forms[i].level);
        producer_identity_set(w->to->producer, w->record.partition, w->identity);
        TRY(producer_add(w->to->producer, &w->record));
        TRY(producer_flush(w->to->producer));
        w->error = producer_outcome(w->to->producer)->error;
    }
    if (w->error == KAFKA_INVALID_PRODUCER_EPOCH) {
        w->error = KAFKA_NONE;
        w->to->results[w->record.partition] = STORED_BEFORE;
    }
    return OK;
}

/* ---- dead letters that stay pending ---- */

static enum err append_again(struct redrive_sender *s, const struct consumed *r, int64_t time_ms,
                             enum kafka_error *error)
{
    struct writing w = {.to = &s->dead_letter_topic,
                        .identity = identity_of(s, r),
                        .record = {time_ms, r->key, r->value, consumed_headers(s->scratch, r),
                                   r->header_count, r->partition}};

    if (w.record.headers == NULL) {
        return fail(ERR_NOMEM, "out of memory for a record");
    }
    TRY(s->dry_run ? OK : write_record(s->cli, &w));
    *error = w.error;
    return OK;
}

static int keep(struct redrive_sender *s, const struct redrive_item *item)
{
    enum kafka_error error = KAFKA_NONE;
    enum err e = append_again(s, &item->letter, item->letter.timestamp_ms, &error);

    return e == OK && (error == KAFKA_NONE || item->action == REDRIVE_CONFIRM)
               ? CLI_OK
               : report_failure(s->cli, &s->dead_letter_topic, e);
}

/* It keeps its timestamp if it has no body, because that time is compared with the original record's. */
int redrive_skip(struct redrive_sender *s, const struct consumed *letter)
{
    if (redrive_lock_renew(&s->lock) != CLI_OK) {
        return s->lock.lost;
    }
    const bool has_body = letter->key.at != NULL || letter->value.at != NULL;
    enum kafka_error error = KAFKA_NONE;
    enum err e =
        append_again(s, letter, has_body ? env_wall_ms(s->cli->env) : letter->timestamp_ms, &error);
    const bool is_denied = error == KAFKA_TOPIC_AUTHORIZATION_FAILED;

    if (e != OK || (error != KAFKA_NONE && !is_denied && !is_fault_of_record(error))) {
        return report_failure(s->cli, &s->dead_letter_topic, e);
    }
    if (error != KAFKA_NONE) {
        (void)cli_fail(s->cli, CLI_OK,
                       "%.*s[%d] @ %" PRId64
                       " is no longer pending: %s\n"
                       "  'weir dlq show %.*s --all' still shows it",
                       BYTES_ARG(s->letters->topic.name), letter->partition, letter->offset,
                       is_denied ? "keeping it needs Write on that topic"
                                 : "that topic refuses a second copy of it",
                       BYTES_ARG(cli_quoted(s->scratch, s->letters->group)));
    }
    s->counts.skipped++;
    return CLI_OK;
}

/* ---- copies ---- */

/* `is_strict` drops all `weir-` headers: a record stored before weir.queue was set may have ones that a queue topic rejects. */
static enum err copy_headers(struct redrive_sender *s, const struct consumed *body, bool is_strict,
                             struct producer_record *out)
{
    struct record_header *headers =
        ARENA_ARRAY(s->scratch, struct record_header, body->header_count + 1);
    struct bytes rest = body->headers;
    int32_t count = 0;

    if (headers == NULL) {
        return fail(ERR_NOMEM, "out of memory for a record");
    }
    while (record_header_next(&rest, &headers[count])) {
        count += dead_letter_keeps_header(headers[count].key) &&
                 !(is_strict && bytes_starts_with(headers[count].key, BYTES(QUEUE_HEADER_PREFIX)));
    }
    headers[count++] = (struct record_header){BYTES(QUEUE_HEADER_ONLY_GROUP), s->letters->group};
    out->headers = headers;
    out->header_count = count;
    return OK;
}

static enum err write_copy(struct redrive_sender *s, const struct consumed *body, struct writing *w)
{
    TRY(copy_headers(s, body, false, &w->record));
    TRY(write_record(s->cli, w));
    if (w->error == KAFKA_INVALID_RECORD) {
        TRY(copy_headers(s, body, true, &w->record));
        TRY(write_record(s->cli, w));
    }
    /* A queue topic does not count weir-only-group toward the size. Any other topic does, but ignores the header. */
    if (is_too_large(w->error) && !w->to->may_be_queue) {
        w->record.header_count--;
        TRY(write_record(s->cli, w));
    }
    return OK;
}

static void count_copy(struct redrive_sender *s, const struct redrive_item *item)
{
    const bool is_repeat =
        item->is_repeat || (!s->dry_run && item->to->results[item->partition] == STORED_BEFORE);

    s->counts.redriven += !is_repeat;
    s->counts.repeated += is_repeat;
}

static int send_copy(struct redrive_sender *s, const struct redrive_item *item)
{
    const struct consumed *letter = &item->letter, *body = &item->body;
    struct redrive_target *to = item->to;
    struct writing w = {
        .to = to,
        .identity = identity_of(s, letter),
        .record = {env_wall_ms(s->cli->env), body->key, body->value, NULL, 0, item->partition}};
    enum err e = s->dry_run ? OK : write_copy(s, body, &w);

    if (e != OK || (w.error != KAFKA_NONE && !is_fault_of_record(w.error))) {
        return report_failure(s->cli, to, e);
    }
    if (w.error != KAFKA_NONE) {
        dead_letters_report(s->cli, s->letters, letter, "%s: %s", kafka_error_info(w.error)->name,
                            producer_outcome(to->producer)->message);
        return redrive_skip(s, letter);
    }
    count_copy(s, item);
    return CLI_OK;
}

int redrive_write(struct redrive_sender *s, struct redrive_item *item)
{
    if (redrive_lock_renew(&s->lock) != CLI_OK) {
        return s->lock.lost;
    }
    int exit = item->action == REDRIVE_SEND ? send_copy(s, item) : keep(s, item);

    item->is_done = exit == CLI_OK;
    return exit;
}

/* ---- batches ---- */

static enum err add_to_batch(struct redrive_sender *s, const struct redrive_item *item)
{
    const struct consumed *body = &item->body;
    struct producer_record r = {body->timestamp_ms, body->key,      body->value, NULL,
                                body->header_count, item->partition};

    if (item->action == REDRIVE_SEND) {
        r.timestamp_ms = env_wall_ms(s->cli->env);
        TRY(copy_headers(s, body, false, &r));
    } else if ((r.headers = consumed_headers(s->scratch, body)) == NULL) {
        return fail(ERR_NOMEM, "out of memory for a record");
    }
    return producer_add(item->to->producer, &r);
}

/* Writes those of the items that have the same target as the first. All its batches name the whole range. */
static enum err write_batches(struct redrive_sender *s, struct redrive_item *items, int32_t count)
{
    struct redrive_target *t = items[0].to;
    struct producer_identity range = identity_of(s, &items[0].letter);

    range.epoch = identity_of(s, &items[count - 1].letter).epoch;
    TRY(open_target(s->cli, t));
    producer_restart(t->producer, CODEC_NONE, 0);
    for (int32_t i = 0; i < count; i++) {
        if (items[i].to == t) {
            producer_identity_set(t->producer, items[i].partition, range);
            t->results[items[i].partition] = NOT_STORED;
        }
    }
    for (int32_t i = 0; i < count; i++) {
        TRY(items[i].to == t && !items[i].is_done ? add_to_batch(s, &items[i]) : OK);
    }
    enum err e = producer_flush(t->producer);

    for (struct redrive_item *item = items; item < items + count; item++) {
        if (item->to == t && !item->is_done && t->results[item->partition] != NOT_STORED) {
            item->is_done = true;
            if (item->action == REDRIVE_SEND) {
                count_copy(s, item);
            }
        }
    }
    return e;
}

int redrive_write_together(struct redrive_sender *s, struct redrive_item *items, int32_t count)
{
    ASSERT(s->has_ranges && !s->dry_run && redrive_items_match(items, &items[count - 1]));
    for (int32_t i = 0; i < count; i++) {
        int32_t first = 0;

        while (items[first].to != items[i].to) {
            first++;
        }
        if (first == i && redrive_lock_renew(&s->lock) != CLI_OK) {
            return s->lock.lost;
        }
        enum err e = first == i ? write_batches(s, items + i, count - i) : OK;

        if (e != OK) {
            return report_failure(s->cli, items[i].to, e);
        }
    }
    return CLI_OK;
}
