/* tools/admin/group_times.c: reads the logs where groups lag: how much is really unread, and how old it is.
 *
 * WHY      A lag of 1000 records is a second here and a day there; what people wait for is time. The record at the
 *          committed offset says it.
 * FORMAT   A "want" is a partition of a group that lags. Wants of one partition stand together, by offset. Each round
 *          asks every leader once, each partition from its first open want on, and settles all wants that the batches
 *          reach, so a thousand groups at nearly the same place cost one answer.
 * COUNTING A first pass subtracts from the lag what a consumer will never get: deleted records, transaction markers and
 *          aborted records. It reads past a group's first record only if the partition has transactions there, and the
 *          lag is at most EXACT_LAG_MAX. The pass ends once it has read COUNTING_BYTES_MAX. It takes the timestamps that
 *          it meets, and a second pass finds the rest: those of share groups, of open transactions, and beyond that limit.
 * OWNER    The command's arena; answers live in one of their own, for a round.
 * FAILURE  A partition that cannot be read, or a batch that cannot be unpacked, leaves its times unknown. An offset
 *          before the start of the log counts as the start.
 * LIMITS   A broker returns an oversized first batch only for the first partition of a request. So the size requested
 *          doubles each round, which yields one large batch and not several. It grows faster while transactions are
 *          counted. A round that settles nothing at the largest size is the last.
 */
#include "tools/admin/group_view_internal.h"

#include "base/sort.h"
#include "protocol/compression.h"
#include "protocol/record.h"
#include "protocol/record_batch.h"
#include "schema/fetch.h"
#include "tools/admin/cluster.h"
#include "tools/client/aborted.h"

#include <stdlib.h>

enum {
    FETCH_VERSION_LAST = 12, /* names topics */
    FETCH_BYTES_MAX = 32 << 20,
    PROBE_BYTES_FIRST = 4 << 10,
    PROBE_BYTES_MAX = 1 << 20,
    PROBE_GROWTH = 2,
    COUNTING_GROWTH = 16,
    UNPACKED_BYTES_MAX = 256 << 20,
    ROUND_BYTES_MAX = 256 << 20,
    EXACT_LAG_MAX = 10000,
    COUNTING_BYTES_MAX = 16 << 20,
};

struct want {
    struct group_offset *of;
    int64_t at;            /* the first offset that may be it */
    int32_t leader, place; /* copied, so that sorting stays within the array */
    bool timed;            /* the first pass has looked for its timestamp */
    bool met_transaction;
    bool done;
    bool out; /* the log does not have that offset: where it begins must be asked */
};

struct times {
    struct cli *cli;
    int64_t now_ms;
    struct want *wants; /* by leader, topic, partition, offset */
    int32_t count;
    int32_t open;  /* not done */
    bool moved;    /* a want, in this round */
    bool counting; /* the first pass */
    bool reads_on; /* a want must read past its first record, in this round */
    size_t bytes;  /* of batches received in this pass */
    int32_t probe_bytes;
    struct compression *compression;
    struct buf unpacked;
    struct arena round;
};

static bool same_partition(const struct want *a, const struct want *b)
{
    return a->place == b->place;
}

static int by_leader(const void *a, const void *b)
{
    const struct want *x = a, *y = b;

    if (x->leader != y->leader) {
        return x->leader < y->leader ? -1 : 1;
    }
    if (x->place != y->place) {
        return x->place < y->place ? -1 : 1;
    }
    return COMPARE(x->at, y->at);
}

static void settle(struct times *t, struct want *w, int64_t age_ms)
{
    w->done = true;
    if (!t->counting) {
        w->of->lag_time_ms = age_ms;
    }
    t->open--;
    t->moved = true;
}

/* ---- which ---- */

/* The broker computes the lag of a share group itself. */
static bool is_wanted(const struct times *t, const struct group_view_group *g,
                      const struct group_offset *o)
{
    return o->lag > 0 && o->leader >= 0 &&
           (t->counting ? g->type != GROUP_SHARE : o->lag_time_ms < 0);
}

