/* broker/security/sasl_server.c: configures the mechanisms of every SASL listener at startup, and frees them.
 *
 * Everything that can be checked without the network is checked here, so that a mistake fails startup instead of every login.
 */
#include "broker/security/sasl_server.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/config/listener_protocol.h"
#include "broker/image/listener_settings.h"
#include "broker/security/credential_maintenance.h"
#include "broker/security/delegation_tokens.h"
#include "broker/security/kerberos_names.h"
#include "broker/security/oauth_keys.h"
#include "broker/security/oauth_settings.h"
#include "broker/security/sasl_internal.h"
#include "broker/security/scram_users.h"

enum { ARENA_BYTES_MAX = 64 << 20, LOGIN_LANE_WIDTH = 2 };

#define KAFKA_SECURITY BYTES("org.apache.kafka.common.security.")

enum err sasl_check_class(const struct sasl_offer *offer, enum config_key key,
                          const char *const *known)
{
    struct bytes name = sasl_setting(&offer->scope, key);
    bool found = name.len == 0;

    for (; *known != NULL && bytes_starts_with(name, KAFKA_SECURITY); known++) {
        found =
            found || bytes_equal(bytes_slice(name, KAFKA_SECURITY.len, name.len), bytes_of(*known));
    }
    return found ? OK
                 : fail(ERR_USAGE,
                        "%s: Weir cannot load the Java class %.*s. Remove the setting to use the "
                        "built-in validation",
                        config_info(key)->name, BYTES_ARG(name));
}

/* Returns true if the JAAS section has modules only for other mechanisms. Kafka starts in that case, but fails every login with the
 * offer's mechanism. */
static bool lacks_module(const struct sasl_offer *offer, const struct jaas_module *jaas)
{
    const struct sasl_scope *scope = &offer->scope;
    bool needs_module = scope->mechanism == SASL_OAUTHBEARER ? oauth_jwks_url(scope, NULL).len == 0
                                                             : !sasl_is_scram(scope->mechanism);

    return needs_module && jaas != NULL && offer->module == NULL &&
           sasl_setting(scope, CONFIG_SASL_SERVER_CALLBACK_HANDLER_CLASS).len == 0;
}

/* Checks that other nodes would accept this node's own OAuth tokens. A node without a token endpoint makes unsigned tokens. The other
 * nodes have the same listener settings, so they would reject those tokens if this listener verifies signatures. */
static enum err check_own_tokens(const struct sasl_offer *offer)
{
    const struct sasl_scope *scope = &offer->scope;
    const struct node *n = scope->node;
    bool to_controller = bytes_equal_ignoring_case(scope->listener, controller_listener(n->config));
    bool is_dialed = to_controller ||
                     (n->is_broker &&
                      bytes_equal_ignoring_case(scope->listener, inter_broker_listener(n->config)));

    if (offer->keys != NULL && is_dialed && node_has_others(n) &&
        sasl_node_mechanism(n->config, to_controller) == SASL_OAUTHBEARER &&
        sasl_setting(scope, CONFIG_SASL_OAUTHBEARER_TOKEN_ENDPOINT_URL).len == 0) {
        return fail(ERR_USAGE,
                    "it verifies signatures, so nodes cannot log in with unsigned tokens; set "
                    "sasl.oauthbearer.token.endpoint.url");
    }
    return OK;
}

/* Sets *is_usable if the listener should offer the mechanism. */
static enum err offer_configure(struct sasl_server *server, struct sasl_offer *offer,
                                bool *is_usable)
{
    enum sasl_mechanism mechanism = offer->scope.mechanism;
    const struct jaas_module *jaas = NULL;

    TRY(sasl_jaas(&offer->scope, &server->arena, &jaas));
    offer->module = jaas_find(jaas, sasl_login_module(mechanism));
    *is_usable = !lacks_module(offer, jaas);
    if (!*is_usable) {
        log_warn(
            "a SASL mechanism is not offered, because the JAAS configuration lacks its login "
            "module",
            "listener=%.*s mechanism=%s", BYTES_ARG(offer->scope.listener),
            sasl_mechanism_name(mechanism));
        return OK;
    }
    TRY(sasl_setting_number(&offer->scope, CONFIG_CONNECTIONS_MAX_REAUTH_MS, &offer->session_ms));
    return mechanism == SASL_PLAIN         ? sasl_plain_configure(server, offer)
           : mechanism == SASL_OAUTHBEARER ? sasl_oauth_configure(server, offer)
           : mechanism == SASL_GSSAPI      ? sasl_kerberos_configure(server, offer)
                                           : sasl_scram_configure(server, offer);
}

