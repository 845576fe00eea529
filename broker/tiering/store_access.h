/* broker/tiering/store_access.h: whether this node may write and delete in the object store.
 *
 * Core 0 decides that from the cluster's heartbeat (broker/restore/store_claim.h). Any core may read the result.
 */
#pragma once

#include "broker/config/config.h"
#include "broker/core/node.h"

#include <stdatomic.h>

#define REMOTE_NO_HEARTBEAT                                                                       \
    "it does not have this cluster's heartbeat; weir.remote.url must name the same store on all " \
    "brokers"

#define REMOTE_IS_COPY                                                                          \
    "another cluster with this one's identity has been using the store, so this one is a copy " \
    "and only reads; if the other one is gone, run 'weir remote reclaim --all'"

enum store_access {
    STORE_CHECKING, /* wait; this is no failure */
    STORE_GRANTED,
    STORE_UNREACHABLE,
    STORE_WRONG,
    STORE_UNCONFIRMED,
    STORE_USED_BY_OTHER,
};

static inline bool store_has_heartbeats(const struct core *c)
{
    return config_i64(c->config, CONFIG_WEIR_REMOTE_HEARTBEAT_INTERVAL_MS) != 0;
}

static inline enum store_access store_access(const struct core *c)
{
    return store_has_heartbeats(c) ? (enum store_access)atomic_load(&c->node->store_access)
                                   : STORE_GRANTED;
}

/* NULL for STORE_CHECKING and STORE_GRANTED. */
static inline const char *store_access_failure(enum store_access access)
{
    static const char *const texts[] = {
        [STORE_UNREACHABLE] =
            "the cluster's heartbeat cannot be read or written; run 'weir remote check'",
        [STORE_WRONG] =
            "the store does not have this cluster's heartbeat; correct weir.remote.url, or if the "
            "store has lost everything, run 'weir remote reclaim --all --accept-loss'",
        [STORE_UNCONFIRMED] =
            "the brokers do not see each other's heartbeat; weir.remote.url must name the same "
            "store on all brokers, and __remote_log_state needs a leader",
        [STORE_USED_BY_OTHER] = REMOTE_IS_COPY,
    };

    return texts[access];
}
