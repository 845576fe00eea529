/* storage/producers/late_batches.h: adds batches to a log's producer state after later ones, for storage/recovery/rescan.h. No I/O. */
#pragma once

#include "storage/producers/producers.h"

/* Like producers_note(), but in any order, and without the transactions. The producer must be loaded (spill.h). */
enum err late_batches_add(struct producers *p, const struct batch *b, int64_t append_time_ms);
/* The part of producers_note() that concerns transactions. Call it in log order. */
enum err late_batches_add_transaction(struct transactions *t, const struct batch *b);
/* Replaces the transactions, also the spilled ones, with *t. Sets *t to the old ones. */
void late_batches_swap_transactions(struct producers *p, struct transactions **t);
