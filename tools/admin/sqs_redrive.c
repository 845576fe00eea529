/* tools/admin/sqs_redrive.c: moves dead letters with QueueReceive, Produce and QueueSettle, one partition at a time.
 *
 * Each batch of copies has consecutive dead letters, which are deleted before the next batch is written. So only a producer's newest batch
 * can be in both queues, and its mark names exactly those dead letters. Messages are received in any order, but a producer's epoch cannot
 * fall. So each run starts with a random variant of the producer id, and takes the next variant whenever it goes back.
 *
 * Messages that are not to be moved stay hidden until their partition is done, so that the next receive gets past them. Their receive is
 * then undone, which does not count as a receive. If the command is killed, they become visible after HIDE_MS.
 */
#include "tools/admin/sqs_redrive.h"

#include "protocol/batch_copy_range.h"
#include "protocol/queue_headers.h"
#include "protocol/sqs_forward_id.h"
#include "protocol/sqs_record.h"
#include "schema/queue_receive.h"
#include "schema/queue_settle.h"
#include "tools/admin/cluster.h"
#include "tools/admin/feature_level.h"
#include "tools/client/share_records.h"

enum {
    RECEIVE_MESSAGES = 10,
    /* A partition is done after this many messages in a row that are newer than the redrive. A few would prove
     * nothing, because the queue alternates between often-received messages and newer ones. */
    NEWER_MESSAGES_MAX = 2 * RECEIVE_MESSAGES,
    HIDE_MS = 5 * 60 * 1000,
    SETTLE_RECEIPTS_MAX = 1000,
    /* Time limit for writing, counted from the receive; after that, another run could soon receive the messages. */
    WRITE_WITHIN_US = HIDE_MS / 2 * US_PER_MS,
    SCRATCH_BYTES_MAX = 256 << 20,
    KEPT_BYTES_MAX = 64 << 20,
};

/* The actions of QueueSettle. */
enum { SETTLE_DELETE = 0, SETTLE_SHOW = 1, SETTLE_UNDO = 2 };

enum message_state {
    MESSAGE_UNWANTED, /* the receive will be undone */
    MESSAGE_WANTED,   /* the message is to be moved; after an error, the receive is undone */
    MESSAGE_IN_DOUBT, /* the message may have been copied, so the receive is not undone */
    MESSAGE_DELETED,
};

struct received {
    enum message_state state;
    struct queue_settle_request_receipt receipt;
    struct producer_identity identity;
    struct producer_record copy;
};

struct mover {
    struct cli *cli;
    const struct sqs_redrive *job;
    struct redrive_counts *counts;
    struct metadata_response_topic source; /* the queue that the dead letters return to */
    struct producer *producer;
    struct redrive_marks marks;
    bool has_ranges; /* the cluster supports protocol/batch_copy_range.h */
    uint64_t variant;
    struct producer_identity last; /* identity of the last dead letter that was written */
    int64_t stored_at; /* the offset of the last batch; -1 if the queue did not store it */
    struct compression *compression;
    struct buf unpacked;

    /* The current partition of the dead-letter queue. */
    struct consumer_partition partition;
    int32_t newer_in_a_row; /* received messages that are past the end */
    struct buf kept;        /* struct queue_settle_request_receipt: the receives to undo */

