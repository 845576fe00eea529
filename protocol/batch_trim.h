/* protocol/batch_trim.h: removes the first records of a batch. Any thread. */
#pragma once

#include "protocol/record_batch.h"

enum { BATCH_TRIM_UNPACKED_BYTES_MAX = 32 << 20 };

/* Appends a copy of the batch without its records before `offset`. As after compaction, it keeps its offsets,
 * sequence and codec. Can fail with ERR_MALFORMED or ERR_NOMEM, or with ERR_LIMIT if the records are too large.
 * After an error the end of `out` is undefined. */
enum err batch_trim(const struct batch *b, int64_t offset, struct buf *out);
