/* protocol/sasl/mechanism.c: the table of mechanisms.
 *
 * It also has the field splitter that all text-based mechanisms use.
 */
#include "protocol/sasl/mechanism.h"

static const struct {
    const char *name, *login_module;
} mechanisms[SASL_MECHANISM_COUNT] = {
    [SASL_PLAIN] = {"PLAIN", "org.apache.kafka.common.security.plain.PlainLoginModule"},
    [SASL_SCRAM_SHA_256] = {"SCRAM-SHA-256",
                            "org.apache.kafka.common.security.scram.ScramLoginModule"},
    [SASL_SCRAM_SHA_512] = {"SCRAM-SHA-512",
                            "org.apache.kafka.common.security.scram.ScramLoginModule"},
    [SASL_OAUTHBEARER] = {"OAUTHBEARER",
                          "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule"},
    [SASL_GSSAPI] = {"GSSAPI", "com.sun.security.auth.module.Krb5LoginModule"},
};

const char *sasl_mechanism_name(enum sasl_mechanism mechanism)
{
    ASSERT(mechanism < SASL_MECHANISM_COUNT);
    return mechanisms[mechanism].name;
}

enum sasl_mechanism sasl_mechanism_find(struct bytes name)
{
    enum sasl_mechanism m = SASL_PLAIN;

    while (m < SASL_MECHANISM_COUNT &&
           !bytes_equal_ignoring_case(name, bytes_of(mechanisms[m].name))) {
        m++;
    }
    return m;
}

const char *sasl_login_module(enum sasl_mechanism mechanism)
{
    ASSERT(mechanism < SASL_MECHANISM_COUNT);
    return mechanisms[mechanism].login_module;
}

struct bytes sasl_take_field(struct bytes *rest, uint8_t separator)
{
    struct bytes all = *rest;
    ptrdiff_t end = all.len == 0 ? -1 : bytes_find(all, separator);

    if (end < 0) {
        *rest = BYTES_NULL;
        return all;
    }
    *rest = (struct bytes){all.at + end + 1, all.len - (size_t)end - 1};
    return (struct bytes){all.at, (size_t)end};
}
