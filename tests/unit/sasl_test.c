/* tests/unit/sasl_test.c: JAAS, the SCRAM example of RFC 7677, OAUTHBEARER messages, client settings and Kerberos name rules. */
#include "base/base64.h"
#include "broker/security/kerberos_names.h"
#include "protocol/sasl/oauth.h"
#include "protocol/sasl/scram.h"
#include "tests/harness/test.h"

#define PLAIN_MODULE "org.apache.kafka.common.security.plain.PlainLoginModule required "
#define OAUTH_MODULE "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required "

TEST(jaas_values_are_quoted_and_escaped_as_in_java)
{
    const struct jaas_module *m = NULL;

    CHECK_OK(jaas_parse_line(arena,
                             BYTES("/* a */ a.B Optional // b\n x=\"1;\\\"\\\\\\n\\101\\351\" "
                                   "y = 'it \"is\"' z=word \"user_a@b\"=\"\" z=TRUE;\n"),
                             &m));
    CHECK_BYTES_EQ(m->class_name, BYTES("a.B"));
    CHECK_BYTES_EQ(jaas_option(m, "x"), BYTES("1;\"\\\nA\xc3\xa9"));
    CHECK_BYTES_EQ(jaas_option(m, "y"), BYTES("it \"is\""));
    CHECK_BYTES_EQ(jaas_option(m, "user_a@b"), BYTES(""));
    CHECK_BYTES_EQ(jaas_option(m, "absent"), BYTES_NULL);
    CHECK(jaas_flag(m, "z"));
}

TEST(jaas_errors_never_quote_the_text)
{
    static const char *const wrong[] = {"",
                                        "hidden",
                                        "a hidden;",
                                        "a required p=hidden",
                                        "a required p=\"hidden;",
                                        "a required p=\"hidden\n\";",
                                        "a required p=\"hidden\\",
                                        "a required p=;",
                                        "a required p=x hidden;",
                                        "a required; hidden required;"};
    const struct jaas_module *m = NULL;

    for (size_t i = 0; i < COUNT_OF(wrong); i++) {
        CHECK_ERR(jaas_parse_line(arena, bytes_of(wrong[i]), &m), ERR_USAGE);
        CHECK_SAYS(strstr(err_reason(), "hidden") == NULL, "%s", err_reason());
    }
}

TEST(a_jaas_file_has_sections)
{
    const struct bytes text = BYTES(
        "Client { c required; };\nKafkaServer {\n a required x=1;\n"
        " b sufficient;\n};\n");
    const struct jaas_module *m = NULL;

    CHECK_OK(jaas_parse_file(arena, text, BYTES("KafkaServer"), &m));
    CHECK(jaas_find(m, "a") == m && jaas_find(m, "b") == m->next && jaas_find(m, "c") == NULL);
    CHECK_OK(jaas_parse_file(arena, text, BYTES("Other"), &m));
    CHECK(m == NULL);
    CHECK_ERR(jaas_parse_file(arena, BYTES("A { a required;\n\n}"), BYTES("A"), &m), ERR_USAGE);
    CHECK(strstr(err_reason(), "line 3") != NULL);
    CHECK_ERR(jaas_parse_file(arena, BYTES("A{a required p=\"${x}\";};"), BYTES("A"), &m),
              ERR_USAGE);
    CHECK_ERR(jaas_parse_file(arena, BYTES("A{a required;};A{a required;};"), BYTES("A"), &m),
              ERR_USAGE);
}

#define CLIENT_NONCE "rOprNGfwEbeRWgbNEkqO"
#define SERVER_NONCE "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
#define SALT         "W22ZaJ0SNY7soEsUEjb6gQ=="
#define PROOF        ",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="

static struct scram_exchange client_begin(struct arena *arena, struct bytes *first)
{
    struct scram_exchange x = {
        .mechanism = SASL_SCRAM_SHA_256, .arena = arena, .username = BYTES("user")};

    CHECK_OK(scram_client_first(&x, BYTES(CLIENT_NONCE), first));
    return x;
}

