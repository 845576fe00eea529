/* broker/http/http_listeners.c: opens the HTTP listeners from their settings, and routes their requests.
 *
 * A node without an HTTP listener allocates nothing here.
 */
#include "broker/http/http_listeners.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/config/config.h"
#include "broker/http/monitoring.h"

struct http_listeners {
    struct http_server *metrics;
    struct monitoring monitoring;
};

static void serve_metrics_listener(struct http_request *rq)
{
    struct http_listeners *l = rq->context;

    if (!monitoring_serve(&l->monitoring, rq)) {
        http_respond_text(rq, HTTP_NOT_FOUND, "not found: try /metrics, /livez or /readyz");
    }
}

static enum err address_of(const char *setting, struct bytes text, struct env_endpoint *out)
{
    struct listener_config found[LISTENER_COUNT_MAX];
    uint8_t named[sizeof("HTTP://") + ENV_HOST_BYTES + sizeof("[]:65535")];
    struct bytes scheme = BYTES("HTTP://");
    int count = 0;

    if (text.len > sizeof(named) - scheme.len) {
        return fail(ERR_USAGE, "%s is too long (%zu bytes)", setting, text.len);
    }
    memcpy(named, scheme.at, scheme.len);
    memcpy(named + scheme.len, text.at, text.len);
    enum err e = config_listeners((struct bytes){named, scheme.len + text.len}, found, &count);
    if (e != OK || count != 1 || bytes_to_cstr(found[0].host, out->host, sizeof(out->host)) != OK) {
        return fail(ERR_USAGE, "%s=%.*s: expected host:port", setting, BYTES_ARG(text));
    }
    out->port = found[0].port;
    return OK;
}

static enum err open_metrics_listener(struct core *zero, struct bytes at)
{
    struct http_server_options o = {.connections_max = METRICS_CLIENTS_MAX,
                                    .body_bytes_max = HTTP_HEAD_BYTES_MAX,
                                    .serve = serve_metrics_listener,
                                    .context = zero->http};

    TRY(address_of("weir.metrics.listener", at, &o.address));
    TRY(http_server_open(zero, &o, &zero->http->metrics));
    log_info("metrics", "host=%s port=%u path=/metrics", o.address.host,
             (unsigned)http_server_port(zero->http->metrics));
    return OK;
}

enum err http_listeners_open(struct core *zero)
{
    struct bytes metrics_at = config_text(zero->config, CONFIG_WEIR_METRICS_LISTENER);

    ASSERT(zero->index == 0 && zero->http == NULL);
    if (metrics_at.len == 0) {
        return OK;
    }
    zero->http = mem_zalloc(1, sizeof(*zero->http));
    if (zero->http == NULL) {
        return fail(ERR_NOMEM, "out of memory for the HTTP listeners");
    }
    return open_metrics_listener(zero, metrics_at);
}

void http_listeners_stop(struct core *zero)
{
    struct http_listeners *l = zero->http;

    if (l != NULL) {
        l->monitoring.is_stopping = true;
        http_server_close(l->metrics);
        l->metrics = NULL;
    }
}

void http_listeners_free(struct core *zero)
{
    if (zero->http != NULL) {
        http_listeners_stop(zero);
        monitoring_deinit(&zero->http->monitoring);
        mem_free(zero->http);
        zero->http = NULL;
    }
}
