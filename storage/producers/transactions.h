/* storage/producers/transactions.h: which transactions a partition's log holds (KIP-98): the open ones, which bound what a
 * read_committed consumer may see, and the aborted ones, whose records it must pass over. Rebuilt from the log.
 *
 * USE      transactions_add() for every transactional batch, transactions_end() for every marker, in the order of the log;
 *          transactions_truncate() when the log's end is cut. Part of struct producers, which keeps them in its snapshot.
 * CUTS     A marker that is cut off makes its transaction open again, exactly as it was. For that what has ended is
 *          remembered until transactions_forget_ended() is told that no cut will reach it.
 * MEMORY   An open or just ended transaction takes about 100 bytes, an aborted one 32 as long as the log has its marker.
 * LIMIT    A log remembers TRANSACTIONS_REMEMBERED_MAX of the open and the aborted ones. What was aborted is never forgotten while its
 *          records are there, or consumers would be shown them: so past the limit no transaction begins (transactions_may_begin()),
 *          and those that are open end as ever. Deletion of old records makes room, and so does compaction.
 * OWNER    The log, hence its core. No I/O.
 */
#pragma once

#include "base/bytes.h"
#include "protocol/record_batch.h"
#include "storage/producers/aborted.h"

struct transactions;

enum { TRANSACTIONS_REMEMBERED_MAX = 1 << 20 };

/* seed: a random number, for clients choose the ids. ERR_NOMEM. */
enum err transactions_new(uint64_t seed, struct transactions **out);
void transactions_free(struct transactions *t);
void transactions_clear(struct transactions *t);
size_t transactions_bytes(const struct transactions *t);
/* Nothing is known, and nothing would be lost without a snapshot. */
bool transactions_is_empty(const struct transactions *t);

/* A batch of records within a transaction, as it stands in the log. Batches that are known already are skipped. ERR_NOMEM:
 * nothing changed. */
enum err transactions_add(struct transactions *t, const struct batch_header *header);
/* For a leader to ask before it appends the first batch of one. Replicas and restarts take what the log has. */
bool transactions_may_begin(const struct transactions *t);
/* The marker of the producer's open transaction stands at this offset. Without an open one nothing happens. ERR_NOMEM:
 * nothing changed. */
enum err transactions_end(struct transactions *t, const struct batch_header *marker, bool commit);
/* Forgets what came from offset `end` on, a batch boundary. Exact if transactions_forget_ended() was told of no higher offset.
 * Cannot fail. */
void transactions_truncate(struct transactions *t, int64_t end);
/* Forgets aborted ones whose markers lie below the log's start. */
void transactions_start_moved(struct transactions *t, int64_t start);

/* Offset of the first record of the producer's open transaction; -1: it has none. */
int64_t transactions_begun_at(const struct transactions *t, int64_t producer_id);
/* The producer whose open transaction began first, which holds readers back; -1: none is open. */
int64_t transactions_oldest(const struct transactions *t);

/* The last stable offset: below it every transaction is decided, by a marker below `committed`. It does not fall when
 * `committed` does not. */
int64_t transactions_stable_end(const struct transactions *t, int64_t committed);
/* What lies below `end` will never be cut off: what is committed AND on this disk. What other replicas have committed may still be
 * cut off here, when this disk refuses it, and comes again later. */
void transactions_forget_ended(struct transactions *t, int64_t end);

/* Appends a struct aborted_transaction for each that may have records in from..end, in the order of their markers.
 * ERR_LIMIT, ERR_NOMEM. */
enum err transactions_aborted(const struct transactions *t, int64_t from, int64_t end,
                              struct buf *out);
/* The end, or where a reader from `from` on should stop, so that there are not many more of them than `count`: behind a
 * marker. */
int64_t transactions_read_end(const struct transactions *t, int64_t from, int64_t end,
                              size_t count);
/* Aborted ones that have no records any more. `markers`: int64_t offsets, rising; there may be others among them. */
void transactions_forget_aborted(struct transactions *t, struct bytes markers);

/* The whole state as bytes (format: table in the .c file). ERR_NOMEM, ERR_LIMIT. */
enum err transactions_write(const struct transactions *t, struct buf *out);
/* Back, into an empty one; all bytes must be used up. ERR_CORRUPT, ERR_NOMEM: clear it. */
enum err transactions_read(struct transactions *t, struct bytes in);
