/* tools/admin/sqs_copies.c: extends the range that it has read of each partition at both ends, so no record is read twice.
 *
 * Producer ids can do this job only without batches (sqs_copy_ids.h), because dead letters are received in any order.
 */
#include "tools/admin/sqs_copies.h"

#include "tools/client/producer.h"

#include <stdlib.h>

enum {
    CLOCK_SKEW_MS = 5 * 60 * 1000,
    FRESH_US = US_PER_S, /* far less than the time for which a redrive hides its messages */
    MARKS_BYTES_MAX = 256 << 20,
};

void sqs_copies_init(struct sqs_copies *s, struct cli *c,
                     const struct metadata_response_topic *queue)
{
    *s = (struct sqs_copies){.cli = c, .queue = queue, .since_ms = INT64_MAX};
    buf_init(&s->marks, MARKS_BYTES_MAX);
}

void sqs_copies_deinit(struct sqs_copies *s)
{
    buf_deinit(&s->marks);
}

/* The headers have the message's id, which a user who can only write to the queue does not know. */
int64_t sqs_copy_mark(struct uuid topic_id, int32_t state_epoch, const struct consumed *letter)
{
    const uint64_t numbers[] = {(uint64_t)state_epoch, (uint64_t)letter->partition,
                                (uint64_t)letter->offset, bytes_hash(letter->headers, 0)};

    return producer_id_derived(topic_id, numbers, COUNT_OF(numbers));
}

static int compare_marks(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(int64_t));
}

bool sqs_copies_has(const struct sqs_copies *s, int64_t mark)
{
    return s->marks.len > 0 && bsearch(&mark, s->marks.at, s->marks.len / sizeof(mark),
                                       sizeof(mark), compare_marks) != NULL;
}

static enum err add_mark(struct sqs_copies *s, struct bytes headers)
{
    int64_t mark = 0;

    for (struct record_header h; record_header_next(&headers, &h);) {
        if (bytes_equal(h.key, BYTES(SQS_COPY_HEADER)) && bytes_to_i64(h.value, &mark) == OK) {
            return buf_add(&s->marks, (struct bytes){(const uint8_t *)&mark, sizeof(mark)});
        }
    }
    return OK;
}

static enum err read_range(struct sqs_copies *s, const struct cluster_offset *where, int64_t from,
                           int64_t to)
{
    struct consumer_partition range = {
        .index = where->partition, .leader = where->leader, .at = from, .to = to};
    const struct consumer_options options = {
        s->cli->client, s->queue->name, s->queue->topic_id, &range, 1, false};
    struct consumer *reader = NULL;
    struct consumed record;
    enum err e = OK;

    if (from >= to) {
        return OK;
    }
    TRY(topic_reader_new(&options, &reader));
    while (e == OK || e == ERR_AGAIN) {
        e = topic_reader_next(reader, &record);
        e = e == OK ? add_mark(s, record.headers) : e;
    }
    topic_reader_free(reader);
    return e == ERR_NOT_FOUND ? OK : e;
}

static enum err read_partitions(struct sqs_copies *s, struct arena *scratch)
{
    const int32_t count = s->queue->partitions.len;
    const bool is_first = s->read == NULL;
    struct cluster_offset *ends = cluster_offsets_of(scratch, s->queue, CLUSTER_OFFSET_END);
    struct cluster_offset *starts = cluster_offsets_of(
        scratch, s->queue, MAX(s->since_ms, (int64_t)CLOCK_SKEW_MS) - CLOCK_SKEW_MS);

    s->read = is_first ? ARENA_ARRAY(s->cli->arena, struct consumer_partition, count) : s->read;
    if (s->read == NULL || starts == NULL || ends == NULL) {
        return fail(ERR_NOMEM, "out of memory for partitions");
    }
    TRY(cluster_offsets(s->cli->client, scratch, ends, count, CLUSTER_READ_ALL));
    TRY(cluster_offsets(s->cli->client, scratch, starts, count, CLUSTER_READ_ALL));
    for (int32_t i = 0; i < count; i++) {
        const enum kafka_error error =
            ends[i].error != KAFKA_NONE ? ends[i].error : starts[i].error;
        const int64_t end = ends[i].offset, start = starts[i].offset < 0 ? end : starts[i].offset;
        struct consumer_partition *read = &s->read[i];

        if (error != KAFKA_NONE) {
            return client_refused(s->cli->client, "cannot read the offsets", error, BYTES_NULL);
        }
        if (is_first) {
            read->start = read->end = end;
        }
        TRY(read_range(s, &ends[i], start, read->start));
        TRY(read_range(s, &ends[i], read->end, end));
        read->start = MIN(read->start, start);
        read->end = end;
    }
    return OK;
}

int sqs_copies_load(struct sqs_copies *s, struct arena *scratch, int64_t since_ms)
{
    if (since_ms >= s->since_ms && env_now_us(s->cli->env) - s->read_us < FRESH_US) {
        return CLI_OK;
    }
    s->since_ms = MIN(s->since_ms, since_ms);
    enum err e = read_partitions(s, scratch);

    if (s->marks.len > 0) {
        qsort(s->marks.at, s->marks.len / sizeof(int64_t), sizeof(int64_t), compare_marks);
    }
    s->read_us = env_now_us(s->cli->env);
    return e == OK ? CLI_OK
                   : cli_fail_err(
                         s->cli, e,
                         "cannot look for the copies of an earlier redrive (--force skips that)");
}
