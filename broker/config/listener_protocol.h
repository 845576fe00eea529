/* broker/config/listener_protocol.h: the security protocol of each listener, and which listeners connect the nodes. */
#pragma once

#include "broker/config/config.h"

/* The numbers are those of Kafka's protocol and metadata records. */
enum security_protocol {
    SECURITY_PLAINTEXT,
    SECURITY_SSL,
    SECURITY_SASL_PLAINTEXT,
    SECURITY_SASL_SSL,
    SECURITY_PROTOCOL_COUNT
};

static inline bool security_protocol_has_tls(enum security_protocol p)
{
    return p == SECURITY_SSL || p == SECURITY_SASL_SSL;
}

static inline bool security_protocol_has_sasl(enum security_protocol p)
{
    return p == SECURITY_SASL_PLAINTEXT || p == SECURITY_SASL_SSL;
}

const char *security_protocol_name(enum security_protocol p);
/* In any case. SECURITY_PROTOCOL_COUNT if there is no such protocol. */
enum security_protocol security_protocol_find(struct bytes name);

/* The entry of listener.security.protocol.map, else the protocol that the listener is named after. Null if there is neither. */
struct bytes listener_protocol_text(const struct config *c, struct bytes listener);
/* The same for a configuration that has passed config_check(). PLAINTEXT for a listener without a protocol. */
enum security_protocol listener_protocol(const struct config *c, struct bytes listener);
