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
/* Looks up a protocol, ignoring case. Returns SECURITY_PROTOCOL_COUNT if there is none. */
enum security_protocol security_protocol_find(struct bytes name);

/* Returns the listener's entry in listener.security.protocol.map. Without an entry, returns the protocol that has the listener's
 * name, or null if there is no such protocol. */
struct bytes listener_protocol_text(const struct config *c, struct bytes listener);
/* Like listener_protocol_text(), but returns the enum, and PLAINTEXT for a listener without a protocol. The configuration must have
 * passed config_check(). */
enum security_protocol listener_protocol(const struct config *c, struct bytes listener);

/* Is `name` listener.name.LISTENER.KEY, or listener.name.LISTENER.MECHANISM.KEY if `mechanism` is not null? The spelling rules are
 * in broker/image/listener_settings.h. */
bool listener_setting_is(struct bytes name, struct bytes listener, struct bytes mechanism,
                         enum config_key key);
/* Returns the startup value of listener.name.LISTENER[.MECHANISM].KEY, or null if it is not set. */
struct bytes config_of_listener(const struct config *c, struct bytes listener,
                                struct bytes mechanism, enum config_key key);

/* Does the node open or dial a listener that is not PLAINTEXT? */
bool config_has_secured_listener(const struct config *c);

/* The listener that this node dials on brokers: inter.broker.listener.name, else its own first listener for clients. Empty on a
 * controller without the setting. */
struct bytes inter_broker_listener(const struct config *c);
/* The listener that this node dials on controllers: the first of controller.listener.names. Empty if there is none. */
struct bytes controller_listener(const struct config *c);
/* May other nodes connect through this listener of the node? */
bool listener_accepts_nodes(const struct config *c, struct bytes listener);

/* Appends the listeners that accept connections from other machines without authentication, as "NAME://host:port". */
enum err config_open_listeners(const struct config *c, struct buf *out);
