/* broker/clients/local_settings.c: the checks for the security settings of listeners.
 *
 * A controller's listener also accepts TLS settings for other brokers, so that a broker which they keep from starting can be repaired.
 * The exception is ssl.client.auth=none, which repairs nothing and can lock the other nodes out.
 */
#include "broker/clients/local_settings.h"

#include "broker/config/listener_protocol.h"
#include "broker/config/log_dirs.h"
#include "broker/core/node.h"
#include "broker/image/cordon.h"
#include "broker/image/listener_settings.h"
#include "broker/security/listener_tls.h"

static const char wrong_broker[] = "must be sent to the broker that it is for";

/* Returns -1 for the defaults of all brokers. */
static int32_t broker_of(const struct config_alteration *a)
{
    int64_t id;

    return bytes_to_i64(a->name, &id) == OK ? (int32_t)id : -1;
}

bool local_settings_are_own(const struct request *rq, const struct config_alteration *a)
{
    return broker_of(a) == rq->core->node->broker_id;
}

static struct bytes stored_value(const struct request *rq, const struct config_alteration *a,
                                 struct bytes name)
{
    const struct image_resource *r = image_resource_find(rq->image, RESOURCE_BROKER, a->name);

    return r == NULL ? BYTES_NULL
                     : own_config((struct own_configs){r->configs, r->config_count}, name);
}

static bool applies_to_tls(const struct config *config, struct bytes name, struct bytes listener)
{
    return listener_setting_is(name, listener, BYTES_NULL, config_listener_key(name)) &&
           security_protocol_has_tls(listener_protocol(config, listener));
}

/* Returns the listener that the setting's prefix names, among those that this node opens or
 * connects to. Returns null if there is none. */
static struct bytes own_listener_of(const struct core *c, struct bytes name)
{
    const struct endpoints *own = &c->node->endpoints;
    const struct bytes dialed[] = {controller_listener(c->config),
                                   inter_broker_listener(c->config)};
    int opened = own->count + own->count_controllers;

    for (int i = 0; i < opened + (int)COUNT_OF(dialed); i++) {
        struct bytes listener = i < opened ? own->listeners[i].name : dialed[i - opened];

        if (listener.len > 0 &&
            listener_setting_is(name, listener, BYTES_NULL, config_listener_key(name))) {
            return listener;
        }
    }
    return BYTES_NULL;
}

/* Settings can be stored before the restart that adds their listener, as in Kafka. On a secured node, an unknown name is more likely a
 * misspelling that would leave a listener unprotected. */
static bool names_present_or_future_tls_listener(const struct core *c, struct bytes name)
{
    struct bytes listener = own_listener_of(c, name);

    return listener.at == NULL ? c->node->tls == NULL : applies_to_tls(c->config, name, listener);
}

/* A broker's registration does not list its security protocols, so this function uses the local listener.security.protocol.map. */
static bool names_registered_tls_listener(const struct request *rq, int32_t broker,
                                          struct bytes name)
{
    const struct image_broker *b = image_broker_find(rq->image, broker);
    bool found = false;

    for (int32_t i = 0; !found && b != NULL && i < b->endpoint_count; i++) {
        found = applies_to_tls(rq->core->config, name, b->endpoints[i].listener);
    }
    return found;
}

static bool uses_general_client_auth(const struct request *rq)
{
    const struct endpoints *own = &rq->core->node->endpoints;
    struct config_view view = config_view_of(rq->core->config, rq->image);
    bool found = false;

    for (int i = 0; !found && i < own->count + own->count_controllers; i++) {
        struct bytes listener = own->listeners[i].name;

        found =
            listener_protocol(view.config, listener) == SECURITY_SSL &&
            listener_own_setting(&view, listener, BYTES_NULL, CONFIG_SSL_CLIENT_AUTH).at == NULL;
    }
    return found;
}

/* The next functions return the rest of a sentence that begins with the setting's name, or NULL if the change is acceptable. */

