/* broker/outbound/outbound_settings.c: parses the properties of a client, and embeds the files that they name.
 *
 * FORMAT   The content of a file is the setting "weir.file.<name>", in base64. The setting with the path stays, but the path is only a
 *          label: it is never opened on a broker.
 */
#include "broker/outbound/outbound_settings.h"

#include "base/base64.h"
#include "base/crypto.h"
#include "broker/config/properties.h"
#include "broker/outbound/outbound_security.h"
#include "protocol/registry/client/registry_call.h"
#include "protocol/sasl/resource.h"

#define FILE_PREFIX "weir.file."

enum {
    ARENA_BYTES = 16 * OUTBOUND_PROPERTIES_BYTES_MAX,
    FILE_BYTES_MAX = 180 << 10, /* in base64, it fits in one line of properties */
    TIMEOUT_MS_MIN = 100,
    TIMEOUT_MS_MAX = 600 * 1000,
    REQUEST_TIMEOUT_MS = 30 * 1000, /* the defaults of Kafka's clients */
    SETUP_TIMEOUT_MS = 10 * 1000,
};

struct outbound_setting {
    const struct outbound_setting *next; /* newest first */
    struct bytes name, value;
};

static const struct {
    const char *content, *named_by;
} file_settings[OUTBOUND_FILE_COUNT] = {
    [OUTBOUND_KEYSTORE] = {FILE_PREFIX "keystore", "ssl.keystore.location"},
    [OUTBOUND_KEY] = {FILE_PREFIX "key", "ssl.key.location"},
    [OUTBOUND_TRUSTSTORE] = {FILE_PREFIX "truststore", "ssl.truststore.location"},
    [OUTBOUND_CRL] = {FILE_PREFIX "crl", "ssl.crl.location"},
    [OUTBOUND_KEYTAB] = {FILE_PREFIX "keytab", "the keytab option"},
    [OUTBOUND_OAUTH_CA] = {FILE_PREFIX "oauth.ca", "the JAAS option ssl.truststore.location"},
    [OUTBOUND_OAUTH_TOKEN] = {FILE_PREFIX "oauth.token", "sasl.oauthbearer.token.endpoint.url"},
    [OUTBOUND_REGISTRY_CA] = {FILE_PREFIX "registry.ca", "schema.registry.ssl.truststore.location"},
};

static enum err out_of_memory(void)
{
    return fail(ERR_NOMEM, "out of memory for client settings");
}

/* ---- parsing ---- */

static struct bytes get(const struct outbound_security *s, const char *name)
{
    const struct outbound_setting *setting = s->settings;

    while (setting != NULL && !bytes_equal(setting->name, bytes_of(name))) {
        setting = setting->next;
    }
    return setting == NULL ? BYTES_NULL : setting->value;
}

static struct bytes find_setting(const void *security, const char *name)
{
    return get(security, name);
}

static enum err add_setting(struct outbound_security *s, struct bytes name, struct bytes value)
{
    TRY(client_setting_check(name, value));
    struct outbound_setting *setting = ARENA_NEW(&s->arena, struct outbound_setting);
    name = arena_copy(&s->arena, client_setting_name(name));
    value = value.len == 0 ? BYTES("") : arena_copy(&s->arena, bytes_trim(value));
    if (setting == NULL || s->arena.exhausted) {
        return out_of_memory();
    }
    *setting = (struct outbound_setting){s->settings, name, value};
    s->settings = setting;
    return OK;
}

static enum err read_lines(struct outbound_security *s, struct bytes text)
{
    struct properties p;
    struct bytes name, value;

    if (text.len > OUTBOUND_PROPERTIES_BYTES_MAX) {
        return fail(ERR_USAGE, "the client settings and their files exceed %d KiB",
                    OUTBOUND_PROPERTIES_BYTES_MAX >> 10);
    }
    enum err e = properties_open(&p, text.len == 0 ? BYTES("") : text);
    while (e == OK && (e = properties_next(&p, &name, &value)) == OK) {
        e = add_setting(s, name, value);
    }
    int line = MAX(p.line, 1);
    properties_close(&p);
    return e == ERR_NOT_FOUND ? OK
                              : fail(e == ERR_NOMEM ? e : ERR_USAGE, "client settings, line %d: %s",
                                     line, err_reason());
}

static enum err read_timeout(const struct outbound_security *s, const char *name, int32_t *ms)
{
    struct bytes text = get(s, name);
    int64_t value = *ms;

