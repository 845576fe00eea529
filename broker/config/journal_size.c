/* broker/config/journal_size.c: a journal grows with the cores that share it.
 *
 * WHY      Whenever half of a journal is used, its cores sync every segment that they have written. More cores fill it sooner, and have
 *          more segments.
 * LIMITS   Startup reads the journals on one thread, and indexes their entries in memory. With the smallest batches that index takes
 *          almost half of the journals' size. So all journals together are at most as large as the memory.
 */
#include "broker/config/journal_size.h"

#include "storage/store.h"

enum { FACTOR_MAX = 8, MEMORY_PART = 16, DISK_PART = 128 };

uint64_t journal_size_of(uint64_t usual_bytes, int cores, uint64_t memory_bytes,
                         uint64_t disk_bytes)
{
    const uint64_t factor = (uint64_t)MIN(cores / STORE_JOURNALS, (int)FACTOR_MAX);
    const uint64_t room = MIN(memory_bytes / MEMORY_PART, disk_bytes / DISK_PART);
    const uint64_t indexed = memory_bytes / (uint64_t)MIN(cores, (int)STORE_JOURNALS);

    if (indexed < usual_bytes) {
        return indexed;
    }
    return usual_bytes * MAX(MIN(factor, room / usual_bytes), (uint64_t)1);
}
