/* base/java_options.c: system properties, and Java's rules for choosing an HTTP proxy.
 *
 * The rules are those of the "Networking Properties" of Java, without SOCKS. No value can contain a space.
 */
#include "base/java_options.h"

#include <stdio.h>

enum { HTTP_PORT = 80, HTTPS_PORT = 443 };

/* Java bypasses the proxy for these hosts, unless http.nonProxyHosts is set to the empty string. */
#define LOCAL_HOSTS BYTES("localhost|127.*|[::1]|0.0.0.0|[::0]")

struct bytes java_property(struct bytes options, const char *name)
{
    struct bytes value = BYTES_NULL;

    for (size_t i = 0; i < options.len; i++) {
        size_t from = i + strlen("-D") + strlen(name);

        if (from >= options.len || options.at[from] != '=' ||
            !bytes_starts_with(bytes_slice(options, i, options.len), BYTES("-D")) ||
            !bytes_starts_with(bytes_slice(options, i + 2, options.len), bytes_of(name))) {
            continue;
        }
        while (from < options.len && strchr("=\"'", options.at[from]) != NULL) {
            from++; /* Java also accepts "==" before a JAAS file */
        }
        size_t end = from;
        while (end < options.len && strchr(" \t\r\n\"'", options.at[end]) == NULL) {
            end++;
        }
        value = (struct bytes){options.at + from, end - from};
    }
    return value;
}

/* A pattern may begin or end with '*'. */
static bool host_matches(struct bytes pattern, struct bytes host)
{
    bool any_start = bytes_starts_with(pattern, BYTES("*"));
    struct bytes text = bytes_slice(pattern, any_start, pattern.len);
    bool any_end = text.len > 0 && text.at[text.len - 1] == '*';

    text.len -= any_end;
    for (size_t at = 0; at + text.len <= host.len && (at == 0 || any_start); at++) {
        if ((any_end || at + text.len == host.len) &&
            bytes_equal_ignoring_case(bytes_slice(host, at, text.len), text)) {
            return true;
        }
    }
    return false;
}

static bool list_matches(struct bytes list, struct bytes host)
{
    while (list.len > 0) {
        if (host_matches(bytes_take_until(&list, '|'), host)) {
            return true;
        }
    }
    return false;
}

enum err java_proxy(struct bytes options, bool is_https, struct bytes host,
                    char out[JAVA_PROXY_BYTES])
{
    struct bytes proxy = java_property(options, is_https ? "https.proxyHost" : "http.proxyHost");
    struct bytes port_text =
        java_property(options, is_https ? "https.proxyPort" : "http.proxyPort");
    struct bytes direct = java_property(options, "http.nonProxyHosts");
    int64_t port = is_https ? HTTPS_PORT : HTTP_PORT;

    out[0] = 0;
    if (proxy.len == 0) {
        return ERR_NOT_FOUND;
    }
    if (list_matches(direct, host) ||
        ((direct.at == NULL || direct.len > 0) && list_matches(LOCAL_HOSTS, host))) {
        return OK;
    }
    bool needs_brackets = bytes_find(proxy, ':') >= 0 && proxy.at[0] != '[';
    if ((port_text.len > 0 && bytes_to_i64(port_text, &port) != OK) || port <= 0 ||
        port > UINT16_MAX || bytes_find(proxy, '/') >= 0 ||
        snprintf(out, JAVA_PROXY_BYTES, "http://%s%.*s%s:%d", needs_brackets ? "[" : "",
                 BYTES_ARG(proxy), needs_brackets ? "]" : "", (int)port) >= JAVA_PROXY_BYTES) {
        return fail(ERR_USAGE, "-D%s.proxyHost must be a host name, and its proxyPort a port",
                    is_https ? "https" : "http");
    }
    return OK;
}
