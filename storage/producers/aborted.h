/* storage/producers/aborted.h: an array of aborted transactions, sorted by the offsets of their markers.
 *
 * It is stored in a struct buf, so that it can be copied, sent to other cores and truncated like any bytes. No I/O or allocation.
 */
#pragma once

#include "base/bytes.h"

/* read_committed consumers skip this producer's records from first_offset up to its abort marker at last_offset. */
struct aborted_transaction {
    int64_t producer_id, first_offset, last_offset;
    int64_t next_first; /* all transactions aborted later begin at this offset or after it */
};

size_t aborted_count(const struct buf *list);
struct aborted_transaction aborted_at(const struct buf *list, size_t i);
/* The index of the first transaction whose marker is at or after this offset; aborted_count() if there is none. */
size_t aborted_find(const struct buf *list, int64_t offset);
/* True if the producer's record at this offset belongs to one of the transactions. */
bool aborted_has(const struct buf *list, int64_t producer_id, int64_t offset);