static enum err collect(struct times *t, struct group_view *v)
{
    int32_t count = 0;

    for (int32_t i = 0; i < v->count; i++) {
        for (int32_t j = 0; j < v->groups[i].offset_count; j++) {
            struct group_offset *o = &v->groups[i].offsets[j];
            o->lag_time_ms = o->lag == 0 ? 0 : t->counting ? -1 : o->lag_time_ms;
            count += is_wanted(t, &v->groups[i], o);
        }
    }
    t->count = 0;
    t->wants = ARENA_ARRAY(t->cli->arena, struct want, count);
    if (t->wants == NULL) {
        return fail(ERR_NOMEM, "out of memory for %d partitions", count);
    }
    for (int32_t i = 0; i < v->count; i++) {
        for (int32_t j = 0; j < v->groups[i].offset_count; j++) {
            struct group_offset *o = &v->groups[i].offsets[j];
            if (is_wanted(t, &v->groups[i], o)) {
                t->wants[t->count++] =
                    (struct want){.of = o, .at = o->unread, .leader = o->leader, .place = o->place};
            }
        }
    }
    t->open = t->count;
    if (count > 0) {
        qsort(t->wants, (size_t)count, sizeof(*t->wants), by_leader);
    }
    return OK;
}

/* ---- the answer of one partition ---- */

static int64_t age_of(const struct times *t, int64_t timestamp_ms)
{
    return timestamp_ms < 0 ? -1 : MAX(0, t->now_ms - timestamp_ms);
}

static int64_t timestamp_of(const struct batch_header *h, const struct record *r)
{
    return (h->attributes & BATCH_LOG_APPEND_TIME) != 0
               ? h->max_timestamp
               : (int64_t)((uint64_t)h->base_timestamp + (uint64_t)r->timestamp_delta);
}

/* Wants [from, to) of one partition up to this offset get the time of the record there. */
static void reach(struct times *t, struct want *from, struct want *to, int64_t offset, int64_t ms)
{
    for (struct want *w = from; w < to && w->at <= offset; w++) {
        if (!w->done) {
            settle(t, w, age_of(t, ms));
        }
    }
}

static struct want *first_open(struct want *from, const struct want *to)
{
    while (from < to && from->done) {
        from++;
    }
    return from;
}

/* The reader is valid until the next batch is opened. */
static enum err open_batch(struct times *t, const struct batch *b, struct record_reader *reader)
{
    const struct batch_header *h = &b->header;
    struct bytes records = batch_records(b->bytes);

    if (!batch_crc_ok(b->bytes)) {
        return fail(ERR_CORRUPT, "a batch has a wrong checksum");
    }
    if (batch_codec(h) != CODEC_NONE) {
        buf_reset(&t->unpacked);
        if (!codec_known(batch_codec(h))) {
            return fail(ERR_UNSUPPORTED, "codec %d", batch_codec(h));
        }
        TRY(compression_unpack(t->compression, (enum codec)batch_codec(h), records, &t->unpacked));
        records = buf_view(&t->unpacked);
    }
    record_reader_init(reader, records, h->record_count);
    return OK;
}

static enum err walk_batch(struct times *t, const struct batch *b, struct want *from,
                           struct want *to)
{
    const struct batch_header *h = &b->header;
    struct record_reader reader;
    struct record r;
    enum err e = OK;

    TRY(open_batch(t, b, &reader));
    while ((from = first_open(from, to)) < to && from->at < batch_next_offset(h) &&
           (e = record_next(&reader, &r)) == OK) {
        reach(t, from, to, h->base_offset + r.offset_delta, timestamp_of(h, &r));
    }
    return e == ERR_NOT_FOUND ? OK : e;
}

/* Everything before `offset` has been looked at. With `hidden`, there was nothing in it for a consumer. */
static void pass(struct times *t, struct want *from, const struct want *to, int64_t offset,
                 bool hidden)
{
    for (struct want *w = from; w < to && (w->done || w->at < offset); w++) { /* sorted by `at` */
        if (w->done) {
            continue;
        }
        if (hidden && t->counting) {
            w->of->lag -= MIN(w->of->lag, MAX(MIN(offset, w->of->end) - w->at, 0));
            w->of->unread = w->of->unread == w->at ? offset : w->of->unread;
        }
        w->at = offset;
        t->moved = true;
    }
}

