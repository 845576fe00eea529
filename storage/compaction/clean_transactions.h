/* storage/compaction/clean_transactions.h: decides which transactional batches compaction keeps. Internal to storage.
 *
 * RECORDS  Records of an aborted transaction are dropped at once, whatever their keys.
 * MARKERS  A marker is kept as long as any batch of its transaction is. The first pass that finds none sets its delete horizon
 *          (delete.retention.ms, as for tombstones), and a later pass removes it.
 * ORDER    When its records are gone, the log forgets an aborted transaction (`gone`). The marker is removed only after a checkpoint
 *          has forgotten it too. Otherwise a consumer could get the abort in a fetch response, never see the marker, and skip what
 *          the producer committed later.
 */
#pragma once

#include "base/hash_map.h"
#include "storage/producers/aborted_spill.h"

struct clean_transactions {
    struct buf
        aborted; /* struct aborted_transaction: the log's list in memory when the pass began */
    struct buf
        gone; /* sorted int64_t marker offsets of aborted transactions that have no records left */
    bool
        keeps_markers; /* a checkpoint may still list aborted transactions that the log has forgotten */
    /* Private. */
    struct buf
        spilled; /* the spilled aborted transactions that overlap spilled_from..spilled_end */
    int64_t spilled_from, spilled_end;
    struct map left; /* producers with a kept batch whose marker has not been seen yet */
};

void clean_transactions_init(struct clean_transactions *x);
void clean_transactions_deinit(struct clean_transactions *x);
/* Loads the spilled transactions around this offset, if necessary. Call it before the functions below get a transactional batch. Blocks. */
enum err clean_transactions_seek(struct clean_transactions *x, struct env *env, const char *dir,
                                 const struct spill_files *files, int64_t offset);
/* True if the records of this batch belong to an aborted transaction. */
bool clean_is_aborted(const struct clean_transactions *x, const struct batch_header *h);
/* Records that a batch was kept, even if it was emptied. Can fail with ERR_NOMEM. */
enum err clean_kept(struct clean_transactions *x, const struct batch_header *h);
/* Call once for each transaction marker. Sets *needed if the marker must be kept whatever its delete horizon. Can fail with ERR_NOMEM. */
enum err clean_marker(struct clean_transactions *x, const struct batch_header *h, bool *needed);
