/* tools/client/consumer.h: reading partitions from a position on, record by record.
 *
 *     topic_reader_new(&options, &c);
 *     while ((e = topic_reader_next(c, &record)) == OK) ...
 *
 * Each leader is asked for all of its partitions at once and may make us wait for CONSUMER_WAIT_MS when there is nothing.
 * Control batches are skipped, compressed ones unpacked. What passes (a leader that moves, a broker that starts anew)
 * is retried until the client's time-out.
 */
#pragma once

#include "protocol/record.h"
#include "schema/errors.h"
#include "tools/client/client.h"

enum { CONSUMER_WAIT_MS = 500 };

struct consumer_partition {
    int32_t index, leader;
    int64_t start, end; /* of its log when the reading began */
    int64_t at;         /* the next offset to read */
    int64_t to;         /* stop before this one; INT64_MAX: never */
    /* If set, `at` moves back over records that an unclean election loses. Both epochs must then start as the leader's. */
    bool checks_epoch;
    int32_t epoch;        /* the last leader epoch in which `at` was valid */
    int32_t leader_epoch; /* from the latest metadata */
};

struct consumed {
    int32_t partition;
    int64_t offset, timestamp_ms;
    struct bytes key, value; /* may be null */
    struct bytes headers;    /* as encoded: record_header_next() */
    int32_t header_count;
    const struct batch_header *batch; /* set by topic_reader_next() and share_records_read() */
};

/* The record's headers as an array in the arena. NULL: out of memory. */
struct record_header *consumed_headers(struct arena *arena, const struct consumed *record);

struct consumer_options {
    struct client *client;
    struct bytes topic;
    struct uuid topic_id; /* zero: unknown */
    struct consumer_partition *partitions;
    int32_t partition_count;
    bool read_committed; /* skip aborted transactions, and do not read past an open one */
};

struct consumer;

/* ERR_NOMEM. The partitions are the caller's and move on as they are read. */
enum err topic_reader_new(const struct consumer_options *options, struct consumer **out);
void topic_reader_free(struct consumer *c);

/* How long each leader may wait for records from now on, instead of CONSUMER_WAIT_MS. More than 0. */
void topic_reader_set_wait(struct consumer *c, int32_t ms);
/* From now on, also returns the records of control batches. */
void topic_reader_show_markers(struct consumer *c);

/* The views are valid until the next call. ERR_NOT_FOUND: every partition has reached its `to`. ERR_AGAIN: a response
 * has been used up, or no leader had a record; a good moment to flush output. ERR_CORRUPT: a batch fails its checksum.
 * ERR_USAGE: the broker refused a partition, see topic_reader_refused(). Others as client_do(). */
enum err topic_reader_next(struct consumer *c, struct consumed *out);

struct consumer_refusal {
    const struct consumer_partition *partition;
    enum kafka_error error;
    int64_t log_start, log_end; /* -1: not said */
};

const struct consumer_refusal *topic_reader_refused(const struct consumer *c);
