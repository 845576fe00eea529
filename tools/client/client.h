/* tools/client/client.h: our own small Kafka client, for the command line. One thread, one request at a time, over
 * the same codec as the broker, so that both ends of it are exercised by every use.
 *
 * It connects to the first bootstrap address that answers, asks for the versions of its APIs, and speaks to each
 * broker by a connection of its own. Errors come back as they are; client_retry() is how callers try again what
 * passes (a leader that moves, a broker that starts anew).
 */
#pragma once

#include "base/arena.h"
#include "base/env.h"
#include "schema/apis.h"
#include "schema/errors.h"
#include "schema/metadata.h"
#include "tools/client/channel.h"

struct client;
struct client_call;

/* Carries the requests of a client that runs inside a broker, in place of sockets. */
struct client_relay {
    /* `request` and *response are messages without a header. *response is valid until the next call. Errors as client_do(). */
    enum err (*call)(struct client_relay *relay, const struct client_call *call,
                     struct bytes request, int64_t timeout_ms, struct bytes *response);
    bool is_over;    /* every further call will fail, so the client no longer waits or retries */
    bool is_hurried; /* client_settle() gives up sooner, because a leader may never come */
    bool
        may_finish; /* set by a command that checks must_stop, and then needs calls to store its progress */
    bool must_stop; /* the command's time is up, or its caller has gone */
};

/* Such a client shares the broker's memory. */
enum { RELAYED_FETCH_BYTES = 2 << 20, RELAYED_UNPACKED_BYTES_MAX = 32 << 20 };

struct client_options {
    struct env *env;
    struct bytes bootstrap; /* "host:port,host:port"; a missing port is 9092 */
    struct bytes client_id;
    int64_t timeout_ms;  /* for a whole call */
    int64_t patience_ms; /* how long client_new() tries again where no address answers; 0: once */
    bool (*is_stopped)(void); /* asked while waiting: true ends the wait; NULL: never */
    struct client_security security;
    /* May be NULL. After ERR_UNSUPPORTED it has the broker's reason, if there is one. A rejected certificate or login is
     * KAFKA_SASL_AUTHENTICATION_FAILED. */
    enum kafka_error *refusal;
    struct client_relay *relay; /* NULL: sockets */
};

enum { CLIENT_ANY_BROKER = -1, CLIENT_RESPONSE_BYTES_MAX = 128 << 20 };

/* Connects. ERR_CLOSED: nobody answers at any address; the crumb says which were tried. */
enum err client_new(const struct client_options *options, struct client **out);
void client_free(struct client *c);

/* Wakes a client that waits, so that it asks is_stopped. */
struct env_poller *client_poller(struct client *c);
int64_t client_timeout_ms(const struct client *c);
bool client_is_relayed(const struct client *c);

/* From now on is_stopped no longer interrupts calls: for the last requests after Ctrl-C. */
void client_ignore_stop(struct client *c);

/* For doing again what failed in passing: zero it at the beginning and after each success. */
struct client_retry {
    uint64_t deadline_us; /* of the first failure, and the time-out */
    int count;
};

/* Waits a little, longer each time. False: the time-out is over, or it was told to stop. */
bool client_retry(struct client *c, struct client_retry *r);

/* False: it was told to stop. */
bool client_wait(struct client *c, int64_t ms);

/* For what the cluster is about to settle, as a leader after a broker went: waits a little. False: it has waited for 3 s
 * since client_settled(), so this is no passing state. */
bool client_settle(struct client *c);
void client_settled(struct client *c);

struct client_call {
    int32_t broker;      /* CLIENT_ANY_BROKER, or a broker id of client_metadata() */
    int16_t api;         /* enum api_key */
    int16_t version_max; /* 0: the newest both sides know */
    const void *request;
    void *response;   /* strings point into the arena */
    int16_t version;  /* out: what was spoken; fill fields by it only through `ignorable` rules */
    int32_t wait_ms;  /* how long the broker may hold the request; added to the timeout */
    bool no_response; /* Produce with acks=0 */
    bool changes_nothing; /* a query, although other requests of its API are changes */
    bool was_repeated;    /* out: it was sent again after NOT_CONTROLLER */
};

/* Sends and waits. A change for the controller is sent again after NOT_CONTROLLER, until the timeout: see change_attempts.h.
 * ERR_CLOSED: the connection broke or timed out (the next call reconnects);
 * ERR_UNSUPPORTED: the broker does not know the API or no version of it fits, or the login failed; ERR_MALFORMED. */
enum err client_do(struct client *c, struct client_call *call, struct arena *arena);
/* Whether the broker closed the connection in place of a response to the latest client_do(), as it does for an unknown API.
 * A crash looks the same, so use this only to word an error. */
bool client_was_dropped(const struct client *c);
/* Whether that may mean an unknown API, if every broker that supports this feature level knows the API. */
bool client_was_dropped_below(const struct client *c, int level);
/* The API of the latest client_do(). */
int16_t client_last_api(const struct client *c);
/* Whether the latest client_do() failed although its change may have been applied. */
bool client_may_have_changed(const struct client *c);
/* Connects, and sets *out to the version that client_do() will use. Call it before building a request that differs by version, and
 * send nothing if it fails: client_do() would connect again and use another version. Errors as client_do(); *out is then -1. */
enum err client_negotiate(struct client *c, int32_t broker, int16_t api, int16_t *out);
/* The same version, to test for a feature. -1: the API is unsupported, or the broker is unreachable. */
int16_t client_version(struct client *c, int32_t broker, int16_t api);

struct api_versions_response;
struct client_levels {
    int supported; /* the broker's highest feature level; -1 if it reports none */
    int finalized; /* the cluster's feature level; 0 if the broker reports none */
};
struct client_levels client_levels_of(const struct api_versions_response *rs);

/* Whether client_metadata() lets the broker create a topic that is asked for by name; at first it does not. */
void client_create_topics(struct client *c, bool yes);
/* Asks for topics (names NULL: all), and remembers brokers and leaders. */
enum err client_metadata(struct client *c, struct arena *arena, const struct bytes *names,
                         int32_t name_count, struct metadata_response *out);
/* The leader of a partition by the newest metadata, CLIENT_ANY_BROKER when it is not known. */
int32_t client_leader(const struct metadata_response *m, struct bytes topic, int32_t partition);
/* Returns NULL if the response does not list the partition. */
const struct metadata_response_partition *client_partition(const struct metadata_response *m,
                                                           struct bytes topic, int32_t partition);

/* "orders: UNKNOWN_TOPIC_OR_PARTITION (3): no such topic" for people; `error` is not NONE. */
struct bytes client_error_text(struct arena *arena, struct bytes what, enum kafka_error error,
                               struct bytes message);
/* Whether the error means "not authorized" or "not authenticated". */
bool client_is_denial(enum kafka_error error);
/* Fails with ERR_UNSUPPORTED and the reason "what: ERROR_NAME: message", and stores the error in options.refusal. */
enum err client_refused(struct client *c, const char *what, enum kafka_error error,
                        struct bytes message);
