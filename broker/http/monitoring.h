/* broker/http/monitoring.h: the paths that scrapers and probes request. They need no login.
 *
 *     GET /metrics            the metrics page (broker/metrics/metrics_page.h); with ?strict=true always the strict one
 *     GET /livez, /healthz    liveness: 200 whenever the process answers
 *     GET /readyz             readiness: 200, or 503 with the reason (broker/controller/readiness.h)
 *
 * OWNER  Core 0.
 */
#pragma once

#include "broker/http/http_server.h"
#include "broker/metrics/metrics_page.h"

/* Pages that are being made or sent at once. Later scrapers wait, which bounds the memory. */
enum { METRICS_PAGES_MAX = 2 };

/* Zeroed to begin with. */
struct monitoring {
    struct list scrapes, pages;
    bool is_stopping; /* set by the owner before it closes its servers */
};

/* False: the request has another path, and was not touched. */
bool monitoring_serve(struct monitoring *m, struct http_request *rq, enum metrics_names names);
/* After the servers are closed, when no core runs any more. */
void monitoring_deinit(struct monitoring *m);
