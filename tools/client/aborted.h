/* tools/client/aborted.h: finds the batches of aborted transactions in a read_committed fetch response.
 *
 * The broker sends aborted records like any others, together with a list of (producer id, first offset). A transaction
 * on that list extends to its producer's next control batch.
 */
#pragma once

#include "protocol/record_batch.h"
#include "schema/fetch.h"

struct aborted_filter {
    struct fetch_response_aborted_transactions list;
    int32_t open; /* list[0, open) have begun and not yet ended */
    int32_t next; /* list[next, len) have not begun */
};

/* Starts a filter for one partition of a response. The filter borrows the list and reorders it. */
void aborted_filter_init(struct aborted_filter *f, struct fetch_response_aborted_transactions list);
/* Returns true if the batch belongs to an aborted transaction. Call it for every batch in offset order, including control batches. */
bool aborted_filter_drops(struct aborted_filter *f, const struct batch_header *h);
