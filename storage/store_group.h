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
    uint32_t count, users;           /* stores that have joined; stores that have not left yet */
    struct store_recovery *recovery; /* owned; kept after startup for deferred logs, or NULL */
    struct bypass_trial trial;       /* belongs to the core of the first store */
    struct store_member {
        struct env_poller *home;
        struct space_request
            request; /* stored here, because it may outlive the store that sent it */
        struct bypass_report report; /* likewise */
    } members[STORE_GROUP_MAX];
};

/* Joins the group of `other`, or a new one if that is NULL. ERR_NOMEM, ERR_LIMIT. */
enum err store_group_join(struct store *s, const struct store *other);
/* The last store frees the group; after store_close() it first drops the job events of all members. Allowed for a store that has not joined. */
void store_group_leave(struct store *s);
