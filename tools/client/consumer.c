/* tools/client/consumer.c: fetch, walk the batches, walk the records.
 *
 * WHY      The reader's place is one number for each partition; everything else (response, batch, record) is a
 *          cursor into memory that is dropped before the next fetch.
 * FORMAT   A response holds whole batches from the one with the asked offset on, so the first records may lie
 *          before it, and the last batch may be cut off.
 * OWNER    One thread. A response lives in the arena until all of it was handed out.
 * FAILURE  After an error the places are right: nothing was skipped that was not handed out.
 * LIMITS   FETCH_BYTES_MAX per response (but for one batch that is larger), UNPACKED_BYTES_MAX per batch.
 */
#include "tools/client/consumer.h"

#include "base/mem.h"
#include "protocol/batch_copy.h"
#include "protocol/election_type.h"
#include "protocol/record_batch.h"
#include "schema/fetch.h"
#include "schema/offset_for_leader_epoch.h"
#include "tools/client/aborted.h"

enum {
    FETCH_BYTES_MAX = 16 << 20,
    FETCH_PARTITION_BYTES_MAX = 1 << 20,
    UNPACKED_BYTES_MAX = 1 << 30,
    VERSION_WITH_ID = 13,
};

struct consumer {
    struct consumer_options options;
    struct arena arena; /* of a response */
    struct compression *compression;
    struct buf unpacked;  /* of a batch */
    struct buf converted; /* the batch, if it was in an old message format */
    struct client_retry retry;
    int32_t wait_ms; /* topic_reader_set_wait(); 0: not set */
    int32_t leader;  /* that was asked last in this round; -1: none yet */
    int32_t turn;    /* partition that comes first in the next request */
    bool handed;     /* a record since the last fetch */
    bool unsettled;  /* a partition must be asked again after fresh metadata */
    bool shows_markers;
    struct consumer_refusal refusal;

    /* the cursor */
    struct fetch_response response;
    int32_t topic_at, partition_at; /* next of the response */
    struct consumer_partition *now; /* whose batches are walked; NULL: none */
    struct bytes batches;           /* not yet walked */
    struct aborted_filter aborted;
    bool in_batch;
    struct batch batch;
    struct record_reader records;
};

struct record_header *consumed_headers(struct arena *arena, const struct consumed *record)
{
    struct record_header *headers = ARENA_ARRAY(arena, struct record_header, record->header_count);
    struct bytes rest = record->headers;

    for (int32_t i = 0; headers != NULL && i < record->header_count; i++) {
        (void)record_header_next(&rest, &headers[i]);
    }
    return headers;
}

static bool is_done(const struct consumer_partition *p)
{
    return p->at >= p->to;
}

static enum err refused(const struct consumer *c)
{
    return fail(ERR_USAGE, "the broker refused partition %d", c->refusal.partition->index);
}

/* ---- asking ---- */

static struct fetch_request_topics topics_of(struct consumer *c, int32_t leader, int16_t version)
{
    struct fetch_request_topics topics = fetch_request_topics_new(&c->arena, 1);

    if (topics.len == 0) {
        return topics;
    }
    struct fetch_request_topic *t = &topics.at[0];
    if (version >= VERSION_WITH_ID) {
        t->topic_id = c->options.topic_id;
    } else {
        t->topic = c->options.topic;
    }
    t->partitions = fetch_request_partitions_new(&c->arena, c->options.partition_count);
    int32_t len = 0, room = t->partitions.len;
    for (int32_t i = 0; i < room; i++) {
        /* Begins elsewhere each time, so that no partition starves behind a full one. */
        const struct consumer_partition *p = &c->options.partitions[(c->turn + i) % room];
        if (p->leader == leader && !is_done(p)) {
            struct fetch_request_partition *out = &t->partitions.at[len++];
            out->partition = p->index;
            out->current_leader_epoch = p->checks_epoch ? p->leader_epoch : -1;
            out->fetch_offset = p->at;
            out->partition_max_bytes = FETCH_PARTITION_BYTES_MAX;
        }
    }
    t->partitions.len = len;
    return topics;
}

static enum err fetch(struct consumer *c, int32_t leader)
{
    struct fetch_request rq;
    bool has_id = !uuid_is_zero(c->options.topic_id);
    struct client_call call = {.broker = leader,
                               .api = API_FETCH,
                               .version_max = has_id ? 0 : VERSION_WITH_ID - 1,
                               .request = &rq,
                               .response = &c->response};
    int16_t version;

