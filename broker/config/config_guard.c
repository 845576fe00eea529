/* broker/config/config_guard.c: which protective settings are rejected.
 *
 * RULE     A setting is rejected exactly if Kafka would protect something with it. The ssl.* and sasl.* settings only configure
 *          listeners of those protocols, so the listeners are rejected and the settings are not. An unused entry of
 *          listener.security.protocol.map is harmless, and common in compose files.
 * ACLS     Kafka's standard authorizer is built in. Any other class is rejected.
 */
#include "broker/config/config_guard.h"

#include "broker/config/config_value.h"

#define STANDARD_AUTHORIZER BYTES("org.apache.kafka.metadata.authorizer.StandardAuthorizer")
#define NO_SECURITY         "Weir supports neither TLS nor SASL, so the traffic would be unprotected. "

/* Only the default value of these settings is accepted. */
static const struct {
    enum config_key key;
    const char *reason;
} guards[] = {
    {CONFIG_ALTER_CONFIG_POLICY_CLASS_NAME,
     "Weir cannot load Java policies, so every change of settings would be allowed. Remove the "
     "setting to accept that"},
    {CONFIG_AUTHORIZER_CLASS_NAME,
     "Weir cannot load Java authorizers. Use "
     "org.apache.kafka.metadata.authorizer.StandardAuthorizer, which is built in"},
    {CONFIG_CLIENT_QUOTA_CALLBACK_CLASS,
     "Weir has no client quotas, so no client would be throttled. Remove the setting to accept "
     "that"},
    {CONFIG_CREATE_TOPIC_POLICY_CLASS_NAME,
     "Weir cannot load Java policies, so every new topic would be allowed. Remove the setting to "
     "accept that"},
    {CONFIG_PRINCIPAL_BUILDER_CLASS,
     "Weir has no authentication, so every client would be accepted. Remove the setting to accept "
     "that"},
    {CONFIG_SECURITY_INTER_BROKER_PROTOCOL, NO_SECURITY "Use PLAINTEXT to accept that"},
};

const char *config_guard(enum config_key key, struct bytes value)
{
    int64_t number;

    value = bytes_trim(value);
    if (key == CONFIG_LOG_CLEANER_THREADS && bytes_to_i64(value, &number) == OK && number == 0) {
        return "Weir would still compact topics. Use log.cleaner.enable=false instead";
    }
    if (key == CONFIG_AUTHORIZER_CLASS_NAME && bytes_equal(value, STANDARD_AUTHORIZER)) {
        return NULL;
    }

    for (size_t i = 0; value.len > 0 && i < COUNT_OF(guards); i++) {
        if (guards[i].key == key && !bytes_equal(value, bytes_of(config_info(key)->default_text))) {
            return guards[i].reason;
        }
    }
    return NULL;
}

/* ---- listeners ---- */

struct protocol_search {
    struct bytes listener;
    struct bytes protocol; /* null: no entry yet. If entries disagree, one that is not PLAINTEXT */
};

static bool is_plaintext(struct bytes protocol)
{
    return bytes_equal_ignoring_case(protocol, BYTES("PLAINTEXT"));
}

static void search_entry(void *context, struct bytes entry)
{
    struct protocol_search *s = context;
    ptrdiff_t colon = bytes_find(entry, ':');

    if (colon > 0 &&
        bytes_equal_ignoring_case(bytes_trim(bytes_slice(entry, 0, (size_t)colon)), s->listener) &&
        (s->protocol.at == NULL || is_plaintext(s->protocol))) {
        s->protocol = bytes_trim(bytes_slice(entry, (size_t)colon + 1, entry.len));
    }
}

/* A listener that the map leaves out uses the protocol it is named after. Null if there is none. */
static struct bytes protocol_of(const struct config *c, struct bytes listener)
{
    const enum config_key map = CONFIG_LISTENER_SECURITY_PROTOCOL_MAP;
    struct protocol_search s = {.listener = listener};

