/* tools/commands/produce_internal.h: the state of `weir produce`, which its options fill in.
 *
 * One thread. Functions print their errors and return an exit code.
 */
#pragma once

#include "tools/cli/cli.h"
#include "tools/client/producer.h"
#include "tools/registry/record_encoder.h"

enum {
    HEADERS_MAX = 128,
    QUEUE_HEADERS_MAX = 4,
    PARTITION_AUTO = -2, /* -p auto: by key, whatever a JSON line says */
    PARTITION_ALL = -3,  /* -p all */
};

struct produce {
    struct cli *cli;
    struct metadata_response_topic topic;
    struct producer *producer;
    struct arena line; /* memory for the current record */
    struct schema_lookup schemas;
    struct record_encoder encoder;
    bool json;
    bool tombstones;          /* --tombstone: an empty value is null */
    struct record_form *form; /* --input '%k %v'; NULL: none */
    int32_t partition;        /* -1 if -p is not given */
    int file_count;           /* number of --file options */
    struct bytes key;
    struct record_header headers[HEADERS_MAX];
    int32_t header_count;
    struct record_header queue_headers[QUEUE_HEADERS_MAX]; /* from queue options such as --delay */
    int32_t queue_header_count;
    int64_t ttl_ms; /* --ttl; -1 if not given */
    int64_t due_ms; /* --at, as Unix time; 0 if not given */
    int64_t delay_ms;
    int64_t line_count;
    bool told_seconds;
    bool has_guessed; /* a tombstone's partition came from the default partitioner */
    uint64_t began_us, shown_us;
    /* The acknowledged records of each partition. */
    struct stored {
        int64_t count, first, last;
    } * stored;
    int32_t newest; /* partition of the newest batch */
};

/* Validates the command line, and sets the fields of `p` and `o` that it decides. Sends no request. */
int produce_take_options(struct produce *p, struct producer_options *o);
/* Looks up the schemas that the options name. */
int produce_check_schemas(struct produce *p);
/* Refuses the queue options that p->topic would ignore. */
int produce_check_queue_topic(struct produce *p);
