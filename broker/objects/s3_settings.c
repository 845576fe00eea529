/* broker/objects/s3_settings.c: resolves and validates the S3 settings.
 *
 * A setting of the broker wins over a variable, that over the AWS profile, and that over the default. This is the only file that
 * knows AWS's addresses.
 */
#include "broker/objects/s3_settings.h"

#include "base/text.h"
#include "broker/config/config.h"
#include "broker/objects/object_store.h"

enum { BUCKET_BYTES_MAX = 255, PREFIX_BYTES_MAX = 256, LABEL_BYTES_MAX = 63 };

#define LOWER  "abcdefghijklmnopqrstuvwxyz"
#define UPPER  "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define DIGITS "0123456789"

struct reading {
    struct arena *arena;
    const struct config *config;
    char *const *variables;
    struct aws_profile profile;
    struct s3_settings *out;
};

struct url {
    bool is_https;
    struct bytes host, path; /* the host with its port; the path without a final '/' */
};

static struct bytes terminated(const struct reading *r, struct bytes text)
{
    return text.len == 0 ? BYTES("") : arena_format(r->arena, "%.*s", BYTES_ARG(text));
}

static struct bytes variable(const struct reading *r, const char *name)
{
    for (char *const *v = r->variables; v != NULL && *v != NULL; v++) {
        if (strncmp(*v, name, strlen(name)) == 0 && (*v)[strlen(name)] == '=') {
            return terminated(r, bytes_trim(bytes_of(*v + strlen(name) + 1)));
        }
    }
    return BYTES("");
}

static struct bytes setting(const struct reading *r, enum config_key key)
{
    return terminated(r, bytes_trim(config_text(r->config, key)));
}

static struct bytes either(struct bytes first, struct bytes second)
{
    return first.len > 0 ? first : second;
}

/* The setting, else the variable, else the profile's value. */
static struct bytes lookup(const struct reading *r, enum config_key key, const char *name,
                           const char *other_name, const char *profile_key)
{
    struct bytes named =
        either(variable(r, name), other_name == NULL ? BYTES("") : variable(r, other_name));

    return either(either(setting(r, key), named),
                  terminated(r, aws_profile_value(&r->profile, profile_key)));
}

/* Splits the text at its first '/', which goes to `rest`. */
static struct bytes first_part(struct bytes text, struct bytes *rest)
{
    ptrdiff_t slash = bytes_find(text, '/');
    struct bytes first = slash < 0 ? text : bytes_slice(text, 0, (size_t)slash);

    *rest = text_without_final_slashes(bytes_slice(text, first.len, text.len));
    return first;
}

static bool parse_url(struct bytes text, struct url *out)
{
    out->is_https = bytes_starts_with(text, BYTES("https://"));
    out->host = first_part(
        bytes_slice(text, strlen(out->is_https ? "https://" : "http://"), text.len), &out->path);
    return (out->is_https || bytes_starts_with(text, BYTES("http://"))) && out->host.len > 0 &&
           text_consists_of(out->host, LOWER UPPER DIGITS ".-_:[]");
}

static enum err read_endpoint(struct bytes text, const char *name, struct url *out)
{
    return parse_url(text, out) && text_consists_of(out->path, LOWER UPPER DIGITS "/.-_~")
               ? OK
               : fail(ERR_USAGE,
                      "%s must be a URL that begins with https:// or http://, without a user or a "
                      "query",
                      name);
}

/* Validates a URL of a credential service, and removes its final '/'. */
static enum err tidy_endpoint(const struct reading *r, struct bytes *text, const char *name)
{
    struct url url;

    TRY(read_endpoint(*text, name, &url));
    *text = terminated(r, text_without_final_slashes(*text));
    return OK;
}

static struct bytes default_endpoint(const struct reading *r, const char *service)
{
    bool is_china = bytes_starts_with(r->out->region, BYTES("cn-"));

