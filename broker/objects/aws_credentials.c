/* broker/objects/aws_credentials.c: the sources of credentials, and their responses.
 *
 * The order is that of AWS's libraries: keys, web identity, the shared files, the container endpoint, the instance role. Only STS is
 * reached through a proxy, because the other two services are on this machine.
 */
#include "broker/objects/aws_credentials.h"

#include "base/calendar.h"
#include "base/http_client.h"
#include "base/log.h"
#include "broker/objects/s3_xml.h"
#include "protocol/sigv4.h"

#include <jansson.h>

enum {
    ARENA_BYTES_MAX = 16 << 20,
    RESPONSE_BYTES_MAX = 64 << 10,
    TIME_BYTES = 64,
    CONNECT_TIMEOUT_MS = 2000,
    TIMEOUT_MS = 5000,
    MS_PER_S = 1000,
    RENEW_BEFORE_S = 15 * 60,
    REREAD_S = 5 * 60, /* how often credentials without an expiry time are read again */
    USABLE_S_MIN = 10,
    LIFETIME_S_MAX = 24 * 3600,
    HTTP_OK = 200,
    HTTP_FORBIDDEN = 403,
    HTTP_NOT_FOUND = 404,
    HTTP_NOT_ALLOWED = 405,
    HTTP_TOO_MANY = 429,
    HTTP_SERVER_ERROR = 500,
};

struct fetch {
    struct env *env;
    struct arena arena;
    const struct s3_settings *settings;
    struct aws_credentials *out;
    struct buf body; /* the body of the last response */
    int status;
};

/* ---- responses ---- */

static bool copy_text(struct bytes text, char *to, size_t size)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.at[i] < ' ' || text.at[i] == 0x7f) {
            return false;
        }
    }
    return bytes_to_cstr(text.len == 0 ? BYTES("") : text, to, size) == OK;
}

static enum err set_keys(struct aws_credentials *out, struct bytes key_id, struct bytes secret,
                         struct bytes token)
{
    bool ok = key_id.len > 0 && secret.len > 0 &&
              copy_text(key_id, out->key_id, sizeof(out->key_id)) &&
              copy_text(secret, out->secret, sizeof(out->secret)) &&
              copy_text(token, out->token, sizeof(out->token));

    return ok ? OK : fail(ERR_MALFORMED, "a key is missing, too long or has a control character");
}

/* RFC 3339: 2026-01-31T23:59:59Z, also with a fraction or an offset. */
static enum err set_expiry(struct aws_credentials *out, const char *text)
{
    struct rfc3339_time time;

    out->expires_ms = 0;
    if (text[0] == 0) {
        return OK;
    }
    if (!rfc3339_parse(bytes_of(text), RFC3339_FULL | RFC3339_LENIENT, &time)) {
        return fail(ERR_MALFORMED, "the expiry time is invalid");
    }
    out->expires_ms = MAX(time.seconds * MS_PER_S, 1);
    return OK;
}

static struct bytes member(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));

    return bytes_of(text == NULL ? "" : text);
}

enum err aws_credentials_of_json(struct bytes text, struct aws_credentials *out)
{
    json_t *root = text.len == 0 ? NULL : json_loadb((const char *)text.at, text.len, 0, NULL);
    enum err e = set_keys(out, member(root, "AccessKeyId"), member(root, "SecretAccessKey"),
                          member(root, "Token"));

    e = e == OK ? set_expiry(out, (const char *)member(root, "Expiration").at) : e;
    json_decref(root);
    return e;
}

#define STS_CREDENTIALS \
    "AssumeRoleWithWebIdentityResponse/AssumeRoleWithWebIdentityResult/Credentials/"

static enum err take_element(void *context, struct bytes path, struct bytes text)
{
    struct aws_credentials *out = context;
    char expiry[TIME_BYTES];
    bool ok = true;

    text = bytes_trim(text);
    if (bytes_equal(path, BYTES(STS_CREDENTIALS "AccessKeyId"))) {
        ok = copy_text(text, out->key_id, sizeof(out->key_id));
    } else if (bytes_equal(path, BYTES(STS_CREDENTIALS "SecretAccessKey"))) {
        ok = copy_text(text, out->secret, sizeof(out->secret));
    } else if (bytes_equal(path, BYTES(STS_CREDENTIALS "SessionToken"))) {
        ok = copy_text(text, out->token, sizeof(out->token));
    } else if (bytes_equal(path, BYTES(STS_CREDENTIALS "Expiration"))) {
        ok = copy_text(text, expiry, sizeof(expiry)) && set_expiry(out, expiry) == OK;
    }
    return ok ? OK : fail(ERR_MALFORMED, "a key or the expiry time is invalid");
}

enum err aws_credentials_of_xml(struct bytes text, struct aws_credentials *out)
{
    out->key_id[0] = out->secret[0] = out->token[0] = 0;
    out->expires_ms = 0;
    TRY(s3_xml_walk(text, take_element, out));
    return out->key_id[0] != 0 && out->secret[0] != 0 ? OK
                                                      : fail(ERR_MALFORMED, "a key is missing");
}

