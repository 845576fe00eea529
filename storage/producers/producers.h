/* storage/producers/producers.h: what a partition remembers of idempotent producers (KIP-98, KIP-360): for each
 * producer id its epoch and its last batches, so that a retry is answered with the old offset and a
 * gap or an old epoch is refused; and of their transactions (storage/producers/transactions.h). Kept by the log, rebuilt from the log.
 *
 * USE      producers_check() before an append says what to do; producers_note() after it (also for batches
 *          met while a log is opened); producers_truncate() when the log's end is cut.
 * LIFE     An idle producer is forgotten after the expiry time (producer.id.expiration.ms). An unknown producer may
 *          begin with any sequence (KIP-360). One whose transaction is open stays. Before it expires, an idle producer may be
 *          moved to disk (storage/producers/spill.h); the functions here see only what is in memory.
 * OWNER    The log, hence its core. No I/O here: the snapshot is bytes that the log stores in its
 *          checkpoint (format: snapshot.c).
 */
#pragma once

#include "base/bytes.h"
#include "protocol/batch_builder.h"
#include "protocol/record_batch.h"
#include "storage/producers/transactions.h"

struct forgotten;
struct producers;

/* A producer has up to five batches on their way. Twice as many are kept: when another replica takes over, those that were
 * never committed are cut off, and the five before them may be sent again. */
enum { PRODUCER_BATCHES_SENT = 5, PRODUCER_BATCHES_KEPT = 2 * PRODUCER_BATCHES_SENT };

enum producer_verdict {
    PRODUCER_APPEND,       /* in sequence, or no producer id, or unknown producer */
    PRODUCER_DUPLICATE,    /* one of the last five: answer with its offset and timestamp */
    PRODUCER_OUT_OF_ORDER, /* OUT_OF_ORDER_SEQUENCE_NUMBER (45) */
    PRODUCER_FENCED,       /* INVALID_PRODUCER_EPOCH (47) */
    PRODUCER_FORGOTTEN,    /* it may repeat a batch that the log has forgotten (forgotten.h) */
};

struct producer_duplicate {
    int64_t base_offset, last_offset, timestamp;
};

/* seed: a random number, for clients choose the ids. ERR_NOMEM. */
enum err producers_new(uint64_t seed, struct producers **out);
void producers_free(struct producers *p);

/* `header` is the batch as the client sent it. A duplicate may still be on its way to the disk: answer it
 * only when its last offset is below the high watermark, as the first one. */
enum producer_verdict producers_check(const struct producers *p, const struct batch_header *header,
                                      struct producer_duplicate *duplicate);
/* False: no batch of it with a sequence number is remembered here; at most a marker. */
bool producers_know_sequence(const struct producers *p, int64_t producer_id);
/* The batch was refused with an error that its producer retries. If the producer's sequence is not known here, later batches of
 * that epoch are PRODUCER_OUT_OF_ORDER until this one is in the log (storage/producers/refused.h). now_ms: for expiry. */
void producers_refused(struct producers *p, const struct batch_header *header, int64_t now_ms);
/* Any batch, as it stands in the log: producers_add(), producers_end(), or nothing. ERR_MALFORMED: a marker that is none;
 * ERR_NOMEM. */
enum err producers_note(struct producers *p, const struct batch *b, int64_t append_time_ms);
/* `header` as it stands in the log (base offset stamped). append_time_ms: for expiry. Skipped: control
 * batches, batches without producer, and what is known already (a log read from before its snapshot).
 * ERR_NOMEM: the producer is not remembered (say so; a retry of the batch would be a duplicate); only
 * possible when it was not known before. */
enum err producers_add(struct producers *p, const struct batch_header *header,
                       int64_t append_time_ms);
/* The same for a marker: what `marker` says of the batch with this header. An epoch that is new with it fences the older
 * ones, and begins at sequence 0. */
enum err producers_end(struct producers *p, const struct batch_header *header,
                       const struct batch_end_transaction *marker, int64_t append_time_ms);
/* May this marker be appended? One of an older epoch is PRODUCER_FENCED. */
enum producer_verdict producers_check_end(const struct producers *p,
                                          const struct batch_end_transaction *marker);
/* The newest coordinator epoch in the producer's markers, -1: none is known. */
int32_t producers_coordinator_epoch(const struct producers *p, int64_t producer_id);
/* Offset of the producer's newest marker that was met since the log was opened, -1: none. It changes with each. */
int64_t producers_last_end(const struct producers *p, int64_t producer_id);
/* Its newest epoch, -1: not known. */
int16_t producers_epoch(const struct producers *p, int64_t producer_id);
struct transactions *producers_transactions(const struct producers *p);

/* One of them as operators see it. */
struct producer_view {
    int64_t producer_id;
    int16_t epoch;
    int32_t last_sequence; /* -1: it has sent nothing with this epoch */
    int64_t
        last_timestamp; /* of its last batch or marker; after a restart perhaps of the last batch */
    int32_t coordinator_epoch; /* of its newest marker; -1: none is known */
    int64_t begun_at;          /* first offset of its open transaction; -1: it has none */
    int64_t last_offset;       /* of its newest batch */
};
/* The one idle longest comes first. */
void producers_visit(const struct producers *p,
                     void (*each)(void *context, const struct producer_view *one), void *context);
/* A batch that an idempotent producer may send again. */
struct producer_batch {
    int64_t producer_id, base_offset;
    int32_t base_sequence, last_offset_delta;
    int16_t epoch;
};
/* Appends the last PRODUCER_BATCHES_SENT batches (struct producer_batch) before offset `end` of each producer that does not use
 * transactions, in no particular order. Beyond `count_max` batches, the longest idle producers are left out. *omitted gets the bounds of
 * those and of the forgotten ones. ERR_NOMEM, ERR_LIMIT. */
enum err producers_last_batches(const struct producers *p, int64_t end, size_t count_max,
                                struct buf *out, struct forgotten *omitted);
/* When the producer of the oldest open transaction wrote last, by the broker's clock; INT64_MAX: none is open. */
int64_t producers_open_since_ms(const struct producers *p);
/* Forgets everything that came from offset `end` on, a batch boundary. False: some producer lost all the
 * batches kept of it but had older ones, so its state before `end` is not known any more: it is forgotten;
 * rebuild from a snapshot and the log. */
bool producers_truncate(struct producers *p, int64_t end);
/* Forgets producers idle since before `before_ms`; at most `max` per call. */
void producers_expire(struct producers *p, int64_t before_ms, int max);
void producers_clear(struct producers *p);
/* Forgets the epochs and sequence numbers of all producers, but not their transactions. */
void producers_forget_sequences(struct producers *p);
size_t producers_count(const struct producers *p);
/* Memory that they take. */
size_t producers_bytes(const struct producers *p);
/* Appends the last offsets (int64_t, rising) of all batches that are remembered. ERR_NOMEM. */
enum err producers_remembered(const struct producers *p, struct buf *out);

/* The whole state as bytes (version, CRC), appended to `out`. ERR_NOMEM, ERR_LIMIT: `out` is as before. */
enum err producers_snapshot(const struct producers *p, struct buf *out);
/* Back; what was known before is forgotten.
 * ERR_CORRUPT, ERR_UNSUPPORTED (a version from the future), ERR_NOMEM: nothing is known then. */
enum err producers_restore(struct producers *p, struct bytes snapshot);