    return arena_format(r->arena, "https://%s.%.*s.amazonaws.com%s", service,
                        BYTES_ARG(r->out->region), is_china ? ".cn" : "");
}

/* ---- the bucket ---- */

static enum err read_bucket(const struct reading *r)
{
    struct bytes url = setting(r, CONFIG_WEIR_REMOTE_URL), prefix;
    struct s3_settings *s = r->out;

    s->bucket = first_part(bytes_slice(url, strlen("s3://"), url.len), &prefix);
    prefix = bytes_slice(prefix, 1, prefix.len);
    if (s->bucket.len == 0 || s->bucket.len > BUCKET_BYTES_MAX || s->bucket.at[0] == '.' ||
        !text_consists_of(s->bucket, LOWER UPPER DIGITS ".-_")) {
        return fail(ERR_USAGE,
                    "weir.remote.url has an invalid bucket name: write s3://BUCKET/PREFIX, and put "
                    "the server in weir.remote.s3.endpoint");
    }
    if (prefix.len > 0 && (prefix.len > PREFIX_BYTES_MAX || !object_key_is_valid(prefix))) {
        return fail(ERR_USAGE,
                    "the prefix of weir.remote.url may have at most %d letters, digits and . _ - + "
                    "=, with single slashes between its parts",
                    PREFIX_BYTES_MAX);
    }
    s->prefix = prefix.len == 0 ? BYTES("") : arena_format(r->arena, "%.*s/", BYTES_ARG(prefix));
    s->region = either(
        lookup(r, CONFIG_WEIR_REMOTE_S3_REGION, "AWS_REGION", "AWS_DEFAULT_REGION", "region"),
        BYTES("us-east-1"));
    return text_consists_of(s->region, LOWER UPPER DIGITS "-_")
               ? OK
               : fail(ERR_USAGE, "weir.remote.s3.region or AWS_REGION is not the name of a region");
}

static enum err read_origin(const struct reading *r)
{
    struct s3_settings *s = r->out;
    struct bytes endpoint = lookup(r, CONFIG_WEIR_REMOTE_S3_ENDPOINT, "AWS_ENDPOINT_URL_S3",
                                   "AWS_ENDPOINT_URL", "endpoint_url");
    struct bytes style = setting(r, CONFIG_WEIR_REMOTE_S3_PATH_STYLE);
    struct url url;

    s->origin_is_default = endpoint.len == 0;
    TRY(read_endpoint(either(endpoint, default_endpoint(r, "s3")),
                      "weir.remote.s3.endpoint or AWS_ENDPOINT_URL", &url));
    bool is_label =
        s->bucket.len <= LABEL_BYTES_MAX && text_consists_of(s->bucket, LOWER DIGITS "-");
    bool in_path = bytes_equal(style, BYTES("auto")) ? !s->origin_is_default || !is_label
                                                     : bytes_equal(style, BYTES("true"));
    s->host = in_path
                  ? terminated(r, url.host)
                  : arena_format(r->arena, "%.*s.%.*s", BYTES_ARG(s->bucket), BYTES_ARG(url.host));
    s->origin =
        arena_format(r->arena, "%s://%.*s", url.is_https ? "https" : "http", BYTES_ARG(s->host));
    s->bucket_path =
        in_path ? arena_format(r->arena, "%.*s/%.*s", BYTES_ARG(url.path), BYTES_ARG(s->bucket))
                : terminated(r, url.path);
    struct bytes ca_file =
        lookup(r, CONFIG_WEIR_REMOTE_S3_CA_FILE, "AWS_CA_BUNDLE", NULL, "ca_bundle");
    s->ca_file = ca_file.len == 0 ? NULL : (const char *)ca_file.at;
    return OK;
}

static enum err read_encryption(const struct reading *r)
{
    struct s3_settings *s = r->out;
    struct bytes sse = setting(r, CONFIG_WEIR_REMOTE_S3_SSE);

