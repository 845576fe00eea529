/* tests/unit/config_guard_test.c: protective settings are enforced or rejected, and harmless ones still start. */
#include "broker/config/config_guard.h"

#include "broker/config/ip_overrides.h"
#include "broker/config/listener_protocol.h"
#include "tests/harness/test.h"

#define MAP        "listener.security.protocol.map="
#define AUTHORIZER "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n"

/* `error` is a part of the expected message; NULL if the node must start. */
static void check_start(const char *file, const char *error)
{
    struct config *c = NULL;

    CHECK_OK(config_new(&c));
    CHECK_OK(config_parse_properties(c, bytes_of(file)));
    enum err e = config_complete(c);
    CHECK_SAYS(e == (error == NULL ? OK : ERR_USAGE), "%s: %s", file, err_crumb());
    CHECK_SAYS(error == NULL || strstr(err_crumb(), error) != NULL, "%s: %s", file, err_crumb());
    config_free(c);
}

TEST(a_protection_that_cannot_be_enforced_stops_the_start)
{
    static const char *const cases[][2] = {
        {MAP "PLAINTEXT:TLS", "PLAINTEXT has the unknown protocol TLS"},
        {MAP "A:PLAINTEXT\nlisteners=B://:1", "add B:PLAINTEXT"},
        {"security.inter.broker.protocol=SSL", "listener PLAINTEXT has another protocol"},
        {"advertised.listeners=SASL_PLAINTEXT://a:1", "which is not in listeners"},
        {"inter.broker.listener.name=SSL", "which is not in listeners"},
        {"listener.name.sasl.ssl.principal.builder.class=a.B", "other principals"},
        {"ssl.engine.factory.class=a.B", "ssl.engine.factory.class is not supported"},
        {"listeners=SSL://:1\nconfig.providers=file\nssl.key.password=${file:/a:b}",
         "config.providers"},
        {"listeners=SSL://:1\nconfig.providers=file\nlistener.name.ssl.ssl.key.password=${file:/"
         "a:b}",
         "config.providers"},
        {"authorizer.class.name=a.B", "authorizer.class.name is not supported"},
        {"authorizer.class.name=a.B\nallow.everyone.if.no.acl.found=true", "Java authorizers"},
        {"create.topic.policy.class.name=a.B", "create.topic.policy.class.name is not"},
        {"alter.config.policy.class.name=a.B", "alter.config.policy.class.name is not"},
        {"client.quota.callback.class=a.B", "weir quota set"},
        {"principal.builder.class=a.B", "other principals"},
        {"listener.name.plaintext.principal.builder.class=a.B", "other principals"},
        {"listeners=SSL://:1\nssl.crl.location=/a", "set weir.ssl.crl.location"},
        {"listeners=SSL://:1\nlistener.name.ssl.ssl.crl.location=/a", "set weir.ssl.crl.location"},
        {"listeners=SSL://:1\nssl.client.auth=required\njavax.net.ssl.trustStore=/a",
         "every public authority"},
        {"log.cleaner.threads=0", "log.cleaner.enable=false"},
        {"config.providers=env\nlog.dirs=${env:DATA}", "log.dirs: config.providers"},
        {"listener.name.plaintext.max.connections=many", "expected a number"},
        {"max.connections.per.ip.overrides=10.0.0.1", "expected host:count"},
        {"max.connections.per.ip.overrides=10.0.0.1:-1", "expected host:count"},
    };

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        check_start(cases[i][0], cases[i][1]);
    }
}

TEST(settings_that_protect_nothing_in_kafka_either_are_accepted)
{
    check_start(MAP "PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_SSL:SASL_SSL,UNUSED:SASL_PLAINTEXT", NULL);
    check_start(MAP "SSL:PLAINTEXT\nlisteners=SSL://:1", NULL);
    check_start("ssl.client.auth=required\nsasl.enabled.mechanisms=PLAIN\nsuper.users=User:a",
                NULL);
    check_start(AUTHORIZER, NULL);
    check_start("listeners=SSL://:1\njavax.net.ssl.trustStore=/a", NULL);
    check_start("authorizer.class.name=\ncreate.topic.policy.class.name=", NULL);
    check_start("security.inter.broker.protocol=PLAINTEXT\nlog.cleaner.threads=2", NULL);
    check_start("config.providers=file\nssl.key.password=${file:/a:b}", NULL);
}

