/* broker/http/http_origin.c: reads Host, Origin, the fetch metadata and cookies.
 *
 * Browsers send Sec-Fetch-Site only to HTTPS and localhost, and Origin with every request that could change something or whose
 * response a foreign script could read. Both are checked. Programs send neither.
 */
#include "broker/http/http_origin.h"

#include "base/text.h"
#include "broker/config/config_value.h"
#include "broker/core/node.h"

struct bytes http_host_name(const struct http_message *m)
{
    struct bytes host = http_header(m, "Host");
    size_t bracket = bytes_starts_with(host, BYTES("["));
    ptrdiff_t end = bytes_find(host, bracket == 1 ? ']' : ':');
    int count = 0;

    for (int i = 0; i < m->header_count; i++) {
        count += bytes_equal_ignoring_case(m->headers[i].name, BYTES("Host"));
    }
    if (count != 1 || (end < 0 && bracket == 1)) {
        return BYTES_NULL;
    }
    size_t len = end < 0 ? host.len : (size_t)end;
    struct bytes port = bytes_slice(host, len + bracket, host.len);
    return len > bracket && text_consists_of(port, ":0123456789")
               ? bytes_slice(host, bracket, len - bracket)
               : BYTES_NULL;
}

/* Browsers treat a name of digits and dots as an address, and never resolve it through DNS. */
static bool is_ipv4(struct bytes name)
{
    return name.len > 0 && text_consists_of(name, ".0123456789");
}

bool http_host_is_loopback(struct bytes name)
{
    const struct bytes mapped = BYTES("::ffff:");

    name = bytes_starts_with(name, mapped) ? bytes_slice(name, mapped.len, name.len) : name;
    return bytes_equal_ignoring_case(name, BYTES("localhost")) || bytes_equal(name, BYTES("::1")) ||
           (is_ipv4(name) && bytes_starts_with(name, BYTES("127.")));
}

bool http_host_is_address(struct bytes name)
{
    return http_host_is_loopback(name) || is_ipv4(name) ||
           (bytes_find(name, ':') >= 0 && text_consists_of(name, ":.0123456789abcdefABCDEF"));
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

bool http_host_is_known(const struct node *n, struct bytes name)
{
    const struct endpoints *e = &n->endpoints;
    struct host_search s = {name, http_host_is_address(name)};

    for (int i = 0; i < e->count + e->count_controllers; i++) {
        compare_host(&s, e->listeners[i].host);
        compare_host(&s, e->advertised[i].host);
    }
    config_list_each(config_text(n->config, CONFIG_WEIR_HTTP_HOSTS), compare_host, &s);
    return name.len > 0 && s.is_found;
}

static bool is_own_origin(const struct http_message *m, struct bytes origin)
{
    struct bytes scheme =
        bytes_starts_with(origin, BYTES("https:")) ? BYTES("https://") : BYTES("http://");

    return bytes_starts_with(origin, scheme) &&
           bytes_equal_ignoring_case(bytes_slice(origin, scheme.len, origin.len),
                                     http_header(m, "Host"));
}

bool http_is_cross_site(const struct http_message *m, bool allows_links)
{
    struct bytes site = http_header(m, "Sec-Fetch-Site"), origin = http_header(m, "Origin");
    bool is_link = bytes_equal(m->method, BYTES("GET")) &&
                   bytes_equal(http_header(m, "Sec-Fetch-Dest"), BYTES("document"));

    if (origin.at != NULL && !is_own_origin(m, origin)) {
        return true;
    }
    return site.at != NULL && !bytes_equal(site, BYTES("same-origin")) &&
           !bytes_equal(site, BYTES("none")) && !(allows_links && is_link);
}

bool http_is_from_browser(const struct http_message *m)
{
    return http_header(m, "Origin").at != NULL || http_header(m, "Sec-Fetch-Site").at != NULL ||
           bytes_starts_with(http_header(m, "User-Agent"), BYTES("Mozilla/"));
}

bool http_is_local(const struct http_message *m, const struct env_address *peer)
{
    struct bytes name = http_host_name(m);
    bool names_this_machine = http_host_is_loopback(name) || bytes_equal(name, BYTES("0.0.0.0"));

    return http_host_is_loopback(bytes_of(peer->host)) && names_this_machine &&
           http_header(m, "Forwarded").at == NULL && http_header(m, "X-Forwarded-For").at == NULL &&
           http_header(m, "X-Real-IP").at == NULL;
}

struct bytes http_cookie(const struct http_message *m, struct bytes name)
{
    for (struct bytes rest = http_header(m, "Cookie"); rest.len > 0;) {
        ptrdiff_t end = bytes_find(rest, ';');
        size_t len = end < 0 ? rest.len : (size_t)end;
        struct bytes pair = bytes_trim(bytes_slice(rest, 0, len));

        if (pair.len > name.len && bytes_starts_with(pair, name) && pair.at[name.len] == '=') {
            return bytes_slice(pair, name.len + 1, pair.len);
        }
        rest = bytes_slice(rest, len + 1, rest.len);
    }
    return BYTES_NULL;
}
