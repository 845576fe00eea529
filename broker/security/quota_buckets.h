/* broker/security/quota_buckets.h: the quota usage of clients, shared by all cores of a node.
 *
 * A bucket is a token bucket kept as one number: the time at which everything used so far is paid for at the quota's rate. The
 * distance from now to that time is the bucket's debt. A client is over its quota while the debt exceeds the allowed burst.
 *
 * MEMORY   Fixed tables, allocated when one is first needed. A bucket without debt is the same as no bucket, so its slot is
 *          free again. If more buckets have debt than fit, those with the least debt are evicted.
 * OWNER    Any core, without locks.
 */
#pragma once

#include "base/base.h"

enum { QUOTA_BUCKET_COUNT = 16384 };

struct core;
struct quota_buckets;

/* Separate tables, so that the entries of one purpose cannot push out those of another. */
enum bucket_table {
    BUCKETS_OF_QUOTAS,
    BUCKETS_OF_FAILED_LOGINS, /* used by login_throttle.h */
    BUCKETS_OF_KNOWN_LOGINS,
    BUCKET_TABLE_COUNT,
};

/* Returns one of the node's tables, or NULL if out of memory. After a failure, the next call tries again. */
struct quota_buckets *quota_buckets_table(struct core *c, enum bucket_table which);

static inline struct quota_buckets *quota_buckets_of(struct core *c)
{
    return quota_buckets_table(c, BUCKETS_OF_QUOTAS);
}

/* A random number that is the same on all cores, for hashing names that clients choose. */
uint64_t quota_buckets_seed(const struct quota_buckets *b);

/* Adds `cost_ns` to the bucket's debt, which is limited to `debt_ns_max`, and returns the debt. A cost of 0 only reads it. `key` is
 * a well-mixed hash. */
uint64_t quota_bucket_charge(struct quota_buckets *b, uint64_t key, uint64_t now_ns,
                             uint64_t cost_ns, uint64_t debt_ns_max);

/* For broker/node_modules.c. */
void quota_buckets_free(struct core *c);
