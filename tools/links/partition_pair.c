/* tools/links/partition_pair.c: merges two consumers by offset.
 *
 * A consumer waits for ever at an offset that its broker does not have, so a cursor gives up after the client's timeout.
 */
#include "tools/links/partition_pair.h"

#include "base/sort.h"
#include "protocol/record_batch.h"
#include "tools/client/producer.h"

#include <stdlib.h>

enum {
    FETCH_WAIT_MS = 100,
    IDLE_ROUNDS_FREE = 4, /* a consumer also returns ERR_AGAIN twice between two fetches */
};

static int compare_partitions(const void *a, const void *b)
{
    const int32_t x = ((const struct metadata_response_partition *)a)->partition_index;
    const int32_t y = ((const struct metadata_response_partition *)b)->partition_index;

    return COMPARE(x, y);
}

static enum err list_offsets(const struct topic_side *s, struct arena *arena, int64_t at,
                             int8_t isolation, const struct cluster_offset **out)
{
    struct cluster_offset *offsets = cluster_offsets_of(arena, &s->topic, at);

    if (offsets == NULL) {
        return fail(ERR_NOMEM, "out of memory");
    }
    (void)cluster_offsets(s->cli->client, arena, offsets, s->topic.partitions.len, isolation);
    for (int32_t i = 0; i < s->topic.partitions.len; i++) {
        if (offsets[i].error != KAFKA_NONE || offsets[i].offset < 0 || offsets[i].partition != i) {
            err_crumbs_reset();
            return fail(ERR_CLOSED, "%.*s has no offsets for partition %d: %s",
                        BYTES_ARG(cli_bootstrap(s->cli)), i,
                        kafka_error_info(offsets[i].error)->name);
        }
    }
    *out = offsets;
    return OK;
}

enum err topic_side_load(struct cli *c, struct arena *arena, struct bytes name,
                         struct topic_side *out)
{
    struct metadata_response m;

    err_crumbs_reset();
    if (client_metadata(c->client, arena, &name, 1, &m) != OK || m.topics.len != 1) {
        return fail(ERR_CLOSED, "%.*s does not respond", BYTES_ARG(cli_bootstrap(c)));
    }
    *out = (struct topic_side){.cli = c, .topic = m.topics.at[0]};
    if (out->topic.error_code == KAFKA_UNKNOWN_TOPIC_OR_PARTITION) {
        return fail(ERR_NOT_FOUND, "%.*s has no such topic", BYTES_ARG(cli_bootstrap(c)));
    }
    if (out->topic.error_code != KAFKA_NONE || out->topic.partitions.len <= 0) {
        return fail(ERR_UNSUPPORTED, "%.*s does not describe the topic: %s",
                    BYTES_ARG(cli_bootstrap(c)), kafka_error_info(out->topic.error_code)->name);
    }
    qsort(out->topic.partitions.at, (size_t)out->topic.partitions.len,
          sizeof(*out->topic.partitions.at), compare_partitions);
    TRY(list_offsets(out, arena, CLUSTER_OFFSET_START, CLUSTER_READ_ALL, &out->starts));
    return topic_side_refresh_ends(out, arena);
}

enum err topic_side_refresh_ends(struct topic_side *s, struct arena *arena)
{
    return list_offsets(s, arena, CLUSTER_OFFSET_END, CLUSTER_READ_ALL, &s->ends);
}

enum err topic_side_stable_ends(const struct topic_side *s, struct arena *arena,
                                const struct cluster_offset **out)
{
    return list_offsets(s, arena, CLUSTER_OFFSET_END, CLUSTER_READ_COMMITTED, out);
}

enum err partition_cursor_open(struct partition_cursor *c, int32_t partition)
{
    c->has_ended = c->from >= c->to;
    if (c->has_ended) {
        return OK;
    }
    c->position = (struct consumer_partition){
        .index = partition, .leader = c->side->ends[partition].leader, .at = c->from, .to = c->to};
    TRY(topic_reader_new(&(struct consumer_options){.client = c->side->cli->client,
                                                    .topic = c->side->topic.name,
                                                    .topic_id = c->side->topic.topic_id,
                                                    .partitions = &c->position,
                                                    .partition_count = 1,
                                                    .read_committed = c->reading == READ_COMMITTED},
                         &c->consumer));
    topic_reader_set_wait(c->consumer, FETCH_WAIT_MS);
    if (c->reading == READ_EVERYTHING) {
        topic_reader_show_markers(c->consumer);
    }
    return OK;
}