/* In the first pass: sets the age of the wants whose first record is in this visible batch. Returns the first want after these. */
static struct want *time_batch(struct times *t, const struct batch *b, struct want *from,
                               const struct want *to)
{
    struct record_reader reader;
    struct record r = {.offset_delta = -1};
    bool is_open = false;
    enum err e = OK;

    for (; from < to; from++) {
        if (from->done || from->timed) {
            continue;
        }
        if (from->of->unread >= batch_next_offset(&b->header)) {
            break;
        }
        if (!is_open) {
            is_open = true;
            e = open_batch(t, b, &reader);
            e = e == OK ? record_next(&reader, &r) : e;
        }
        while (e == OK && b->header.base_offset + r.offset_delta < from->of->unread) {
            e = record_next(&reader, &r);
        }
        from->timed = true; /* without a record, the second pass tries again */
        from->of->lag_time_ms = e == OK ? age_of(t, timestamp_of(&b->header, &r)) : -1;
    }
    return from;
}

/* Weir says where the transactions of a partition end. With other brokers, only what has been read shows that there are any. */
static bool may_have_transactions(const struct fetch_response_partition *p, const struct want *w)
{
    return p->weir_transactions_end > 0
               ? w->at < p->weir_transactions_end
               : w->met_transaction || p->last_stable_offset < p->high_watermark;
}

static void count_batches(struct times *t, const struct fetch_response_partition *p,
                          struct want *from, struct want *to)
{
    struct aborted_filter aborted;
    struct bytes batches = p->records;
    struct batch b;
    struct want *untimed = from;
    bool met_transaction = false;
    int64_t visible_end =
        -1; /* visible batches are passed together, because that visits every want */

    t->bytes += batches.len;
    aborted_filter_init(&aborted, p->aborted_transactions);
    while (batch_next(&batches, &b) == OK) {
        bool dropped = aborted_filter_drops(&aborted, &b.header);
        met_transaction = met_transaction || batch_is_transactional(&b.header);
        if (dropped || batch_is_control(&b.header)) {
            pass(t, from, to, visible_end, false);
            pass(t, from, to, batch_next_offset(&b.header), true);
        } else {
            visible_end = batch_next_offset(&b.header);
            untimed = time_batch(t, &b, untimed, to);
        }
    }
    pass(t, from, to, visible_end, false);
    for (struct want *w = from; w < to; w++) {
        bool found_first = w->of->unread < w->at;
        bool large = w->of->end - w->of->unread > EXACT_LAG_MAX;

        w->met_transaction = w->met_transaction || met_transaction;
        if (!w->done && (w->at >= MIN(w->of->end, p->last_stable_offset) ||
                         (found_first && (large || !may_have_transactions(p, w))))) {
            settle(t, w, -1);
        }
        t->reads_on = t->reads_on || (!w->done && w->met_transaction);
    }
}

static void walk(struct times *t, struct bytes batches, struct want *from, struct want *to)
{
    struct batch b;

    while ((from = first_open(from, to)) < to && batch_next(&batches, &b) == OK) {
        if (batch_next_offset(&b.header) <= from->at) {
            continue;
        }
        if (!batch_is_control(&b.header) && walk_batch(t, &b, from, to) != OK) {
            return;
        }
        pass(t, from, to, batch_next_offset(&b.header), false);
    }
}

