/* broker/core/memory_reserve.h: decides who may still add groups, offsets, transactional ids and metadata when their memory is full.
 *
 * These kinds cannot be evicted, so a client that fills one would lock out all others. Each therefore has a reserve beyond its limit,
 * of which one connection, one client id and one host each get only a part. A flood uses up its own part and is then refused, while
 * ordinary clients, which need little, are still admitted.
 *
 * A node can *inherit* more state than it would have admitted, in a failover or from its disk. The reserve then begins above that state.
 *
 * Any core may call these functions. The reserve is written only by loads, and while a kind is full.
 */
#pragma once

#include "base/memory_budget.h"

enum { RESERVE_KINDS = 4, RESERVE_SLOTS = 1024 };

/* The node's reserve. A zeroed struct is empty. */
struct memory_reserve {
    struct reserve_ledger {
        _Atomic bool is_used;
        _Atomic size_t inherited_bytes;      /* falls with the usage of the kind */
        _Atomic size_t slots[RESERVE_SLOTS]; /* bytes taken, by the hash of who took them */
    } ledgers[RESERVE_KINDS];
    _Atomic size_t inherited_bytes; /* of all state */
    _Atomic int waiting_loads;      /* coordinators that wait for memory */
};

enum memory_growth {
    GROWTH_NEW_ID, /* a group or transactional id that does not exist yet */
    GROWTH_ENTRY,  /* a member or an offset of an existing group, or metadata */
    GROWTH_WORK, /* what existing members and producers need: subscriptions, assignments, open transactions */
};

struct memory_claim {
    enum memory_growth growth;
    size_t bytes; /* the estimated growth */
    struct bytes client_id, host;
    uint16_t port;
};

/* Returns true if the account may grow by the claim. Does not charge the account. Counts a refusal. */
bool memory_reserve_admits(struct memory_reserve *r, struct memory_account *a,
                           const struct memory_claim *claim);

/* Call when stored state has been loaded and charged. */
void memory_reserve_inherit(struct memory_reserve *r, const struct memory_budget *b);

/* How many more bytes of state the node may load from its logs. A node gives up nearly all its buffers to load its whole state. With
 * `is_overfull`, that has already failed, and the node keeps enough buffers for heavy traffic. */
size_t memory_load_room(const struct memory_budget *b, bool is_overfull);