static const char *tls_problem(const struct request *rq, const struct config_alteration *a,
                               const struct image_config *put)
{
    enum config_key general = config_find(put->key);
    bool ends_client_auth = config_name_of(put->key).key == CONFIG_SSL_CLIENT_AUTH &&
                            bytes_equal_ignoring_case(bytes_trim(put->value), BYTES("none"));

    if (!local_settings_are_own(rq, a)) {
        return rq->to_controller && !ends_client_auth &&
                       (stored_value(rq, a, put->key).at != NULL ||
                        names_registered_tls_listener(rq, broker_of(a), put->key))
                   ? NULL
                   : wrong_broker;
    }
    if (general == CONFIG_KEY_COUNT && !names_present_or_future_tls_listener(rq->core, put->key)) {
        return "would have no effect: it names no TLS listener of this broker";
    }
    if (general == CONFIG_SSL_CLIENT_AUTH && !ends_client_auth && !uses_general_client_auth(rq)) {
        return "would have no effect: no listener of this broker uses it. For a TLS listener, set "
               "listener.name.NAME.ssl.client.auth";
    }
    return NULL;
}

static const char *security_problem(const struct request *rq, const struct config_alteration *a,
                                    const struct image_config *put)
{
    enum config_key key = config_listener_key(put->key);
    struct config_name parts = config_name_of(put->key);

    if (listener_tls_reloads_name(put->key) || key == CONFIG_SSL_KEYSTORE_TYPE ||
        key == CONFIG_SSL_TRUSTSTORE_TYPE) {
        return tls_problem(rq, a, put);
    }
    /* A node without a secured listener stores sasl.* settings, as release 0.1.0 did. */
    if (config_is_listener_security(put->key) &&
        (rq->core->node->tls != NULL || key == CONFIG_SSL_PRINCIPAL_MAPPING_RULES)) {
        return "is read only at startup: change it in the configuration and restart";
    }
    return parts.of_listener && bytes_starts_with(parts.base, BYTES("ssl."))
               ? "would have no effect: Weir does not use this setting"
               : NULL;
}

static bool is_subset(struct bytes list, struct bytes of)
{
    for (struct bytes one; log_dirs_next(&list, &one);) {
        if (of.len == 0 || !log_dirs_has(of, one)) {
            return false;
        }
    }
    return true;
}

/* Only the broker itself knows its paths. Others may remove paths, because the broker may be down. */
static const char *cordon_problem(const struct request *rq, const struct config_alteration *a,
                                  struct bytes list)
{
    const struct image_broker *b = image_broker_find(rq->image, broker_of(a));

    list = bytes_trim(list);
    if (local_settings_are_own(rq, a)) {
        return log_dirs_can_cordon(rq->core->config, list) ? NULL : LOG_DIRS_CORDON_RULE;
    }
    return b != NULL && b->log_dir_count > 1 && !bytes_equal(list, BYTES("*")) &&
                   !is_subset(list, stored_value(rq, a, CORDON_SETTING))
               ? wrong_broker
               : NULL;
}

static const char *problem_of(const struct request *rq, const struct config_alteration *a,
                              const struct image_config *put)
{
    struct bytes stored = stored_value(rq, a, put->key);

    if (put->value.at == NULL) { /* the broker has to validate the TLS settings that remain */
        return listener_tls_reloads_name(put->key) && a->name.len > 0 &&
                       !local_settings_are_own(rq, a) && !rq->to_controller
                   ? wrong_broker
                   : NULL;
    }
    if (stored.at != NULL && bytes_equal(stored, put->value)) {
        return NULL;
    }
    if (config_find(put->key) == CONFIG_CORDONED_LOG_DIRS) {
        return cordon_problem(rq, a, put->value);
    }
    return security_problem(rq, a, put);
}

void local_settings_check(const struct request *rq, struct config_alteration *a)
{
    for (int32_t i = 0; i < a->put_count && a->error == KAFKA_NONE; i++) {
        struct bytes name = a->puts[i].key;
        const char *problem = problem_of(rq, a, &a->puts[i]);

        if (problem != NULL) {
            a->error = rq->to_controller && config_find(name) == CONFIG_CORDONED_LOG_DIRS
                           ? KAFKA_INVALID_CONFIG
                           : KAFKA_INVALID_REQUEST;
            a->message = arena_format(rq->arena, "%.*s %s.", BYTES_ARG(name), problem);
        }
    }
}