    TRY(client_negotiate(c->options.client, leader, API_FETCH, &version));
    arena_reset(&c->arena);
    fetch_request_init(&rq);
    rq.max_wait_ms = c->wait_ms > 0 ? c->wait_ms : CONSUMER_WAIT_MS;
    rq.isolation_level = c->options.read_committed;
    rq.min_bytes = 1;
    rq.max_bytes = client_is_relayed(c->options.client) ? RELAYED_FETCH_BYTES : FETCH_BYTES_MAX;
    rq.topics = topics_of(c, leader, has_id ? version : MIN(version, VERSION_WITH_ID - 1));
    fetch_response_init(&c->response);
    c->topic_at = c->partition_at = 0;
    TRY(client_do(c->options.client, &call, &c->arena));
    return c->response.error_code == KAFKA_NONE
               ? OK
               : fail(ERR_UNSUPPORTED, "fetch: %s", kafka_error_info(c->response.error_code)->name);
}

static void drop_response(struct consumer *c)
{
    arena_reset(&c->arena);
    fetch_response_init(&c->response);
    c->topic_at = c->partition_at = 0;
    c->now = NULL;
}

static void refresh(struct consumer *c)
{
    struct metadata_response m;

    arena_reset(&c->arena);
    enum err e = client_metadata(c->options.client, &c->arena, &c->options.topic, 1, &m);
    for (int32_t i = 0; e == OK && i < c->options.partition_count; i++) {
        struct consumer_partition *p = &c->options.partitions[i];
        const struct metadata_response_partition *now =
            client_partition(&m, c->options.topic, p->index);

        p->leader = now == NULL ? CLIENT_ANY_BROKER : now->leader_id;
        p->leader_epoch = now == NULL ? -1 : now->leader_epoch;
    }
    drop_response(c);
}

/* Waits and asks who leads. `e` when the time is over. */
static enum err retry(struct consumer *c, enum err e)
{
    if (!client_retry(c->options.client, &c->retry)) {
        return e;
    }
    refresh(c);
    return ERR_AGAIN;
}

/* Returns true if fresh metadata has a newer epoch for the fenced partition. Its leader is back, even if the retries are used up. */
static bool finds_new_epoch(struct consumer *c)
{
    const struct consumer_partition *p = c->refusal.partition;
    const int32_t fenced = p->leader_epoch;

    refresh(c);
    return p->leader_epoch > fenced;
}

/* Others may have one: nobody would look for that of this partition. */
static bool lacks_leader(const struct consumer *c)
{
    for (int32_t i = 0; i < c->options.partition_count; i++) {
        if (c->options.partitions[i].leader < 0 && !is_done(&c->options.partitions[i])) {
            return true;
        }
    }
    return false;
}

/* The lowest leader id above `after` that has something to read; -1: none. */
static int32_t next_leader(const struct consumer *c, int32_t after)
{
    int32_t found = -1;

    for (int32_t i = 0; i < c->options.partition_count; i++) {
        const struct consumer_partition *p = &c->options.partitions[i];
        if (!is_done(p) && p->leader > after && (found < 0 || p->leader < found)) {
            found = p->leader;
        }
    }
    return found;
}

/* Fetches from the next leader. ERR_AGAIN: a round over all leaders has ended, or a retry is under way. */
static enum err ask(struct consumer *c)
{
    if (lacks_leader(c)) {
        refresh(c);
    }
    if (c->unsettled) {
        c->unsettled = false;
        return c->refusal.error == KAFKA_FENCED_LEADER_EPOCH && finds_new_epoch(c)
                   ? ERR_AGAIN
                   : retry(c, refused(c));
    }
    if (next_leader(c, -1) < 0) {
        return lacks_leader(c)
                   ? retry(c, fail(ERR_CLOSED,
                                   "no partition of %.*s has a leader; --timeout waits longer",
                                   BYTES_ARG(c->options.topic)))
                   : ERR_NOT_FOUND;
    }
    c->leader = next_leader(c, c->leader);
    if (c->leader < 0) {
        c->turn = (c->turn + 1) % c->options.partition_count;
        return ERR_AGAIN;
    }
    enum err e = fetch(c, c->leader);
    return e == ERR_CLOSED || e == ERR_NOT_FOUND ? retry(c, e) : e;
}

/* ---- the answer of one partition ---- */

static struct consumer_partition *partition_of(struct consumer *c, int32_t index)
{
    for (int32_t i = 0; i < c->options.partition_count; i++) {
        if (c->options.partitions[i].index == index) {
            return &c->options.partitions[i];
        }
    }
    return NULL;
}

/* Moves p->at back to the end of the surviving records, if there was an unclean election after p->epoch. Returns false if the leader
 * cannot tell yet. */
