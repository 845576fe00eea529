/* broker/config/ip_overrides.c: parses and searches per-address connection limits.
 *
 * WHY      Each lookup scans the list's text. The list is short, and this way a value from the metadata needs no parsed copy.
 */
#include "broker/config/ip_overrides.h"

#include "base/network.h"
#include "broker/config/config_value.h"

struct override {
    struct bytes host;
    int64_t count;
};

static bool parse(struct bytes element, struct override *out)
{
    size_t at = element.len;

    while (at > 0 && element.at[at - 1] != ':') {
        at--;
    }
    if (at == 0 || !config_number(CONFIG_INT, bytes_slice(element, at, element.len), &out->count)) {
        return false;
    }
    struct bytes host = bytes_trim(bytes_slice(element, 0, at - 1));
    bool brackets = host.len >= 2 && host.at[0] == '[' && host.at[host.len - 1] == ']';

    out->host = brackets ? bytes_slice(host, 1, host.len - 2) : host;
    return out->host.len > 0 && out->host.len < ENV_HOST_BYTES && out->count >= 0;
}

/* Comparing the text is not enough, because one IPv6 address has several spellings. */
static bool same_address(struct bytes a, struct bytes b)
{
    int bits = address_shared_bits(a, b);

    return bits >= 0 && bits == address_shared_bits(a, a);
}

static bool is_localhost(struct bytes host)
{
    return bytes_equal_ignoring_case(host, BYTES("localhost"));
}

static bool needs_lookup(struct bytes host)
{
    return !is_localhost(host) && !same_address(host, host);
}

struct validation {
    bool names_allowed, valid;
};

static void validate_one(void *context, struct bytes element)
{
    struct validation *v = context;
    struct override o;

    v->valid = v->valid && parse(element, &o) && (v->names_allowed || !needs_lookup(o.host));
}

bool ip_overrides_valid(struct bytes list, bool names_allowed)
{
    struct validation v = {.names_allowed = names_allowed, .valid = true};

    config_list_each(list, validate_one, &v);
    return v.valid;
}

struct resolution {
    struct env *env;
    struct buf *out;
    enum err err;
};

static enum err add_resolved(const struct resolution *r, struct override o)
{
    char name[ENV_HOST_BYTES];
    struct env_address address;

    if (needs_lookup(o.host)) {
        TRY(bytes_to_cstr(o.host, name, sizeof(name)));
        if (env_resolve(r->env, name, &address) != OK) {
            return fail(ERR_USAGE,
                        "max.connections.per.ip.overrides: cannot resolve '%s'. Use its IP address",
                        name);
        }
        o.host = bytes_of(address.host);
    }
    return buf_add_format(r->out, "%.*s:%" PRId64 ",", BYTES_ARG(o.host), o.count);
}

static void resolve_one(void *context, struct bytes element)
{
    struct resolution *r = context;
    struct override o;

    if (r->err == OK && parse(element, &o)) {
        r->err = add_resolved(r, o);
    }
}

enum err ip_overrides_resolve(struct env *env, struct bytes list, struct buf *out)
{
    struct resolution r = {.env = env, .out = out};

    config_list_each(list, resolve_one, &r);
    return r.err;
}

static void match_one(void *context, struct bytes element)
{
    struct override *wanted = context, o;
    bool loopback =
        bytes_equal(wanted->host, BYTES("127.0.0.1")) || bytes_equal(wanted->host, BYTES("::1"));

    if (parse(element, &o) &&
        (same_address(o.host, wanted->host) || (loopback && is_localhost(o.host)))) {
        wanted->count = o.count;
    }
}

int64_t ip_overrides_find(struct bytes list, const char *address)
{
    struct override wanted = {.host = bytes_of(address), .count = -1};

    config_list_each(list, match_one, &wanted);
    return wanted.count;
}
