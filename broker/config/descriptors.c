/* broker/config/descriptors.c: computes the descriptor shares at startup.
 *
 * LIMITS   Each journal needs its files. Each core needs SEGMENTS_MIN to SEGMENTS_MAX segments, and CORE_OTHERS for its poller,
 *          its wake-up descriptor and briefly opened files. The process needs PROCESS_OTHERS for standard streams, locks, listeners
 *          and metrics clients. Segments get half of the remainder, up to their maximum.
 *          If the limit is too low for all that, clients still get CONNECTIONS_MIN, and opening a file may fail.
 */
#include "broker/config/descriptors.h"

#include "storage/journal/journal.h"
#include "storage/store.h"

enum {
    JOURNAL_FILES_MIN = 8,
    SEGMENTS_MIN = 32,
    SEGMENTS_MAX = 512,
    CORE_OTHERS = 12,
    PROCESS_OTHERS = 48,
    CONNECTIONS_MIN = 32,
    SEGMENTS_PART = 8,
};

struct descriptors descriptors_share(uint64_t limit, int cores, uint64_t journal_bytes)
{
    uint64_t count = (uint64_t)cores;
    uint64_t journal = MAX(journal_bytes / JOURNAL_FILE_BYTES, (uint64_t)JOURNAL_FILES_MIN);
    uint64_t others =
        PROCESS_OTHERS + MIN(count, (uint64_t)STORE_JOURNALS) * journal + count * CORE_OTHERS;
    uint64_t least = others + count * SEGMENTS_MIN + CONNECTIONS_MIN;

    if (limit == 0) {
        return (struct descriptors){.segments = SEGMENTS_MAX, .connections = SIZE_MAX};
    }
    if (limit < least) {
        return (struct descriptors){
            .segments = SEGMENTS_MIN, .connections = CONNECTIONS_MIN, .lacking = least - limit};
    }
    /* Partitions are spread over the cores, so more cores need no more open segments. They must not cost many connections. */
    uint64_t all =
        MIN((limit - others) / 2, MAX(limit / SEGMENTS_PART, (uint64_t)2 * SEGMENTS_MAX));
    uint64_t segments = MIN(MAX(all / count, (uint64_t)SEGMENTS_MIN), (uint64_t)SEGMENTS_MAX);
    return (struct descriptors){.segments = (int)segments,
                                .connections = (size_t)(limit - others - count * segments)};
}
