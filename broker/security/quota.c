/* broker/security/quota.c: charges requests to token buckets, and computes throttle times from the buckets' debt (quota_buckets.h).
 *
 * BURST    Kafka averages over quota.window.num windows, which lets an idle client use the quota of all but one window at once. The
 *          token buckets allow the same burst. A request over the quota is throttled for as long as the debt exceeds the burst.
 * TIME     The request quota counts the measured time of the handler, plus an estimate for system calls and copying. Those cannot be
 *          measured per request, because they are batched and run partly on other cores.
 * CHANGES  The rate is part of a bucket's key, so a changed quota starts without debt.
 */
#include "broker/security/quota.h"

#include "broker/config/config.h"
#include "broker/core/node.h"
#include "broker/security/quota_buckets.h"
#include "broker/security/quota_rules.h"
#include "protocol/frame.h"
#include "schema/apis.h"
#include "schema/dispatch.h"
#include "schema/fetch.h"
#include "schema/produce.h"
#include "schema/share_fetch.h"

enum {
    NS_PER_US = 1000,
    NS_PER_MS = 1000 * 1000,
    NS_PER_S = 1000 * 1000 * 1000,
    PERCENT = 100,
    REQUEST_FIXED_US = 10,
    REQUEST_BYTES_PER_US = 1000,
    THROTTLE_S_MAX = 3600,
    WINDOWS_S_MAX = 365 * 24 * 3600, /* keeps absurd settings from overflowing */
};

/* One client's bucket for one kind of quota. */
struct account {
    struct core *core;
    struct quota_buckets *buckets; /* NULL: no quota applies */
    uint64_t key;
    double rate; /* units per second */
    uint64_t burst_ns, throttle_ns_max;
};

static uint64_t windows_ns(int64_t count, int64_t seconds)
{
    return (uint64_t)MIN(count * seconds, (int64_t)WINDOWS_S_MAX) * NS_PER_S;
}

static uint64_t burst_ns_of(const struct config *config, enum quota_kind kind)
{
    if (kind == QUOTA_MUTATION) {
        return windows_ns(config_i64(config, CONFIG_CONTROLLER_QUOTA_WINDOW_NUM),
                          config_i64(config, CONFIG_CONTROLLER_QUOTA_WINDOW_SIZE_SECONDS));
    }
    return windows_ns(MAX(config_i64(config, CONFIG_QUOTA_WINDOW_NUM) - 1, (int64_t)1),
                      config_i64(config, CONFIG_QUOTA_WINDOW_SIZE_SECONDS));
}

static struct account account_new(struct core *c, enum quota_kind kind, struct quota_match match)
{
    struct account a = {.core = c, .rate = match.rate};

    if (!(match.rate > 0) || (a.buckets = quota_buckets_of(c)) == NULL) {
        return a;
    }
    const struct bytes rate = {(const uint8_t *)&match.rate, sizeof(match.rate)};
    uint64_t shape = (uint64_t)kind << 2 | (match.user.at == NULL ? 2U : 0U) |
                     (match.client_id.at == NULL ? 1U : 0U);
    a.key = bytes_hash(rate, map_hash_u64(shape, quota_buckets_seed(a.buckets)));
    a.key = match.user.at == NULL ? a.key : bytes_hash(match.user, a.key);
    a.key = match.client_id.at == NULL ? a.key : bytes_hash(match.client_id, a.key);
    a.burst_ns = burst_ns_of(c->config, kind);
    a.throttle_ns_max = windows_ns(1, kind == QUOTA_REQUEST
                                          ? config_i64(c->config, CONFIG_QUOTA_WINDOW_SIZE_SECONDS)
                                          : THROTTLE_S_MAX);
    return a;
}

static struct account account_of(struct core *c, const struct request *rq, enum quota_kind kind)
{
    struct bytes principal = caller_principal(&rq->caller);
    struct bytes user =
        bytes_slice(principal, (size_t)(bytes_find(principal, ':') + 1), principal.len);

    return account_new(c, kind, quota_of_client(rq->image, kind, user, rq->client_id));
}