static enum err listener_configure(struct node *n, struct sasl_listener *l)
{
    struct config_view view = config_view_of(n->config, NULL);
    struct bytes list =
        listener_setting(&view, l->name, BYTES_NULL, CONFIG_SASL_ENABLED_MECHANISMS);
    uint32_t seen = 0;

    while (list.at != NULL) {
        struct bytes name = bytes_trim(sasl_take_field(&list, ','));
        enum sasl_mechanism mechanism = sasl_mechanism_find(name);

        if (name.len == 0 || (seen & 1U << mechanism) != 0) {
            continue;
        }
        if (mechanism == SASL_MECHANISM_COUNT) {
            return fail(ERR_USAGE, "sasl.enabled.mechanisms: %.*s is not " SASL_MECHANISM_NAMES,
                        BYTES_ARG(name));
        }
        seen |= 1U << mechanism;
        struct sasl_offer *offer = &l->offers[l->count];
        bool is_usable = false;
        offer->scope = (struct sasl_scope){n, l->name, mechanism};
        if (offer_configure(n->sasl, offer, &is_usable) != OK || check_own_tokens(offer) != OK) {
            l->count++; /* so that sasl_free() frees what the offer has allocated */
            return fail(ERR_USAGE, "listener %.*s, mechanism %s: %s", BYTES_ARG(l->name),
                        sasl_mechanism_name(mechanism), err_reason());
        }
        l->count += is_usable;
    }
    return l->count > 0 ? OK
                        : fail(ERR_USAGE,
                               "listener %.*s: sasl.enabled.mechanisms is empty, or the JAAS "
                               "configuration has a login module for none of them",
                               BYTES_ARG(l->name));
}

static bool uses_sasl(const struct node *n, int listener)
{
    return security_protocol_has_sasl(
        listener_protocol(n->config, n->endpoints.listeners[listener].name));
}

enum err sasl_start(struct node *n)
{
    int count = n->endpoints.count + n->endpoints.count_controllers;
    bool needed = delegation_tokens_enabled(n->config) ||
                  config_text(n->config, CONFIG_WEIR_SASL_SCRAM_INITIAL_USERS).len > 0;

    for (int i = 0; i < count; i++) {
        needed = needed || uses_sasl(n, i);
    }
    if (!needed) {
        return OK;
    }
    struct sasl_server *server = n->sasl = mem_zalloc(1, sizeof(*server));
    if (server == NULL) {
        return fail(ERR_NOMEM, "out of memory for SASL");
    }
    arena_init(&server->arena, ARENA_BYTES_MAX);
    TRY(env_lane_new(n->env, "login", LOGIN_LANE_WIDTH, &server->login_lane));
    TRY(env_lane_new(n->env, "oauth keys", 1, &server->keys_lane));
    TRY(scram_users_start(n));
    for (int i = 0; i < count; i++) {
        if (uses_sasl(n, i)) {
            struct sasl_listener *l = &server->listeners[server->listener_count++];
            l->name = n->endpoints.listeners[i].name;
            TRY(listener_configure(n, l));
        }
    }
    return credential_maintenance_new(n);
}

void sasl_stop(struct node *n)
{
    if (n->sasl != NULL && n->sasl->login_lane != NULL) {
        env_lane_free(n->env, n->sasl->login_lane);
    }
    if (n->sasl != NULL && n->sasl->keys_lane != NULL) {
        env_lane_free(n->env, n->sasl->keys_lane);
    }
}

void sasl_free(struct node *n)
{
    struct sasl_server *server = n->sasl;

    if (server == NULL) {
        return;
    }
    for (int i = 0; i < n->core_count; i++) {
        while (!list_empty(&server->waiting[i])) {
            sasl_session_free(CONTAINER_OF(list_take_first(&server->waiting[i]),
                                           struct sasl_session, waiting_link));
        }
    }
    for (int i = 0; i < server->listener_count; i++) {
        for (int k = 0; k < server->listeners[i].count; k++) {
            oauth_keys_free(server->listeners[i].offers[k].keys);
            kerberos_names_free(server->listeners[i].offers[k].names);
        }
    }
    arena_deinit(&server->arena);
    mem_free(server);
    n->sasl = NULL;
}
