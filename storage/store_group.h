/* storage/store_group.h: what the stores of one data directory share, because they share its disk. Internal to storage.
 *
 * Stores join and leave while no core runs. In between, the members and the count do not change.
 */
#pragma once

#include "base/env.h"

#include <stdatomic.h>

struct store;
struct store_recovery;

enum { STORE_GROUP_MAX = 64 };

struct store_group {
    uint32_t count, users;           /* stores that have joined; that have not left */
    _Atomic uint32_t requests;       /* to free held space (held_space.h) */
    struct store_recovery *recovery; /* owned; kept after startup for deferred logs, or NULL */
    struct store_member {
        struct env_poller *home;
        _Atomic uint64_t held_until_us; /* UINT64_MAX: it holds space now; 0: it never did */
    } members[STORE_GROUP_MAX];
};

/* Joins the group of `other`, or a new one if that is NULL. ERR_NOMEM, ERR_LIMIT. */
enum err store_group_join(struct store *s, const struct store *other);
/* The last store frees the group. Allowed for a store that has not joined. */
void store_group_leave(struct store *s);
