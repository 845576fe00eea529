/* tests/sim/kafka_link.h: one connection of a simulated client: real Kafka bytes over simulated sockets.
 *
 * The owner is an actor: it calls kafka_link_poll() once per step, and gets what happened by callbacks: up (a
 * new connection stands), answer (a response, in the order of the requests), down (it broke, was refused or was
 * silent for too long; everything that was asked on it is lost). Requests are written by the typed codec.
 *
 * On a machine that has a user (kafka_link_user_set()), every connection logs in with SASL/PLAIN before it is up.
 */
#pragma once

#include "base/arena.h"
#include "base/env.h"
#include "protocol/sasl/sasl_client.h"
#include "schema/apis.h"

struct sim_node;

enum { KAFKA_LINK_PIPELINE_MAX = 16 };

#define KAFKA_LINK_PASSWORD "secret" /* of every user */

struct kafka_link_waiting {
    int16_t api, version;
    uint64_t tag;
};

struct kafka_link {
    struct env *env;
    struct env_poller *poller;
    struct env_endpoint server;
    int server_count; /* more than 1: of a cluster, 10.0.0.1 and up; after each failure it goes to the next */
    int socket; /* -1: none */
    bool connected;
    struct sasl_client *login; /* not NULL while it logs in */
    struct sasl_credentials credentials;
    struct buf user;
    uint32_t drops; /* connections that have ended or failed so far */
    uint64_t next_us, progress_us;
    uint64_t extra_wait_us; /* added to the 8 s after which a silent connection is dropped */
    struct buf in, out;
    size_t out_sent;
    int32_t correlation_id; /* of the next request */
    struct kafka_link_waiting waiting[KAFKA_LINK_PIPELINE_MAX];
    int waiting_count;
    void (*up)(void *context);
    void (*down)(void *context);
    /* `body` parses with the API's response of that version. */
    void (*answer)(void *context, const struct kafka_link_waiting *asked, struct bytes body);
    void *context;
};

/* Stores the name on the machine's disk. It applies to later connections. */
void kafka_link_user_set(struct sim_node *machine, const char *user);

/* Callbacks and context are set by the caller afterwards. */
void kafka_link_init(struct kafka_link *l, struct env *e, const char *host, uint16_t port);
void kafka_link_deinit(struct kafka_link *l);
/* The actor's one env_poll; waits at most timeout_us. */
void kafka_link_poll(struct kafka_link *l, int64_t timeout_us);
bool kafka_link_can_send(const struct kafka_link *l);
/* `request`: struct of that API's request. no_answer: Produce with acks=0. */
void kafka_link_send(struct kafka_link *l, int16_t api, int16_t version, const void *request,
                     uint64_t tag);
/* The same with a request that is encoded already, without its header. */
void kafka_link_send_bytes(struct kafka_link *l, int16_t api, int16_t version, struct bytes request,
                           uint64_t tag);
/* From now on to this server: a new connection, unless it is the one that stands. */
void kafka_link_go(struct kafka_link *l, const char *host);
/* The number of the broker that it talks to: 0 for 10.0.0.1. */
int kafka_link_broker(const struct kafka_link *l);
/* Breaks it, as by a client that lost patience; down() is called. */
void kafka_link_drop(struct kafka_link *l);