enum err partition_cursor_fill(struct partition_cursor *c)
{
    struct client_retry retry = {0};
    int idle_rounds = 0;

    while (!c->has_record && !c->has_ended) {
        const struct bytes cluster = cli_bootstrap(c->side->cli);
        const int64_t before = c->position.at;
        enum err e = topic_reader_next(c->consumer, &c->record);

        c->has_record = e == OK;
        c->has_ended = e == ERR_NOT_FOUND;
        if (e == ERR_USAGE) {
            err_crumbs_reset();
            return fail(ERR_UNSUPPORTED, "%.*s refused a fetch at offset %" PRId64 ": %s",
                        BYTES_ARG(cluster), c->position.at,
                        kafka_error_info(topic_reader_refused(c->consumer)->error)->name);
        }
        if (e != OK && e != ERR_NOT_FOUND && e != ERR_AGAIN) {
            return fail(e, "cannot read from %.*s", BYTES_ARG(cluster));
        }
        if (e != ERR_AGAIN || c->position.at != before) {
            retry = (struct client_retry){0};
            idle_rounds = 0;
        } else if (++idle_rounds > IDLE_ROUNDS_FREE &&
                   !client_retry(c->side->cli->client, &retry)) {
            return fail(ERR_CLOSED, "%.*s returns no record at offset %" PRId64, BYTES_ARG(cluster),
                        c->position.at);
        }
    }
    return OK;
}

static enum err merge(struct partition_cursor *a, struct partition_cursor *b,
                      enum err (*visit)(void *, const struct consumed *, const struct consumed *),
                      void *context)
{
    for (;;) {
        TRY(partition_cursor_fill(a));
        TRY(partition_cursor_fill(b));
        if (!a->has_record && !b->has_record) {
            return OK;
        }
        const bool takes_a =
            a->has_record && (!b->has_record || a->record.offset <= b->record.offset);
        const bool takes_b =
            b->has_record && (!a->has_record || b->record.offset <= a->record.offset);

        TRY(visit(context, takes_a ? &a->record : NULL, takes_b ? &b->record : NULL));
        a->has_record = a->has_record && !takes_a;
        b->has_record = b->has_record && !takes_b;
    }
}

void partition_cursor_close(const struct partition_cursor *c)
{
    if (c->consumer != NULL) {
        topic_reader_free(c->consumer);
    }
}

enum err partition_pair_walk(int32_t partition, struct partition_cursor a,
                             struct partition_cursor b,
                             enum err (*visit)(void *context, const struct consumed *a,
                                               const struct consumed *b),
                             void *context)
{
    err_crumbs_reset();
    enum err e = partition_cursor_open(&a, partition);

    e = e == OK ? partition_cursor_open(&b, partition) : e;
    e = e == OK ? merge(&a, &b, visit, context) : e;
    partition_cursor_close(&a);
    partition_cursor_close(&b);
    return e;
}

static bool are_same(struct bytes a, struct bytes b)
{
    return (a.at == NULL) == (b.at == NULL) && bytes_equal(a, b);
}

const char *records_difference(const struct consumed *a, const struct consumed *b)
{
    const uint16_t kind = BATCH_CONTROL | BATCH_TRANSACTIONAL;

    if (!are_same(a->key, b->key)) {
        return "key";
    }
    if (!are_same(a->value, b->value)) {
        return "value";
    }
    if (!bytes_equal(a->headers, b->headers)) {
        return "headers";
    }
    if (a->timestamp_ms != b->timestamp_ms) {
        return "timestamp";
    }
    return a->batch->producer_id != b->batch->producer_id ||
                   a->batch->producer_epoch != b->batch->producer_epoch ||
                   (a->batch->attributes & kind) != (b->batch->attributes & kind)
               ? "producer"
               : NULL;
}

int64_t copy_back_producer_id(const struct topic_side *origin, int32_t partition, int64_t from)
{
    const uint64_t numbers[] = {(uint64_t)partition, (uint64_t)from};

    return producer_id_derived(origin->topic.topic_id, numbers, COUNT_OF(numbers));
}
