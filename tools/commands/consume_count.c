/* tools/commands/consume_count.c: finds the offset that lies N records before the end of a partition, or after its start.
 *
 * For -N, the first pass counts the records in the last N offsets. If there are fewer than N, each further pass counts a larger range
 * just before the previous range. If the last range has too many records, one more pass skips the surplus. Each pass covers all
 * partitions, and no record is kept in memory.
 */
#include "tools/commands/consume_internal.h"

#include "base/env_linux.h"

enum { SPAN_GROWTH = 4, SPAN_BASE_MAX = 1 << 30 };

struct search {
    int64_t low, high; /* the offset range that the next pass reads; empty when done */
    int64_t needed;    /* records that are still missing, counted backwards from `high` */
    int64_t skip;      /* if >= 0, the result is found by skipping this many records from `low` */
    int64_t seen;      /* records counted in this pass */
};

struct counting {
    struct consume *consume;
    const struct consume_source *source;
    /* These arrays have one entry for each partition of the source. */
    struct search *searches;
    struct consumer_partition *ranges;
    int64_t *offsets;
};

/* Ends the search in one partition. */
static void settle(struct counting *n, int32_t i, int64_t offset)
{
    n->offsets[i] = offset;
    n->searches[i].high = n->searches[i].low;
    n->ranges[i].to = n->ranges[i].at;
}

static int read_ranges(struct counting *n, struct consumer *reader)
{
    struct consume *k = n->consume;
    struct consumed record;
    int32_t i = 0;

    while (!env_linux_stop_asked()) {
        enum err e = topic_reader_next(reader, &record);
        const struct consumer_refusal *r = topic_reader_refused(reader);

        if (e == OK) {
            while (n->ranges[i].index != record.partition) {
                i = (i + 1) % n->source->count;
            }
            if (n->searches[i].seen++ == n->searches[i].skip) {
                settle(n, i, record.offset);
            }
        } else if (e == ERR_USAGE && r->error == KAFKA_OFFSET_OUT_OF_RANGE) {
            /* Retention has deleted the range. The source's reader will warn, and continue at the new log start. */
            settle(n, (int32_t)(r->partition - n->ranges), r->partition->start);
        } else if (e == ERR_USAGE) {
            return cli_fail_kafka(k->cli,
                                  arena_format(&k->scratch, "%.*s[%d]", BYTES_ARG(n->source->topic),
                                               r->partition->index),
                                  r->error, BYTES_NULL);
        } else if (e != ERR_AGAIN) {
            return e == ERR_NOT_FOUND ? CLI_OK : cli_fail_err(k->cli, e, "consume");
        }
    }
    return CLI_INTERRUPTED;
}

/* Chooses the partition's next range from the result of a pass. */
static void advance(struct counting *n, int32_t i)
{
    struct search *s = &n->searches[i];
    int64_t start = n->ranges[i].start, span = MIN(s->high - s->low, SPAN_BASE_MAX);

    if (s->skip >= 0) {
        settle(n, i, s->high); /* the range had fewer records than were to be skipped */
    } else if (s->seen > s->needed) {
        s->skip = s->seen - s->needed;
    } else if (s->seen == s->needed || s->low == start) {
        settle(n, i, s->low);
    } else {
        s->needed -= s->seen;
        s->high = s->low;
        s->low -= MIN(s->low - start, span * SPAN_GROWTH);
    }
}

/* Sets *is_done if no partition had a range left. */
static int run_pass(struct counting *n, bool *is_done)
{
    struct consumer *reader = NULL;

    *is_done = true;
    for (int32_t i = 0; i < n->source->count; i++) {
        n->searches[i].seen = 0;
        n->ranges[i].at = n->searches[i].low;
        n->ranges[i].to = n->searches[i].high;
        *is_done = *is_done && n->ranges[i].at >= n->ranges[i].to;
    }
    int exit = *is_done ? CLI_OK : consume_new_reader(n->consume, n->source, n->ranges, &reader);
    if (reader == NULL) {
        return exit;
    }
    exit = read_ranges(n, reader);
    topic_reader_free(reader);
    for (int32_t i = 0; exit == CLI_OK && i < n->source->count; i++) {
        if (n->searches[i].low < n->searches[i].high) {
            advance(n, i);
        }
    }
    return exit;
}

static void begin(struct counting *n, int32_t i, const struct cli_position *position)
{
    const struct consumer_partition *p = &n->ranges[i];
    bool is_from_end = position->kind == CLI_POSITION_FROM_END;

    if (position->value >= p->end - p->start) {
        settle(n, i, is_from_end ? p->start : p->end);
    } else if (position->value == 0) {
        settle(n, i, is_from_end ? p->end : p->start);
    } else if (is_from_end) {
        n->searches[i] = (struct search){
            .low = p->end - position->value, .high = p->end, .needed = position->value, .skip = -1};
    } else {
        n->searches[i] = (struct search){.low = p->start, .high = p->end, .skip = position->value};
    }
}

int consume_count_records(struct consume *k, const struct consume_source *s,
                          const struct cli_position *position, const int64_t *wanted,
                          int64_t *offsets)
{
    struct counting n = {.consume = k,
                         .source = s,
                         .searches = ARENA_ARRAY(&k->scratch, struct search, s->count),
                         .ranges = ARENA_ARRAY(&k->scratch, struct consumer_partition, s->count)};
    bool is_done = false;

    if (n.searches == NULL || n.ranges == NULL) {
        return cli_no_memory(k->cli);
    }
    n.offsets = offsets;
    for (int32_t i = 0; i < s->count; i++) {
        n.ranges[i] = s->partitions[i];
        if (wanted == NULL || wanted[i] < 0) {
            begin(&n, i, position);
        }
    }
    while (!is_done) {
        CLI_TRY(run_pass(&n, &is_done));
    }
    return CLI_OK;
}
