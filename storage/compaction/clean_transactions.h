/* storage/compaction/clean_transactions.h: which batches of transactions a compaction keeps. Part of struct cleaning; storage's own.
 *
 * RECORDS  of an aborted transaction go at once, whatever their keys.
 * MARKERS  stay as long as any batch of their transaction does. Then the first pass that finds them so notes when they may go
 *          (delete.retention.ms, as with tombstones), and a later one removes them.
 * ORDER    When its records are gone the log forgets that a transaction was aborted (`gone`), and only when a checkpoint has
 *          that too does its marker go. Else a consumer that is told of the abort would wait for the marker, and pass over
 *          what the producer committed later.
 */
#pragma once

#include "base/hash_map.h"
#include "storage/producers/transactions.h"

struct clean_transactions {
    struct buf aborted; /* struct aborted_transaction: those of the log when the pass began */
    struct buf gone;    /* int64_t: markers of aborted ones that have no records any more; rising */
    bool keeps_markers; /* a checkpoint may know more aborted ones than the log */
    /* Its own. */
    struct map left; /* producers with a batch that stays and no marker behind it yet */
};

void clean_transactions_init(struct clean_transactions *x);
void clean_transactions_deinit(struct clean_transactions *x);
/* Do the records of this batch belong to an aborted transaction? */
bool clean_is_aborted(const struct clean_transactions *x, const struct batch_header *h);
/* A batch was kept, perhaps without records. ERR_NOMEM. */
enum err clean_kept(struct clean_transactions *x, const struct batch_header *h);
/* The marker of a transaction comes: *needed when it must stay in any case. To be called once for each. ERR_NOMEM. */
enum err clean_marker(struct clean_transactions *x, const struct batch_header *h, bool *needed);
