/* tools/admin/sqs_redrive.c: moves dead letters with QueueReceive, Produce and QueueSettle, one partition at a time.
 *
 * Messages that are not to be moved stay hidden until their partition is done, so that the next receive gets past them. Their receive is
 * then undone, which does not count as a receive. If the command is killed, they become visible after HIDE_MS.
 */
#include "tools/admin/sqs_redrive.h"

#include "protocol/queue_headers.h"
#include "protocol/sqs_record.h"
#include "schema/queue_receive.h"
#include "schema/queue_settle.h"
#include "tools/admin/sqs_copies.h"
#include "tools/admin/sqs_copy_ids.h"
#include "tools/client/share_records.h"

enum {
    RECEIVE_MESSAGES = 10,
    /* Messages that were received often take turns with newer ones, so a few newer ones do not prove that the others are done. */
    NEWER_MESSAGES_MAX = 2 * RECEIVE_MESSAGES,
    HIDE_MS = 5 * 60 * 1000,
    SETTLE_RECEIPTS_MAX = 1000,
    /* Below the producer's batch size, so that it sends nothing before the flush. */
    FLUSH_BYTES = 128 << 10,
    SCRATCH_BYTES_MAX = 256 << 20,
    KEPT_BYTES_MAX = 64 << 20,
};

/* The actions of QueueSettle. */
enum { SETTLE_DELETE = 0, SETTLE_SHOW = 1, SETTLE_UNDO = 2 };

struct mover {
    struct cli *cli;
    const struct sqs_redrive *job;
    struct redrive_counts *counts;
    struct metadata_response_topic source; /* the queue that the dead letters return to */
    struct producer *producer;
    struct sqs_copies copies;
    struct sqs_copy_ids ids;
    bool uses_ids; /* instead of `copies`, which needs Read on the queue */
    struct compression *compression;
    struct buf unpacked;
    struct arena scratch; /* for one receive */

    struct consumer_partition partition;
    int32_t state_epoch;
    int32_t newer_in_a_row; /* received messages that are past the end */
    int exit;
    struct buf kept; /* struct queue_settle_request_receipt */
    /* The messages whose copies the producer has not flushed. They all go to one partition. */
    struct queue_settle_request_receipt moving[RECEIVE_MESSAGES];
    int32_t moving_count, moving_partition;
    int32_t stored_count; /* after the flush, the first ones have a copy */
    size_t moving_bytes;
};

/* Sends a request to the partition's leader, and follows a change of leader. `error` points into the response. */
static int call_leader(struct mover *m, struct client_call *call, const enum kafka_error *error)
{
    const struct bytes name = m->job->letters->topic.name;
    struct client_retry retry = {0};
    struct metadata_response metadata;

    for (;;) {
        call->broker = m->partition.leader;
        enum err e = client_do(m->cli->client, call, &m->scratch);

        if (e == OK && *error == KAFKA_NONE) {
            return CLI_OK;
        }
        if (!(e == ERR_CLOSED || (e == OK && kafka_error_info(*error)->retriable)) ||
            !client_retry(m->cli->client, &retry)) {
            return e == OK ? cli_fail_kafka(m->cli, name, *error, BYTES_NULL)
                           : cli_fail_err(m->cli, e, cli_cstr(m->cli->arena, name));
        }
        if (client_metadata(m->cli->client, &m->scratch, &name, 1, &metadata) == OK) {
            m->partition.leader = client_leader(&metadata, name, m->partition.index);
        }
    }
}

static int settle(struct mover *m, int8_t action, struct queue_settle_request_receipts receipts)
{
    const struct queue_settle_request rq = {.topic_id = m->job->letters->topic.topic_id,
                                            .partition = m->partition.index,
                                            .action = action,
                                            .receipts = receipts};
    struct queue_settle_response rs = {0};
    struct client_call call = {.api = API_QUEUE_SETTLE, .request = &rq, .response = &rs};

    return call_leader(m, &call, &rs.error_code);
}

static enum err keep(struct mover *m, const struct queue_settle_request_receipt *receipts,
                     int32_t count)
{
    return buf_add(&m->kept,
                   (struct bytes){(const uint8_t *)receipts, (size_t)count * sizeof(*receipts)});
}