    /* The current receive. */
    struct arena scratch;
    uint64_t received_us;
    int64_t first_received_ms; /* the earliest first receive of its messages */
    bool has_unsettled_move;   /* an unfinished move task may have copied some messages already */
    int32_t state_epoch, count;
    struct received messages[RECEIVE_MESSAGES];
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

static int fail_late(const struct mover *m)
{
    return cli_fail(m->cli, CLI_NO_SERVER,
                    "the redrive has held its messages for too long, so run it again for the rest");
}

static int settle(struct mover *m, int8_t action, struct queue_settle_request_receipts receipts)
{
    const struct queue_settle_request rq = {.topic_id = m->job->letters->topic.topic_id,
                                            .partition = m->partition.index,
                                            .action = action,
                                            .receipts = receipts};
    struct queue_settle_response rs = {0};
    struct client_call call = {.api = API_QUEUE_SETTLE, .request = &rq, .response = &rs};

    CLI_TRY(call_leader(m, &call, &rs.error_code));
    for (int32_t i = 0; action == SETTLE_DELETE && i < rs.outcomes.len; i++) {
        CLI_TRY(rs.outcomes.at[i] == 0 ? CLI_OK : fail_late(m));
    }
    return CLI_OK;
}

static int settle_messages(struct mover *m, int8_t action, struct received *first, int32_t count)
{
    struct queue_settle_request_receipt receipts[RECEIVE_MESSAGES];

    for (int32_t i = 0; i < count; i++) {
        receipts[i] = first[i].receipt;
    }
    return settle(m, action, (struct queue_settle_request_receipts){receipts, count});
}

static void set_state(struct received *first, int32_t count, enum message_state state)
{
    for (int32_t i = 0; i < count; i++) {
        first[i].state = state;
    }
}

/* ---- step 1: receive ---- */

/* Returns the id that a move task would give the copy. */
static struct bytes move_id_of(struct mover *m, const struct consumed *record)
{
    const struct bytes prefix =
        forward_id_prefix(&m->scratch, m->job->letters->topic.topic_id, record->partition);

    return arena_format(&m->scratch, "%.*s%" PRId64, BYTES_ARG(prefix),
                        move_id_number(record->offset, record->timestamp_ms, m->state_epoch));
}

/* Builds the copy of a dead letter. The copy gets a new timestamp, and only the queue's own group receives it. The
 * sender header is dropped: the queue would trust it from an administrator, who cannot tell whether the name was
 * verified. */
static enum err make_copy(struct mover *m, const struct consumed *record, int32_t partition,
                          struct producer_record *out)
{
    struct record_header *headers =
        ARENA_ARRAY(&m->scratch, struct record_header, record->header_count + 2);
    struct bytes rest = arena_copy(&m->scratch, record->headers);
    const struct bytes key = arena_copy(&m->scratch, record->key),
                       value = arena_copy(&m->scratch, record->value), id = move_id_of(m, record);
    int32_t count = 0;

    if (headers == NULL || m->scratch.exhausted) {
        return fail(ERR_NOMEM, "out of memory for a record");
    }
    while (record_header_next(&rest, &headers[count])) {
        count += dead_letter_keeps_header(headers[count].key) &&
                 !bytes_equal(headers[count].key, BYTES(SQS_HEADER_SENT)) &&
                 !bytes_equal(headers[count].key, BYTES(SQS_HEADER_SENDER));
    }
    headers[count++] =
        (struct record_header){BYTES(QUEUE_HEADER_ONLY_GROUP), m->job->letters->group};
    headers[count++] = (struct record_header){BYTES(QUEUE_HEADER_ID), id};
    /* A queue that was deleted and created again may have fewer partitions. */
    *out = (struct producer_record){env_wall_ms(m->cli->env),
                                    key,
                                    value,
                                    headers,
                                    count,
                                    partition < m->source.partitions.len ? partition : 0};
    return OK;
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
    struct dead_letter letter;

    if (m->count == RECEIVE_MESSAGES) {
        return fail(ERR_MALFORMED, "the broker sent too many messages");
    }
    struct received *r = &m->messages[m->count++];