static struct config *from_file(const char *file)
{
    struct config *c = NULL;

    CHECK_OK(config_new(&c));
    CHECK_OK(config_parse_properties(c, bytes_of(file)));
    CHECK_OK(config_complete(c));
    return c;
}

TEST(a_protection_without_effect_is_reported)
{
    static const char *const cases[][2] = {
        {"listeners=SASL_SSL://:1\nssl.client.auth=required", "a SASL_SSL listener uses only"},
        {"ssl.client.auth=required", "no SSL listener"},
        {"listeners=SSL://:1\nlistener.name.tls.ssl.client.auth=required", "no TLS listener"},
        {"listener.name.plaintext.ssl.client.auth=required", "no TLS listener"},
        {"listeners=SASL_SSL://:1\nlistener.name.sasl_ssl.plain.ssl.client.auth=required",
         "no TLS listener"},
        {"listeners=SASL_SSL://:1\nlistener.name.sasl_ssl.scram.connections.max.reauth.ms=1",
         "no SASL listener or mechanism"},
        {"listeners=SSL://:1\nweir.ssl.crl.location=/a", "no listener asks"},
        {"super.users=User:a", "without authorizer.class.name"},
        {"allow.everyone.if.no.acl.found=false", "without authorizer.class.name"},
        {AUTHORIZER "super.users=User:a;User:b,User:c", "User:b,User:c in super.users"},
        {AUTHORIZER "super.users=User:a; User:CN=b,O=c;", NULL},
        {"listeners=SSL://:1,SASL_SSL://:2\nssl.client.auth=required\nweir.ssl.crl.location=/a\n"
         "listener.name.sasl.ssl.ssl.client.auth=none\nlistener.name.ssl.weir.ssl.crl.location=/b\n"
         "listener.name.sasl_ssl.scram-sha-256.connections.max.reauth.ms=1",
         NULL},
    };

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct config *c = from_file(cases[i][0]);
        struct bytes said = config_ignored(c, arena);

        CHECK_SAYS(cases[i][1] == NULL ? said.len == 0
                                       : said.len > 0 && memmem(said.at, said.len, cases[i][1],
                                                                strlen(cases[i][1])) != NULL,
                   "%s: %.*s", cases[i][0], BYTES_ARG(said));
        config_free(c);
    }
}

TEST(a_listener_never_gets_less_protection_than_its_settings_name)
{
    static const char *const files[] = {
        MAP "a : ssl\nlisteners=A://:1",
        MAP "A:PLAINTEXT,A:SSL\nlisteners=A://:1",
        MAP "A:SSL,A:PLAINTEXT\nlisteners=A://:1",
        MAP "B:PLAINTEXT\nlisteners=SSL://:1",
    };

    for (size_t i = 0; i < COUNT_OF(files); i++) {
        struct config *c = from_file(files[i]);

        CHECK_EQ(listener_protocol(c, inter_broker_listener(c)), SECURITY_SSL);
        config_free(c);
    }
}

TEST(nodes_are_accepted_only_on_the_listeners_that_kafka_uses_between_nodes)
{
    static const char *const cases[][3] = {
        /* Each row has the settings, a listener for nodes, and a listener that is not for nodes. */
        {"listeners=SSL://:1,PLAINTEXT://:2", "PLAINTEXT", "SSL"},
        {"listeners=PLAINTEXT://:1,SSL://:2\nsecurity.inter.broker.protocol=SSL", "SSL",
         "PLAINTEXT"},
        {"listeners=PLAINTEXT://:1,SSL://:2\ninter.broker.listener.name=ssl", "SSL", "PLAINTEXT"},
        {"listeners=SASL_SSL://:1,SSL://:2,C://:3\ncontroller.listener.names=C", "C", "SSL"},
        {"listeners=SSL://:1,SASL_SSL://:2,PLAINTEXT://:3\nweir.peer.listener.names=ssl", "SSL",
         "SASL_SSL"},
        {MAP "A:PLAINTEXT\nlisteners=A://:1,PLAINTEXT://:2", "A", "PLAINTEXT"},
    };

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        struct config *c = from_file(cases[i][0]);

        CHECK_SAYS(listener_accepts_nodes(c, bytes_of(cases[i][1])), "%s", cases[i][0]);
        CHECK_SAYS(!listener_accepts_nodes(c, bytes_of(cases[i][2])), "%s", cases[i][0]);
        config_free(c);
    }
}