static bool rewind_over_loss(struct consumer *c, struct consumer_partition *p)
{
    struct offset_for_leader_epoch_request_partition partition = {
        .partition = p->index,
        .current_leader_epoch = p->leader_epoch,
        .leader_epoch = MIN(p->epoch, INT32_MAX - FORCED_TERM_GAP) + FORCED_TERM_GAP / 2};
    struct offset_for_leader_epoch_request_topic topic = {.topic = c->options.topic,
                                                          .partitions = {&partition, 1}};
    const struct offset_for_leader_epoch_request rq = {.replica_id = -1, .topics = {&topic, 1}};
    struct offset_for_leader_epoch_response rs;
    struct client_call call = {
        .broker = p->leader, .api = API_OFFSET_FOR_LEADER_EPOCH, .request = &rq, .response = &rs};

    if (client_do(c->options.client, &call, &c->arena) != OK || rs.topics.len != 1 ||
        rs.topics.at[0].partitions.len != 1 ||
        rs.topics.at[0].partitions.at[0].error_code != KAFKA_NONE) {
        return false;
    }
    const int64_t end = rs.topics.at[0].partitions.at[0].end_offset;

    p->at = end < 0 ? p->at : MIN(p->at, end);
    return true;
}

/* Validates p->at once the leader has accepted a new epoch. Returns false if the leader cannot tell yet. */
static bool follow_epoch(struct consumer *c, struct consumer_partition *p, enum kafka_error error)
{
    if (!p->checks_epoch || (error != KAFKA_NONE && error != KAFKA_OFFSET_OUT_OF_RANGE)) {
        return true;
    }
    if (p->epoch >= 0 && (int64_t)p->leader_epoch - p->epoch > FORCED_TERM_GAP / 2 &&
        !rewind_over_loss(c, p)) {
        return false;
    }
    p->epoch = MAX(p->epoch, p->leader_epoch);
    return true;
}

static enum err take_partition(struct consumer *c, const struct fetch_response_partition *rs)
{
    struct consumer_partition *p = partition_of(c, rs->partition_index);

    if (p == NULL) {
        return OK;
    }
    const int64_t fetched_at = p->at;

    if (!follow_epoch(c, p, rs->error_code)) {
        c->refusal = (struct consumer_refusal){p, KAFKA_LEADER_NOT_AVAILABLE, -1, -1};
        c->unsettled = true;
        return OK;
    }
    if (p->at != fetched_at) {
        return OK;
    }
    if (rs->error_code == KAFKA_NONE) {
        c->retry = (struct client_retry){0};
        c->now = p;
        c->batches = rs->records;
        aborted_filter_init(&c->aborted, rs->aborted_transactions);
        c->in_batch = false;
        return OK;
    }
    c->refusal =
        (struct consumer_refusal){p, rs->error_code, rs->log_start_offset, rs->high_watermark};
    if (kafka_error_info(rs->error_code)->retriable &&
        rs->error_code != KAFKA_OFFSET_OUT_OF_RANGE) {
        c->unsettled = true; /* the others of this response come first */
        return OK;
    }
    return refused(c);
}

/* The next partition of the response that has batches. ERR_NOT_FOUND: it has no more. */
static enum err next_partition(struct consumer *c)
{
    while (c->now == NULL) {
        if (c->topic_at >= c->response.responses.len) {
            return ERR_NOT_FOUND;
        }
        const struct fetch_response_topic *t = &c->response.responses.at[c->topic_at];
        if (c->partition_at >= t->partitions.len) {
            c->topic_at++;
            c->partition_at = 0;
            continue;
        }
        TRY(take_partition(c, &t->partitions.at[c->partition_at++]));
    }
    return OK;
}

/* ---- batches and records ---- */

static enum err open_batch(struct consumer *c)
{
    struct bytes records = batch_records(c->batch.bytes);
    int codec = batch_codec(&c->batch.header);

    if (!batch_crc_ok(c->batch.bytes)) {
        return fail(ERR_CORRUPT, "partition %d: the batch at offset %" PRId64 " has a bad checksum",
                    c->now->index, c->batch.header.base_offset);
    }
    if (codec != CODEC_NONE) {
        buf_reset(&c->unpacked);
        if (!codec_known(codec)) {
            return fail(ERR_CORRUPT, "the batch at offset %" PRId64 " has codec %d",
                        c->batch.header.base_offset, codec);
        }
        TRY(compression_unpack(c->compression, (enum codec)codec, records, &c->unpacked));
        records = buf_view(&c->unpacked);
    }
    record_reader_init(&c->records, records, c->batch.header.record_count);
    c->in_batch = true;
    return OK;
}

