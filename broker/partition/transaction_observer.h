/* broker/partition/transaction_observer.h: further hooks for an observer that depends on the partition's transactions.
 *
 * Such an observer registers `base`, with OBSERVER_KNOWS_TRANSACTIONS in base.knows. The hooks run on the leader's core. They may be NULL,
 * and must not change the observers.
 */
#pragma once

#include "broker/partition/partition.h"

enum { OBSERVER_KNOWS_TRANSACTIONS = 1 << 16 };

struct transaction_hooks {
    struct partition_hooks base;
    /* Returns true to postpone an abort marker. Its sender retries. */
    bool (*holds_abort)(struct partition_observer *o);
    /* Called before the refusal of a batch of the transaction that begins at this offset. Returns NULL if a retry may succeed, and
     * otherwise a message for the producer, which is copied at once. */
    const char *(*final_refusal)(struct partition_observer *o, int64_t first_offset);
};

bool observers_hold_abort(const struct partition *p);
/* Returns NULL also if the producer has no open transaction. */
const char *observers_final_refusal(const struct partition *p, int64_t producer_id);
