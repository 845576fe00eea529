/* broker/config/memory_shares.h: how the memory that the process may use is divided.
 *
 * All that is held counts: program, stacks, journal buffers and what the allocator has in hand are taken off
 * first, then what partitions and groups hold. Requests, replies that lend log bytes, and log bytes themselves get
 * equal parts of the rest, and a part stays free for the allocator's slack. Everything is a bound, nothing is taken
 * beforehand.
 *
 * Partitions and groups may grow until the others are left with the least that serves; each of the two may take half
 * of that. More are refused.
 */
#pragma once

#include "base/base.h"

/* The least that a process may be given: one core, small requests. Each further core needs MEMORY_CORE_BYTES. */
enum { MEMORY_LEAST_BYTES = 48 << 20, MEMORY_CORE_BYTES = 32 << 20 };

/* What a partition takes, written to or not: its place in the metadata, its log's state, the samples of one. */
enum { MEMORY_PARTITION_BYTES = 4 << 10 };

struct memory_shares {
    size_t request_bytes; /* of one core; its replies may lend as many log bytes */
    size_t frame_bytes;   /* one request: all cores' share together, for more could not be held */
    size_t log_bytes;     /* of one core */
    size_t
        partition_bytes; /* of one core: its partitions, and what their logs keep beside log bytes */
    size_t spare_bytes;  /* of the node: the logs' part has so much more than they take */
    size_t group_bytes;  /* of one core */
    int64_t partition_count; /* of the node */
};

/* `log_bytes`: of all cores, as the settings want it, if there is so much; 0: an equal part. `held_bytes`: what
 * partitions and groups of all cores hold. */
struct memory_shares memory_shares_of(uint64_t process_bytes, uint64_t log_bytes, int cores,
                                      uint64_t held_bytes);

/* Cores that there is memory for; at least 1. */
int memory_core_count_max(uint64_t process_bytes);
