/* protocol/sasl/oauth.h: the message of OAUTHBEARER (RFC 7628), and how a client gets its token. */
#pragma once

#include "base/env.h"
#include "protocol/sasl/credentials.h"

enum { OAUTH_TOKEN_BYTES_MAX = 64 << 10 };

struct oauth_message {
    struct bytes token;     /* points into the message */
    struct bytes acting_as; /* the authorization id; empty if there is none */
};

/* Parses the client's message. As in Kafka's own validators, extensions must be well-formed but are otherwise ignored.
 * Fails with ERR_MALFORMED or ERR_NOMEM. */
enum err oauth_message_read(struct arena *a, struct bytes message, struct oauth_message *out);
/* `options` (may be NULL) supplies the extensions. Returns ERR_USAGE if the token or an extension has invalid characters. */
enum err oauth_message_write(struct arena *a, struct bytes token, const struct jaas_module *options,
                             struct bytes *out);

/* Blocks. Gets the token that the credentials describe. The errors are those of sasl_client_step(). */
enum err oauth_token_get(struct env *env, const struct sasl_credentials *credentials,
                         struct arena *a, struct bytes *out);
