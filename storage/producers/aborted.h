/* storage/producers/aborted.h: a list of aborted transactions in the order of their markers, as bytes in a buf.
 *
 * A struct buf holds it, so that it can be copied, handed to other cores and cut like any bytes. No I/O, no memory of its own.
 */
#pragma once

#include "base/bytes.h"

/* Records of this producer from first_offset on, up to its marker at last_offset, are not to be delivered. */
struct aborted_transaction {
    int64_t producer_id, first_offset, last_offset;
    int64_t next_first; /* all that were aborted after it begin here or later */
};

size_t aborted_count(const struct buf *list);
struct aborted_transaction aborted_at(const struct buf *list, size_t i);
/* The first whose marker stands at this offset or behind; the count, when there is none. */
size_t aborted_find(const struct buf *list, int64_t offset);