    if (text.len > 0 &&
        (bytes_to_i64(text, &value) != OK || value < TIMEOUT_MS_MIN || value > TIMEOUT_MS_MAX)) {
        return fail(ERR_USAGE, "%s must be a number from %d to %d", name, TIMEOUT_MS_MIN,
                    TIMEOUT_MS_MAX);
    }
    *ms = (int32_t)value;
    return OK;
}

/* Without security.protocol, a certificate or a password would silently go unused, and the records would travel in the clear. */
static enum err check_protocol_is_set(const struct outbound_security *s)
{
    if (get(s, "security.protocol").at != NULL) {
        return OK;
    }
    for (const struct outbound_setting *x = s->settings; x != NULL; x = x->next) {
        if (bytes_starts_with(x->name, BYTES("ssl.")) ||
            bytes_starts_with(x->name, BYTES("sasl."))) {
            return fail(ERR_USAGE,
                        "the ssl.* and sasl.* settings have no effect without security.protocol; "
                        "set it to SSL, SASL_PLAINTEXT or SASL_SSL");
        }
    }
    return OK;
}

static enum err read_sasl(struct outbound_security *s)
{
    struct sasl_credentials *c = &s->credentials;
    enum err e = client_sasl_credentials(&s->arena, (struct sasl_lookup){find_setting, s}, NULL, c);

    if (e != OK) {
        return e == ERR_NOT_FOUND ? fail(ERR_USAGE, "%s", err_reason()) : e;
    }
    if (c->mechanism == SASL_GSSAPI && c->keytab.len == 0) {
        return fail(ERR_USAGE,
                    "GSSAPI needs a keytab, because the brokers cannot use a ticket cache; set the "
                    "JAAS options useKeyTab=true and keyTab");
    }
    s->files[OUTBOUND_KEYTAB].path = c->keytab;
    s->files[OUTBOUND_OAUTH_CA].path = c->ca_file;
    s->files[OUTBOUND_OAUTH_TOKEN].path =
        sasl_url_is_file(c->token_url) ? c->token_url : BYTES_NULL;
    return OK;
}

/* Reads every setting except the content of the files. */
static enum err read_settings(struct outbound_security *s, struct bytes properties)
{
    struct sasl_lookup lookup = {find_setting, s};

    *s = (struct outbound_security){.request_timeout_ms = REQUEST_TIMEOUT_MS,
                                    .setup_timeout_ms = SETUP_TIMEOUT_MS};
    arena_init(&s->arena, ARENA_BYTES);
    TRY(read_lines(s, properties));
    TRY(read_timeout(s, "request.timeout.ms", &s->request_timeout_ms));
    TRY(read_timeout(s, "socket.connection.setup.timeout.ms", &s->setup_timeout_ms));
    TRY(check_protocol_is_set(s));
    TRY(client_security_protocol(lookup, &s->has_tls, &s->has_sasl));
    TRY(s->has_tls ? client_tls_settings(lookup, &s->tls) : OK);
    s->client_id = get(s, "client.id");
    s->files[OUTBOUND_KEYSTORE].path = s->tls.keystore_location;
    s->files[OUTBOUND_KEY].path = s->tls.key_location;
    s->files[OUTBOUND_TRUSTSTORE].path = s->tls.truststore_location;
    s->files[OUTBOUND_CRL].path = s->tls.crl_location;
    s->files[OUTBOUND_REGISTRY_CA].path = get(s, file_settings[OUTBOUND_REGISTRY_CA].named_by);
    return s->has_sasl ? read_sasl(s) : OK;
}

static enum err decode_file(struct outbound_security *s, enum outbound_file file)
{
    struct bytes text = get(s, file_settings[file].content);
    enum err e =
        base64_decode(&s->arena, text.len == 0 ? BYTES("") : text, &s->files[file].content);

    if (e == ERR_NOMEM || (e == OK && s->files[file].content.len > 0)) {
        return e;
    }
    return fail(ERR_USAGE,
                "%s names a file, which the brokers do not read; use 'weir link', which sends its "
                "content, or put the content in %s as base64",
                file_settings[file].named_by, file_settings[file].content);
}

enum err outbound_security_read(struct outbound_security *s, struct bytes properties)
{
    struct sasl_credentials *c = &s->credentials;

