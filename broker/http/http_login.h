/* broker/http/http_login.h: checks a password or an OAuth token that arrived over HTTP.
 *
 * A job acts as a SASL client of this node's own SaslHandshake and SaslAuthenticate handlers. So users, token rules, logs,
 * metrics and the audit trail are the same as for a Kafka login, and the slow key derivation runs on a helper thread.
 *
 * OWNER  Any core, except for http_login_prepare().
 */
#pragma once

#include "broker/config/config.h"
#include "broker/http/api_job.h"
#include "protocol/sasl/credentials.h"

enum { HTTP_CREDENTIALS_BYTES_MAX = 32 << 10 };

/* The properties of a request that determine which login methods it may use. */
struct http_scope {
    enum config_key tls_listener; /* the setting that names the HTTP listener's TLS listener */
    bool is_local;                /* the result of http_is_local() */
};

/* The authentication that this node's client listeners require and offer. */
struct login_methods {
    bool is_required; /* may be true although HTTP has no login method, e.g. with only Kerberos */
    bool password, token;
    bool stored_password; /* SCRAM is offered; its users are stored in the metadata */
};

struct login_methods http_login_methods(const struct core *c, struct http_scope scope);

/* These two functions parse a username and password, or a token, into the arena. They fail with ERR_MALFORMED or ERR_NOMEM. */
enum err http_credentials_from_header(struct arena *a, struct bytes authorization,
                                      struct sasl_credentials *out);
enum err http_credentials_from_json(struct arena *a, struct bytes body,
                                    struct sasl_credentials *out);

/* Returns the listener that would check these credentials. http_login_methods() must offer their kind (password or token). */
struct bytes http_login_listener(const struct core *core, const struct sasl_credentials *given,
                                 struct http_scope scope);
/* Sets up `job` to log in with these credentials, whose kind must be one that http_login_methods() offers. The job stores its result
 * in job->login. */
void http_login_prepare(struct core *zero, struct api_job *job,
                        const struct sasl_credentials *given, struct http_scope scope);

/* A number that changes when the user's SCRAM password is changed or deleted. */
uint64_t http_login_stamp(const struct core *core, struct bytes user);