static void take_partition(struct times *t, const struct fetch_response_partition *p,
                           struct want *from, struct want *to)
{
    if (p->error_code == KAFKA_OFFSET_OUT_OF_RANGE) {
        first_open(from, to)->out = true; /* the answer does not say where the log begins */
        return;
    }
    if (p->error_code != KAFKA_NONE) {
        reach(t, from, to, INT64_MAX, -1);
        return;
    }
    if (t->counting) {
        count_batches(t, p, from, to);
        return;
    }
    walk(t, p->records, from, to);
    /* Behind the last record there may be marks of transactions: nothing that could be consumed. */
    for (struct want *w = from; w < to; w++) {
        if (!w->done && w->at >= p->high_watermark) {
            settle(t, w, 0);
        }
    }
}

/* ---- rounds ---- */

static int32_t partition_end(const struct times *t, int32_t from)
{
    int32_t end = from + 1;

    while (end < t->count && same_partition(&t->wants[end], &t->wants[from])) {
        end++;
    }
    return end;
}

/* How many partitions of the topic of wants[from] follow from there. */
static int32_t partitions_of_topic(const struct times *t, int32_t from, int32_t to)
{
    int32_t count = 0;

    for (int32_t i = from; i < to && bytes_equal(t->wants[i].of->topic, t->wants[from].of->topic);
         i = partition_end(t, i)) {
        count++;
    }
    return count;
}

/* More is asked for where more groups wait. */
static int32_t probe_bytes(const struct times *t, int32_t wants)
{
    return (int32_t)MIN((int64_t)t->probe_bytes * wants, PROBE_BYTES_MAX);
}

static struct fetch_request_topics topics_of(struct times *t, int32_t from, int32_t to)
{
    struct fetch_request_topics topics = fetch_request_topics_new(&t->round, to - from);
    int32_t len = 0;

    for (int32_t i = from, end; i < to && topics.len > 0; i = end) {
        end = partition_end(t, i);
        const struct want *w = first_open(t->wants + i, t->wants + end);
        if (w == t->wants + end) {
            continue;
        }
        struct fetch_request_topic *topic = len == 0 ? NULL : &topics.at[len - 1];
        if (topic == NULL || !bytes_equal(topic->topic, w->of->topic)) {
            topic = &topics.at[len++];
            topic->topic = w->of->topic;
            topic->partitions =
                fetch_request_partitions_new(&t->round, partitions_of_topic(t, i, to));
            topic->partitions.len = 0;
        }
        if (topic->partitions.at != NULL) {
            struct fetch_request_partition *p = &topic->partitions.at[topic->partitions.len++];
            p->partition = w->of->partition;
            p->fetch_offset = w->at;
            p->partition_max_bytes = probe_bytes(t, end - i);
        }
    }
    topics.len = len;
    return topics;
}

/* Answers come in the order they were asked in; a topic or partition that was not asked for is passed over. */
static void take_answer(struct times *t, const struct fetch_response *rs, int32_t from, int32_t to)
{
    int32_t at = from;

    for (int32_t i = 0; i < rs->responses.len; i++) {
        const struct fetch_response_topic *topic = &rs->responses.at[i];
        for (int32_t j = 0; j < topic->partitions.len; j++) {
            const struct fetch_response_partition *p = &topic->partitions.at[j];
            int32_t tries = 0;
            while (tries < to - from && (t->wants[at].of->partition != p->partition_index ||
                                         !bytes_equal(t->wants[at].of->topic, topic->topic))) {
                at = at + 1 == to ? from : at + 1;
                tries++;
            }
            int32_t end = partition_end(t, at);
            if (tries < to - from && first_open(t->wants + at, t->wants + end) < t->wants + end) {
                take_partition(t, p, t->wants + at, t->wants + end);
            }
        }
    }
}

static enum err ask_leader(struct times *t, int32_t from, int32_t to)
{
    struct fetch_request rq;
    struct fetch_response rs;
    struct client_call call = {.broker = t->wants[from].of->leader,
                               .api = API_FETCH,
                               .version_max = FETCH_VERSION_LAST,
                               .request = &rq,
                               .response = &rs};

