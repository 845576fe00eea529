/* broker/coordinators/transactions/txn_aborts.h: the position of a producer's last abort marker in each partition, for one epoch.
 *
 * WHY      Before transaction version 2, an abort does not bump the producer epoch. So a recovered partition needs this position to
 *          distinguish an aborted transaction from a later one (RECOVERY in broker/partition/marker.h).
 * LIFETIME The table is created by the first abort of a producer epoch, and freed when the epoch changes. It is stored in every record
 *          of the transactional id, because compaction keeps only the last one.
 * UNKNOWN  A NULL table knows nothing. A full table knows nothing about the partitions that it does not list.
 * DELETED  Entries have topic ids, so a recreated topic has no abort. Those of deleted topics stay, because a topic that is missing
 *          from this node's metadata may also be new.
 */
#pragma once

#include "broker/partition/marker_position.h"

/* A partition takes 32 bytes in memory and about 7 in each record. A topic adds 17 bytes to the record. */
enum { TXN_ABORTS_PARTITIONS_MAX = 1024, TXN_ABORTS_ENCODED_BYTES_MAX = 64 << 10 };

/* One allocation, which is charged to *memory. Free it with mem_counted_free(). */
struct txn_aborts;

/* Returns NULL if out of memory. */
struct txn_aborts *txn_aborts_new(size_t *memory);
/* Sets *out to NULL if the input is null, malformed, or of another version. The only error is ERR_NOMEM. */
enum err txn_aborts_decode(size_t *memory, struct bytes encoded, struct txn_aborts **out);
/* Appends the table to `out`, whose limit must leave TXN_ABORTS_ENCODED_BYTES_MAX. Can fail with ERR_NOMEM. */
enum err txn_aborts_encode(const struct txn_aborts *a, struct buf *out);

/* Returns the number of bytes that txn_aborts_reserve() would add. */
size_t txn_aborts_growth(const struct txn_aborts *a, size_t partitions);
/* Makes room for this many more partitions, up to the limit, and returns the table. If out of memory, frees it and returns NULL. */
struct txn_aborts *txn_aborts_reserve(size_t *memory, struct txn_aborts *a, size_t partitions);
/* Requires txn_aborts_reserve(). */
void txn_aborts_put(struct txn_aborts *a, struct uuid topic_id, int32_t partition,
                    struct marker_position at);
/* `a` may be NULL. The result can be MARKER_POSITION_NONE or MARKER_POSITION_UNKNOWN. */
struct marker_position txn_aborts_get(const struct txn_aborts *a, struct uuid topic_id,
                                      int32_t partition);