/* Charges `amount` to the bucket, and returns the throttle time in milliseconds, rounded up. An amount of 0 only reads the throttle
 * time. */
static uint32_t charge(const struct account *a, double amount)
{
    if (a->buckets == NULL) {
        return 0;
    }
    uint64_t debt_ns_max = a->burst_ns + a->throttle_ns_max;
    double cost_ns = MIN(amount / a->rate * NS_PER_S, (double)debt_ns_max);
    uint64_t debt_ns = quota_bucket_charge(a->buckets, a->key, a->core->now_us * NS_PER_US,
                                           (uint64_t)cost_ns, debt_ns_max);
    uint64_t over_ns = MAX(debt_ns, a->burst_ns) - a->burst_ns;
    return (uint32_t)MIN((over_ns + NS_PER_MS - 1) / NS_PER_MS, (uint64_t)INT32_MAX);
}

/* ---- requests ---- */

static bool is_subject(const struct request *rq)
{
    return quotas_exist(rq->image) && !rq->caller.is_node;
}

/* Sets the response's throttle_time_ms, if this version has the field. */
static void report_throttle(const struct request *rq, const struct dispatch_row *row)
{
    const struct struct_info *body = row->api->response->body;

    for (int i = 0; i < body->field_count && row->throttle_offset >= 0; i++) {
        const struct field_info *f = &body->fields[i];

        if (f->offset == (uint32_t)row->throttle_offset && rq->version >= f->first &&
            rq->version <= f->last) {
            *(int32_t *)(void *)((uint8_t *)rq->out + f->offset) = (int32_t)rq->throttle_ms;
        }
    }
}

/* Returns true if the fetch quota applies to this request. The HTTP API's lag probes, which have no connection, are exempt, because
 * their records never reach the user. */
static bool is_byte_limited_fetch(const struct request *rq)
{
    return rq->api_key == API_SHARE_FETCH || rq->api_key == API_QUEUE_RECEIVE ||
           (rq->api_key == API_FETCH &&
            (rq->close_watches != NULL || !((const struct fetch_request *)rq->in)->weir_lag_probe));
}

static void limit_fetch(struct request *rq)
{
    struct account a = account_of(rq->core, rq, QUOTA_FETCH);
    int32_t *max_bytes = rq->api_key == API_FETCH
                             ? &((struct fetch_request *)rq->in)->max_bytes
                             : &((struct share_fetch_request *)rq->in)->max_bytes;
    double burst_bytes = a.rate * (double)a.burst_ns / NS_PER_S;

    if (a.buckets == NULL) {
        return;
    }
    if (burst_bytes < *max_bytes) {
        *max_bytes = MAX((int32_t)burst_bytes, 1);
    }
    if (rq->api_key == API_FETCH) {
        rq->throttle_ms = charge(&a, 0);
    }
}

uint64_t quota_request_begins(struct request *rq)
{
    if (!is_subject(rq)) {
        return 0;
    }
    if (is_byte_limited_fetch(rq) && rq->api_key != API_QUEUE_RECEIVE) {
        limit_fetch(rq);
    }
    return env_now_us(rq->core->env);
}

void quota_request_handled(struct request *rq, uint64_t began_us)
{
    if (began_us != 0) {
        rq->cpu_us += env_now_us(rq->core->env) - began_us;
    }
}

static double response_bytes(const struct request *rq, const struct dispatch_row *row)
{
    return rq->close ? 0 : (double)message_size(row->api->response, rq->version, rq->out);
}

static uint32_t charge_bytes(struct request *rq, const struct dispatch_row *row)
{
    struct core_stats *stats = &rq->core->stats;
    uint32_t ms = 0;

    if (rq->api_key == API_PRODUCE) {
        struct account a = account_of(rq->core, rq, QUOTA_PRODUCE);

        ms = charge(&a, (double)rq->frame_bytes);
        stats->quota_produce_throttles += ms > 0;
    } else if (is_byte_limited_fetch(rq)) {
        struct account a = account_of(rq->core, rq, QUOTA_FETCH);

        ms = rq->throttle_ms; /* an empty response is free */
        ms = ms > 0 || a.buckets == NULL ? ms : charge(&a, response_bytes(rq, row));
        stats->quota_fetch_throttles += ms > 0;
    }
    return ms;
}

