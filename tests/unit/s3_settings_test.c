/* tests/unit/s3_settings_test.c: the S3 settings, AWS's shared files, and the parsers of credentials.
 *
 * AWS's default addresses are compared as strings. Nothing here opens a store or fetches credentials, so no request can be sent.
 */
#include "broker/config/config.h"
#include "broker/objects/aws_credentials.h"
#include "broker/objects/s3_xml.h"
#include "tests/harness/test.h"
#include "tests/sim/env_sim.h"

#include "base/durable_file.h"

static const char config_file[] =
    "[profile p] # comment\r\ns3 =\n  region = nested\nRegion = eu-west-3\n"
    "endpoint_url=http://127.0.0.1:9\n[p]\nca_bundle = not a profile\n";

/* `words` holds settings and variables, separated by spaces. */
static enum err read_settings(struct arena *arena, const char *words, struct s3_settings *out)
{
    struct sim *sim = sim_new(1, NULL);
    struct env *env = sim_node_env(sim_node_add(sim, "10.0.0.1"));
    char *rest = (char *)(uintptr_t)arena_format(arena, "weir.remote.url=s3://b %s", words).at;
    char *variables[16] = {NULL};
    struct config *config;

    CHECK_OK(config_new(&config));
    CHECK_OK(env_mkdir(env, "/h"));
    CHECK_OK(env_mkdir(env, "/h/.aws"));
    CHECK_OK(small_file_write(env, "/h/.aws", "config", bytes_of(config_file)));
    for (size_t count = 0; rest != NULL;) {
        char *word = strsep(&rest, " ");
        if (word[0] != 'w') {
            variables[count++] = word;
            continue;
        }
        const char *name = strsep(&word, "=");
        CHECK_OK(config_set(config, bytes_of(name), bytes_of(word), CONFIG_FROM_SET));
    }
    enum err e = s3_settings_read(env, arena, config, variables, out);
    config_free(config);
    sim_free(sim);
    return e;
}

static struct s3_settings settings_of(struct arena *arena, const char *words)
{
    struct s3_settings s;

    CHECK_OK(read_settings(arena, words, &s));
    return s;
}

TEST(the_address_of_the_bucket_follows_region_endpoint_and_style)
{
    const char *cases[][2] = {
        {"", "https://b.s3.us-east-1.amazonaws.com|"},
        {"AWS_DEFAULT_REGION=x AWS_REGION=eu-west-1 weir.remote.url=s3://b/p/q/",
         "https://b.s3.eu-west-1.amazonaws.com|p/q/"},
        {"weir.remote.url=s3://a.b/", "https://s3.us-east-1.amazonaws.com/a.b|"},
        {"weir.remote.s3.path.style=true weir.remote.s3.region=r AWS_REGION=x",
         "https://s3.r.amazonaws.com/b|"},
        {"AWS_ENDPOINT_URL=http://all AWS_ENDPOINT_URL_S3=http://[::1]:9/base/",
         "http://[::1]:9/base/b|"},
        {"AWS_ENDPOINT_URL_S3=http://x weir.remote.s3.endpoint=https://example.com "
         "weir.remote.s3.path.style=false",
         "https://b.example.com|"},
        {"HOME=/h AWS_PROFILE=p", "http://127.0.0.1:9/b|"},
    };

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct s3_settings s = settings_of(arena, cases[i][0]);
        CHECK_BYTES_EQ(arena_format(arena, "%.*s%.*s|%.*s", BYTES_ARG(s.origin),
                                    BYTES_ARG(s.bucket_path), BYTES_ARG(s.prefix)),
                       bytes_of(cases[i][1]));
        CHECK_EQ(s.origin_is_default, i < 4);
    }
    CHECK_BYTES_EQ(settings_of(arena, "AWS_REGION=cn-north-1").host,
                   BYTES("b.s3.cn-north-1.amazonaws.com.cn"));
    CHECK_BYTES_EQ(settings_of(arena, "HOME=/h AWS_PROFILE=p").region, BYTES("eu-west-3"));
    CHECK(settings_of(arena, "HOME=/h AWS_PROFILE=p").ca_file == NULL);
}