    /* A reset of the dead-letter queue's group changes the state epoch, so that its messages can be sent again on purpose. */
    *r = (struct received){.receipt = {.offset = record->offset,
                                       .state_epoch = m->state_epoch,
                                       .receive_count = receive_count},
                           .identity =
                               redrive_identity(m->job->letters, (uint64_t)m->state_epoch, record)};
    m->newer_in_a_row = record->offset >= m->partition.to ? m->newer_in_a_row + 1 : 0;
    if (record->offset >= m->partition.to || !is_wanted(m, record, &letter)) {
        return OK;
    }
    r->state = MESSAGE_WANTED;
    if (receive_count > 1) {
        redrive_marks_clear(&m->marks);
    }
    return make_copy(m, record, letter.partition, &r->copy);
}

/* A receive hides only offsets that have a record. */
static enum err skip_gap(void *context, int32_t partition, int64_t first, int64_t last)
{
    (void)context, (void)partition, (void)first, (void)last;
    return OK;
}

/* The attempt id lets a repeated request get the messages that a lost response has hidden. */
static int receive(struct mover *m)
{
    const uint64_t attempt = env_random(m->cli->env);
    const struct queue_receive_request rq = {
        .topic_id = m->job->letters->topic.topic_id,
        .partition = m->partition.index,
        .messages_max = RECEIVE_MESSAGES,
        .hide_ms = HIDE_MS,
        .attempt_id = {(const uint8_t *)&attempt, sizeof(attempt)}};
    const struct share_records_reader reader = {m->compression, &m->unpacked, take, skip_gap, m};
    struct queue_receive_response rs = {0};
    struct client_call call = {.api = API_QUEUE_RECEIVE, .request = &rq, .response = &rs};

    arena_reset(&m->scratch);
    m->count = 0;
    m->received_us = env_now_us(m->cli->env);
    CLI_TRY(call_leader(m, &call, &rs.error_code));
    const struct share_fetch_response_partition fetched = {
        .partition_index = m->partition.index,
        .records = rs.records,
        .acquired_records = share_fetch_response_acquired_records_new(&m->scratch, rs.ranges.len)};

    if (m->scratch.exhausted) {
        return cli_no_memory(m->cli);
    }
    m->first_received_ms = INT64_MAX;
    for (int32_t i = 0; i < rs.ranges.len; i++) {
        m->first_received_ms = MIN(m->first_received_ms, rs.ranges.at[i].first_receive_ms);
        fetched.acquired_records.at[i].first_offset = rs.ranges.at[i].first_offset;
        fetched.acquired_records.at[i].last_offset = rs.ranges.at[i].last_offset;
        fetched.acquired_records.at[i].delivery_count = (int16_t)rs.ranges.at[i].receive_count;
    }
    m->state_epoch = rs.state_epoch;
    m->has_unsettled_move = rs.has_unsettled_move;
    return rs.ranges.len == 0 ? CLI_OK
                              : cli_check(m->cli, share_records_read(&reader, &fetched), "redrive");
}

/* ---- step 2: delete the messages that have a copy already ---- */

static int delete_if_copied(struct mover *m, struct received *r)
{
    const struct redrive_query q = {.topic = m->source.name,
                                    .partition = r->copy.partition,
                                    .letter = r->identity,
                                    .match = MATCH_IN_BATCH,
                                    .since_ms = m->has_ranges ? 0 : m->first_received_ms};
    const struct consumed letter = {.partition = m->partition.index, .offset = r->receipt.offset};
    enum redrive_mark mark = MARK_ABSENT;

    CLI_TRY(redrive_marks_find(&m->marks, q, &mark));
    if (mark != MARK_FOUND) {
        return r->receipt.receive_count > 1
                   ? redrive_marks_require_known(&m->marks, &q, mark, &letter)
                   : CLI_OK;
    }
    CLI_TRY(settle_messages(m, SETTLE_DELETE, r, 1));
    r->state = MESSAGE_DELETED;
    m->counts->repeated++;
    return CLI_OK;
}

/* ---- step 3: copy and delete the other messages ---- */

static void on_sent(void *context, int32_t partition, int64_t offset, int32_t count)
{
    (void)partition, (void)count;
    ((struct mover *)context)->stored_at = offset;
}

static enum err write_batch(struct mover *m, const struct received *first, int32_t count)
{
    m->variant += first->identity.id != m->last.id || first->identity.epoch <= m->last.epoch;
    m->last = first[count - 1].identity;
    m->stored_at = -1;
    producer_restart(m->producer, CODEC_NONE, 0);
    producer_identity_set(
        m->producer, first->copy.partition,
        (struct producer_identity){
            .id = m->last.id ^ (int64_t)(m->variant & REDRIVE_VARIANT_MASK),
            .epoch = m->last.epoch,
            .sequence = m->has_ranges ? copy_range_sequence(first->identity.epoch) : 0});
    for (int32_t i = 0; i < count; i++) {
        TRY(producer_add(m->producer, &first[i].copy));
    }
    return producer_flush(m->producer);
}

/* If the queue rejects a record of the batch, this returns CLI_OK and leaves the messages in MESSAGE_WANTED. */
static int copy_batch(struct mover *m, struct received *first, int32_t count)
{
    if (m->has_unsettled_move && !cli_has(m->cli, CLI_OPT_FORCE)) {
        return cli_fail(m->cli, CLI_REFUSED,
                        "an unfinished move task may have copied some messages of %.*s already\n"
                        "  move the rest with StartMessageMoveTask, or add --force to accept that "
                        "they may arrive twice",
                        BYTES_ARG(m->job->letters->topic.name));
    }
    CLI_TRY(env_now_us(m->cli->env) - m->received_us < WRITE_WITHIN_US ? CLI_OK : fail_late(m));
    const enum err e = write_batch(m, first, count);
    const struct producer_outcome *o = producer_outcome(m->producer);

    if (e != OK || m->stored_at >= 0) {
        const int exit = cli_check(m->cli, e, "redrive");

        set_state(first, count, MESSAGE_IN_DOUBT);
        if (o->error ==
            KAFKA_NOT_ENOUGH_REPLICAS) { /* no write is under way, so the next run need not wait */
            (void)settle_messages(m, SETTLE_SHOW, first, count);
        }
        return exit;
    }
    if (o->error == KAFKA_NONE) {
        return cli_fail(
            m->cli, CLI_REFUSED,
            "another redrive has used the same producer id, so run it again for the rest");
    }
    return o->error == KAFKA_MESSAGE_TOO_LARGE || o->error == KAFKA_RECORD_LIST_TOO_LARGE ||
                   o->error == KAFKA_INVALID_RECORD
               ? CLI_OK
               : cli_fail_kafka(m->cli, m->source.name, o->error, bytes_of(o->message));
}

static int move_batch(struct mover *m, struct received *first, int32_t count)
{
    CLI_TRY(m->job->discards ? CLI_OK : copy_batch(m, first, count));
    if (m->job->discards || first->state == MESSAGE_IN_DOUBT) {
        ASSERT(m->job->discards || m->stored_at >= 0);
        CLI_TRY(settle_messages(m, SETTLE_DELETE, first, count));
        set_state(first, count, MESSAGE_DELETED);
        m->counts->redriven += count;
    } else if (count == 1) {
        const struct producer_outcome *o = producer_outcome(m->producer);

        (void)cli_fail_kafka(m->cli, m->source.name, o->error, bytes_of(o->message));
        first->state = MESSAGE_UNWANTED;
        m->counts->skipped++;
    }
    return CLI_OK;
}

/* The number of messages that -n still allows. */
static int64_t room(const struct mover *m)
{
    return m->job->count_max < 0 ? INT64_MAX : m->job->count_max - m->counts->redriven;
}

static bool continues_batch(const struct received *last, const struct received *next)
{
    return next->state == MESSAGE_WANTED && next->copy.partition == last->copy.partition &&
           next->identity.id == last->identity.id &&
           next->identity.epoch == last->identity.epoch + 1;
}

static int move_received(struct mover *m)
{
    struct received *const end = m->messages + m->count;
    int64_t batch_max = RECEIVE_MESSAGES;

    for (struct received *r = m->messages; r < end && !m->job->discards; r++) {
        CLI_TRY(r->state == MESSAGE_WANTED ? delete_if_copied(m, r) : CLI_OK);
    }
    for (struct received *r = m->messages; r < end; r++) {
        while (r->state == MESSAGE_WANTED && room(m) > 0) {
            int32_t count = 1;

            while (r + count < end && count < MIN(batch_max, room(m)) &&
                   continues_batch(&r[count - 1], &r[count])) {
                count++;
            }
            CLI_TRY(move_batch(m, r, count));
            batch_max = r->state == MESSAGE_WANTED ? 1 : batch_max;
        }
    }
    return CLI_OK;
}

/* ---- step 4: undo the receives of the remaining messages ---- */

static int keep_rest(struct mover *m)
{
    for (const struct received *r = m->messages; r < m->messages + m->count; r++) {
        if (r->state == MESSAGE_UNWANTED || r->state == MESSAGE_WANTED) {
            CLI_TRY(cli_check(
                m->cli,
                buf_add(&m->kept, (struct bytes){(const uint8_t *)&r->receipt, sizeof(r->receipt)}),
                "redrive"));
        }
    }
    return CLI_OK;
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

/* ---- the command ---- */

static int move_partition(struct mover *m)
{
    m->newer_in_a_row = m->partition.at >= m->partition.to ? NEWER_MESSAGES_MAX : 0;
    while (m->newer_in_a_row < NEWER_MESSAGES_MAX && room(m) > 0 &&
           !dead_letters_must_stop(m->cli)) {
        CLI_TRY(receive(m));
        const int moved = move_received(m);

        CLI_TRY(keep_rest(m));
        if (moved != CLI_OK || m->count == 0) {
            return moved;
        }
    }
    return CLI_OK;
}

static int open_source(struct mover *m)
{
    struct cli *c = m->cli;
    const struct producer_options options = {.env = c->env,
                                             .client = c->client,
                                             .topic = &m->source,
                                             .acks = PRODUCER_ACKS_ALL,
                                             .has_own_identity = true,
                                             .never_splits = true,
                                             .on_sent = on_sent,
                                             .context = m};
    int level = 0;

    CLI_TRY(cluster_topic(c, c->arena, m->job->letters->sqs_queue, &m->source));
    CLI_TRY(cli_check(c, feature_level_query(c, &level), "redrive"));
    m->has_ranges = level >= COPY_RANGE_FEATURE_LEVEL;
    return cli_check(c, producer_new(&options, &m->producer), "redrive");
}

static int move_all(struct mover *m)
{
    CLI_TRY(m->job->discards ? CLI_OK : open_source(m));
    for (int32_t i = 0; i < m->job->letters->topic.partitions.len; i++) {
        m->partition = m->job->letters->partitions[i];
        const int moved = move_partition(m);
        const int released = release_kept(m);

        CLI_TRY(moved);
        CLI_TRY(released);
    }
    return CLI_OK;
}

int sqs_redrive_run(struct cli *c, const struct sqs_redrive *job, struct redrive_counts *counts)
{
    struct mover m = {.cli = c, .job = job, .counts = counts, .variant = env_random(c->env)};

    CLI_TRY(cli_check(c, compression_new(&m.compression), "redrive"));
    redrive_marks_init(&m.marks, c);
    arena_init(&m.scratch, SCRATCH_BYTES_MAX);
    buf_init(&m.unpacked, c->embedding != NULL ? RELAYED_UNPACKED_BYTES_MAX : SCRATCH_BYTES_MAX);
    buf_init(&m.kept, KEPT_BYTES_MAX);
    const int exit = move_all(&m);

    redrive_marks_deinit(&m.marks);
    buf_deinit(&m.kept);
    buf_deinit(&m.unpacked);
    arena_deinit(&m.scratch);
    compression_free(m.compression);
    if (m.producer != NULL) {
        producer_free(m.producer);
    }
    return exit;
}
