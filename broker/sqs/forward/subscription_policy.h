/* broker/sqs/forward/subscription_policy.h: keeps a subscription's filter compiled.
 *
 * OWNER    The core of the source partition.
 */
#pragma once

#include "broker/core/core.h"
#include "broker/sqs/forward/forwarding.h"
#include "broker/sqs/forward/sns_filter.h"

/* The last message that needed more than one turn of the event loop (message_cache_apply()). */
struct costly_message {
    enum { COSTLY_NONE, COSTLY_PAUSED, COSTLY_DECIDED } state;
    enum sns_verdict verdict;
    int64_t offset;
    uint64_t hash; /* an offset can get another record after a truncation */
    struct sns_progress progress;
};

/* The version (subscription_versions.h) for the offsets from `first` up to `end`. All zero if none is loaded. */
struct subscription_policy {
    int64_t first, end;
    struct sns_filter *filter; /* NULL if the version has none */
    bool is_raw;
    bool is_large;
    struct costly_message costly;
};

/* Loads the version for this offset, unless it is loaded. Fails as sns_filter_compile() does. */
enum err subscription_policy_load(struct subscription_policy *policy, struct core *c,
                                  const struct forwarding_record *r, int32_t partition,
                                  int64_t offset);
/* Call after each use. Forgets a large filter if memory is short, unless it has paused. */
void subscription_policy_trim(struct subscription_policy *policy, const struct core *c);
/* Call when the subscription has changed, and at the end. */
void subscription_policy_forget(struct subscription_policy *policy);
