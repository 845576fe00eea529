/* tools/admin/redrive_sender.c: sends each copy as an idempotent producer whose id and epoch follow from the dead letter's offset.
 *
 * The broker then answers a second write of the newest copy as a duplicate, and fences a write of an older one. That needs one batch for
 * each copy, because two redrives need not cut their batches alike. A transaction would not help: share groups deliver aborted records
 * by default, and the redrive's position cannot be part of one.
 */
#include "tools/admin/redrive_sender.h"

#include "protocol/queue_headers.h"
#include "protocol/record_batch.h"

enum {
    EPOCHS_PER_PRODUCER = 1 << 14,
    PLAIN_BYTES_MAX =
        16 << 20, /* a larger record may exceed the broker's request size uncompressed */
    GZIP_LEVEL = 9,
    ZSTD_LEVEL = 3,
    ZSTD_LEVEL_HIGH = 19,
};

/* The leader epoch tells apart two dead letters that got the same offset, as after a forced recovery. */
static struct producer_identity identity_of(const struct redrive_sender *s,
                                            const struct consumed *letter)
{
    const uint64_t numbers[] = {bytes_hash(s->letters->group, s->salt), (uint64_t)letter->partition,
                                (uint64_t)letter->batch->leader_epoch,
                                (uint64_t)letter->offset / EPOCHS_PER_PRODUCER};

    return (struct producer_identity){
        .id = producer_id_derived(s->letters->topic.topic_id, numbers, COUNT_OF(numbers)),
        .epoch = (int16_t)(letter->offset % EPOCHS_PER_PRODUCER)};
}

/* ---- what earlier redrives have appended again ---- */

static int load_appended(struct redrive_sender *s, int32_t partition)
{
    const struct bytes name = s->letters->topic.name;
    struct describe_producers_request_topic topic = {.name = name,
                                                     .partition_indexes = {&partition, 1}};
    const struct describe_producers_request rq = {.topics = {&topic, 1}};
    struct describe_producers_response rs;
    struct client_call call = {.broker = s->letters->partitions[partition].leader,
                               .api = API_DESCRIBE_PRODUCERS,
                               .request = &rq,
                               .response = &rs};
    enum err e = client_do(s->cli->client, &call, s->cli->arena);

    if (e != OK || rs.topics.len != 1 || rs.topics.at[0].partitions.len != 1) {
        return cli_fail_err(s->cli, e == OK ? ERR_MALFORMED : e, "redrive");
    }
    s->appended[partition] = rs.topics.at[0].partitions.at[0];
    return s->appended[partition].error_code == KAFKA_NONE
               ? CLI_OK
               : cli_fail_kafka(s->cli, name, s->appended[partition].error_code, BYTES_NULL);
}

int redrive_sender_open(struct redrive_sender *s)
{
    const struct dead_letters *d = s->letters;

    s->dead_letter_topic.topic = d->topic;
    s->appended =
        describe_producers_response_partitions_new(s->cli->arena, d->topic.partitions.len).at;
    if (s->appended == NULL) {
        return cli_fail(s->cli, CLI_REFUSED, "out of memory");
    }
    int exit = CLI_OK;

    for (int32_t i = 0; exit == CLI_OK && i < d->topic.partitions.len; i++) {
        exit = d->partitions[i].at < d->partitions[i].to ? load_appended(s, i) : CLI_OK;
    }
    return exit;
}

bool redrive_was_passed(const struct redrive_sender *s, const struct consumed *letter)
{
    const struct describe_producers_response_partition *p = &s->appended[letter->partition];
    const struct producer_identity own = identity_of(s, letter);

    for (int32_t i = 0; i < p->active_producers.len; i++) {
        if (p->active_producers.at[i].producer_id == own.id) {
            return p->active_producers.at[i].producer_epoch >= own.epoch;
        }
    }
    return false;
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
    redrive_target_close(&s->dead_letter_topic);
}

static void on_sent(void *context, int32_t partition, int64_t offset, int32_t count)
{
    struct redrive_target *t = context;

    (void)count;
    t->had_record = t->ends[partition].error == KAFKA_NONE && offset < t->ends[partition].offset;
}

static enum err open_target(struct cli *c, struct redrive_target *t)
{
    if (t->producer != NULL) {
        return OK;
    }
    t->ends = cluster_offsets_of(c->arena, &t->topic, CLUSTER_OFFSET_END);
    if (t->ends == NULL) {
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
        w->to->had_record = true;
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

int redrive_keep(struct redrive_sender *s, const struct consumed *letter)
{
    enum kafka_error error = KAFKA_NONE;
    enum err e = append_again(s, letter, letter->timestamp_ms, &error);

    return e == OK && error == KAFKA_NONE ? CLI_OK
                                          : report_failure(s->cli, &s->dead_letter_topic, e);
}

/* It keeps its timestamp if it has no body, because that time is compared with the original record's. */
int redrive_skip(struct redrive_sender *s, const struct consumed *letter)
{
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

int redrive_send(struct redrive_sender *s, const struct consumed *letter,
                 const struct consumed *body, struct redrive_target *to, int32_t partition)
{
    struct writing w = {
        .to = to,
        .identity = identity_of(s, letter),
        .record = {env_wall_ms(s->cli->env), body->key, body->value, NULL, 0, partition}};
    enum err e = s->dry_run ? OK : write_copy(s, body, &w);

    if (e != OK || (w.error != KAFKA_NONE && !is_fault_of_record(w.error))) {
        return report_failure(s->cli, to, e);
    }
    if (w.error != KAFKA_NONE) {
        dead_letters_report(s->cli, s->letters, letter, "%s: %s", kafka_error_info(w.error)->name,
                            producer_outcome(to->producer)->message);
        return redrive_skip(s, letter);
    }
    s->counts.redriven += !to->had_record;
    s->counts.repeated += to->had_record;
    return CLI_OK;
}
