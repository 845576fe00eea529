/* broker/core/caller.c: a caller as it travels between nodes.
 *
 *     u8 flags, u8 checks, u16 port, then principal, listener and host, each as a u32 length and its bytes
 *
 * A later version may append fields and use more flags.
 */
#include "broker/core/caller.h"

enum { FLAG_TOKEN = 1, FLAG_NODE = 2, FIXED_BYTES = 4 + 3 * sizeof(uint32_t) };

size_t caller_size(const struct caller *c)
{
    return FIXED_BYTES + caller_principal(c).len + c->listener.len + strlen(c->peer.host);
}

static void put_text(struct wire_writer *w, struct bytes text)
{
    wire_put_u32(w, (uint32_t)text.len);
    if (text.len > 0) {
        wire_put_bytes(w, text);
    }
}

void caller_write(struct wire_writer *w, const struct caller *c)
{
    wire_put_u8(
        w, (uint8_t)((c->token_authenticated ? FLAG_TOKEN : 0) | (c->is_node ? FLAG_NODE : 0)));
    wire_put_u8(w, (uint8_t)c->checks);
    wire_put_u16(w, c->peer.port);
    put_text(w, caller_principal(c));
    put_text(w, c->listener);
    put_text(w, bytes_of(c->peer.host));
}

static struct bytes take_text(struct wire_reader *r)
{
    return wire_bytes(r, wire_u32(r));
}

bool caller_read(struct wire_reader *r, struct caller *out)
{
    uint8_t flags = wire_u8(r);
    uint8_t checks = wire_u8(r);

    *out = (struct caller){.token_authenticated = (flags & FLAG_TOKEN) != 0,
                           .is_node = (flags & FLAG_NODE) != 0,
                           .checks =
                               (enum caller_checks)MIN(checks, (uint8_t)CALLER_DENIED_BY_DEFAULT)};
    out->peer.port = wire_u16(r);
    out->principal = take_text(r);
    out->listener = take_text(r);
    struct bytes host = take_text(r);
    if (r->err != OK || out->principal.len == 0 ||
        bytes_to_cstr(host, out->peer.host, sizeof(out->peer.host)) != OK) {
        *out = CALLER_UNKNOWN;
        return false;
    }
    return true;
}
