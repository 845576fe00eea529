/* protocol/address.c: parses the addresses of brokers.
 *
 * No name is resolved here. A missing host means localhost, and a missing port 9092.
 */
#include "protocol/address.h"

enum { DEFAULT_PORT = 9092 };

struct bytes client_take_scheme(struct bytes *address)
{
    ptrdiff_t colon = bytes_find(*address, ':');
    struct bytes scheme = bytes_slice(*address, 0, (size_t)MAX(colon, 0));
    struct bytes rest = bytes_slice(*address, scheme.len, address->len);

    if (!bytes_starts_with(rest, BYTES("://"))) {
        return BYTES("");
    }
    *address = bytes_slice(rest, BYTES("://").len, rest.len);
    return scheme;
}

enum err client_parse_address(struct bytes text, struct env_endpoint *out)
{
    (void)client_take_scheme(&text);
    size_t colon = text.len;
    int64_t port = DEFAULT_PORT;

    for (size_t i = 0; i < text.len; i++) {
        if (text.at[i] == ':') {
            colon = i;
        }
    }
    if (text.len > 0 && text.at[text.len - 1] == ']') {
        colon = text.len; /* [::1] */
    }
    if (colon < text.len && bytes_to_i64(bytes_slice(text, colon + 1, text.len), &port) != OK) {
        port = 0;
    }
    struct bytes host = bytes_slice(text, 0, colon);
    if (host.len >= 2 && host.at[0] == '[' && host.at[host.len - 1] == ']') {
        host = bytes_slice(host, 1, host.len - 2);
    }
    if (colon == 0 && text.len > 0) {
        host = BYTES("localhost"); /* ":9092" */
    }
    if (host.len == 0 || port <= 0 || port > UINT16_MAX) {
        return fail(ERR_USAGE, "'%.*s' is not host:port", BYTES_ARG(text));
    }
    out->port = (uint16_t)port;
    return bytes_to_cstr(host, out->host, sizeof(out->host));
}

enum err client_check_bootstrap(struct bytes bootstrap)
{
    struct env_endpoint unused;

    if (bytes_find(bootstrap, '\n') >= 0 || bytes_find(bootstrap, '\r') >= 0) {
        return fail(ERR_USAGE, "separate addresses with commas, not line breaks");
    }
    do {
        TRY(client_parse_address(bytes_trim(bytes_take_until(&bootstrap, ',')), &unused));
    } while (bootstrap.len > 0);
    return OK;
}