struct aws_credentials_times aws_credentials_times(const struct aws_credentials *c, int64_t wall_ms)
{
    if (c->expires_ms == 0) {
        return (struct aws_credentials_times){(uint64_t)REREAD_S * US_PER_S,
                                              (uint64_t)LIFETIME_S_MAX * US_PER_S};
    }
    int64_t left_s = (c->expires_ms - wall_ms) / MS_PER_S;
    uint64_t usable_s = (uint64_t)MIN(MAX(left_s, USABLE_S_MIN), LIFETIME_S_MAX);
    return (struct aws_credentials_times){
        (usable_s - MIN(usable_s / 2, (uint64_t)RENEW_BEFORE_S)) * US_PER_S, usable_s * US_PER_S};
}

/* ---- requests ---- */

/* Sends one HTTP request. Returns OK for any complete response, whatever its status. */
static enum err request(struct fetch *f, struct http_call call)
{
    struct http_client_response response = {.body = &f->body};

    if (f->arena.exhausted) {
        return fail(ERR_NOMEM, "out of memory");
    }
    buf_reset(&f->body);
    call.connect_timeout_ms = CONNECT_TIMEOUT_MS;
    call.timeout_ms = TIMEOUT_MS;
    call.ca_file = f->settings->ca_file;
    enum err e = http_send(&call, &response);
    f->status = response.status;
    if (e != OK) {
        log_debug("request for AWS credentials failed", "reason=\"%s\"", err_reason());
        return fail(e == ERR_USAGE ? e : ERR_AGAIN, "%s",
                    e == ERR_USAGE ? "its URL, token or CA file is invalid"
                    : e == ERR_LIMIT
                        ? "its response is too large"
                        : "it cannot be reached, or its TLS certificate is not trusted");
    }
    return OK;
}

static enum err check_status(const struct fetch *f)
{
    char code[TIME_BYTES];

    if (f->status == HTTP_OK) {
        return OK;
    }
    s3_xml_find(buf_view(&f->body), "ErrorResponse/Error/Code", code, sizeof(code));
    bool is_temporary = f->status >= HTTP_SERVER_ERROR || f->status == HTTP_TOO_MANY ||
                        strcmp(code, "IDPCommunicationError") == 0 ||
                        strcmp(code, "Throttling") == 0;
    return fail(is_temporary ? ERR_AGAIN : ERR_USAGE, "it responded with status %d%s%s", f->status,
                code[0] == 0 ? "" : " ", code);
}

static enum err read_token(struct fetch *f, struct bytes path, struct bytes *out)
{
    const char *name = (const char *)arena_format(&f->arena, "%.*s", BYTES_ARG(path)).at;
    enum err e = name == NULL ? ERR_NOMEM : aws_file_read(f->env, &f->arena, name, out);

    if (e != OK) {
        return fail(e == ERR_NOMEM ? e : ERR_USAGE, "its token file %s",
                    e == ERR_NOT_FOUND ? "does not exist" : "cannot be read");
    }
    *out = bytes_trim(*out);
    return OK;
}

static enum err from_web_identity(struct fetch *f, struct bytes token_file, struct bytes role_arn)
{
    const struct http_client_header type = {BYTES("Content-Type"),
                                            BYTES("application/x-www-form-urlencoded")};
    struct sigv4_field form[] = {{BYTES("WebIdentityToken"), BYTES_NULL},
                                 {BYTES("Action"), BYTES("AssumeRoleWithWebIdentity")},
                                 {BYTES("Version"), BYTES("2011-06-15")},
                                 {BYTES("RoleArn"), role_arn},
                                 {BYTES("RoleSessionName"), f->settings->role_session_name}};

    f->out->source = "web identity";
    if (role_arn.len == 0 || f->settings->sts_url.len == 0) {
        return fail(ERR_USAGE, "set %s",
                    role_arn.len == 0 ? "AWS_ROLE_ARN" : "weir.remote.s3.sts.endpoint");
    }
    TRY(read_token(f, token_file, &form[0].value));
    TRY(request(f, (struct http_call){.url = (const char *)f->settings->sts_url.at,
                                      .body = sigv4_query(&f->arena, form, COUNT_OF(form)),
                                      .headers = &type,
                                      .header_count = 1,
                                      .uses_proxy = true}));
    TRY(check_status(f));
    return aws_credentials_of_xml(buf_view(&f->body), f->out);
}

/* Returns ERR_NOT_FOUND if the profile has no credentials. */
static enum err from_profile(struct fetch *f)
{
    static const char *const unsupported[] = {"role_arn", "credential_process", "sso_session",
                                              "sso_start_url"};
    struct aws_profile p;

