/* broker/http/http_listeners.c: opens the configured HTTP listeners, and routes their requests.
 *
 * A node without an HTTP listener allocates nothing here until another node requests its counters.
 */
#include "broker/http/http_listeners.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/config/config.h"
#include "broker/core/node.h"
#include "broker/http/api_server.h"
#include "broker/http/http_address.h"
#include "broker/http/http_login.h"
#include "broker/http/http_origin.h"
#include "broker/http/monitoring.h"
#include "broker/http/registry_http.h"
#include "broker/http/sqs_http.h"
#include "broker/http/static_files.h"

enum { SERVICE_REGISTRY, SERVICE_SQS, SERVICE_COUNT };

static const struct http_service *const services[SERVICE_COUNT] = {
    [SERVICE_REGISTRY] = &registry_http_service, [SERVICE_SQS] = &sqs_http_service};

struct http_listeners {
    struct http_service_listener
        *services[SERVICE_COUNT]; /* NULL for a service that is off. Any core may read the array. */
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

static bool is_own_host(const struct core *zero, struct bytes name)
{
    return http_host_is_known(zero->node, name) ||
           (name.len > 0 &&
            bytes_equal_ignoring_case(name, bytes_of(zero->http->console_address.host)));
}

static void serve_console_listener(struct http_request *rq)
{
    struct http_listeners *l = rq->context;
    const struct http_message *m = rq->message;
    bool is_api = bytes_starts_with(m->path, API_PATH_PREFIX);

    /* The metrics page reveals all topic and group names. */
    if (bytes_equal(m->path, BYTES("/metrics")) && !http_is_local(m, &rq->peer) &&
        http_login_methods(rq->core, api_scope(false)).is_required) {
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

static enum err open_metrics_listener(struct core *zero)
{
    struct http_server_options o = {.connections_max = METRICS_CLIENTS_MAX,
                                    .body_bytes_max = HTTP_HEAD_BYTES_MAX,
                                    .serve = serve_metrics_listener,
                                    .context = zero->http};

    TRY(http_address_read(zero->config, CONFIG_WEIR_METRICS_LISTENER, &o));
    TRY(http_server_open(zero, &o, &zero->http->metrics));
    log_info("metrics", "host=%s port=%u path=/metrics", o.address.host,
             (unsigned)http_server_port(zero->http->metrics));
    return OK;
}

static enum err open_console_listener(struct core *zero)
{
    struct http_listeners *l = zero->http;
    struct http_server_options o = {.connections_max = HTTP_CLIENTS_MAX,
                                    .body_bytes_max = API_BODY_BYTES_MAX,
                                    .has_quota = true,
                                    .keep_alive = true,
                                    .serve = serve_console_listener,
                                    .context = l};

    if (zero->node->options.api_serve == NULL) {
        return fail(ERR_USAGE, "weir.http.listener: this program has no HTTP API");
    }
    TRY(http_address_read_tls(zero, CONFIG_WEIR_HTTP_TLS_LISTENER, &o));
    TRY(http_address_read(zero->config, CONFIG_WEIR_HTTP_LISTENER, &o));
    l->console_address = o.address;
    TRY(api_server_open(zero, &l->api));
    TRY(http_server_open(zero, &o, &l->console));
    http_address_url(&o, l->console, l->url);
    bool has_login = http_login_methods(zero, api_scope(true)).is_required;
    log_info("console", "url=%s login=%s", l->url, has_login ? "required" : "none");
    if (has_login && o.tls_listener.at == NULL &&
        config_bool(zero->config, CONFIG_WEIR_HTTP_PLAINTEXT_LOGIN)) {
        log_warn("the console accepts passwords without TLS", "advice=\"%s\"",
                 "set weir.http.tls.listener");
    }
    return OK;
}

size_t http_listeners_descriptors(const struct node *n)
{
    size_t count = 0;

    for (int i = 0; i < SERVICE_COUNT; i++) {
        count += http_service_descriptors(n, services[i]);
    }
    return count;
}

enum err http_listeners_open(struct core *zero, const struct descriptor_lender *lender)
{
    struct bytes metrics_at = config_text(zero->config, CONFIG_WEIR_METRICS_LISTENER);
    struct bytes console_at = config_text(zero->config, CONFIG_WEIR_HTTP_LISTENER);

    ASSERT(zero->index == 0 && zero->http == NULL);
    if (metrics_at.len == 0 && console_at.len == 0 && http_listeners_descriptors(zero->node) == 0) {
        return OK;
    }
    zero->http = mem_zalloc(1, sizeof(*zero->http));
    if (zero->http == NULL) {
        return fail(ERR_NOMEM, "out of memory for the HTTP listeners");
    }
    TRY(metrics_at.len > 0 ? open_metrics_listener(zero) : OK);
    TRY(console_at.len > 0 ? open_console_listener(zero) : OK);
    for (int i = 0; i < SERVICE_COUNT; i++) {
        TRY(http_service_open(zero, services[i], lender, &zero->http->services[i]));
    }
    return OK;
}

/* Returns NULL if the node does not offer the service. */
static struct http_service_listener *service_at(const struct core *c, int index)
{
    const struct http_listeners *l = node_core(c->node, 0)->http;

    return l == NULL ? NULL : l->services[index];
}

static const char *service_url(const struct core *zero, int index)
{
    const struct http_service_listener *l = service_at(zero, index);

    return l == NULL ? "" : http_service_url(l);
}

const char *http_listeners_registry_url(const struct core *zero)
{
    return service_url(zero, SERVICE_REGISTRY);
}

const char *http_listeners_sqs_url(const struct core *zero)
{
    return service_url(zero, SERVICE_SQS);
}

void http_services_image_changed(struct core *c, const struct image *old)
{
    (void)old;
    for (int i = 0; i < SERVICE_COUNT; i++) {
        if (service_at(c, i) != NULL) {
            http_service_image_changed(service_at(c, i), c);
        }
    }
}

void http_services_stop(struct core *c)
{
    for (int i = 0; i < SERVICE_COUNT; i++) {
        if (service_at(c, i) != NULL) {
            http_service_stop(service_at(c, i), c);
        }
    }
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
        http_login_queue_stop(&l->api.logins);
        for (int i = 0; i < SERVICE_COUNT; i++) {
            if (l->services[i] != NULL) {
                http_service_stop_accepting(l->services[i]);
            }
        }
    }
}

void http_listeners_free(struct core *zero)
{
    if (zero->http != NULL) {
        http_listeners_stop(zero);
        for (int i = 0; i < SERVICE_COUNT; i++) {
            http_service_free(zero->http->services[i]);
        }
        api_server_free(&zero->http->api);
        monitoring_deinit(&zero->http->monitoring);
        mem_free(zero->http);
        zero->http = NULL;
    }
}