/* Charges the request quota. ApiVersions is exempt, because it precedes the login. The login and inter-node APIs are exempt, because
 * their responses have no throttle time. */
static uint32_t charge_time(struct request *rq, const struct dispatch_row *row)
{
    if (rq->api_key == API_API_VERSIONS || row->throttle_offset < 0 || rq->no_reply) {
        return 0;
    }
    struct account a = account_of(rq->core, rq, QUOTA_REQUEST);
    if (a.buckets == NULL) {
        return 0;
    }
    double us = (double)rq->cpu_us + REQUEST_FIXED_US +
                ((double)rq->frame_bytes + response_bytes(rq, row)) / REQUEST_BYTES_PER_US;
    uint32_t ms = charge(&a, us * NS_PER_US / NS_PER_S * PERCENT);
    rq->core->stats.quota_request_throttles += ms > 0;
    return ms;
}

void quota_request_ends(struct request *rq, const struct dispatch_row *row)
{
    if (!is_subject(rq) || rq->arena->exhausted) {
        return;
    }
    uint32_t bytes_ms = charge_bytes(rq, row), time_ms = charge_time(rq, row);
    rq->throttle_ms = MAX(rq->throttle_ms, MAX(bytes_ms, time_ms));
    if (rq->throttle_ms > 0) {
        rq->core->stats.quota_throttle_time += rq->throttle_ms;
        report_throttle(rq, row);
    }
}

/* ---- controller mutations ---- */

bool quota_admits_mutation(struct core *controller, struct request *rq, int32_t partitions)
{
    const struct api_info *api = api_find(rq->api_key);

    ASSERT(api->mutation_quota_from >= 0);
    if (!is_subject(rq)) {
        return true;
    }
    struct account a = account_of(controller, rq, QUOTA_MUTATION);
    bool refuses = rq->version >= api->mutation_quota_from;
    uint32_t ms = charge(&a, refuses ? 0 : partitions);
    if (ms == 0) {
        (void)charge(&a, refuses ? partitions : 0);
        return true;
    }
    controller->stats.quota_mutation_throttles += rq->throttle_ms == 0;
    rq->throttle_ms = MAX(rq->throttle_ms, ms);
    report_throttle(rq, controller->node->options.api_find(rq->api_key));
    return !refuses;
}

bool quota_admits_auto_creation(struct request *rq)
{
    if (!is_subject(rq)) {
        return true;
    }
    struct account a = account_of(rq->core, rq, QUOTA_MUTATION);
    if (charge(&a, 0) > 0) {
        rq->core->stats.quota_mutation_throttles++;
        return false;
    }
    (void)charge(&a, (double)config_i64(rq->core->config, CONFIG_NUM_PARTITIONS));
    return true;
}

void quota_request_forwarded(struct request *rq, struct bytes answer)
{
    const struct api_info *api = api_find(rq->api_key);
    struct frame_response f;

    if (api != NULL && api->mutation_quota_from >= 0 &&
        frame_read_response(bytes_slice(answer, FRAME_LENGTH_BYTES, answer.len), api, rq->version,
                            &f) == OK) {
        struct wire_reader r = wire_reader_of(f.body);
        uint32_t ms = wire_u32(&r);

        rq->throttle_ms = MIN(ms, (uint32_t)THROTTLE_S_MAX * (NS_PER_S / NS_PER_MS));
    }
}

/* ---- connections ---- */

uint64_t quota_connection_burst_ns(const struct config *config)
{
    return burst_ns_of(config, QUOTA_CONNECTION);
}

bool quota_admits_connection(struct core *c, const struct env_address *peer)
{
    if (!quotas_exist(c->image)) {
        return true;
    }
    struct account a = account_new(c, QUOTA_CONNECTION,
                                   (struct quota_match){.rate = quota_of_address(c->image, peer),
                                                        .user = bytes_of(peer->host)});
    if (charge(&a, 0) > 0) {
        c->stats.quota_connection_throttles++;
        return false;
    }
    (void)charge(&a, 1);
    return true;
}
