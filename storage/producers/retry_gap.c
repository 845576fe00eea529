/* storage/producers/retry_gap.c: keeps each producer's lowest refused batch, and the time of its last error.
 *
 * COST     A successful append does not touch the table. Its entries only expire.
 */
#include "storage/producers/retry_gap.h"

#include "protocol/batch_copy_range.h"
#include "storage/producers/producers_internal.h"

enum { IN_FLIGHT_MS = 30 * 1000 }; /* the clients' default request timeout */

void retry_gap_open(struct producers *p, const struct batch_header *header, int64_t now_ms)
{
    if (batch_has_producer(header) && !batch_is_transactional(header) &&
        copy_range_first(header->producer_id, header->base_sequence) < 0) {
        refused_expire(&p->retried, now_ms - IN_FLIGHT_MS);
        refused_renew(&p->retried, header, now_ms);
    }
}

bool retry_gap_precedes(struct producers *p, const struct batch_header *header, int64_t now_ms)
{
    refused_expire(&p->retried, now_ms - IN_FLIGHT_MS);
    return refused_before(&p->retried, header) ||
           p->retried.dropped_ms > MAX(now_ms - IN_FLIGHT_MS, INT64_C(0));
}