    TRY(read_settings(s, properties));
    for (enum outbound_file file = 0; file < OUTBOUND_FILE_COUNT; file++) {
        TRY(s->files[file].path.len > 0 ? decode_file(s, file) : OK);
    }
    c->keytab = c->ticket_cache = c->ca_file = BYTES_NULL;
    c->keytab_content = s->files[OUTBOUND_KEYTAB].content;
    c->ca_text = s->files[OUTBOUND_OAUTH_CA].content;
    c->token = s->files[OUTBOUND_OAUTH_TOKEN].content;
    c->token_url = c->token.len > 0 ? BYTES_NULL : c->token_url;
    return OK;
}

enum err outbound_security_registry_login(struct outbound_security *s, struct bytes *authorization)
{
    *authorization = BYTES_NULL;
    for (const struct outbound_setting *x = s->settings; x != NULL; x = x->next) {
        TRY(registry_setting_check(x->name, x->value));
    }
    TRY(registry_login(&s->arena, (struct sasl_lookup){find_setting, s}, authorization));
    return s->arena.exhausted ? out_of_memory() : OK;
}

void outbound_security_deinit(struct outbound_security *s)
{
    arena_deinit(&s->arena);
}

enum err outbound_settings_check(struct bytes properties)
{
    struct outbound_security s;
    enum err e = outbound_security_read(&s, properties);

    outbound_security_deinit(&s);
    return e;
}

struct bytes outbound_settings_summary(struct arena *arena, struct bytes properties)
{
    struct outbound_security s;
    const struct sasl_credentials *c = &s.credentials;
    struct bytes text = BYTES("invalid settings");

    if (read_settings(&s, properties) == OK) {
        bool has_key = s.tls.keystore_location.len + s.tls.key_location.len + s.tls.key.len > 0;
        struct bytes user = c->mechanism == SASL_GSSAPI        ? c->principal
                            : c->mechanism == SASL_OAUTHBEARER ? c->client_id
                                                               : c->username;

        text = arena_format(arena, "%s%s%s%s%s%s%.*s", s.has_sasl ? "SASL_" : "",
                            s.has_tls ? "SSL" : "PLAINTEXT", has_key ? ", client certificate" : "",
                            s.has_sasl ? ", " : "",
                            s.has_sasl ? sasl_mechanism_name(c->mechanism) : "",
                            user.len > 0 ? " as " : "", BYTES_ARG(user.len > 0 ? user : BYTES("")));
    }
    outbound_security_deinit(&s);
    return text;
}

/* ---- embedding ---- */

static enum err embed_file(struct env *env, struct outbound_security *s, enum outbound_file file,
                           struct buf *text)
{
    struct bytes path = s->files[file].path;
    struct buf content;

    buf_init(&content, FILE_BYTES_MAX);
    enum err e = file == OUTBOUND_OAUTH_TOKEN ? sasl_url_read_file(env, path, &content)
                                              : sasl_file_read(env, path, &content);
    if (e != OK || content.len == 0) {
        e = fail(ERR_USAGE, "%s: %s", file_settings[file].named_by,
                 e == OK ? "the file is empty" : err_reason());
    } else {
        struct bytes encoded = base64_encode(&s->arena, buf_view(&content));

        /* The empty line ends a last line that has a continuation mark. */
        e = encoded.at == NULL ? out_of_memory()
                               : buf_add_format(text, "\n\n%s=%.*s\n", file_settings[file].content,
                                                BYTES_ARG(encoded));
    }
    crypto_wipe(content.at, content.len);
    buf_deinit(&content);
    return e;
}

static enum err check_stores(struct env *env, struct bytes properties)
{
    struct outbound_security s;
    struct tls_context *tls = NULL;
    enum err e = outbound_security_read(&s, properties);

    e = e == OK && s.has_tls ? outbound_security_load_tls(&s, env, &tls) : e;
    tls_context_unref(tls);
    outbound_security_deinit(&s);
    return e;
}

enum err outbound_settings_embed(struct env *env, struct arena *arena, struct bytes properties,
                                 struct bytes *out)
{
    struct outbound_security s;
    struct buf text;

    buf_init(&text, ARENA_BYTES);
    enum err e = read_settings(&s, properties);
    e = e == OK ? buf_add(&text, properties) : e;
    for (enum outbound_file file = 0; e == OK && file < OUTBOUND_FILE_COUNT; file++) {
        e = s.files[file].path.len > 0 ? embed_file(env, &s, file, &text) : OK;
    }
    e = e == OK ? check_stores(env, buf_view(&text)) : e;
    if (e == OK) {
        *out = text.len == 0 ? BYTES("") : arena_copy(arena, buf_view(&text));
        e = out->at == NULL ? out_of_memory() : OK;
    }
    buf_deinit(&text);
    outbound_security_deinit(&s);
    return e;
}