TEST(scram_follows_the_example_of_rfc_7677)
{
    struct scram_exchange server = {.mechanism = SASL_SCRAM_SHA_256, .arena = arena};
    struct scram_credential credential = {.iterations = 4096};
    struct bytes m = BYTES_NULL;
    struct scram_exchange client = client_begin(arena, &m);

    CHECK_OK(base64_decode(arena, BYTES(SALT), &credential.salt));
    CHECK_OK(scram_keys_from_password(SASL_SCRAM_SHA_256, BYTES("pencil"), &credential));
    CHECK_OK(scram_server_read_first(&server, m));
    CHECK_OK(scram_server_first(&server, &credential, BYTES(SERVER_NONCE), &m));
    CHECK_OK(scram_client_final(&client, m, BYTES("pencil"), &m));
    CHECK_BYTES_EQ(m, BYTES("c=biws,r=" CLIENT_NONCE SERVER_NONCE PROOF));
    CHECK_OK(scram_server_final(&server, m, &m));
    CHECK_BYTES_EQ(m, BYTES("v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="));
    CHECK_OK(scram_client_verify(&client, m));

    CHECK_ERR(scram_client_verify(&client, BYTES("v=" SALT)), ERR_MALFORMED);
    CHECK_ERR(scram_server_final(&server, BYTES("c=biws,r=" CLIENT_NONCE PROOF), &m),
              ERR_MALFORMED);
    CHECK_ERR(scram_server_final(&server, BYTES("c=x,r=" CLIENT_NONCE SERVER_NONCE PROOF), &m),
              ERR_MALFORMED);
    /* A recorded proof is useless once the server's nonce differs. */
    CHECK_OK(scram_server_first(&server, &credential, BYTES("other"), &m));
    CHECK_ERR(scram_server_final(&server, BYTES("c=biws,r=" CLIENT_NONCE "other" PROOF), &m),
              ERR_USAGE);
}

TEST(the_final_scram_message_must_repeat_the_header)
{
    static const struct {
        const char *header, *repeated;
        /* ERR_USAGE means that the message is well-formed, and only the proof is wrong */
        enum err expected;
    } cases[] = {{"n,,", "y,,", ERR_MALFORMED},         {"n,,", "n,a=user,", ERR_MALFORMED},
                 {"n,,", "n,,more", ERR_MALFORMED},     {"n,a=user,", "n,a=admin,", ERR_MALFORMED},
                 {"n,a=user,", "n,a=user,", ERR_USAGE}, {"n,a=user,", "n,,", ERR_USAGE}};
    struct scram_credential credential = {.iterations = 4096, .salt = BYTES("salt")};

    CHECK_OK(scram_keys_from_password(SASL_SCRAM_SHA_256, BYTES("pencil"), &credential));
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct scram_exchange x = {.mechanism = SASL_SCRAM_SHA_256, .arena = arena};
        struct bytes m = BYTES_NULL, c = base64_encode(arena, bytes_of(cases[i].repeated));

        CHECK_OK(scram_server_read_first(&x, arena_format(arena, "%sn=user,r=a", cases[i].header)));
        CHECK_OK(scram_server_first(&x, &credential, BYTES("b"), &m));
        CHECK_ERR(
            scram_server_final(&x, arena_format(arena, "c=%.*s,r=ab" PROOF, BYTES_ARG(c)), &m),
            cases[i].expected);
    }
}

TEST(a_scram_client_refuses_a_weak_challenge)
{
    static const char *const wrong[] = {
        "r=" CLIENT_NONCE ",s=" SALT ",i=4096", "r=other,s=" SALT ",i=4096",
        "r=" CLIENT_NONCE "x,s=" SALT ",i=1", "r=" CLIENT_NONCE "x,s=" SALT ",i=2000000000",
        "r=" CLIENT_NONCE "x,s=!,i=4096"};
    struct bytes m = BYTES_NULL;
    struct scram_exchange client = client_begin(arena, &m);

    for (size_t i = 0; i < COUNT_OF(wrong); i++) {
        CHECK_ERR(scram_client_final(&client, bytes_of(wrong[i]), BYTES("x"), &m), ERR_MALFORMED);
    }
}

TEST(an_oauth_message_carries_extensions)
{
    const struct jaas_module *m = NULL;
    struct oauth_message read = {0};
    struct bytes message = BYTES_NULL;

    CHECK_OK(jaas_parse_line(arena, BYTES("a required extension_pool=\"p 1\" other=x;"), &m));
    CHECK_OK(oauth_message_write(arena, BYTES("a.b-c"), m, &message));
    CHECK_BYTES_EQ(message, BYTES("n,,\1auth=Bearer a.b-c\1pool=p 1\1\1"));
    CHECK_OK(oauth_message_read(arena, message, &read));
    CHECK_BYTES_EQ(read.token, BYTES("a.b-c"));
    for (size_t len = 0; len < message.len; len++) {
        CHECK_ERR(oauth_message_read(arena, bytes_slice(message, 0, len), &read), ERR_MALFORMED);
    }
    CHECK_ERR(oauth_message_write(arena, BYTES("a\1b"), NULL, &message), ERR_USAGE);
    CHECK_OK(jaas_parse_line(arena, BYTES("a required extension_auth=x;"), &m));
    CHECK_ERR(oauth_message_write(arena, BYTES("a"), m, &message), ERR_USAGE);
}

