/* broker/core/fetch_memory.h: limits the records that a core holds for Fetch and ShareFetch responses until they are sent.
 *
 * lent_bytes counts those bytes, and the bytes reserved for reads in progress. A fetch reads only while it has an allowance.
 *
 * - Below limit_bytes, a fetch may read whatever room is left.
 * - Above it, a fetch may still read FETCH_ALLOWANCE_BYTES, or one batch if that is larger. So a few stalled clients with large
 *   responses do not stop the others.
 * - At one and a quarter times the limit there are no more ordinary allowances. Fetches queue, and stalled connections are closed.
 *   Reads in progress count toward that only if the limit is the core's whole share of the memory.
 * - Another quarter of the limit is the express pool. Its allowances are only for connections whose last records left quickly, and
 *   they pass the queue. So those connections do not take turns with slow ones.
 * - After a larger batch was read, allowances count as that size for a while. A fetch whose allowance counted as much less than its
 *   batch may have to give the batch back and queue again.
 *
 * A fetch leaves the queue after FETCH_MEMORY_WAIT_US and is answered without records. A stalled client sends no new request, so it
 * drops out. Any other client asks again and gets its old place back (fetch_claim.since_us).
 *
 * All functions run on the core of the request.
 */
#pragma once

#include "base/list.h"
#include "base/timer_wheel.h"
#include "broker/core/mailbox.h"

struct core;

enum { FETCH_ALLOWANCE_BYTES = 1 << 20, FETCH_MEMORY_WAIT_US = 1000 * 1000 };

/* A core's state; initially zero. */
struct fetch_memory {
    size_t lent_bytes;  /* records in unsent responses, and reservations */
    size_t limit_bytes; /* 0: no limit */
    size_t allowance_count;
    size_t reserved_bytes; /* the part of lent_bytes that is for reads in progress */
    size_t share_bytes;    /* the core's share of the memory limit */
    size_t cache_bytes;    /* the part of share_bytes that holds downloads from the object store */
    struct list queue;     /* list of struct fetch_claim, ordered by since_us */
    struct list express_queue; /* the claims in `queue` that may use the express pool */
    size_t express_bytes;      /* the used part of the express pool */
    size_t large_batch_bytes;  /* the size charged per allowance until large_batch_until_us */
    uint64_t large_batch_until_us;
    struct message wake;
    bool is_waking;
};

/* One fetch's allowance, or its place in the queue; initially zero. */
struct fetch_claim {
    /* When the client began to wait, possibly in an earlier request. 0 once it has got an allowance. */
    uint64_t since_us;
    bool has_allowance;
    bool is_express; /* set by the owner: the fetch may use the express pool */

    /* Private to fetch_memory.c. */
    size_t counted_bytes; /* the size charged for the allowance when it was granted */
    void (*resume)(struct fetch_claim *claim);
    struct core *core;
    size_t express_bytes; /* the bytes that this claim holds in the express pool */
    struct list_link link, express_link;
    struct timer timer;
};

/* Sets limit_bytes to the core's share of the memory limit, or less if memory is plentiful. */
void fetch_memory_limit_set(struct core *c, size_t share_bytes);
/* Sets cache_bytes, and lowers the limit if the share needs it. */
void fetch_memory_cache_set(struct core *c, size_t bytes);

/* True if the claim has an allowance now. Only an express claim overtakes the queue. */
bool fetch_memory_take(struct core *c, struct fetch_claim *claim);
/* Queues a claim that has no allowance, unless it is queued already. resume() is called later, with an allowance or, when the wait
 * is over, without one. */
void fetch_memory_wait(struct core *c, struct fetch_claim *claim,
                       void (*resume)(struct fetch_claim *claim));
/* Gives up the allowance. The `bytes` that were read with it still count toward the express pool until fetch_memory_release(). */
void fetch_memory_finish(struct core *c, struct fetch_claim *claim, size_t bytes);
/* Gives up the allowance, the place in the queue and the part of the express pool, if the claim has any. */
void fetch_memory_release(struct core *c, struct fetch_claim *claim);

/* Returns how many more bytes a fetch may read after it has read or reserved `used_bytes`. */
size_t fetch_memory_room(const struct core *c, const struct fetch_claim *claim, size_t used_bytes);
/* Counts bytes in lent_bytes while a read is in progress. Afterwards the caller lends what was really read. */
void fetch_memory_reserve(struct core *c, size_t bytes);
void fetch_memory_unreserve(struct core *c, size_t bytes);
/* Adds records that were read to lent_bytes. */
void fetch_memory_lend(struct core *c, size_t bytes);
/* Subtracts from lent_bytes. Never calls resume() itself. */
void fetch_memory_return(struct core *c, size_t bytes);

/* Call when a read has exceeded its room, because its first batch is that large. */
void fetch_memory_note_batch(struct core *c, size_t bytes);
/* Returns false if the fetch must discard the `bytes` that it has read: they far exceed the size
 * charged for its allowance, and other responses have used up the memory meanwhile. */
bool fetch_memory_may_keep(const struct core *c, const struct fetch_claim *claim, size_t bytes);

/* True if fetches cannot read because responses hold the memory. */
bool fetch_memory_is_exhausted(const struct core *c);
