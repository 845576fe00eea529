/* broker/config/memory_shares.h: divides the process's memory limit.
 *
 * The budget (base/memory_budget.h) is the limit less the program and a part for fragmentation. State may use about two thirds of the
 * limit. The shares size the buffers: requests, responses and the log cache each get a fifth of what the state leaves now. Nothing is
 * allocated in advance.
 */
#pragma once

#include "base/memory_budget.h"

/* The minimum memory limit, enough for one core and small requests. Each further core needs MEMORY_CORE_BYTES. */
enum { MEMORY_LEAST_BYTES = 48 << 20, MEMORY_CORE_BYTES = 32 << 20 };

/* Memory per partition, even an empty one: its metadata, its log's state and its index samples. */
enum { MEMORY_PARTITION_BYTES = 4 << 10 };

struct memory_shares {
    size_t
        request_bytes; /* per core: for requests; responses may reference the same amount of log data */
    size_t frame_bytes; /* largest single request: the request shares of all cores together */
    size_t log_bytes;   /* per core: cached log data */
    size_t spare_bytes; /* per node: the part of the log share that exceeds its cap and is unused */
};

/* `log_bytes` is the configured log cache size of all cores together. It is reduced if it does not fit. If it is 0, the cache gets
 * the same share as requests. `held_bytes` is the state of the node. */
struct memory_shares memory_shares_of(uint64_t process_bytes, uint64_t log_bytes, int cores,
                                      uint64_t held_bytes);

/* The smallest request_bytes and log_bytes. */
size_t memory_share_bytes_min(int cores);

/* Returns how many cores fit in this much memory; at least 1. */
int memory_core_count_max(uint64_t process_bytes);

/* Initializes the budget of a node whose process may use `process_bytes`. The room for state does not depend on `cores`. */
void memory_budget_of(struct memory_budget *b, uint64_t process_bytes, int cores);
