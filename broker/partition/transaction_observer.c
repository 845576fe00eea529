/* broker/partition/transaction_observer.c: calls the transaction hooks of a partition's observers.
 *
 * `base` is the first member of struct transaction_hooks, so the two have the same address.
 */
#include "broker/partition/transaction_observer.h"

#include "storage/producers/transactions.h"

static const struct transaction_hooks *hooks_of(const struct partition_observer *o)
{
    static const struct transaction_hooks none = {0};

    return (o->hooks->knows & OBSERVER_KNOWS_TRANSACTIONS) != 0
               ? (const struct transaction_hooks *)o->hooks
               : &none;
}

bool observers_hold_abort(const struct partition *p)
{
    for (struct partition_observer *o = p->observers; o != NULL; o = o->next) {
        if (hooks_of(o)->holds_abort != NULL && hooks_of(o)->holds_abort(o)) {
            return true;
        }
    }
    return false;
}

const char *observers_final_refusal(const struct partition *p, int64_t producer_id)
{
    const int64_t first = transactions_begun_at(partition_transactions(p), producer_id);
    const char *message = NULL;

    for (struct partition_observer *o = p->observers; o != NULL && message == NULL; o = o->next) {
        if (first >= 0 && hooks_of(o)->final_refusal != NULL) {
            message = hooks_of(o)->final_refusal(o, first);
        }
    }
    return message;
}
