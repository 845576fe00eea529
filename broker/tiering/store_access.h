/* broker/tiering/store_access.h: whether this node may write and delete in the object store.
 *
 * Core 0 decides that from the cluster's heartbeat (broker/restore/store_claim.h). Each core has a copy of the result.
 */
#pragma once

#include "broker/config/config.h"
#include "broker/core/node.h"
#include "broker/image/image.h"

#define REMOTE_NO_HEARTBEAT                                                                       \
    "it does not have this cluster's heartbeat; weir.remote.url must name the same store on all " \
    "brokers"

#define RECLAIM_LEVEL " (needs feature level 5)"

/* Below feature level 5, a copy stores its cluster name in this cluster-wide setting, which older versions ignore. */
#define REMOTE_COPY_SETTING "weir.remote.detected.copy"

#define REMOTE_IS_COPY                                                                          \
    "another cluster with this one's identity has been using the store, so this one is a copy " \
    "and only reads; if the other one is gone, run 'weir remote reclaim --all'" RECLAIM_LEVEL

enum store_access {
    STORE_CHECKING, /* not decided yet; this is not a failure */
    STORE_GRANTED,
    STORE_UNREACHABLE,
    STORE_WRONG,
    STORE_UNCONFIRMED,
    STORE_USED_BY_OTHER,
    STORE_KEEPS_MORE, /* the heartbeat has a longer default retention */
    STORE_MOVED_COPY, /* this is a copy in another location, and its original may still exist */
};

static inline bool store_has_heartbeats(const struct core *c)
{
    return config_i64(c->config, CONFIG_WEIR_REMOTE_HEARTBEAT_INTERVAL_MS) != 0;
}

/* The id of the broker's process, as a heartbeat lists it. */
int64_t store_process_of(const struct core *c, const struct image_broker *b);

/* STORE_GRANTED if heartbeats are off. */
enum store_access store_access(const struct core *c);
/* True if the store belongs to the original of this cluster. A restore then does not continue this cluster, so its trims and deletions
 * need not reach the store. */
static inline bool store_is_of_original(const struct core *c)
{
    return store_access(c) == STORE_USED_BY_OTHER || store_access(c) == STORE_MOVED_COPY;
}

/* True if this node has no access, and is not known to be in its place. Requests that a later reclaim would carry out are refused then. */
bool store_may_be_of_original(const struct core *c);

/* On core 0. The other cores follow a moment later. */
void store_access_set(struct core *c, enum store_access access);

/* NULL for STORE_CHECKING and STORE_GRANTED. */
const char *store_access_failure(enum store_access access);