static struct bytes find_one(const void *assignment, const char *name)
{
    struct bytes value = bytes_of(assignment);

    return bytes_equal(sasl_take_field(&value, '='), bytes_of(name)) ? value : BYTES_NULL;
}

TEST(client_settings_that_cannot_be_honored_are_refused)
{
    static const struct {
        enum sasl_mechanism mechanism;
        const char *jaas, *setting, *expected;
    } cases[] = {
        {SASL_PLAIN, PLAIN_MODULE "username=a;", "", "password"},
        {SASL_PLAIN, PLAIN_MODULE "username=a password=b;", "sasl.login.class=x.Y", "x.Y"},
        {SASL_GSSAPI, PLAIN_MODULE ";", "", "sasl.kerberos.service.name"},
        {SASL_OAUTHBEARER, OAUTH_MODULE ";", "sasl.oauthbearer.token.endpoint.url=x", "file:"},
        {SASL_OAUTHBEARER, OAUTH_MODULE ";", "sasl.oauthbearer.token.endpoint.url=http://x",
         "clientSecret"},
        {SASL_OAUTHBEARER, OAUTH_MODULE "ssl.truststore.location=a.jks;", "", "PEM"},
        {SASL_OAUTHBEARER, OAUTH_MODULE ";", "sasl.login.read.timeout.ms=-1", "milliseconds"},
    };
    const struct jaas_module *m = NULL;
    struct sasl_credentials c;

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        CHECK_OK(jaas_parse_line(arena, bytes_of(cases[i].jaas), &m));
        CHECK_ERR(sasl_credentials_read(cases[i].mechanism, m,
                                        (struct sasl_lookup){find_one, cases[i].setting}, &c),
                  ERR_USAGE);
        CHECK_SAYS(strstr(err_reason(), cases[i].expected) != NULL, "%s", err_reason());
    }
}

TEST(kerberos_rules_map_principals)
{
    static const struct {
        const char *rules, *principal, *user; /* NULL: refused */
    } cases[] = {
        {"DEFAULT", "ann@HOME", "ann"},
        {"DEFAULT", "kafka/host@HOME", "kafka"},
        {"DEFAULT", "ann@AWAY", NULL},
        {"DEFAULT", "ann\\@HOME@AWAY", NULL},
        {"DEFAULT", "a/b/c@HOME", NULL},
        {"RULE:[1:$1@$0](.*@AWAY)s/@.*//, DEFAULT", "ann@AWAY", "ann"},
        {"RULE:[1:$1@$0](.*@AWAY)s/@.*//", "ann@AWAY2", NULL},
        {"RULE:[1:$1@$0]", "ann@HOME", NULL},
        {"RULE:[1:x],RULE:[2:$2.$1]/L", "App/HOST@AWAY", "host.app"},
        {"RULE:[1:$1]s/(a)n/$1/g/U", "banana@HOME", "BAAA"},
        {"RULE:[1:$1]s/a/o/", "banana@HOME", "bonana"},
    };
    static const char *const wrong[] = {"default",      "RULE:[x:$1]",  "RULE:[1:$1",
                                        "RULE:[1:$]",   "RULE:[1:$1](", "RULE:[1:$1]s/a/b",
                                        "RULE:[1:$1]/X"};
    struct kerberos_names *names = NULL;
    struct bytes user = BYTES_NULL;

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        CHECK_OK(kerberos_names_new(arena, bytes_of(cases[i].rules), BYTES("HOME"), &names));
        enum err e = kerberos_names_map(names, bytes_of(cases[i].principal), arena, &user);
        CHECK_BYTES_EQ(e == OK ? user : BYTES_NULL, bytes_of(cases[i].user));
        kerberos_names_free(names);
    }
    for (size_t i = 0; i < COUNT_OF(wrong); i++) {
        CHECK_ERR(kerberos_names_new(arena, bytes_of(wrong[i]), BYTES("HOME"), &names), ERR_USAGE);
        kerberos_names_free(names);
    }
}