static int release_kept(struct mover *m)
{
    struct queue_settle_request_receipt *all = (void *)m->kept.at;
    const int32_t count = (int32_t)(m->kept.len / sizeof(*all));
    int exit = CLI_OK;

    for (int32_t at = 0; at < count && exit == CLI_OK; at += SETTLE_RECEIPTS_MAX) {
        exit = settle(m, SETTLE_UNDO,
                      (struct queue_settle_request_receipts){
                          all + at, MIN(count - at, (int32_t)SETTLE_RECEIPTS_MAX)});
    }
    buf_reset(&m->kept);
    return exit;
}

/* ---- moving ---- */

/* The producer splits a batch that is too large, so the queue may take only some of the copies. */
static void on_sent(void *context, int32_t partition, int64_t offset, int32_t count)
{
    struct mover *m = context;
    const struct producer_outcome *o = producer_outcome(m->producer);

    (void)partition, (void)offset;
    for (int64_t i = o->sent + o->failed - count; i < o->sent + o->failed; i++) {
        ASSERT(i < m->moving_count);
        const struct queue_settle_request_receipt stored = m->moving[i];

        m->moving[i] = m->moving[m->stored_count];
        m->moving[m->stored_count++] = stored;
    }
}

/* Flushes the producer, and gives back the messages whose copies were not acknowledged. */
static enum err store_copies(struct mover *m)
{
    enum err e = producer_flush(m->producer);
    const struct producer_outcome *o = producer_outcome(m->producer);
    const struct queue_settle_request_receipts rest = {m->moving + m->stored_count,
                                                       m->moving_count - m->stored_count};

    if (e != OK) {
        /* Their receive must count, so that the next redrive looks for copies. They stay hidden if a write may still be under way. */
        m->exit = cli_fail_err(m->cli, e, "redrive");
        if (o->error == KAFKA_NOT_ENOUGH_REPLICAS) {
            (void)settle(m, SETTLE_SHOW, rest);
        }
        return OK;
    }
    m->exit = rest.len == 0
                  ? CLI_OK
                  : cli_fail_kafka(m->cli, m->source.name, o->error, bytes_of(o->message));
    if (o->error == KAFKA_MESSAGE_TOO_LARGE || o->error == KAFKA_INVALID_RECORD) {
        m->counts->skipped += rest.len;
        m->exit = CLI_OK;
    }
    producer_restart(m->producer, CODEC_NONE, 0);
    return keep(m, rest.at, rest.len);
}

static enum err finish_moving(struct mover *m)
{
    m->stored_count = m->job->discards ? m->moving_count : 0;
    TRY(m->stored_count < m->moving_count ? store_copies(m) : OK);
    m->moving_count = 0;
    m->moving_bytes = 0;
    if (m->stored_count > 0) {
        int exit = settle(m, SETTLE_DELETE,
                          (struct queue_settle_request_receipts){m->moving, m->stored_count});

        m->counts->redriven += exit == CLI_OK ? m->stored_count : 0;
        m->exit = m->exit == CLI_OK ? exit : m->exit;
    }
    return OK;
}

static int64_t mark_of(const struct mover *m, const struct consumed *record)
{
    return sqs_copy_mark(m->job->letters->topic.topic_id, m->state_epoch, record);
}

/* The copy is a new message for retention, and only the queue's own group gets it. It has no sender, because the queue would believe
 * an administrator, who cannot tell whether that name was checked. */
static enum err add_copy(struct mover *m, const struct consumed *record)
{
    struct record_header *headers =
        ARENA_ARRAY(&m->scratch, struct record_header, record->header_count + 2);
    const struct bytes mark = arena_format(&m->scratch, "%" PRId64, mark_of(m, record));
    struct bytes rest = record->headers;
    int32_t count = 0;

    if (headers == NULL || mark.at == NULL) {
        return fail(ERR_NOMEM, "out of memory for a record");
    }
    while (record_header_next(&rest, &headers[count])) {
        count += dead_letter_keeps_header(headers[count].key) &&
                 !bytes_equal(headers[count].key, BYTES(SQS_HEADER_SENT)) &&
                 !bytes_equal(headers[count].key, BYTES(SQS_HEADER_SENDER)) &&
                 !bytes_equal(headers[count].key, BYTES(SQS_COPY_HEADER));
    }
    headers[count++] = (struct record_header){BYTES(SQS_COPY_HEADER), mark};
    headers[count++] =
        (struct record_header){BYTES(QUEUE_HEADER_ONLY_GROUP), m->job->letters->group};
    return producer_add(m->producer, &(struct producer_record){env_wall_ms(m->cli->env),
                                                               record->key, record->value, headers,
                                                               count, m->moving_partition});
}

