/* broker/config/memory_shares.c: computes the node's budget and the sizes of buffers.
 *
 * MEASURED tests/clients/memory_test.py and the tests that use memory_flood.py check the kernel's figures. A partition takes 1.7 KB when
 *          empty and 2.5 KB with records, plus at least 1.5 KB for its log's index samples.
 */
#include "broker/config/memory_shares.h"

enum {
    PROCESS_BYTES = 12 << 20,   /* program, stacks, tables of the allocator */
    STATELESS_BYTES = 40 << 20, /* the process and its smallest buffers */
    FRAGMENTATION_PART = 8,
    LOADED_FRAGMENTATION_PART = 64, /* state that was just loaded has few gaps */
    /* Journal groups, scratch buffers and disk reads. */
    FIRST_CORES = 2,
    FIRST_CORE_BYTES = 10 << 20,
    FURTHER_CORE_BYTES = 2 << 20,
    PARTS = 5,
    CORE_SHARE_BYTES_MIN = 1 << 20, /* per core */
};

static const uint64_t share_bytes_min = 4 << 20;
static const uint64_t request_bytes_max = UINT64_C(1) << 30, log_bytes_max = 256 << 20;

static uint64_t less(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

void memory_budget_of(struct memory_budget *b, uint64_t process_bytes, int cores)
{
    uint64_t limit = MAX(process_bytes, (uint64_t)MEMORY_LEAST_BYTES);

    memory_budget_init(b, limit - PROCESS_BYTES - limit / FRAGMENTATION_PART,
                       (limit - STATELESS_BYTES) / 3 * 2, cores);
    b->ceiling_bytes = limit - PROCESS_BYTES - limit / LOADED_FRAGMENTATION_PART;
}

size_t memory_share_bytes_min(int cores)
{
    return MAX(share_bytes_min * FIRST_CORES / (size_t)MAX(cores, (int)FIRST_CORES),
               (size_t)CORE_SHARE_BYTES_MIN);
}

struct memory_shares memory_shares_of(uint64_t process_bytes, uint64_t log_bytes, int cores,
                                      uint64_t held_bytes)
{
    uint64_t count = (uint64_t)cores, first = MIN(count, (uint64_t)FIRST_CORES);
    uint64_t fixed =
        PROCESS_BYTES + first * FIRST_CORE_BYTES + (count - first) * FURTHER_CORE_BYTES;
    uint64_t left = less(process_bytes, fixed + held_bytes), least = first * share_bytes_min;
    uint64_t logs = MIN(left / PARTS, log_bytes_max), part = left / PARTS;

    if (log_bytes > 0) {
        logs = MIN(log_bytes, MAX(less(left, (PARTS - 1) * least), least));
        part = less(left, logs) / (PARTS - 1);
    }
    size_t floor = memory_share_bytes_min(cores);

    return (struct memory_shares){
        .request_bytes = (size_t)MIN(MAX(part / count, floor), request_bytes_max),
        .frame_bytes = (size_t)MAX(part, share_bytes_min),
        .log_bytes = (size_t)MAX(logs / count, floor),
        .spare_bytes = log_bytes > 0 ? 0 : (size_t)(part - logs),
    };
}

int memory_core_count_max(uint64_t process_bytes)
{
    uint64_t more = process_bytes > MEMORY_LEAST_BYTES ? process_bytes - MEMORY_LEAST_BYTES : 0;

    return (int)MIN(1 + more / MEMORY_CORE_BYTES, (uint64_t)INT32_MAX);
}