TEST(every_address_of_a_credential_service_can_be_replaced)
{
    struct s3_settings s = settings_of(arena, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI=/v2/x");

    CHECK_BYTES_EQ(s.sts_url, BYTES("https://sts.us-east-1.amazonaws.com"));
    CHECK_BYTES_EQ(s.container_url, BYTES("http://169.254.170.2/v2/x"));
    CHECK_BYTES_EQ(s.metadata_url, BYTES("http://169.254.169.254"));
    CHECK(s.sts_is_default && s.container_is_default && s.metadata_is_default);

    s = settings_of(
        arena,
        "AWS_ENDPOINT_URL=http://a/ AWS_EC2_METADATA_SERVICE_ENDPOINT=http://m/ "
        "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI=x weir.remote.s3.container.endpoint=http://c");
    CHECK_BYTES_EQ(s.sts_url, BYTES("http://a"));
    CHECK_BYTES_EQ(s.container_url, BYTES("http://c/x"));
    CHECK_BYTES_EQ(s.metadata_url, BYTES("http://m"));
    CHECK(!s.sts_is_default && !s.container_is_default && !s.metadata_is_default);

    CHECK_EQ(settings_of(arena,
                         "AWS_EC2_METADATA_DISABLED=True weir.remote.s3.metadata.endpoint=http://m")
                 .metadata_url.len,
             0);
    CHECK_EQ(settings_of(arena, "weir.remote.s3.metadata.endpoint=none").metadata_url.len, 0);
    CHECK_OK(
        read_settings(arena, "AWS_CONTAINER_CREDENTIALS_FULL_URI=http://169.254.170.23/v1", &s));
}

TEST(an_invalid_s3_setting_is_named_and_its_value_is_not)
{
    const char *cases[][2] = {
        {"weir.remote.url=s3://", "weir.remote.url"},
        {"weir.remote.url=s3://key:hush@host/b", "weir.remote.url"},
        {"weir.remote.url=s3://b/hush//x", "weir.remote.url"},
        {"weir.remote.url=s3://b/../hush", "weir.remote.url"},
        {"AWS_REGION=hush/", "AWS_REGION"},
        {"weir.remote.s3.endpoint=hush:9000", "weir.remote.s3.endpoint"},
        {"weir.remote.s3.endpoint=http://user:hush@host", "weir.remote.s3.endpoint"},
        {"weir.remote.s3.sts.endpoint=ftp://hush", "weir.remote.s3.sts.endpoint"},
        {"weir.remote.s3.metadata.endpoint=hush", "weir.remote.s3.metadata.endpoint"},
        {"weir.remote.s3.sse.kms.key.id=hush", "weir.remote.s3.sse=aws:kms"},
        {"weir.remote.s3.secret.access.key=hush AWS_ACCESS_KEY_ID=a",
         "weir.remote.s3.access.key.id"},
        {"AWS_ACCESS_KEY_ID=hush", "AWS_SECRET_ACCESS_KEY"},
        {"HOME=/h AWS_PROFILE=hush", "AWS_PROFILE"},
        {"AWS_CONTAINER_CREDENTIALS_FULL_URI=http://127.hush.example.com/", "FULL_URI"},
    };
    struct s3_settings s;

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        CHECK_ERR(read_settings(arena, cases[i][0], &s), ERR_USAGE);
        CHECK_SAYS(strstr(err_reason(), cases[i][1]) != NULL &&
                       strstr(err_reason(), "hush") == NULL,
                   "%s", err_reason());
    }
}

TEST(credentials_are_renewed_well_before_they_expire)
{
    const int64_t noon_ms = INT64_C(1893499200000); /* 2030-01-01T12:00:00Z */
    const struct {
        const char *expiry;
        uint64_t renew_s, usable_s;
    } cases[] = {{"2030-01-01T13:00:00Z", 2700, 3600},
                 {"2030-01-01T14:10:00.25+02:00", 300, 600},
                 {"2030-01-01T11:00:00Z", 5, 10},
                 {"", 300, 86400}};
    struct aws_credentials *c = ARENA_NEW(arena, struct aws_credentials);

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        CHECK_OK(aws_credentials_of_json(
            arena_format(arena,
                         "{\"AccessKeyId\":\"a\",\"SecretAccessKey\":\"s\",\"Expiration\":\"%s\"}",
                         cases[i].expiry),
            c));
        CHECK_EQ(aws_credentials_times(c, noon_ms).renew_us, cases[i].renew_s * US_PER_S);
        CHECK_EQ(aws_credentials_times(c, noon_ms).usable_us, cases[i].usable_s * US_PER_S);
    }
}

TEST(malformed_credentials_and_documents_are_refused)
{
    const char *texts[] = {
        "",
        "[]",
        "{\"AccessKeyId\":\"a\"}",
        "{\"AccessKeyId\":\"a\\r\\nb\",\"SecretAccessKey\":\"s\"}",
        "{\"AccessKeyId\":\"a\",\"SecretAccessKey\":\"s\",\"Expiration\":\"soon\"}",
        "<a/>",
        "<a>"};
    struct aws_credentials *c = ARENA_NEW(arena, struct aws_credentials);
    char found[4];

    for (size_t i = 0; i < COUNT_OF(texts); i++) {
        CHECK_ERR(aws_credentials_of_json(bytes_of(texts[i]), c), ERR_MALFORMED);
        CHECK_ERR(aws_credentials_of_xml(bytes_of(texts[i]), c), ERR_MALFORMED);
    }
    s3_xml_find(BYTES(" <?xml version='1.0'?><a><c>no</c><b>x&amp;y</b></a>"), "a/b", found,
                sizeof(found));
    CHECK_STR_EQ(found, "x&y");
    s3_xml_find(BYTES("<!DOCTYPE a [<!ENTITY e 'x'>]><a>&e;</a>"), "a", found, sizeof(found));
    CHECK_STR_EQ(found, "");
    s3_xml_find(BYTES("<a>long</a>"), "a", found, sizeof(found));
    CHECK_STR_EQ(found, "");
}
