/* tools/commands/push_endpoint.c: the circuit breaker of `weir share push`.
 *
 * Concurrent requests usually fail together, and should count as one failure. So the pause grows only if a request fails after the
 * previous pause has ended.
 */
#include "tools/commands/push_endpoint.h"

#include "base/backoff.h"

enum {
    HTTP_OK = 200,
    HTTP_REDIRECT = 300,
    HTTP_REQUEST_TIMEOUT = 408,
    HTTP_TOO_MANY_REQUESTS = 429,
    HTTP_SERVER_ERROR = 500,
    HTTP_BAD_GATEWAY = 502,
    HTTP_GATEWAY_TIMEOUT = 504,
    HTTP_END = 600,
};

static bool is_retriable(int status)
{
    return status < HTTP_OK || status == HTTP_REQUEST_TIMEOUT || status == HTTP_TOO_MANY_REQUESTS ||
           (status >= HTTP_SERVER_ERROR && status < HTTP_END);
}

static bool is_unavailable(int status)
{
    return status == HTTP_TOO_MANY_REQUESTS ||
           (status >= HTTP_BAD_GATEWAY && status <= HTTP_GATEWAY_TIMEOUT);
}

static void note_failed(struct push_endpoint *p, const struct consumed *record)
{
    for (int32_t i = 0; i < p->failed_count; i++) {
        if (p->failed[i].partition == record->partition && p->failed[i].offset == record->offset) {
            return;
        }
    }
    if (p->failed_count < PUSH_FAILED_RECORDS) {
        p->failed[p->failed_count].partition = record->partition;
        p->failed[p->failed_count++].offset = record->offset;
    }
}

static void pause_requests(struct push_endpoint *p, const struct http_client_response *response,
                           uint64_t now_us)
{
    uint64_t retry_after_us =
        (uint64_t)MIN(response->retry_after_s, (uint32_t)PUSH_RETRY_AFTER_MAX_S) * US_PER_S;

    if (now_us >= p->resume_us) {
        p->pause_ms =
            MAX((int32_t)backoff((uint64_t)p->pause_ms, PUSH_PAUSE_MAX_MS, 1), PUSH_PAUSE_FIRST_MS);
        p->probes = MAX(MIN(p->probes + response->sent, PUSH_PROBES_MAX), 1);
        p->resume_us = now_us + (uint64_t)p->pause_ms * US_PER_MS;
    }
    p->resume_us = MAX(p->resume_us, now_us + retry_after_us);
}

enum share_outcome push_endpoint_classify(struct push_endpoint *p, const struct consumed *record,
                                          const struct http_client_response *response,
                                          uint64_t now_us)
{
    if (!is_retriable(response->status)) {
        /* Keep resume_us: a request that was sent before the pause began must not cancel a Retry-After. */
        *p = (struct push_endpoint){.resume_us = p->resume_us};
        return response->status < HTTP_REDIRECT ? SHARE_ACCEPT : SHARE_REJECT;
    }
    bool is_down = !response->sent || is_unavailable(response->status);
    if (!is_down) {
        note_failed(p, record);
        is_down = p->failed_count == PUSH_FAILED_RECORDS;
    }
    bool postpone = !response->sent || (p->down && is_down);
    p->down = is_down;
    if (is_down) {
        pause_requests(p, response, now_us);
    }
    return postpone ? SHARE_POSTPONE : SHARE_RELEASE;
}

void push_endpoint_limit(const struct push_endpoint *p, struct share_limits *limits,
                         uint64_t now_us)
{
    if (p->down) {
        *limits = (struct share_limits){.running = 1, .held = p->probes};
    }
    if (now_us < p->resume_us) {
        limits->running = 0;
    }
}
