/* protocol/sasl/mechanism.h: the SASL mechanisms that Kafka and Weir support. */
#pragma once

#include "base/bytes.h"

enum sasl_mechanism {
    SASL_PLAIN,
    SASL_SCRAM_SHA_256,
    SASL_SCRAM_SHA_512,
    SASL_OAUTHBEARER,
    SASL_GSSAPI,
    SASL_MECHANISM_COUNT
};

/* For error messages. */
#define SASL_MECHANISM_NAMES "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or GSSAPI"

/* Returns the mechanism's name, such as "SCRAM-SHA-256". */
const char *sasl_mechanism_name(enum sasl_mechanism mechanism);
/* Ignores case. SASL_MECHANISM_COUNT if there is no such mechanism. */
enum sasl_mechanism sasl_mechanism_find(struct bytes name);
/* The Java class that a JAAS entry for the mechanism names. */
const char *sasl_login_module(enum sasl_mechanism mechanism);

static inline bool sasl_is_scram(enum sasl_mechanism mechanism)
{
    return mechanism == SASL_SCRAM_SHA_256 || mechanism == SASL_SCRAM_SHA_512;
}

/* Returns the text before the first `separator`, and removes that field from *rest. After the last field *rest is null, and further
 * calls return null. */
struct bytes sasl_take_field(struct bytes *rest, uint8_t separator);
