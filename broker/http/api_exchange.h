/* broker/http/api_exchange.h: one request of the HTTP API, as the broker hands it to its implementation (tools/api/).
 *
 * The broker has checked the request's origin and its login. node_options.api_serve() then runs on a helper thread, where it may
 * block. It reaches the cluster only through call(), which acts as the logged-in user.
 */
#pragma once

#include "base/env.h"
#include "broker/http/http_parser.h"

#define API_PATH_PREFIX BYTES("/api/v1")

enum {
    API_BODY_BYTES_MAX = 2 << 20,
    API_RESPONSE_BYTES_MAX = 16 << 20,
    API_ANY_NODE = -1,
};

struct api_call {
    int32_t node;
    int16_t api, version;
    struct bytes request; /* without a header */
    int64_t timeout_ms;
    /* The command must store its progress before it ends. So after a disconnect, a timeout or a long throttle, its calls are still
     * served for a short time, except a Produce or Fetch that is over a quota. It must end soon after must_stop is set. */
    bool may_finish;
};

struct api_exchange {
    struct env *env;
    struct bytes method, body;
    struct bytes path, query; /* percent-encoded; the path is without API_PATH_PREFIX */
    bool may_write, may_read_records;
    bool is_crowded;    /* few helper threads are free, so long polls should return early */
    bool has_node_down; /* a broker is fenced, so reads should not wait long for a leader */

    /* Blocks. Sends one Kafka request. *response has no header, and is valid until the next call.
     * ERR_CLOSED: no response. ERR_LIMIT: over a quota, or too busy. ERR_UNSUPPORTED, ERR_NOMEM. */
    enum err (*call)(struct api_exchange *x, const struct api_call *call, struct bytes *response);
    bool is_over;   /* set by call() on disconnect, timeout or node shutdown */
    bool must_stop; /* set by call() with is_over; a call with may_finish sets only this flag */
    uint32_t throttle_ms; /* set by call() when a quota rejects the request */

    enum http_status status;
    struct buf response; /* JSON */
};
