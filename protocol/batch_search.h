/* protocol/batch_search.h: finds a record in a batch by its timestamp. Any thread; it may decompress, so use a helper. */
#pragma once

#include "protocol/record_batch.h"

struct batch_search {
    struct bytes batch;
    int64_t timestamp_min, offset_min;

    bool found;
    int64_t offset, timestamp; /* result: the first record that reaches both minimums */
};

/* Can fail with ERR_CORRUPT, ERR_LIMIT or ERR_NOMEM. */
enum err batch_search(struct batch_search *s);
