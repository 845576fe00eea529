/* broker/security/sasl_internal.h: what the sessions, the mechanisms and the server share. */
#pragma once

#include "broker/core/request.h"
#include "broker/security/sasl_settings.h"
#include "protocol/sasl/gssapi.h"
#include "protocol/sasl/jwt.h"
#include "protocol/sasl/scram.h"

struct credential_maintenance;
struct initial_user;
struct kerberos_names;
struct oauth_keys;
struct sasl_authenticate_response;
struct sasl_session;

enum { SASL_CAUSE_BYTES = 256, SASL_DECOY_SECRET_BYTES = 32 };

/* One mechanism on one listener. It is immutable once the cores run. */
struct sasl_offer {
    struct sasl_scope scope;
    const struct jaas_module *module; /* the mechanism's JAAS entry; may be NULL */
    int64_t session_ms;               /* connections.max.reauth.ms */
    struct jwt_rules rules;           /* OAUTHBEARER */
    struct oauth_keys *keys;          /* OAUTHBEARER, unless it is unsecured */
    struct kerberos_identity service; /* GSSAPI */
    struct kerberos_names *names;     /* GSSAPI */
};

struct sasl_listener {
    struct bytes name;
    int count;
    struct sasl_offer offers[SASL_MECHANISM_COUNT];
};

struct sasl_server {
    struct arena arena; /* used only at startup */
    struct sasl_listener listeners[LISTENER_COUNT_MAX];
    int listener_count;
    const struct initial_user *initial_users;      /* scram_users.c */
    uint8_t decoy_secret[SASL_DECOY_SECRET_BYTES]; /* scram_users.c */
    struct env_lane *login_lane;                /* helper threads for Kerberos and key derivation */
    struct env_lane *keys_lane;                 /* one helper thread for oauth_keys.c */
    struct list waiting[CORE_COUNT_MAX];        /* each core's sessions that are in a step */
    size_t throttled[CORE_COUNT_MAX];           /* how many of those login_throttle.h is delaying */
    struct credential_maintenance *maintenance; /* core 0 */
};

/* One connection's authentication. A step receives a token and ends, at once or later, with exactly one call of
 * sasl_session_continue(), _succeed(), _reject() or _abort(). Each of those may free the session. */
struct sasl_session {
    struct core *core;
    const struct sasl_offer *offer;
    struct arena arena; /* of the current exchange */
    int round;          /* tokens received before this one */
    bool is_repeated;   /* this is a re-authentication */
    bool changes_mechanism;
    bool failure_reported;
    bool
        began_behind; /* the node's metadata was stale at the first token, when SCRAM looks up the credential */

    /* The mechanism sets these. */
    struct bytes user;  /* without "User:"; until the login succeeds, only what the client claims */
    int64_t expires_ms; /* when the credential expires; 0: never */
    bool by_token;

    /* The current step. The request is held, so the token stays valid; a job must use a copy. */
    struct request *rq;
    struct sasl_authenticate_response *out;
    struct bytes token, reply;
    struct list_link waiting_link;
    bool closed; /* the connection has ended */

    /* login_throttle.h */
    bool is_counted;           /* it has passed the throttle, so its outcome is reported there */
    struct bytes claimed_user; /* points into the token or the arena */
    struct timer throttle_timer;
    uint64_t throttled_until_us; /* when the throttled login is aborted; 0 if it is not throttled */

    struct core_job job;
    enum err (*work)(struct sasl_session *s);
    void (*resume)(struct sasl_session *s, enum err e);
    enum err job_err;
    char job_cause[SASL_CAUSE_BYTES];

    struct scram_exchange scram;
    struct bytes token_password; /* SCRAM with a delegation token */
    const char *decoy_cause;     /* SCRAM: why the login will fail, whatever the proof */
    struct gssapi_exchange gssapi;
    struct oauth_wait {
        struct list_link link;
        bool waited;
        void (*ready)(struct oauth_wait *w);
    } keys_wait;
};

/* ---- sasl_session.c ---- */

/* Sends a challenge and awaits the next token. */
void sasl_session_continue(struct sasl_session *s, struct bytes reply);
/* `reply` is null if the mechanism has nothing more to send. */
void sasl_session_succeed(struct sasl_session *s, struct bytes reply);
/* The client gets `message`, or a general one if it is null. Only the log and the audit trail get `cause`. */
void sasl_session_reject(struct sasl_session *s, struct bytes message, const char *cause);
/* For a server-side failure. Closes the connection, which makes clients retry. `why` must be a string literal. */
void sasl_session_abort(struct sasl_session *s, const char *why);
/* Aborts after ERR_NOMEM, and rejects after any other error. */
void sasl_session_fail(struct sasl_session *s, enum err e);
/* Records a failure that the client will learn about only in a later step. */
void sasl_session_report_failure(struct sasl_session *s, const char *cause);
/* False: too many steps of this core are waiting already, and this one has been aborted. */
bool sasl_session_may_wait(struct sasl_session *s);
/* Runs work() on the login lane, where it may use only the session and its offer. resume() then runs on the core. */
void sasl_session_offload(struct sasl_session *s, enum err (*work)(struct sasl_session *s),
                          void (*resume)(struct sasl_session *s, enum err e));
void sasl_session_free(struct sasl_session *s);

/* ---- the mechanisms: configure runs at startup and may block ---- */

enum err sasl_plain_configure(struct sasl_server *server, struct sasl_offer *offer);
void sasl_plain_step(struct sasl_session *s);
enum err sasl_scram_configure(struct sasl_server *server, struct sasl_offer *offer);
void sasl_scram_step(struct sasl_session *s);
enum err sasl_oauth_configure(struct sasl_server *server, struct sasl_offer *offer);
void sasl_oauth_step(struct sasl_session *s);
enum err sasl_kerberos_configure(struct sasl_server *server, struct sasl_offer *offer);
void sasl_kerberos_step(struct sasl_session *s);

/* OK if the class setting is empty or is one of the NULL-terminated `known`, which are relative to Kafka's security package. */
enum err sasl_check_class(const struct sasl_offer *offer, enum config_key key,
                          const char *const *known);