static enum err move_alone(struct mover *m, const struct consumed *record,
                           struct queue_settle_request_receipt receipt)
{
    struct sqs_copy copy = {.letter = record,
                            .state_epoch = m->state_epoch,
                            .partition = m->moving_partition,
                            .was_received = receipt.receive_count > 1};
    const int64_t before = m->counts->redriven;

    m->exit = sqs_copy_identify(&m->ids, &copy);
    if (m->exit != CLI_OK) {
        return keep(m, &receipt, 1);
    }
    producer_identity_set(m->producer, copy.partition, copy.identity);
    m->moving[m->moving_count++] = receipt;
    TRY(add_copy(m, record));
    TRY(finish_moving(m));
    if (copy.is_repeat) {
        m->counts->repeated += m->counts->redriven - before;
        m->counts->redriven = before;
    }
    return OK;
}

static bool has_enough(const struct mover *m)
{
    return m->job->count_max >= 0 && m->counts->redriven + m->moving_count >= m->job->count_max;
}

static bool is_wanted(const struct mover *m, const struct consumed *record,
                      struct dead_letter *letter)
{
    return dead_letter_parse(record, letter) &&
           bytes_equal(letter->group, m->job->letters->group) &&
           bytes_equal(letter->topic, m->job->letters->sqs_queue) &&
           dead_letter_is_chosen(m->job->choice, letter);
}

static enum err take(void *context, const struct consumed *record, int16_t receive_count)
{
    struct mover *m = context;
    struct queue_settle_request_receipt receipt = {
        .offset = record->offset, .state_epoch = m->state_epoch, .receive_count = receive_count};
    const size_t bytes = record->key.len + record->value.len + record->headers.len;
    struct dead_letter letter;

    m->newer_in_a_row = record->offset >= m->partition.to ? m->newer_in_a_row + 1 : 0;
    if (m->exit != CLI_OK || record->offset >= m->partition.to || has_enough(m) ||
        !is_wanted(m, record, &letter)) {
        return keep(m, &receipt, 1);
    }
    if (receive_count > 1 && sqs_copies_has(&m->copies, mark_of(m, record))) {
        TRY(finish_moving(m));
        m->exit = m->exit == CLI_OK ? settle(m, SETTLE_DELETE,
                                             (struct queue_settle_request_receipts){&receipt, 1})
                                    : m->exit;
        m->counts->repeated += m->exit == CLI_OK;
        return OK;
    }
    /* A queue that was deleted and created again may have fewer partitions. */
    int32_t partition = letter.partition < m->source.partitions.len ? letter.partition : 0;

    if (m->moving_count == RECEIVE_MESSAGES || partition != m->moving_partition ||
        m->moving_bytes + bytes > FLUSH_BYTES) {
        TRY(finish_moving(m));
    }
    if (m->exit != CLI_OK) {
        return keep(m, &receipt, 1);
    }
    m->moving_partition = partition;
    if (m->uses_ids) {
        return move_alone(m, record, receipt);
    }
    TRY(m->job->discards ? OK : add_copy(m, record));
    m->moving[m->moving_count++] = receipt;
    m->moving_bytes += bytes;
    return OK;
}

/* A receive hides only offsets that have a record. */
static enum err skip_gap(void *context, int32_t partition, int64_t first, int64_t last)
{
    (void)context, (void)partition, (void)first, (void)last;
    return OK;
}

static enum err take_all(struct mover *m, const struct queue_receive_response *rs)
{
    const struct share_records_reader reader = {m->compression, &m->unpacked, take, skip_gap, m};
    const struct share_fetch_response_partition received = {
        .partition_index = m->partition.index,
        .records = rs->records,
        .acquired_records = share_fetch_response_acquired_records_new(&m->scratch, rs->ranges.len)};

