/* tests/sim/ledger.c: checks the guarantees of transactions against the model.
 *
 * ORDER    Transactions of one owner never overlap, and their numbers increase. So a group's committed offset must be the highest
 *          number among its committed transactions.
 */
#include "tests/sim/ledger.h"

#include <stdio.h>

void ledger_wrong(struct ledger *l, const char *what, int64_t a, int64_t b)
{
    if (l->wrong == NULL) {
        (void)snprintf(l->wrong_text, sizeof(l->wrong_text), "%s (%lld, %lld)", what, (long long)a,
                       (long long)b);
        l->wrong = l->wrong_text;
    }
}

void ledger_given(struct ledger *l, int64_t producer_id, int16_t epoch)
{
    for (int32_t i = 0; i < l->given_count; i++) {
        if (l->given[i].producer_id == producer_id && l->given[i].epoch == epoch) {
            ledger_wrong(l, "a producer id is given twice: id, epoch", producer_id, epoch);
        }
    }
    if (l->given_count < LEDGER_TRANSACTIONS_MAX) {
        l->given[l->given_count++] = (struct ledger_id){producer_id, epoch};
    }
}

int32_t ledger_begin(struct ledger *l, int32_t owner)
{
    if (l->count + 1 >= LEDGER_TRANSACTIONS_MAX) {
        return 0;
    }
    l->at[++l->count] = (struct ledger_transaction){.owner = owner};
    return l->count;
}

void ledger_end(struct ledger *l, int32_t number, enum ledger_outcome outcome)
{
    struct ledger_transaction *t = &l->at[number];

    if (outcome == LEDGER_ABORTED && t->read) {
        ledger_wrong(l, "an aborted transaction was read", number, 0);
    }
    t->outcome = outcome;
}

void ledger_read(struct ledger *l, struct ledger_reading *r, int32_t number, int32_t n)
{
    if (number < 1 || number > l->count) {
        ledger_wrong(l, "a record of no transaction: number, partition", number, r->partition);
        return;
    }
    struct ledger_transaction *t = &l->at[number];
    if (t->outcome == LEDGER_ABORTED) {
        ledger_wrong(l, "read of an aborted transaction: number, partition", number, r->partition);
    }
    if (t->commits_requested == 0) {
        ledger_wrong(l, "read before anybody committed it: number, partition", number,
                     r->partition);
    }
    if (n != r->got[number]) {
        ledger_wrong(l, "a record twice, or out of order: number, record", number, n);
    }
    if (n >= t->records[r->partition]) {
        ledger_wrong(l, "a record that was not acknowledged is committed: number, record", number,
                     n);
    }
    r->got[number] = n + 1;
    t->read = true;
}

int32_t ledger_committed(const struct ledger *l, int32_t owner, int32_t key)
{
    for (int32_t i = l->count; i > 0; i--) {
        const struct ledger_transaction *t = &l->at[i];

        if (t->owner == owner && t->outcome == LEDGER_COMMITTED && (t->keys >> key & 1) != 0) {
            return i;
        }
    }
    return 0;
}

/* Returns the newest transaction that is present in the log and includes this key, or 0. */
static int32_t newest(const struct ledger *l, int32_t owner, int32_t key)
{
    for (int32_t i = l->count; i > 0; i--) {
        const struct ledger_transaction *t = &l->at[i];

        if (t->owner == owner && (t->outcome == LEDGER_COMMITTED || t->read) &&
            (t->keys >> key & 1) != 0) {
            return i;
        }
    }
    return 0;
}

void ledger_offset(struct ledger *l, int32_t owner, int32_t key, int64_t offset, int32_t before)
{
    if (MAX(offset, 0) < before) {
        ledger_wrong(l, "a group is told an older offset than the one committed", offset, before);
    }
    if (l->settled && MAX(offset, 0) != newest(l, owner, key)) {
        ledger_wrong(l, "a group's offset is not that of the last transaction: offset, transaction",
                     offset, newest(l, owner, key));
    }
    if (offset < 1) {
        return;
    }
    const struct ledger_transaction *t = &l->at[MIN(offset, (int64_t)l->count)];
    if (offset > l->count || t->owner != owner || (t->keys >> key & 1) == 0) {
        ledger_wrong(l, "an offset that nobody committed: offset, key", offset, key);
    } else if (t->outcome == LEDGER_ABORTED || t->commits_requested == 0) {
        ledger_wrong(l, "an offset of a transaction that is not committed: offset, key", offset,
                     key);
    }
}

static void settle(struct ledger *l, int32_t number, const struct ledger_reading *readings)
{
    const struct ledger_transaction *t = &l->at[number];

    if (t->outcome == LEDGER_COMMITTED || t->read) {
        for (int32_t p = 0; p < LEDGER_PARTITIONS; p++) {
            if (readings[p].got[number] != t->records[p]) {
                ledger_wrong(l, "a committed transaction is not whole: number, partition", number,
                             p);
            }
        }
    }
}

void ledger_settle(struct ledger *l, const struct ledger_reading *readings)
{
    for (int32_t i = 1; i <= l->count; i++) {
        settle(l, i, readings);
    }
    l->settled = true;
}
