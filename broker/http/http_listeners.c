/* broker/http/http_listeners.c: opens the configured HTTP listeners, and routes their requests.
 *
 * A node without an HTTP listener allocates nothing here until another node requests its counters.
 */
#include "broker/http/http_listeners.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/config/config.h"
#include "broker/config/config_value.h"
#include "broker/core/node.h"
#include "broker/http/api_server.h"
#include "broker/http/http_login.h"
#include "broker/http/http_origin.h"
#include "broker/http/monitoring.h"
#include "broker/http/static_files.h"
#include "broker/security/node_tls.h"

#include <stdio.h>

struct http_listeners {
    struct http_server *metrics, *console;
    struct monitoring monitoring;
    struct api_server api;
    struct env_endpoint console_address;
    char url[HTTP_URL_BYTES];
};

static void serve_metrics_listener(struct http_request *rq)
{
    struct http_listeners *l = rq->context;

    if (!monitoring_serve(&l->monitoring, rq, METRICS_NAMES_ALL)) {
        http_respond_text(rq, HTTP_NOT_FOUND, "not found: try /metrics, /livez or /readyz");
    }
}

struct host_search {
    struct bytes name;
    bool is_found;
};

static void compare_host(void *context, struct bytes host)
{
    struct host_search *s = context;

    s->is_found = s->is_found || bytes_equal_ignoring_case(s->name, host);
}

static bool is_own_host(const struct core *zero, struct bytes name)
{
    const struct endpoints *e = &zero->node->endpoints;
    struct host_search s = {name, http_host_is_address(name)};

    compare_host(&s, bytes_of(zero->http->console_address.host));
    for (int i = 0; i < e->count + e->count_controllers; i++) {
        compare_host(&s, e->listeners[i].host);
        compare_host(&s, e->advertised[i].host);
    }
    config_list_each(config_text(zero->config, CONFIG_WEIR_HTTP_HOSTS), compare_host, &s);
    return name.len > 0 && s.is_found;
}

static void serve_console_listener(struct http_request *rq)
{
    struct http_listeners *l = rq->context;
    const struct http_message *m = rq->message;
    bool is_api = bytes_starts_with(m->path, API_PATH_PREFIX);

    /* The metrics page reveals all topic and group names. */
    if (bytes_equal(m->path, BYTES("/metrics")) && !http_is_local(m, &rq->peer) &&
        http_login_methods(rq->core->node, false).is_required) {
        http_respond_text(rq, HTTP_FORBIDDEN,
                          "this broker has authentication: scrape weir.metrics.listener instead");
        return;
    }
    if (monitoring_serve(&l->monitoring, rq, METRICS_NAMES_STRICT)) {
        return;
    }
    if (!is_own_host(rq->core, http_host_name(m))) {
        api_respond_error(rq, HTTP_FORBIDDEN, "unknown host name; add it to weir.http.hosts");
    } else if (http_is_cross_site(m, !is_api)) {
        api_respond_error(rq, HTTP_FORBIDDEN, "requests from other sites are refused");
    } else if (is_api) {
        api_server_serve(&l->api, rq);
    } else {
        static_files_serve(rq);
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

static void note_url(struct http_listeners *l, bool is_tls)
{
    const char *host = host_is_everywhere(bytes_of(l->console_address.host))
                           ? "localhost"
                           : l->console_address.host;
    bool is_ipv6 = strchr(host, ':') != NULL;

    (void)snprintf(l->url, sizeof(l->url), "http%s://%s%s%s:%u", is_tls ? "s" : "",
                   is_ipv6 ? "[" : "", host, is_ipv6 ? "]" : "",
                   (unsigned)http_server_port(l->console));
}

static enum err open_console_listener(struct core *zero, struct bytes at)
{
    struct http_listeners *l = zero->http;
    struct bytes tls = config_text(zero->config, CONFIG_WEIR_HTTP_TLS_LISTENER);
    struct http_server_options o = {.tls_listener = tls.len > 0 ? tls : BYTES_NULL,
                                    .connections_max = HTTP_CLIENTS_MAX,
                                    .body_bytes_max = API_BODY_BYTES_MAX,
                                    .has_quota = true,
                                    .keep_alive = true,
                                    .serve = serve_console_listener,
                                    .context = l};

    if (zero->node->options.api_serve == NULL) {
        return fail(ERR_USAGE, "weir.http.listener: this program has no HTTP API");
    }
    if (tls.len > 0 && node_tls_pair(zero, tls).server == NULL) {
        return fail(
            ERR_USAGE,
            "weir.http.tls.listener=%.*s: this node has no SSL or SASL_SSL listener of that name",
            BYTES_ARG(tls));
    }
    TRY(address_of("weir.http.listener", at, &o.address));
    l->console_address = o.address;
    TRY(api_server_open(zero, &l->api));
    TRY(http_server_open(zero, &o, &l->console));
    note_url(l, tls.len > 0);
    bool has_login = http_login_methods(zero->node, true).is_required;
    log_info("console", "url=%s login=%s", l->url, has_login ? "required" : "none");
    if (has_login && tls.len == 0 && config_bool(zero->config, CONFIG_WEIR_HTTP_PLAINTEXT_LOGIN)) {
        log_warn("the console accepts passwords without TLS", "advice=\"%s\"",
                 "set weir.http.tls.listener");
    }
    return OK;
}

enum err http_listeners_open(struct core *zero)
{
    struct bytes metrics_at = config_text(zero->config, CONFIG_WEIR_METRICS_LISTENER);
    struct bytes console_at = config_text(zero->config, CONFIG_WEIR_HTTP_LISTENER);

    ASSERT(zero->index == 0 && zero->http == NULL);
    if (metrics_at.len == 0 && console_at.len == 0) {
        return OK;
    }
    zero->http = mem_zalloc(1, sizeof(*zero->http));
    if (zero->http == NULL) {
        return fail(ERR_NOMEM, "out of memory for the HTTP listeners");
    }
    TRY(metrics_at.len > 0 ? open_metrics_listener(zero, metrics_at) : OK);
    return console_at.len > 0 ? open_console_listener(zero, console_at) : OK;
}

const char *http_listeners_url(const struct core *zero)
{
    return config_text(zero->config, CONFIG_WEIR_HTTP_LISTENER).len == 0 || zero->http == NULL
               ? ""
               : zero->http->url;
}

void http_listeners_stop(struct core *zero)
{
    struct http_listeners *l = zero->http;

    if (l != NULL) {
        l->monitoring.is_stopping = true;
        http_server_close(l->metrics);
        http_server_close(l->console);
        l->metrics = l->console = NULL;
        api_jobs_stop(&l->api.jobs);
    }
}

void http_listeners_free(struct core *zero)
{
    if (zero->http != NULL) {
        http_listeners_stop(zero);
        api_server_free(&zero->http->api);
        monitoring_deinit(&zero->http->monitoring);
        mem_free(zero->http);
        zero->http = NULL;
    }
}
