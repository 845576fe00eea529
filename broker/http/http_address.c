/* broker/http/http_address.c: reads the settings of an HTTP listener.
 *
 * An address goes through the parser of Kafka's `listeners` setting, so both accept the same forms.
 */
#include "broker/http/http_address.h"

#include "broker/config/endpoints.h"
#include "broker/security/node_tls.h"

#include <stdio.h>

enum err http_address_read(const struct config *config, enum config_key key,
                           struct http_server_options *options)
{
    const char *setting = config_info(key)->name;
    struct bytes text = config_text(config, key);
    struct env_endpoint *out = &options->address;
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

enum err http_address_read_tls(const struct core *c, enum config_key key,
                               struct http_server_options *options)
{
    struct bytes name = config_text(c->config, key);

    if (name.len > 0 && node_tls_pair(c, name).server == NULL) {
        return fail(ERR_USAGE, "%s=%.*s: this node has no SSL or SASL_SSL listener of that name",
                    config_info(key)->name, BYTES_ARG(name));
    }
    options->tls_listener = name.len > 0 ? name : BYTES_NULL;
    return OK;
}

void http_address_url(const struct http_server_options *options, const struct http_server *s,
                      char url[HTTP_URL_BYTES])
{
    const char *host =
        host_is_everywhere(bytes_of(options->address.host)) ? "localhost" : options->address.host;
    bool is_ipv6 = strchr(host, ':') != NULL;

    (void)snprintf(url, HTTP_URL_BYTES, "http%s://%s%s%s:%u",
                   options->tls_listener.at != NULL ? "s" : "", is_ipv6 ? "[" : "", host,
                   is_ipv6 ? "]" : "", (unsigned)http_server_port(s));
}
