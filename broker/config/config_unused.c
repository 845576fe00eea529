/* broker/config/config_unused.c: compares the security settings with the listeners that this node opens or dials.
 *
 * Only static settings are examined, because the result is printed before the node has any metadata.
 */
#include "broker/config/config_unused.h"

#include "broker/config/endpoints.h"
#include "broker/config/listener_protocol.h"
#include "protocol/acl.h"
#include "protocol/sasl/mechanism.h"

enum { DIALED_COUNT = 2 };

struct listener_names {
    struct bytes at[LISTENER_COUNT_MAX + DIALED_COUNT];
    int opened, count; /* names listened on come first; the rest are dialed */
};

static struct listener_names listener_names_of(const struct config *c)
{
    struct listener_names names = {0};
    struct endpoints e;

    names.opened = endpoints_of(c, &e) == OK ? e.count + e.count_controllers : 0;
    for (; names.count < names.opened; names.count++) {
        names.at[names.count] = e.listeners[names.count].name;
    }
    names.at[names.count++] = inter_broker_listener(c);
    names.at[names.count++] = controller_listener(c);
    return names;
}

static enum err add(struct buf *to, struct bytes name, const char *why)
{
    return buf_add_format(to, "%s%.*s (%s)", to->len > 0 ? "; " : "", BYTES_ARG(name), why);
}

static enum err add_key(struct buf *to, enum config_key key, const char *why)
{
    return add(to, bytes_of(config_info(key)->name), why);
}

static bool applies_to(const struct config *c, struct bytes name, struct bytes listener,
                       bool is_for_tls)
{
    enum config_key key = config_listener_key(name);
    enum security_protocol protocol = listener_protocol(c, listener);
    bool found = listener_setting_is(name, listener, BYTES_NULL, key);

    if (is_for_tls) {
        return found && security_protocol_has_tls(protocol);
    }
    for (enum sasl_mechanism m = SASL_PLAIN; m < SASL_MECHANISM_COUNT; m++) {
        found = found || listener_setting_is(name, listener, bytes_of(sasl_mechanism_name(m)), key);
    }
    return found && security_protocol_has_sasl(protocol);
}

static enum err add_listener_settings(const struct config *c, const struct listener_names *names,
                                      struct buf *to)
{
    const struct config_extra *extra;

    for (int i = 0; (extra = config_extra(c, i)) != NULL; i++) {
        struct bytes name = bytes_of(extra->name);
        bool is_used = !config_is_listener_security(name);
        bool is_for_tls =
            !is_used && strstr(config_info(config_listener_key(name))->name, "ssl.") != NULL;

        for (int k = 0; !is_used && k < names->count; k++) {
            is_used = applies_to(c, name, names->at[k], is_for_tls);
        }
        if (!is_used) {
            TRY(add(to, name,
                    is_for_tls ? "it names no TLS listener of this node"
                               : "it names no SASL listener or mechanism of this node"));
        }
    }
    return OK;
}

static enum err add_certificate_settings(const struct config *c, const struct listener_names *names,
                                         struct buf *to)
{
    struct bytes general = config_text(c, CONFIG_SSL_CLIENT_AUTH);
    bool has_ssl = false, sasl_ssl_ignores = false, asks = false;

    for (int i = 0; i < names->opened; i++) {
        enum security_protocol p = listener_protocol(c, names->at[i]);
        struct bytes auth = config_of_listener(c, names->at[i], BYTES_NULL, CONFIG_SSL_CLIENT_AUTH);

        has_ssl = has_ssl || p == SECURITY_SSL;
        sasl_ssl_ignores = sasl_ssl_ignores || (p == SECURITY_SASL_SSL && auth.at == NULL);
        auth = auth.at == NULL && p == SECURITY_SSL ? general : auth;
        asks = asks || (security_protocol_has_tls(p) && auth.len > 0 &&
                        !bytes_equal_ignoring_case(auth, BYTES("none")));
    }
    if (!bytes_equal_ignoring_case(general, BYTES("none")) && (sasl_ssl_ignores || !has_ssl)) {
        TRY(add_key(to, CONFIG_SSL_CLIENT_AUTH,
                    sasl_ssl_ignores
                        ? "a SASL_SSL listener uses only listener.name.NAME.ssl.client.auth"
                        : "this node has no SSL listener"));
    }
    if (!asks && config_text(c, CONFIG_WEIR_SSL_CRL_LOCATION).len > 0) {
        TRY(add_key(to, CONFIG_WEIR_SSL_CRL_LOCATION,
                    "for clients, because no listener asks for their certificates"));
    }
    return OK;
}

static enum err add_super_users(const struct config *c, struct buf *to)
{
    struct bytes rest = config_text(c, CONFIG_SUPER_USERS);

    if (rest.len > 0 && config_text(c, CONFIG_AUTHORIZER_CLASS_NAME).len == 0) {
        return add_key(to, CONFIG_SUPER_USERS,
                       "without authorizer.class.name, every user may do everything");
    }
    while (rest.at != NULL) {
        struct bytes principal = bytes_trim(sasl_take_field(&rest, ';'));
        const char *flaw = principal.len == 0 ? NULL : acl_principal_flaw(principal);

        if (flaw != NULL) {
            TRY(buf_add_format(to, "%s%.*s in super.users (%s)", to->len > 0 ? "; " : "",
                               BYTES_ARG(principal), flaw));
        }
    }
    return OK;
}

enum err config_unused_protections(const struct config *c, struct buf *to)
{
    struct listener_names names = listener_names_of(c);

    TRY(add_listener_settings(c, &names, to));
    TRY(add_certificate_settings(c, &names, to));
    if (config_is_set(c, CONFIG_ALLOW_EVERYONE_IF_NO_ACL_FOUND) &&
        !config_bool(c, CONFIG_ALLOW_EVERYONE_IF_NO_ACL_FOUND) &&
        config_text(c, CONFIG_AUTHORIZER_CLASS_NAME).len == 0) {
        TRY(add_key(to, CONFIG_ALLOW_EVERYONE_IF_NO_ACL_FOUND,
                    "without authorizer.class.name, every user may do everything"));
    }
    return add_super_users(c, to);
}