static enum err take_batch(struct consumer *c)
{
    if (!batch_copy_is_legacy(c->batches)) {
        return batch_next(&c->batches, &c->batch);
    }
    buf_reset(&c->converted);
    TRY(batch_copy_convert(&c->batches, c->compression, &c->converted));
    struct bytes batch = buf_view(&c->converted);

    return batch_next(&batch, &c->batch);
}

/* The next batch with records for clients. ERR_NOT_FOUND: the partition has no more of them here. */
static enum err next_batch(struct consumer *c)
{
    while (!is_done(c->now)) {
        enum err e = take_batch(c);
        if (e == ERR_AGAIN) {
            break; /* incomplete: the next fetch returns it again */
        }
        TRY(e);
        const struct batch_header *h = &c->batch.header;
        bool aborted = c->options.read_committed && aborted_filter_drops(&c->aborted, h);
        if (batch_next_offset(h) <= c->now->at) {
            continue;
        }
        if ((!batch_is_control(h) || c->shows_markers) && !aborted) {
            return open_batch(c);
        }
        c->now->at = batch_next_offset(h);
    }
    return ERR_NOT_FOUND;
}

static void leave_batch(struct consumer *c)
{
    c->in_batch = false;
    c->now->at = MAX(c->now->at, batch_next_offset(&c->batch.header));
}

/* ERR_NOT_FOUND: the partition has no more here, or enough. */
static enum err next_record(struct consumer *c, struct consumed *out)
{
    struct record r;

    while (!is_done(c->now)) {
        if (!c->in_batch) {
            TRY(next_batch(c));
        }
        enum err e = record_next(&c->records, &r);
        if (e == ERR_NOT_FOUND) {
            leave_batch(c);
            continue;
        }
        TRY(e);
        const struct batch_header *h = &c->batch.header;
        int64_t offset = h->base_offset + r.offset_delta;
        if (offset < c->now->at) {
            continue;
        }
        if (offset >= c->now->to) {
            c->now->at = c->now->to;
            break;
        }
        bool appended = (h->attributes & BATCH_LOG_APPEND_TIME) != 0;
        *out =
            (struct consumed){c->now->index,
                              offset,
                              appended ? h->max_timestamp : h->base_timestamp + r.timestamp_delta,
                              r.key,
                              r.value,
                              r.headers,
                              r.header_count,
                              h};
        c->now->at = offset + 1;
        return OK;
    }
    return ERR_NOT_FOUND;
}

enum err topic_reader_next(struct consumer *c, struct consumed *out)
{
    for (;;) {
        enum err e = next_partition(c);
        if (e == OK) {
            e = next_record(c, out);
            c->handed = c->handed || e == OK;
        }
        if (e != ERR_NOT_FOUND) {
            return e;
        }
        if (c->now != NULL) {
            c->now = NULL;
            continue;
        }
        drop_response(c);
        if (c->handed) {
            c->handed = false;
            return ERR_AGAIN;
        }
        TRY(ask(c));
    }
}

void topic_reader_set_wait(struct consumer *c, int32_t ms)
{
    ASSERT(ms > 0);
    c->wait_ms = ms;
}

void topic_reader_show_markers(struct consumer *c)
{
    c->shows_markers = true;
}

const struct consumer_refusal *topic_reader_refused(const struct consumer *c)
{
    return &c->refusal;
}

/* ---- life ---- */

enum err topic_reader_new(const struct consumer_options *options, struct consumer **out)
{
    struct consumer *c = mem_zalloc(1, sizeof(*c));

    ASSERT(options->partition_count > 0);
    if (c == NULL) {
        return fail(ERR_NOMEM, "out of memory for a consumer");
    }
    c->options = *options;
    c->leader = -1;
    arena_init(&c->arena, 2 * CLIENT_RESPONSE_BYTES_MAX);
    buf_init(&c->unpacked,
             client_is_relayed(options->client) ? RELAYED_UNPACKED_BYTES_MAX : UNPACKED_BYTES_MAX);
    fetch_response_init(&c->response);
    buf_init(&c->converted, MIN(c->unpacked.max, (size_t)UNPACKED_BYTES_MAX));
    enum err e = compression_new(&c->compression);
    if (e != OK) {
        topic_reader_free(c);
        return e;
    }
    *out = c;
    return OK;
}

void topic_reader_free(struct consumer *c)
{
    compression_free(c->compression);
    buf_deinit(&c->converted);
    buf_deinit(&c->unpacked);
    arena_deinit(&c->arena);
    mem_free(c);
}
