/* broker/sqs/forward/forward_batch.h: writes the records of one fetch to their queues, and says which of them to acknowledge.
 *
 *     forward_batch_init();  then repeatedly: forward_batch_start();  done();  acknowledge `acks`;  forward_batch_clear()
 *
 * A record is accepted once it is in its queue, was filtered out, or cannot be delivered. All others are released, and so are fetched
 * again. A subscription cannot deliver a message if the queue does not exist or refuses it. The message then goes to the subscription's
 * dead-letter queue, or is dropped. One that is only too large is never dropped. A move task drops nothing: it fails instead.
 *
 * OWNER    The core of the source partition.
 */
#pragma once

#include "base/array.h"
#include "broker/queues/share_call.h"
#include "broker/sqs/forward/forwarding.h"

enum { FORWARD_RECORDS_MAX = 500 };

struct forward_repeats;
struct forward_write;
struct prefilter;

/* Has a source offset once for each time that a queue has refused its record. */
typedef ARRAY_OF(int64_t) refused_offsets;

struct forward_batch {
    struct core *core;
    struct forward_repeats *repeats;
    struct prefilter *prefilter; /* has the compiled policy and the parsed messages */
    void (*done)(struct forward_batch *b);

    /* The result, valid from done() until forward_batch_clear(). */
    struct share_ack *acks;
    int32_t ack_count;
    int32_t written, dropped;
    bool needs_turn; /* with ERR_AGAIN: the filter has paused, so start again in a later turn */
    bool is_mostly_filtered;
    int64_t accepted_end;   /* all fetched records below this offset are accepted */
    enum kafka_error error; /* the error of a write that can be retried */
    bool has_conflict;      /* a queue must be searched again before it takes its records */
    bool
        may_have_written; /* false if each write was refused with a conflict at its first attempt */
    struct bytes problem; /* explains `error` */
    struct bytes failure; /* why the move task must fail, or null */
    size_t bytes;         /* size of the records being written; valid from the start */
    int32_t pending;      /* writes in progress */

    /* Private to forward_batch.c. */
    struct arena arena;
    struct caller owner;
    bool is_move;
    struct list writes;
    refused_offsets refused;
    /* A refusal ends a write with cursors, so the next writes are halved this many times. */
    int halvings;
};

void forward_batch_init(struct forward_batch *b, struct forward_repeats *repeats,
                        struct prefilter *prefilter, void (*done)(struct forward_batch *b));
/* Cancels the writes that are in progress. */
void forward_batch_deinit(struct forward_batch *b);
void forward_batch_clear(struct forward_batch *b);

/* Starts the writes. `part` has at most FORWARD_RECORDS_MAX acquired records, and is not used afterwards. With OK, done() is called
 * once, possibly inside this function. After an error the batch is cleared, and nothing was written. Returns ERR_AGAIN if a queue is
 * missing and `is_image_current` is false, or if `repeats` needs a search.
 * May return ERR_NOMEM, ERR_LIMIT or ERR_MALFORMED if the records cannot be read. */
enum err forward_batch_start(struct forward_batch *b, const struct forwarding_record *forwarding,
                             const struct share_part *part, bool is_image_current);
