/* tests/unit/java_options_test.c: system properties on a Java command line, and the proxy that they choose. */
#include "base/java_options.h"

#include "tests/harness/test.h"

#define BOTH "-Dhttp.proxyHost=plain -Dhttps.proxyHost=safe -Dhttps.proxyPort=3128 "

TEST(the_last_property_counts_and_loses_its_quotes)
{
    struct bytes options = BYTES("-Da.b=1 -Da.bc=2 '-Da.b=3' -Dc=\"x|y\" -Dd= -De");

    CHECK_BYTES_EQ(java_property(options, "a.b"), BYTES("3"));
    CHECK_BYTES_EQ(java_property(options, "c"), BYTES("x|y"));
    CHECK(java_property(options, "d").at != NULL && java_property(options, "d").len == 0);
    CHECK(java_property(options, "e").at == NULL && java_property(BYTES_NULL, "e").at == NULL);
}

TEST(a_proxy_is_chosen_by_scheme_and_host)
{
    static const char *const cases[][3] = {
        /* options, the host of an https URL, the proxy */
        {BOTH, "login.test", "http://safe:3128"},
        {BOTH, "127.0.0.2", ""},
        {BOTH "-Dhttp.nonProxyHosts=", "localhost", "http://safe:3128"},
        {BOTH "-Dhttp.nonProxyHosts=a|*.test", "LOGIN.TEST", ""},
        {BOTH "-Dhttp.nonProxyHosts=a|*.test", "login.test.example", "http://safe:3128"},
        {BOTH "-Dhttp.nonProxyHosts=a|*.test", "[::1]", ""},
        {BOTH "-Dhttp.nonProxyHosts=10.*", "110.0.0.1", "http://safe:3128"},
        {BOTH "-Dhttp.nonProxyHosts=*", "login.test", ""},
        {"-Dhttps.proxyHost=fd00::1", "login.test", "http://[fd00::1]:443"},
    };
    char proxy[JAVA_PROXY_BYTES];

    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        CHECK_OK(java_proxy(bytes_of(cases[i][0]), true, bytes_of(cases[i][1]), proxy));
        CHECK_STR_EQ(proxy, cases[i][2]);
    }
    CHECK_OK(java_proxy(BYTES(BOTH), false, BYTES("a"), proxy));
    CHECK_STR_EQ(proxy, "http://plain:80");
    CHECK_ERR(java_proxy(BYTES("-Dhttp.proxyHost=plain"), true, BYTES("a"), proxy), ERR_NOT_FOUND);
    CHECK_ERR(java_proxy(BYTES(BOTH "-Dhttp.proxyPort=x"), false, BYTES("a"), proxy), ERR_USAGE);
    CHECK_ERR(java_proxy(BYTES("-Dhttp.proxyHost=http://a"), false, BYTES("a"), proxy), ERR_USAGE);
}