    s->encryption = bytes_equal(sse, BYTES("none")) ? BYTES("") : sse;
    s->kms_key_id = setting(r, CONFIG_WEIR_REMOTE_S3_SSE_KMS_KEY_ID);
    return s->kms_key_id.len == 0 || bytes_starts_with(sse, BYTES("aws:kms"))
               ? OK
               : fail(ERR_USAGE, "weir.remote.s3.sse.kms.key.id needs weir.remote.s3.sse=aws:kms");
}

/* ---- credentials ---- */

static enum err read_keys(const struct reading *r)
{
    struct s3_settings *s = r->out;

    s->key_id = setting(r, CONFIG_WEIR_REMOTE_S3_ACCESS_KEY_ID);
    s->secret = setting(r, CONFIG_WEIR_REMOTE_S3_SECRET_ACCESS_KEY);
    s->keys_are_settings = s->key_id.len > 0 || s->secret.len > 0;
    if (!s->keys_are_settings) {
        s->key_id = variable(r, "AWS_ACCESS_KEY_ID");
        s->secret = variable(r, "AWS_SECRET_ACCESS_KEY");
        s->token = variable(r, "AWS_SESSION_TOKEN");
    }
    if ((s->key_id.len == 0) != (s->secret.len == 0)) {
        return fail(ERR_USAGE, "set both or neither of %s",
                    s->keys_are_settings
                        ? "weir.remote.s3.access.key.id and weir.remote.s3.secret.access.key"
                        : "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
    }
    return OK;
}

static enum err read_web_identity(const struct reading *r)
{
    struct s3_settings *s = r->out;
    struct bytes endpoint = lookup(r, CONFIG_WEIR_REMOTE_S3_STS_ENDPOINT, "AWS_ENDPOINT_URL_STS",
                                   "AWS_ENDPOINT_URL", "endpoint_url");

    s->token_file = variable(r, "AWS_WEB_IDENTITY_TOKEN_FILE");
    s->role_arn = variable(r, "AWS_ROLE_ARN");
    s->role_session_name = either(variable(r, "AWS_ROLE_SESSION_NAME"), BYTES("weir"));
    s->sts_is_default = endpoint.len == 0;
    s->sts_url = either(endpoint, default_endpoint(r, "sts"));
    return tidy_endpoint(r, &s->sts_url, "weir.remote.s3.sts.endpoint or AWS_ENDPOINT_URL_STS");
}

/* As in AWS's libraries, credentials and their token cross the network only with TLS. */
static bool is_local(struct bytes host)
{
    static const char *const agents[] = {"localhost", "[::1]", "169.254.170.2", "169.254.170.23",
                                         "[fd00:ec2::23]"};
    ptrdiff_t end = host.at[0] == '[' ? bytes_find(host, ']') + 1 : bytes_find(host, ':');

    host = end < 0 ? host : bytes_slice(host, 0, (size_t)end);
    for (size_t i = 0; i < COUNT_OF(agents); i++) {
        if (bytes_equal(host, bytes_of(agents[i]))) {
            return true;
        }
    }
    return bytes_starts_with(host, BYTES("127.")) && text_consists_of(host, DIGITS ".");
}

static enum err read_container(const struct reading *r)
{
    struct s3_settings *s = r->out;
    struct bytes path = variable(r, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
    struct bytes agent = setting(r, CONFIG_WEIR_REMOTE_S3_CONTAINER_ENDPOINT);
    struct url url;

    s->container_token = variable(r, "AWS_CONTAINER_AUTHORIZATION_TOKEN");
    s->container_token_file = variable(r, "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE");
    if (path.len > 0) {
        s->container_is_default = agent.len == 0;
        agent = either(agent, BYTES("http://169.254.170.2"));
        TRY(tidy_endpoint(r, &agent, "weir.remote.s3.container.endpoint"));
        s->container_url = arena_format(r->arena, "%.*s%s%.*s", BYTES_ARG(agent),
                                        path.at[0] == '/' ? "" : "/", BYTES_ARG(path));
        return OK;
    }
    s->container_url = variable(r, "AWS_CONTAINER_CREDENTIALS_FULL_URI");
    if (s->container_url.len > 0 &&
        !(parse_url(s->container_url, &url) && (url.is_https || is_local(url.host)))) {
        return fail(ERR_USAGE,
                    "AWS_CONTAINER_CREDENTIALS_FULL_URI must use https, or name a loopback address "
                    "or the agent of ECS or EKS");
    }
    return OK;
}

static enum err read_metadata(const struct reading *r)
{
    struct s3_settings *s = r->out;
    struct bytes endpoint =
        lookup(r, CONFIG_WEIR_REMOTE_S3_METADATA_ENDPOINT, "AWS_EC2_METADATA_SERVICE_ENDPOINT",
               NULL, "ec2_metadata_service_endpoint");
    bool is_ipv6 = bytes_equal_ignoring_case(variable(r, "AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE"),
                                             BYTES("IPv6"));

