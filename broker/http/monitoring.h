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

/* The limit on pages being built or sent at once. Further scrapers wait, which bounds memory use. */
enum { METRICS_PAGES_MAX = 2 };

/* Must be zero-initialized. */
struct monitoring {
    struct list scrapes, pages;
    bool is_stopping; /* set by the owner before it closes its servers */
};

/* Returns false, without responding, if the path is not one of those above. */
bool monitoring_serve(struct monitoring *m, struct http_request *rq, enum metrics_names names);
/* Call after the servers are closed and all cores have stopped. */
void monitoring_deinit(struct monitoring *m);