    arena_reset(&t->round);
    fetch_request_init(&rq);
    rq.min_bytes = 0;
    rq.weir_lag_probe = true;
    rq.isolation_level = t->counting ? CLUSTER_READ_COMMITTED : CLUSTER_READ_ALL;
    rq.max_bytes = FETCH_BYTES_MAX;
    rq.topics = topics_of(t, from, to);
    if (rq.topics.len == 0) {
        return OK;
    }
    fetch_response_init(&rs);
    TRY(client_do(t->cli->client, &call, &t->round));
    take_answer(t, &rs, from, to);
    return OK;
}

/* Wants before the start of their log go on from there; one that is not before it cannot be read. */
static enum err ask_starts(struct times *t)
{
    struct cluster_offset *q = ARENA_ARRAY(&t->round, struct cluster_offset, t->count);
    int32_t count = 0;

    for (int32_t i = 0; q != NULL && i < t->count; i++) {
        const struct group_offset *o = t->wants[i].of;
        if (t->wants[i].out) {
            q[count++] = (struct cluster_offset){.topic = o->topic,
                                                 .partition = o->partition,
                                                 .leader = o->leader,
                                                 .at = CLUSTER_OFFSET_START};
        }
    }
    if (q == NULL || count == 0) {
        return q == NULL ? fail(ERR_NOMEM, "out of memory for %d partitions", t->count) : OK;
    }
    (void)cluster_offsets(t->cli->client, &t->round, q, count, CLUSTER_READ_ALL);
    for (int32_t i = 0, at = 0; i < t->count && at < count; i++) {
        struct want *w = &t->wants[i];
        if (!w->out) {
            continue;
        }
        w->out = false;
        if (q[at].error == KAFKA_NONE && q[at].offset > w->at) {
            pass(t, w, t->wants + partition_end(t, i), q[at].offset, true);
        } else {
            settle(t, w, -1);
        }
        at++;
    }
    return OK;
}

static enum err run_pass(struct times *t, struct group_view *v, bool counting)
{
    t->counting = counting;
    t->bytes = 0;
    t->probe_bytes = PROBE_BYTES_FIRST;
    TRY(collect(t, v));
    while (t->open > 0 && t->bytes < COUNTING_BYTES_MAX) {
        t->moved = t->reads_on = false;
        for (int32_t from = 0, to; from < t->count; from = to) {
            to = from + 1;
            while (to < t->count && t->wants[to].leader == t->wants[from].leader) {
                to++;
            }
            enum err e = ask_leader(t, from, to);
            if (e != OK && e != ERR_CLOSED && e != ERR_NOT_FOUND) {
                return e; /* of those others the times stay unknown */
            }
        }
        arena_reset(&t->round);
        TRY(ask_starts(t));
        if (!t->moved && t->probe_bytes == PROBE_BYTES_MAX) {
            break;
        }
        t->probe_bytes =
            MIN(t->probe_bytes * (t->reads_on ? COUNTING_GROWTH : PROBE_GROWTH), PROBE_BYTES_MAX);
    }
    return OK;
}

/* Partitions without a commit, a member or unread records are of no interest. */
static void drop_untouched(struct group_view_group *g)
{
    int32_t kept = 0;

    for (int32_t i = 0; i < g->offset_count; i++) {
        const struct group_offset *o = &g->offsets[i];
        if (o->committed >= 0 || o->member != NULL || o->lag > 0 || group_is_unmeasured(o)) {
            g->offsets[kept++] = *o;
        }
    }
    g->offset_count = kept;
}

enum err group_view_times(struct cli *c, struct group_view *v)
{
    struct times t = {.cli = c, .now_ms = v->at_ms};

    TRY(compression_new(&t.compression));
    buf_init(&t.unpacked,
             client_is_relayed(c->client) ? RELAYED_UNPACKED_BYTES_MAX : UNPACKED_BYTES_MAX);
    arena_init(&t.round, ROUND_BYTES_MAX);
    enum err e = run_pass(&t, v, true);
    e = e == OK ? run_pass(&t, v, false) : e;
    for (int32_t i = 0; i < v->count; i++) {
        drop_untouched(&v->groups[i]);
    }
    arena_deinit(&t.round);
    buf_deinit(&t.unpacked);
    compression_free(t.compression);
    return e;
}