    if (bytes_equal(endpoint, BYTES("none")) ||
        bytes_equal_ignoring_case(variable(r, "AWS_EC2_METADATA_DISABLED"), BYTES("true"))) {
        return OK;
    }
    s->metadata_is_default = endpoint.len == 0;
    s->metadata_url = either(endpoint, is_ipv6 ? BYTES("http://[fd00:ec2::254]")
                                               : BYTES("http://169.254.169.254"));
    return tidy_endpoint(r, &s->metadata_url,
                         "weir.remote.s3.metadata.endpoint or AWS_EC2_METADATA_SERVICE_ENDPOINT");
}

static const char *shared_file(const struct reading *r, const char *name, const char *in_home)
{
    struct bytes path = variable(r, name), home = variable(r, "HOME");

    if (path.len == 0 && home.len > 0) {
        path = arena_format(r->arena, "%.*s/.aws/%s", BYTES_ARG(home), in_home);
    }
    return path.len == 0 ? NULL : (const char *)path.at;
}

static enum err read_profile(struct env *env, struct reading *r)
{
    struct s3_settings *s = r->out;
    struct bytes name = variable(r, "AWS_PROFILE");

    s->profile_is_named = name.len > 0;
    s->profile = (struct aws_profile_files){
        .name = either(name, BYTES("default")),
        .credentials = shared_file(r, "AWS_SHARED_CREDENTIALS_FILE", "credentials"),
        .config = shared_file(r, "AWS_CONFIG_FILE", "config")};
    if (!s->profile_is_named && variable(r, "AWS_SHARED_CREDENTIALS_FILE").len == 0 &&
        variable(r, "AWS_CONFIG_FILE").len == 0 &&
        aws_profile_read(env, r->arena, &s->profile, &r->profile) == ERR_USAGE) {
        /* A system service may have no access to its home directory. */
        s->profile.credentials = s->profile.config = NULL;
    }
    TRY(aws_profile_read(env, r->arena, &s->profile, &r->profile));
    return !s->profile_is_named || aws_profile_exists(&r->profile)
               ? OK
               : fail(ERR_USAGE,
                      "the profile that AWS_PROFILE names is in neither of AWS's shared files");
}

enum err s3_settings_read(struct env *env, struct arena *a, const struct config *config,
                          char *const *variables, struct s3_settings *out)
{
    static enum err (*const steps[])(const struct reading *) = {
        read_bucket,       read_origin,    read_encryption, read_keys,
        read_web_identity, read_container, read_metadata};
    struct reading r = {.arena = a, .config = config, .variables = variables, .out = out};

    *out = (struct s3_settings){.ca_file = NULL};
    enum err e = read_profile(env, &r);
    for (size_t i = 0; i < COUNT_OF(steps) && e == OK && !a->exhausted; i++) {
        e = steps[i](&r);
    }
    return a->exhausted ? fail(ERR_NOMEM, "out of memory for the S3 settings") : e;
}
