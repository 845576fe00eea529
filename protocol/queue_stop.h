/* protocol/queue_stop.h: why a work queue is stopped on a partition.
 *
 * The names travel in Weir's tagged fields of DescribeShareGroupOffsets and DescribeLogDirs, and are the `reason` label of the
 * metric weir_share_stopped. Programs rely on them.
 */
#pragma once

#include "base/bytes.h"

/* If several reasons apply, a queue reports the first, which is the likely cause of the others. */
enum queue_stop {
    QUEUE_RUNNING,
    QUEUE_STOP_STATE_UNAVAILABLE, /* affects all groups of the partition */
    QUEUE_STOP_STATE_CORRUPT,
    QUEUE_STOP_LOG_CORRUPT,
    QUEUE_STOP_LOG_UNREADABLE,
    QUEUE_STOP_NOT_AUTHORIZED,    /* stops dead letters or expiry; workers still get records */
    QUEUE_STOP_DEAD_LETTER_TOPIC, /* stops dead letters; workers still get records */
    QUEUE_STOP_WAITING_LIMIT,
    QUEUE_STOP_MEMORY,
    QUEUE_STOP_INDEX_FAILED,
    QUEUE_STOP_FORWARDING, /* the broker itself is the consumer */
};
enum { QUEUE_STOP_COUNT = QUEUE_STOP_FORWARDING + 1 };

/* DescribeLogDirs sends this name along with the stop reasons, for a queue that runs but loses dead letters to compaction. */
#define QUEUE_WARNING_COMPACTED "dead_letters_compacted"
/* DescribeLogDirs sends this name for a queue whose dead-letter topic has schema validation. */
#define QUEUE_WARNING_VALIDATED "dead_letters_validated"

struct queue_stop_info {
    const char *name;   /* for example "not_authorized" */
    const char *what;   /* a clause that says what is wrong */
    const char *advice; /* what the operator should do */
};

/* Describes a stop reason. The argument must not be QUEUE_RUNNING. */
const struct queue_stop_info *queue_stop_info(enum queue_stop stop);
