/* protocol/queue_headers.h: the `weir-` record headers that steer a record through a queue topic (weir.queue=true).
 *
 *     weir-priority    0 to 9; higher comes first
 *     weir-due         not delivered before this time, in ms since 1970
 *     weir-delay-ms    the same, counted from the record's timestamp; not together with weir-due
 *     weir-expires     not delivered after this time, in ms since 1970
 *     weir-id          a repeat within weir.queue.dedup.ms is not delivered
 *     weir-only-group  only this share group gets the record
 *     weir-history     written on dead letters; any value
 *
 * Numbers are decimal text. Any thread; no state.
 */
#pragma once

#include "protocol/record.h"

#define QUEUE_HEADER_PREFIX     "weir-"
#define QUEUE_HEADER_PRIORITY   "weir-priority"
#define QUEUE_HEADER_DUE        "weir-due"
#define QUEUE_HEADER_DELAY      "weir-delay-ms"
#define QUEUE_HEADER_EXPIRES    "weir-expires"
#define QUEUE_HEADER_ID         "weir-id"
#define QUEUE_HEADER_ONLY_GROUP "weir-only-group"
#define QUEUE_HEADER_HISTORY    "weir-history"

enum { QUEUE_PRIORITY_MAX = 9, QUEUE_ID_BYTES_MAX = 1024 };

/* All zero: an ordinary record. */
struct queue_headers {
    int priority;
    int64_t due_ms;              /* 0: at once */
    int64_t expires_ms;          /* 0: never */
    struct bytes id, only_group; /* views into the record; empty: none */
};

/* Parses the record's `weir-` headers. `timestamp_ms` is the batch's append time if it has one, else the record's timestamp.
 * Fails with ERR_MALFORMED if a `weir-` header is unknown, repeated or invalid; err_cause() names the header. Even then `out` holds
 * the valid headers, and callers use those for a record that is already stored. */
enum err queue_headers_parse(const struct record *record, int64_t timestamp_ms,
                             struct queue_headers *out);
