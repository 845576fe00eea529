/* broker/security/login_throttle.c: each limit is a token bucket that failures are charged to.
 *
 * A successful login is remembered in a second table of buckets, as a debt of one day (quota_buckets.h). The entry then expires
 * without a timer.
 */
#include "broker/security/login_throttle.h"

#include "broker/config/config.h"
#include "broker/security/peer_login.h"
#include "broker/security/quota.h"
#include "broker/security/quota_buckets.h"
#include "broker/security/quota_rules.h"
#include "protocol/acl.h"

enum {
    NS_PER_US = 1000,
    IPV6_NETWORK_BYTES = 8,
    OVERDRAFT_FAILURES = 256, /* failures beyond the burst that still add to the debt */
    NO_MEMORY_US = 1000 * 1000,
};
#define SECOND_NS   UINT64_C(1000000000)
#define COST_NS_MAX (3600 * SECOND_NS)
#define KNOWN_NS    (24 * 3600 * SECOND_NS)

enum limit_kind { OF_USER, OF_ADDRESS, QUOTA_OF_ADDRESS, QUOTA_OF_NODE, LIMIT_KIND_COUNT };

struct limit {
    uint64_t key;
    uint64_t cost_ns; /* the cost of one failure; 0 if this limit does not apply */
    uint64_t burst_ns;
};

struct limits {
    struct quota_buckets *failures, *known;
    uint64_t now_ns;
    struct limit of[LIMIT_KIND_COUNT];
};

static uint64_t address_key(const struct core *c, const struct login_attempt *a, uint64_t seed)
{
    struct acl_network network;
    struct bytes address = bytes_of(a->peer->host);

    if (acl_network_parse(address, &network)) {
        address = (struct bytes){network.address, MIN(network.address_bytes, IPV6_NETWORK_BYTES)};
    }
    return bytes_hash(address, seed + peer_login_reserves(c, a->listener));
}

static struct limit limit_of_setting(uint64_t key, int64_t per_minute, uint64_t burst)
{
    uint64_t cost_ns = per_minute == 0 ? 0 : 60 * SECOND_NS / (uint64_t)per_minute;

    return (struct limit){key, cost_ns, (burst - 1) * cost_ns};
}

/* The rate is part of the key, so a changed quota starts without debt. */
static struct limit limit_of_quota(const struct core *c, uint64_t key, double per_second)
{
    if (!(per_second > 0)) {
        return (struct limit){0};
    }
    uint64_t cost_ns = (uint64_t)MIN((double)SECOND_NS / per_second, (double)COST_NS_MAX);
    return (struct limit){map_hash_u64(cost_ns, key), cost_ns,
                          quota_connection_burst_ns(c->config)};
}

/* Fills *out with the limits that apply to this attempt. Returns false if out of memory. */
static bool limits_of(struct core *c, const struct login_attempt *a, struct limits *out)
{
    *out = (struct limits){.failures = quota_buckets_table(c, BUCKETS_OF_FAILED_LOGINS),
                           .known = quota_buckets_table(c, BUCKETS_OF_KNOWN_LOGINS),
                           .now_ns = c->now_us * NS_PER_US};
    if (out->failures == NULL || out->known == NULL) {
        return false;
    }
    int64_t per_minute = config_i64(c->config, CONFIG_WEIR_SASL_FAILURES_PER_MINUTE);
    double quota = quotas_exist(c->image) ? quota_of_address(c->image, a->peer) : 0;
    uint64_t address = address_key(c, a, quota_buckets_seed(out->failures));

    out->of[QUOTA_OF_ADDRESS] = limit_of_quota(c, address, quota);
    if (a->user.at != NULL) {
        uint64_t user = bytes_hash(a->user, address);

        out->of[OF_USER] = limit_of_setting(user, per_minute, LOGIN_FAILURE_BURST);
        out->of[OF_ADDRESS] =
            limit_of_setting(address, per_minute * LOGIN_ADDRESS_FACTOR,
                             (uint64_t)LOGIN_FAILURE_BURST * LOGIN_ADDRESS_FACTOR);
        out->of[QUOTA_OF_NODE] = limit_of_quota(c, user, quota);
    }
    return true;
}

static uint64_t wait_ns(const struct limits *all, enum limit_kind kind)
{
    const struct limit *l = &all->of[kind];
    uint64_t debt_ns =
        l->cost_ns == 0 ? 0 : quota_bucket_charge(all->failures, l->key, all->now_ns, 0, 0);

    return MAX(debt_ns, l->burst_ns) - l->burst_ns;
}

static bool is_known(const struct limits *all)
{
    return quota_bucket_charge(all->known, all->of[OF_USER].key, all->now_ns, 0, 0) > 0;
}

uint64_t login_throttle_wait_us(struct core *c, const struct login_attempt *a)
{
    struct limits all;

    if (!limits_of(c, a, &all)) {
        return NO_MEMORY_US;
    }
    uint64_t own_ns = wait_ns(&all, OF_USER);
    uint64_t address_ns = is_known(&all) ? 0 : wait_ns(&all, OF_ADDRESS);
    uint64_t quota_ns = wait_ns(&all, QUOTA_OF_ADDRESS);
    uint64_t shared_ns = MAX(address_ns, quota_ns);

    if (shared_ns > 0 && a->user.at != NULL &&
        peer_login_expects(c, a->listener, a->peer, a->user)) {
        shared_ns = wait_ns(&all, QUOTA_OF_NODE);
    }
    return (MAX(own_ns, shared_ns) + NS_PER_US - 1) / NS_PER_US;
}

void login_throttle_failed(struct core *c, const struct login_attempt *a)
{
    struct limits all;

    if (!limits_of(c, a, &all)) {
        return; /* not counting is safe, because no login is checked while memory is short */
    }
    for (const struct limit *l = all.of; l < all.of + LIMIT_KIND_COUNT; l++) {
        (void)quota_bucket_charge(all.failures, l->key, all.now_ns, l->cost_ns,
                                  l->burst_ns + OVERDRAFT_FAILURES * l->cost_ns);
    }
}

void login_throttle_succeeded(struct core *c, const struct login_attempt *a)
{
    struct limits all;

    if (a->user.at != NULL && limits_of(c, a, &all)) {
        (void)quota_bucket_charge(all.known, all.of[OF_USER].key, all.now_ns, KNOWN_NS, KNOWN_NS);
    }
}
