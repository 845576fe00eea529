/* broker/metrics/metrics_http.h: as much of HTTP as asking for a page of metrics takes.
 *
 *     GET /metrics            the metrics page
 *     GET /livez, /healthz    liveness: 200 whenever the process answers
 *     GET /readyz             readiness: 200, or 503 with the reason (broker/controller/readiness.h)
 *
 * One request per connection, which ends with the answer.
 */
#pragma once

#include "base/bytes.h"

/* Request line and headers; a longer head is answered HTTP_TOO_LONG. */
enum { HTTP_HEAD_BYTES_MAX = 8 << 10 };

enum http_ask {
    HTTP_INCOMPLETE, /* read on */
    HTTP_METRICS,
    HTTP_HEALTH,
    HTTP_READY,
    HTTP_NOT_READY, /* never requested: the response to HTTP_READY on a node that is not */
    HTTP_MALFORMED,
    HTTP_UNKNOWN_PATH,
    HTTP_METHOD, /* something else than GET */
    HTTP_TOO_LONG,
    HTTP_UNAVAILABLE, /* never asked for: there was no memory to answer with */
};

/* What the bytes that came so far ask for. A query (?...) behind the path is ignored. */
enum http_ask http_read(struct bytes head);

/* Longest head of an answer, and of the text of those that say all by themselves. */
enum { HTTP_ANSWER_BYTES_MAX = 512 };

/* Writes the response and returns its length. For HTTP_METRICS, HTTP_READY and HTTP_NOT_READY it writes only the headers, and
 * the caller sends a body of `body_bytes`. */
size_t http_answer(enum http_ask ask, size_t body_bytes, char out[HTTP_ANSWER_BYTES_MAX]);