    config_list_each(config_text(c, map), search_entry, &s);
    if (s.protocol.at == NULL) {
        config_list_each(bytes_of(config_info(map)->default_text), search_entry, &s);
    }
    return s.protocol;
}

static enum err check_protocol(const struct config *c, enum config_key key, struct bytes listener)
{
    struct bytes protocol = protocol_of(c, listener);

    if (protocol.at != NULL && !is_plaintext(protocol)) {
        return fail(ERR_USAGE,
                    "%s: listener %.*s uses the protocol %.*s. " NO_SECURITY
                    "Remove the listener, or map it to PLAINTEXT to accept that",
                    config_info(key)->name, BYTES_ARG(listener), BYTES_ARG(protocol));
    }
    /* As in Kafka, controller listeners need no entry while the map has its default value. */
    bool implied = !config_is_set(c, CONFIG_LISTENER_SECURITY_PROTOCOL_MAP) &&
                   config_list_has(config_text(c, CONFIG_CONTROLLER_LISTENER_NAMES), listener);
    if (protocol.at == NULL && key == CONFIG_LISTENERS && !implied) {
        return fail(ERR_USAGE,
                    "listener %.*s has no protocol: add %.*s:PLAINTEXT to "
                    "listener.security.protocol.map",
                    BYTES_ARG(listener), BYTES_ARG(listener));
    }
    return OK;
}

struct listener_check {
    const struct config *config;
    enum config_key key;
    enum err err;
};

/* An element is "NAME" or "NAME://host:port". */
static void check_listener(void *context, struct bytes element)
{
    struct listener_check *l = context;
    ptrdiff_t colon = bytes_find(element, ':');

    if (l->err == OK) {
        l->err = check_protocol(l->config, l->key,
                                colon < 0 ? element : bytes_slice(element, 0, (size_t)colon));
    }
}

/* A broker does not open the controller listener, but connects to it: that one counts as well. */
static enum err check_listeners(const struct config *c)
{
    static const enum config_key keys[] = {CONFIG_LISTENERS, CONFIG_ADVERTISED_LISTENERS,
                                           CONFIG_CONTROLLER_LISTENER_NAMES,
                                           CONFIG_INTER_BROKER_LISTENER_NAME};

    for (size_t i = 0; i < COUNT_OF(keys); i++) {
        struct listener_check l = {.config = c, .key = keys[i]};

        config_list_each(config_text(c, keys[i]), check_listener, &l);
        TRY(l.err);
    }
    return OK;
}

/* ---- the other settings ---- */

static enum err check_setting(const char *name, enum config_key key, struct bytes value)
{
    const char *reason = config_guard(key, value);

    return reason == NULL ? OK : fail(ERR_USAGE, "%s is not supported: %s", name, reason);
}

/* Kafka would replace "${provider:path}" with a value from elsewhere. */
static bool needs_provider(const struct config *c, enum config_key key)
{
    struct bytes value = config_text(c, key);

    return config_info(key)->use == CONFIG_HONOURED &&
           config_text(c, CONFIG_CONFIG_PROVIDERS).len > 0 &&
           memmem(value.at, value.len, "${", 2) != NULL;
}

enum err config_guards_check(const struct config *c)
{
    const struct config_extra *extra;

    for (int i = 0; i < CONFIG_KEY_COUNT; i++) {
        enum config_key key = (enum config_key)i;

        if (!config_is_set(c, key)) {
            continue;
        }
        TRY(check_setting(config_info(key)->name, key, config_text(c, key)));
        if (needs_provider(c, key)) {
            return fail(ERR_USAGE, "%s: config.providers is not supported. Write the value itself",
                        config_info(key)->name);
        }
    }
    for (int i = 0; (extra = config_extra(c, i)) != NULL; i++) {
        TRY(check_setting(extra->name, config_name_of(bytes_of(extra->name)).key,
                          bytes_of(extra->value)));
    }
    return check_listeners(c);
}
