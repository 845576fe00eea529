/* tools/commands/push_endpoint.h: decides what an HTTP result means for its record, and whether the endpoint is down. No I/O.
 *
 * Status 2xx accepts the record. 408, 429, 5xx or no response releases it. Any other status rejects it.
 *
 * The endpoint is down when a request cannot be sent, when it returns 429, 502, 503 or 504, or when PUSH_FAILED_RECORDS different
 * records fail in a row. While it is down, failed records are postponed instead of released, so they use no delivery attempts.
 * Requests are then sent one at a time, and the pause between them doubles. The endpoint is up again after the first result that
 * meets none of those three conditions.
 *
 * The postponed records may themselves cause the failures. So after each failed response the worker also tries one new record, up to
 * PUSH_PROBES_MAX records.
 */
#pragma once

#include "base/http_client.h"
#include "tools/commands/share_worker.h"

enum {
    PUSH_FAILED_RECORDS = 5,
    PUSH_PROBES_MAX = 8,
    PUSH_PAUSE_FIRST_MS = 250,
    PUSH_PAUSE_MAX_MS = 30000,
    PUSH_RETRY_AFTER_MAX_S = 3600,
};

/* Initialize it to zero, which means that the endpoint is up. */
struct push_endpoint {
    bool down;
    uint64_t resume_us; /* the end of the pause */
    /* Private. */
    int32_t pause_ms, probes;
    struct {
        int32_t partition;
        int64_t offset;
    } failed[PUSH_FAILED_RECORDS]; /* distinct records that have failed in a row */
    int32_t failed_count;
};

/* `response->status` is 0 if there was no response. */
enum share_outcome push_endpoint_classify(struct push_endpoint *p, const struct consumed *record,
                                          const struct http_client_response *response,
                                          uint64_t now_us);
void push_endpoint_limit(const struct push_endpoint *p, struct share_limits *limits,
                         uint64_t now_us);
