/* broker/config/listener_protocol.c: reads the settings that describe listeners.
 *
 * If the map names a listener twice, an entry that is not PLAINTEXT wins, so that a duplicate never removes a protection.
 */
#include "broker/config/listener_protocol.h"

#include "broker/config/config_value.h"
#include "broker/config/endpoints.h"

const char *security_protocol_name(enum security_protocol p)
{
    static const char *const names[] = {"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"};

    ASSERT(p < SECURITY_PROTOCOL_COUNT);
    return names[p];
}

enum security_protocol security_protocol_find(struct bytes name)
{
    enum security_protocol p = SECURITY_PLAINTEXT;

    while (p < SECURITY_PROTOCOL_COUNT &&
           !bytes_equal_ignoring_case(name, bytes_of(security_protocol_name(p)))) {
        p++;
    }
    return p;
}

struct protocol_search {
    struct bytes listener;
    struct bytes protocol; /* null means no entry yet */
};

static void search_entry(void *context, struct bytes entry)
{
    struct protocol_search *s = context;
    ptrdiff_t colon = bytes_find(entry, ':');

    if (colon > 0 &&
        bytes_equal_ignoring_case(bytes_trim(bytes_slice(entry, 0, (size_t)colon)), s->listener) &&
        (s->protocol.at == NULL || security_protocol_find(s->protocol) == SECURITY_PLAINTEXT)) {
        s->protocol = bytes_trim(bytes_slice(entry, (size_t)colon + 1, entry.len));
    }
}

struct bytes listener_protocol_text(const struct config *c, struct bytes listener)
{
    struct protocol_search s = {.listener = listener};

    config_list_each(config_text(c, CONFIG_LISTENER_SECURITY_PROTOCOL_MAP), search_entry, &s);
    if (s.protocol.at == NULL && security_protocol_find(listener) != SECURITY_PROTOCOL_COUNT) {
        return listener;
    }
    return s.protocol;
}

enum security_protocol listener_protocol(const struct config *c, struct bytes listener)
{
    enum security_protocol p = security_protocol_find(listener_protocol_text(c, listener));

    return p == SECURITY_PROTOCOL_COUNT ? SECURITY_PLAINTEXT : p;
}

/* ---- listener.name.* ---- */

static bool is_separator(uint8_t c)
{
    return c == '.' || c == '_' || c == '-';
}

/* Removes `part` and the dot after it from the front of *name; false if *name does not start with them. */
static bool take_part(struct bytes *name, struct bytes part)
{
    if (name->len <= part.len || name->at[part.len] != '.') {
        return false;
    }
    for (size_t i = 0; i < part.len; i++) {
        if (!(name->at[i] == '.' && is_separator(part.at[i])) &&
            !bytes_equal_ignoring_case(bytes_slice(*name, i, 1), bytes_slice(part, i, 1))) {
            return false;
        }
    }
    *name = bytes_slice(*name, part.len + 1, name->len);
    return true;
}

bool listener_setting_is(struct bytes name, struct bytes listener, struct bytes mechanism,
                         enum config_key key)
{
    return take_part(&name, BYTES("listener.name")) && take_part(&name, listener) &&
           (mechanism.at == NULL || take_part(&name, mechanism)) &&
           bytes_equal(name, bytes_of(config_info(key)->name));
}

struct bytes config_of_listener(const struct config *c, struct bytes listener,
                                struct bytes mechanism, enum config_key key)
{
    const struct config_extra *extra;
    struct bytes found = BYTES_NULL;

    /* The last match wins, so that environment variables override the file. */
    for (int i = 0; (extra = config_extra(c, i)) != NULL; i++) {
        if (listener_setting_is(bytes_of(extra->name), listener, mechanism, key)) {
            found = bytes_trim(bytes_of(extra->value));
        }
    }
    return found;
}

/* ---- the listeners of a node ---- */

/* Returns no listeners if the settings are invalid; config_check() and node_new() report that. */
static struct endpoints own_listeners(const struct config *c)
{
    struct endpoints e;

    return endpoints_of(c, &e) == OK ? e : (struct endpoints){0};
}

static bool is_secured(const struct config *c, struct bytes listener)
{
    return listener.len > 0 && listener_protocol(c, listener) != SECURITY_PLAINTEXT;
}

bool config_has_secured_listener(const struct config *c)
{
    struct endpoints e = own_listeners(c);

    for (int i = 0; i < e.count + e.count_controllers; i++) {
        if (is_secured(c, e.listeners[i].name)) {
            return true;
        }
    }
    return is_secured(c, inter_broker_listener(c)) || is_secured(c, controller_listener(c));
}

struct bytes inter_broker_listener(const struct config *c)
{
    struct bytes name = config_text(c, CONFIG_INTER_BROKER_LISTENER_NAME);

    if (name.len > 0) {
        return name;
    }
    struct endpoints e = own_listeners(c);
    return e.count > 0 ? e.listeners[0].name : BYTES("");
}

static void keep_first(void *context, struct bytes element)
{
    struct bytes *first = context;

    *first = first->len > 0 ? *first : element;
}

struct bytes controller_listener(const struct config *c)
{
    struct bytes first = BYTES("");

    config_list_each(config_text(c, CONFIG_CONTROLLER_LISTENER_NAMES), keep_first, &first);
    return first;
}

bool listener_accepts_nodes(const struct config *c, struct bytes listener)
{
    return !config_list_has(config_text(c, CONFIG_PROCESS_ROLES), BYTES("broker")) ||
           config_list_has(config_text(c, CONFIG_CONTROLLER_LISTENER_NAMES), listener) ||
           config_list_has(config_text(c, CONFIG_WEIR_PEER_LISTENER_NAMES), listener) ||
           bytes_equal(listener, inter_broker_listener(c));
}

static bool is_loopback(struct bytes host)
{
    return bytes_equal_ignoring_case(host, BYTES("localhost")) || bytes_equal(host, BYTES("::1")) ||
           bytes_starts_with(host, BYTES("127."));
}

static bool authenticates(const struct config *c, struct bytes listener)
{
    enum security_protocol p = listener_protocol(c, listener);
    struct bytes auth = config_of_listener(c, listener, BYTES_NULL, CONFIG_SSL_CLIENT_AUTH);

    auth = auth.at != NULL ? auth : config_text(c, CONFIG_SSL_CLIENT_AUTH);
    return security_protocol_has_sasl(p) ||
           (p == SECURITY_SSL && bytes_equal_ignoring_case(auth, BYTES("required")));
}

enum err config_open_listeners(const struct config *c, struct buf *out)
{
    struct endpoints e = own_listeners(c);

    for (int i = 0; i < e.count + e.count_controllers; i++) {
        const struct listener_config *l = &e.listeners[i];

        if (!is_loopback(l->host) && !authenticates(c, l->name)) {
            TRY(buf_add_format(out, "%s%.*s://%.*s:%u", out->len > 0 ? "," : "", BYTES_ARG(l->name),
                               BYTES_ARG(l->host), (unsigned)l->port));
        }
    }
    return OK;
}
