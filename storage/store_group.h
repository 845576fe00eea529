/* storage/store_group.h: what the stores of one data directory share, because they share its disk. Internal to storage.
 *
 * Stores join and leave while no core runs. In between, the members and the count do not change.
 */
#pragma once

#include "base/env.h"
#include "storage/bypass_report.h"

struct store;
struct store_recovery;

enum { STORE_GROUP_MAX = 64 };

/* A request to free space, passed from store to store and back to its sender (held_space.c). The core that has it owns it. */
struct space_request {
    struct env_job job;
    uint32_t sender; /* index in store_group.members */
    bool found_held; /* one of the stores so far held space */
};

struct store_group {
    /* Number of stores that have joined, and number that have not left yet. */
    uint32_t count, users;

    struct store_recovery *recovery; /* owned; kept after startup for deferred logs, or NULL */
    struct bypass_trial trial;       /* belongs to the core of the first store */
    struct store_member {
        struct env_poller *home;
        struct space_request
            request; /* stored here, because it may outlive the store that sent it */
        struct bypass_report report; /* stored here for the same reason */
    } members[STORE_GROUP_MAX];
};

/* Adds `s` to the group of store `other`, or to a new group if `other` is NULL. Can fail with ERR_NOMEM or ERR_LIMIT. */
enum err store_group_join(struct store *s, const struct store *other);
/* Removes `s` from its group. The last store to leave frees the group. If that happens in store_close(), it first drops the pending job
 * events of all members. It is safe to call this for a store that has not joined. */
void store_group_leave(struct store *s);