    if (m->scratch.exhausted) {
        return fail(ERR_NOMEM, "out of memory for records");
    }
    for (int32_t i = 0; i < rs->ranges.len; i++) {
        received.acquired_records.at[i].first_offset = rs->ranges.at[i].first_offset;
        received.acquired_records.at[i].last_offset = rs->ranges.at[i].last_offset;
        received.acquired_records.at[i].delivery_count = (int16_t)rs->ranges.at[i].receive_count;
        if (rs->ranges.at[i].receive_count > 1 && m->exit == CLI_OK && !m->job->discards &&
            !m->uses_ids && !cli_has(m->cli, CLI_OPT_FORCE)) {
            m->exit = sqs_copies_load(&m->copies, &m->scratch, rs->ranges.at[i].first_receive_ms);
        }
    }
    if (m->uses_ids) {
        redrive_refresh(&m->ids.sender);
    }
    m->state_epoch = rs->state_epoch;
    TRY(share_records_read(&reader, &received));
    return finish_moving(m);
}

static int move_partition(struct mover *m)
{
    const struct queue_receive_request rq = {.topic_id = m->job->letters->topic.topic_id,
                                             .partition = m->partition.index,
                                             .messages_max = RECEIVE_MESSAGES,
                                             .hide_ms = HIDE_MS,
                                             .attempt_id = BYTES("")};

    m->newer_in_a_row = m->partition.at >= m->partition.to ? NEWER_MESSAGES_MAX : 0;
    while (m->exit == CLI_OK && m->newer_in_a_row < NEWER_MESSAGES_MAX && !has_enough(m) &&
           !dead_letters_must_stop(m->cli)) {
        struct queue_receive_response rs = {0};
        struct client_call call = {.api = API_QUEUE_RECEIVE, .request = &rq, .response = &rs};

        arena_reset(&m->scratch);
        m->exit = call_leader(m, &call, &rs.error_code);
        if (m->exit != CLI_OK || rs.ranges.len == 0) {
            break;
        }
        enum err e = take_all(m, &rs);

        m->exit = e == OK ? m->exit : cli_fail_err(m->cli, e, "redrive");
    }
    int released = release_kept(m);

    return m->exit != CLI_OK ? m->exit : released;
}

static int open_source(struct mover *m)
{
    struct cli *c = m->cli;
    int exit = cluster_topic(c, c->arena, m->job->letters->sqs_queue, &m->source);
    bool may_read = true;

    exit = exit == CLI_OK ? dead_letters_check_right(c, m->source.name, ACL_READ, &may_read) : exit;
    m->uses_ids = !may_read;
    if (m->uses_ids) {
        m->ids = (struct sqs_copy_ids){
            .sender = {.cli = c, .letters = m->job->letters, .scratch = &m->scratch},
            .queue.topic = m->source,
            .serial = env_random(c->env)};
        exit = redrive_sender_open(&m->ids.sender);
    }
    const struct producer_options options = {.env = c->env,
                                             .client = c->client,
                                             .topic = &m->source,
                                             .acks = PRODUCER_ACKS_ALL,
                                             .has_own_identity = m->uses_ids,
                                             .on_sent = on_sent,
                                             .context = m};
    enum err e = exit == CLI_OK ? producer_new(&options, &m->producer) : OK;

    return e == OK ? exit : cli_fail_err(c, e, "redrive");
}

int sqs_redrive_run(struct cli *c, const struct sqs_redrive *job, struct redrive_counts *counts)
{
    struct mover m = {.cli = c, .job = job, .counts = counts};
    enum err e = compression_new(&m.compression);

    if (e != OK) {
        return cli_fail_err(c, e, "redrive");
    }
    int exit = job->discards ? CLI_OK : open_source(&m);

    sqs_copies_init(&m.copies, c, &m.source);
    arena_init(&m.scratch, SCRATCH_BYTES_MAX);
    buf_init(&m.unpacked, c->embedding != NULL ? RELAYED_UNPACKED_BYTES_MAX : SCRATCH_BYTES_MAX);
    buf_init(&m.kept, KEPT_BYTES_MAX);
    for (int32_t i = 0; i < job->letters->topic.partitions.len && exit == CLI_OK; i++) {
        m.partition = job->letters->partitions[i];
        exit = move_partition(&m);
    }
    if (m.uses_ids) {
        redrive_sender_close(&m.ids.sender);
    }
    sqs_copies_deinit(&m.copies);
    buf_deinit(&m.kept);
    buf_deinit(&m.unpacked);
    arena_deinit(&m.scratch);
    compression_free(m.compression);
    if (m.producer != NULL) {
        producer_free(m.producer);
    }
    return exit;
}
