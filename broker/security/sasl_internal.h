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
    struct jwt_rules rules;           /* for OAUTHBEARER */
    struct oauth_keys *keys;          /* for OAUTHBEARER; NULL if tokens are unsigned */
    struct kerberos_identity service; /* for GSSAPI */
    struct kerberos_names *names;     /* for GSSAPI */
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
    const struct initial_user *initial_users; /* managed by scram_users.c */
    uint8_t decoy_secret
        [SASL_DECOY_SECRET_BYTES];       /* used by scram_users.c to make salts for unknown users */
    struct env_lane *login_lane;         /* helper threads for Kerberos and key derivation */
    struct env_lane *keys_lane;          /* one helper thread for oauth_keys.c */
    struct list waiting[CORE_COUNT_MAX]; /* each core's sessions that are in a step */
    size_t throttled
        [CORE_COUNT_MAX]; /* per core, how many of its `waiting` sessions login_throttle.h delays */
    struct credential_maintenance *maintenance; /* used only on core 0 */
};

/* One connection's authentication. A step receives a token and ends, at once or later, with exactly one call of
 * sasl_session_continue(), _succeed(), _reject() or _abort(). Each of those may free the session. */
struct sasl_session {
    struct core *core;
    const struct sasl_offer *offer;
    struct arena arena;   /* memory of the current authentication exchange */
    size_t charged_bytes; /* the part of the arena that is charged to MEMORY_CONNECTIONS */
    int round;            /* tokens received before this one */
    bool is_repeated;     /* this is a re-authentication */
    bool changes_mechanism;
    bool failure_reported;
    bool
        began_behind; /* metadata was stale at the first token, when SCRAM looks up the credential */

    /* The mechanism sets these. */
    struct bytes user;  /* without "User:"; until the login succeeds, only what the client claims */
    int64_t expires_ms; /* when the credential expires; 0: never */
    bool by_token;
    bool is_provisional; /* as in struct login */

    /* The current step. The request is held, so the token stays valid; a job must use a copy. */
    struct request *rq;
    struct sasl_authenticate_response *out;
    struct bytes token, reply;
    struct list_link waiting_link;
    bool closed; /* the connection has ended */

    /* State for login_throttle.h. */
    bool is_counted; /* the login has passed the throttle, which must be told the outcome */
    struct bytes claimed_user; /* points into the token or the arena */
    struct timer throttle_timer;
    uint64_t throttled_until_us; /* when the throttled login is aborted; 0 if it is not throttled */

    struct core_job job;
    enum err (*work)(struct sasl_session *s);
    void (*resume)(struct sasl_session *s, enum err e);
    enum err job_err;
    char job_cause[SASL_CAUSE_BYTES];

    struct scram_exchange scram;
    struct bytes token_password; /* the password, for SCRAM with a delegation token */
    const char
        *decoy_cause; /* for SCRAM: if set, the login fails with this cause, whatever the proof */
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
/* Ends the login successfully. `reply` is the last token for the client, or null if the mechanism has nothing more to send. */
void sasl_session_succeed(struct sasl_session *s, struct bytes reply);
/* Rejects the login. The client gets `message`, or a generic message if that is null. `cause` goes only to the log and the audit
 * trail. */
void sasl_session_reject(struct sasl_session *s, struct bytes message, const char *cause);
/* Ends the login after a server-side failure by closing the connection, which makes clients retry. `why` must be a string literal. */
void sasl_session_abort(struct sasl_session *s, const char *why);
/* Aborts after ERR_NOMEM, and rejects after any other error. */
void sasl_session_fail(struct sasl_session *s, enum err e);
/* Records a failure that the client will learn about only in a later step. */
void sasl_session_report_failure(struct sasl_session *s, const char *cause);
/* Returns true if the current step may wait. If too many steps on this core are waiting already, it aborts the login and returns
 * false. */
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

/* Returns OK if the setting `key`, which names a Java class, is empty or names a class in `known`. `known` is a NULL-terminated list
 * of class names relative to Kafka's security package. */
enum err sasl_check_class(const struct sasl_offer *offer, enum config_key key,
                          const char *const *known);
