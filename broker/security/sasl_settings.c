/* broker/security/sasl_settings.c: looks up SASL settings and JAAS entries.
 *
 * A login module that is not one of Kafka's is refused, because it may be what protects the listener.
 */
#include "broker/security/sasl_settings.h"

#include "base/crypto.h"
#include "base/http_client.h"
#include "base/kerberos.h"
#include "broker/config/config_value.h"
#include "broker/image/listener_settings.h"
#include "protocol/sasl/resource.h"

enum { JAAS_FILE_BYTES_MAX = 1 << 20 };

struct bytes sasl_setting(const struct sasl_scope *scope, enum config_key key)
{
    struct config_view view = config_view_of(scope->node->config, NULL);

    return bytes_trim(listener_setting(&view, scope->listener,
                                       bytes_of(sasl_mechanism_name(scope->mechanism)), key));
}

enum err sasl_setting_number(const struct sasl_scope *scope, enum config_key key, int64_t *out)
{
    struct bytes text = sasl_setting(scope, key);

    *out = 0;
    if (text.len > 0 && !config_number(config_info(key)->type, text, out)) {
        return fail(ERR_USAGE, "%s must be a number", config_info(key)->name);
    }
    *out = MAX(*out, 0);
    return OK;
}

bool sasl_setting_flag(const struct sasl_scope *scope, enum config_key key)
{
    return bytes_equal_ignoring_case(sasl_setting(scope, key), BYTES("true"));
}

/* ---- JAAS ---- */

static struct bytes listener_section(struct arena *a, struct bytes listener)
{
    struct bytes name = arena_format(a, "%.*s.KafkaServer", BYTES_ARG(listener));
    uint8_t *at = (uint8_t *)(uintptr_t)name.at;

    for (size_t i = 0; at != NULL && i < listener.len; i++) {
        at[i] = at[i] >= 'A' && at[i] <= 'Z' ? at[i] | 0x20 : at[i];
    }
    return name;
}

static enum err read_file(const struct sasl_scope *scope, struct bytes path, struct arena *a,
                          const struct jaas_module **out)
{
    struct buf text;

    buf_init(&text, JAAS_FILE_BYTES_MAX);
    enum err e = sasl_file_read(scope->node->env, path, &text);
    if (e == OK) {
        e = jaas_parse_file(a, buf_view(&text), listener_section(a, scope->listener), out);
    }
    if (e == OK && *out == NULL) {
        e = jaas_parse_file(a, buf_view(&text), BYTES("KafkaServer"), out);
    }
    crypto_wipe(text.at, text.len);
    buf_deinit(&text);
    return e == OK ? OK : fail(ERR_USAGE, "JAAS file %.*s: %s", BYTES_ARG(path), err_reason());
}

static bool is_known_module(const struct jaas_module *m)
{
    for (enum sasl_mechanism i = SASL_PLAIN; i < SASL_MECHANISM_COUNT; i++) {
        if (bytes_equal(m->class_name, bytes_of(sasl_login_module(i)))) {
            return true;
        }
    }
    return false;
}

/* Java users name the Kerberos configuration in a system property. */
static void apply_kerberos_config(const struct config *config)
{
    const struct config_extra *extra;

    for (int i = 0; (extra = config_extra(config, i)) != NULL; i++) {
        if (strcmp(extra->name, "java.security.krb5.conf") == 0) {
            kerberos_use_config(extra->value);
        }
    }
}

enum err sasl_jaas(const struct sasl_scope *scope, struct arena *a, const struct jaas_module **out)
{
    struct config_view view = config_view_of(scope->node->config, NULL);
    struct bytes own = listener_own_setting(&view, scope->listener,
                                            bytes_of(sasl_mechanism_name(scope->mechanism)),
                                            CONFIG_SASL_JAAS_CONFIG);
    struct bytes path = config_text(scope->node->config, CONFIG_WEIR_SASL_JAAS_FILE);
    struct bytes line = sasl_setting(scope, CONFIG_SASL_JAAS_CONFIG);

    *out = NULL;
    if (scope->mechanism == SASL_GSSAPI) {
        apply_kerberos_config(scope->node->config);
    }
    if (own.len == 0 && path.len > 0) {
        TRY(read_file(scope, path, a, out));
    }
    if (*out == NULL && line.len > 0 && jaas_parse_line(a, line, out) != OK) {
        return fail(ERR_USAGE, "sasl.jaas.config: %s", err_reason());
    }
    for (const struct jaas_module *m = *out; m != NULL; m = m->next) {
        if (!is_known_module(m)) {
            return fail(ERR_USAGE, "Weir cannot load the JAAS login module %.*s; use %s",
                        BYTES_ARG(m->class_name), sasl_login_module(scope->mechanism));
        }
    }
    return OK;
}

/* ---- the node as a client ---- */

static enum config_key mechanism_key(bool to_controller)
{
    return to_controller ? CONFIG_SASL_MECHANISM_CONTROLLER_PROTOCOL
                         : CONFIG_SASL_MECHANISM_INTER_BROKER_PROTOCOL;
}

enum sasl_mechanism sasl_node_mechanism(const struct config *config, bool to_controller)
{
    return sasl_mechanism_find(bytes_trim(config_text(config, mechanism_key(to_controller))));
}

static struct bytes find_setting(const void *scope, const char *name)
{
    enum config_key key = config_find(bytes_of(name));

    return key == CONFIG_KEY_COUNT ? BYTES_NULL : sasl_setting(scope, key);
}

/* Without libcurl, every login to another node would fail later. */
static enum err check_token_endpoint(const struct sasl_credentials *credentials)
{
    struct http_client *client = NULL;

    TRY(sasl_url_is_http(credentials->token_url) ? http_client_open(&client) : OK);
    http_client_close(client);
    return OK;
}

enum err sasl_node_credentials(const struct node *n, struct bytes listener, bool to_controller,
                               struct arena *a, struct sasl_credentials *out)
{
    struct sasl_scope scope = {n, listener, sasl_node_mechanism(n->config, to_controller)};
    const char *setting = config_info(mechanism_key(to_controller))->name;
    const struct jaas_module *jaas = NULL;

    if (scope.mechanism == SASL_MECHANISM_COUNT) {
        return fail(ERR_USAGE, "%s must be " SASL_MECHANISM_NAMES, setting);
    }
    if (sasl_jaas(&scope, a, &jaas) != OK ||
        sasl_credentials_read(scope.mechanism, jaas, (struct sasl_lookup){find_setting, &scope},
                              out) != OK ||
        check_token_endpoint(out) != OK) {
        return fail(ERR_USAGE, "this node cannot log in at listener %.*s with %s=%s: %s",
                    BYTES_ARG(listener), setting, sasl_mechanism_name(scope.mechanism),
                    err_reason());
    }
    return OK;
}