    f->out->source = "the AWS profile";
    enum err e = aws_profile_read(f->env, &f->arena, &f->settings->profile, &p);
    if (e != OK) {
        return fail(e, "a shared file cannot be read");
    }
    if (aws_profile_value(&p, "web_identity_token_file").len > 0) {
        return from_web_identity(f, aws_profile_value(&p, "web_identity_token_file"),
                                 aws_profile_value(&p, "role_arn"));
    }
    for (size_t i = 0; i < COUNT_OF(unsupported); i++) {
        if (aws_profile_value(&p, unsupported[i]).len > 0) {
            return fail(ERR_USAGE,
                        "%s is not supported; use access keys, web identity or a role of the "
                        "container or instance",
                        unsupported[i]);
        }
    }
    struct bytes key_id = aws_profile_value(&p, "aws_access_key_id");
    return key_id.len == 0
               ? ERR_NOT_FOUND
               : set_keys(f->out, key_id, aws_profile_value(&p, "aws_secret_access_key"),
                          aws_profile_value(&p, "aws_session_token"));
}

static enum err from_container(struct fetch *f)
{
    struct http_client_header token = {BYTES("Authorization"), f->settings->container_token};

    f->out->source = "the container endpoint";
    if (f->settings->container_token_file.len > 0) {
        TRY(read_token(f, f->settings->container_token_file, &token.value));
    }
    TRY(request(f, (struct http_call){.url = (const char *)f->settings->container_url.at,
                                      .headers = &token,
                                      .header_count = token.value.len > 0}));
    TRY(check_status(f));
    return aws_credentials_of_json(buf_view(&f->body), f->out);
}

static const char *metadata_url(struct fetch *f, const char *path, struct bytes name)
{
    return (const char *)arena_format(&f->arena, "%.*s/latest/%s%.*s",
                                      BYTES_ARG(f->settings->metadata_url), path, BYTES_ARG(name))
        .at;
}

static enum err from_instance(struct fetch *f)
{
    static const char roles[] = "meta-data/iam/security-credentials/";
    struct http_client_header header = {BYTES("X-aws-ec2-metadata-token-ttl-seconds"),
                                        BYTES("300")};
    struct http_call call = {.url = metadata_url(f, "api/token", BYTES("")),
                             .method = "PUT",
                             .body = BYTES(""),
                             .headers = &header,
                             .header_count = 1};

    f->out->source = "the instance role (no other source is configured)";
    TRY(request(f, call));
    /* Version 1 of the instance metadata service has no tokens, and refuses the token request. */
    bool has_token =
        f->status != HTTP_FORBIDDEN && f->status != HTTP_NOT_FOUND && f->status != HTTP_NOT_ALLOWED;
    TRY(has_token ? check_status(f) : OK);
    header = (struct http_client_header){BYTES("X-aws-ec2-metadata-token"),
                                         arena_copy(&f->arena, bytes_trim(buf_view(&f->body)))};
    call = (struct http_call){
        .url = metadata_url(f, roles, BYTES("")), .headers = &header, .header_count = has_token};
    TRY(request(f, call));
    TRY(f->status == HTTP_NOT_FOUND ? fail(ERR_USAGE, "the instance has no role")
                                    : check_status(f));
    call.url =
        metadata_url(f, roles, sigv4_encode(&f->arena, bytes_trim(buf_view(&f->body)), false));
    TRY(request(f, call));
    TRY(check_status(f));
    return aws_credentials_of_json(buf_view(&f->body), f->out);
}

/* Returns ERR_NOT_FOUND if no source is configured. */
static enum err from_chain(struct fetch *f)
{
    const struct s3_settings *s = f->settings;

    if (s->key_id.len > 0) {
        f->out->source = s->keys_are_settings ? "the broker's settings" : "the environment";
        return set_keys(f->out, s->key_id, s->secret, s->token);
    }
    if (s->token_file.len > 0) {
        return from_web_identity(f, s->token_file, s->role_arn);
    }
    enum err e = from_profile(f);
    if (e != ERR_NOT_FOUND) {
        return e;
    }
    return s->container_url.len > 0  ? from_container(f)
           : s->metadata_url.len > 0 ? from_instance(f)
                                     : ERR_NOT_FOUND;
}

enum err aws_credentials_fetch(struct env *env, const struct s3_settings *s,
                               struct aws_credentials *out)
{
    struct fetch f = {.env = env, .settings = s, .out = out};

    out->expires_ms = 0;
    arena_init(&f.arena, ARENA_BYTES_MAX);
    buf_init(&f.body, RESPONSE_BYTES_MAX);
    enum err e = from_chain(&f);
    buf_deinit(&f.body);
    arena_deinit(&f.arena);
    if (e == ERR_NOT_FOUND) {
        return fail(ERR_USAGE,
                    "the broker has no credentials for S3: set AWS_ACCESS_KEY_ID and "
                    "AWS_SECRET_ACCESS_KEY, or give it a role");
    }
    return e == OK ? OK
                   : fail(e == ERR_MALFORMED ? ERR_USAGE : e,
                          "cannot get credentials for S3 from %s: %s", out->source, err_reason());
}