TEST(listeners_beyond_loopback_without_authentication_are_named)
{
    struct config *c = from_file(MAP
                                 "A:PLAINTEXT,B:SSL,C:SSL,D:SASL_PLAINTEXT,E:PLAINTEXT\n"
                                 "listeners=A://:1,B://h:2,C://:3,D://:4,E://127.0.0.1:5\n"
                                 "listener.name.c.ssl.client.auth=required");
    struct buf names;

    buf_init(&names, 1024);
    CHECK_OK(config_open_listeners(c, &names));
    CHECK_BYTES_EQ(buf_view(&names), BYTES("A://:1,B://h:2"));
    buf_deinit(&names);
    config_free(c);
}

static struct config *from_environment(const char *first, const char *second)
{
    struct config *c = NULL;

    CHECK_OK(config_new(&c));
    CHECK_OK(config_parse_environment(c, bytes_of(first)));
    CHECK_OK(config_parse_environment(c, bytes_of(second)));
    return c;
}

TEST(bitnami_variables_are_settings_and_lose_against_kafkas)
{
    struct config *c = from_environment("KAFKA_CFG_NUM_PARTITIONS=2", "KAFKA_KRAFT_CLUSTER_ID=a");

    CHECK_EQ(config_i64(c, CONFIG_NUM_PARTITIONS), 2);
    CHECK_BYTES_EQ(config_text(c, CONFIG_CLUSTER_ID), BYTES("a"));
    CHECK_OK(config_parse_environment(c, BYTES("KAFKA_NUM_PARTITIONS=3")));
    CHECK_OK(config_parse_environment(c, BYTES("KAFKA_CFG_NUM_PARTITIONS=4")));
    CHECK_OK(config_parse_environment(c, BYTES("KAFKA_CFG_NODE_ID=")));
    CHECK_OK(config_parse_environment(c, BYTES("KAFKA_CFG_OWN_IDEA=1")));
    CHECK_EQ(config_i64(c, CONFIG_NUM_PARTITIONS), 3);
    CHECK_BYTES_EQ(config_ignored(c, arena), BYTES("own.idea (unknown settings)"));
    CHECK_OK(config_parse_environment(c, BYTES("KAFKA_CFG_AUTHORIZER_CLASS_NAME=a.B")));
    CHECK_ERR(config_complete(c), ERR_USAGE);
    config_free(c);
}

TEST(per_listener_variables_are_not_dropped)
{
    struct config *c = from_environment("KAFKA_LISTENER_NAME_A_MAX_CONNECTIONS=2",
                                        "KAFKA_LISTENER_NAME_A_NUM_NETWORK_THREADS=2");

    CHECK_STR_EQ(config_extra(c, 0)->name, "listener.name.a.max.connections");
    CHECK_BYTES_EQ(config_ignored(c, arena),
                   BYTES("listener.name.a.num.network.threads (unknown settings)"));
    config_free(c);
}

TEST(a_zookeeper_broker_is_warned_that_it_runs_alone)
{
    struct config *c = from_environment("KAFKA_ZOOKEEPER_CONNECT=zoo:2181", "KAFKA_BROKER_ID=2");

    CHECK(strstr(config_warning(c), "KAFKA_CONTROLLER_QUORUM_VOTERS") != NULL);
    CHECK_OK(config_parse_environment(c, BYTES("KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:1,2@b:1")));
    CHECK(config_warning(c) == NULL);
    config_free(c);
}

TEST(an_override_matches_every_spelling_of_its_address)
{
    struct bytes list = BYTES("10.0.0.1:5, [fd00:0::1]:6,junk,localhost:7,db:8,10.0.0.1:0");

    CHECK_EQ(ip_overrides_find(list, "10.0.0.1"), 0);
    CHECK_EQ(ip_overrides_find(list, "fd00::1"), 6);
    CHECK_EQ(ip_overrides_find(list, "fd00::2"), -1);
    CHECK_EQ(ip_overrides_find(list, "127.0.0.1"), 7);
    CHECK_EQ(ip_overrides_find(list, "::1"), 7);
    CHECK_EQ(ip_overrides_find(list, "10.0.0.11"), -1);
}
