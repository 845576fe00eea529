/* broker/config/memory_shares.c: computes the memory shares.
 *
 * WHY      A container that exceeds its memory limit is killed. Each module enforces its own limit; this file chooses the limits so
 *          that their sum fits.
 * MEASURED tests/clients/memory_test.py puts load on brokers of the minimum size and larger, and checks the kernel's figures. A
 *          partition takes 1.7 KB when empty and 2.5 KB with records, plus at least 1.5 KB for its log's index samples.
 * LIMITS   Each share is at least share_bytes_min per core; with less, no request could be served.
 */
#include "broker/config/memory_shares.h"

enum {
    PROCESS_BYTES = 12 << 20, /* program, stacks, tables of the allocator */
    CORE_BYTES =
        10
        << 20, /* two journal groups (one filling, one being written), scratch buffers, disk reads */
    PARTS = 5,
    STATE_BYTES_MIN = 2 << 20, /* per core: partitions and groups each get at least this much */
};

static const uint64_t share_bytes_min = 4 << 20;
static const uint64_t request_bytes_max = UINT64_C(1) << 30, log_bytes_max = 256 << 20;

static uint64_t less(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

struct memory_shares memory_shares_of(uint64_t process_bytes, uint64_t log_bytes, int cores,
                                      uint64_t held_bytes)
{
    uint64_t count = (uint64_t)cores, least = count * share_bytes_min;
    uint64_t rest = less(process_bytes, PROCESS_BYTES + count * CORE_BYTES);
    uint64_t left = less(rest, held_bytes);
    uint64_t logs = MIN(left / PARTS, log_bytes_max), part = left / PARTS;

    if (log_bytes > 0) {
        logs = MIN(log_bytes, MAX(less(left, (PARTS - 1) * least), least));
        part = less(left, logs) / (PARTS - 1);
    }
    uint64_t request = MIN(MAX(part / count, share_bytes_min), request_bytes_max);
    uint64_t state = MAX(less(rest, PARTS * least) / 2 / count, (uint64_t)STATE_BYTES_MIN);

    return (struct memory_shares){
        .request_bytes = (size_t)request,
        .frame_bytes = (size_t)MAX(part, share_bytes_min),
        .log_bytes = (size_t)MAX(logs / count, share_bytes_min),
        .spare_bytes = log_bytes > 0 ? 0 : (size_t)(part - logs),
        .partition_bytes = (size_t)state,
        .group_bytes = (size_t)state,
        .partition_count = (int64_t)(state * count / MEMORY_PARTITION_BYTES),
    };
}

int memory_core_count_max(uint64_t process_bytes)
{
    uint64_t more = process_bytes > MEMORY_LEAST_BYTES ? process_bytes - MEMORY_LEAST_BYTES : 0;

    return (int)MIN(1 + more / MEMORY_CORE_BYTES, (uint64_t)INT32_MAX);
}

void memory_budget_of(struct memory_budget *b, uint64_t process_bytes, int cores)
{
    enum { STATELESS_BYTES = 40 << 20, FRAGMENTATION_PART = 8 };
    uint64_t limit = MAX(process_bytes, (uint64_t)MEMORY_LEAST_BYTES);

    memory_budget_init(b, limit - PROCESS_BYTES - limit / FRAGMENTATION_PART,
                       (limit - STATELESS_BYTES) / 3 * 2, cores);
}
