/* tools/links/last_values.h: compares the last committed value of each key in a compacted partition of two clusters.
 *
 * It compares the offsets of those values. The caller checks that records at the same offset are equal.
 */
#pragma once

#include "tools/links/partition_pair.h"

enum { LAST_VALUES_KEYS_MAX = 2 << 20 }; /* this many keys take 96 MiB */

struct last_values {
    const struct topic_side *source, *local;
    int32_t partition;
    int64_t from, to; /* `to` is exclusive, and not after either side's last stable offset */
    /* There are local writes after `to`, which may have deleted keys without a trace. */
    bool has_local_writes;
    /* The most keys in memory, rounded up to a power of two. With more keys, the partition is read several times. */
    size_t keys_max;

    /* Results. */
    int64_t differing; /* number of keys whose last values differ */
    /* Lowest offset at which either side has the last record of a differing key. */
    int64_t first_offset;
    bool is_first_local; /* the record at first_offset is on the local side */
};

/* Returns the errors of partition_pair_walk(), and ERR_NOMEM. */
enum err last_values_compare(struct last_values *v);
