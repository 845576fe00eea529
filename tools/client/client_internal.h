/* tools/client/client_internal.h: the state of a client, shared by client.c, client_connection.c and client_wait.c. */
#pragma once

#include "tools/client/client.h"

enum {
    CLIENT_BROKERS_MAX = 64,
    CLIENT_EVENTS = 8,
    CLIENT_RETRY_FIRST_MS = 20,
    API_KEYS_MAX = 128,
    FORK_ID_BYTES_MAX = 32,
};

struct version_range {
    int16_t first, last; /* last < first: the API is not supported */
};

struct client_connection {
    int32_t broker; /* CLIENT_ANY_BROKER: a bootstrap address */
    struct channel channel;
    bool is_relayed; /* the versions came through the relay; the channel stays closed */
    bool has_served; /* the broker has answered a request other than ApiVersions */
    int level_max;   /* the highest feature level that the broker has ever said it supports */
    struct version_range versions[API_KEYS_MAX];
};

struct client {
    struct client_options options;
    struct env *env;
    struct channel_setup setup;
    struct client_connection connections[CLIENT_BROKERS_MAX];
    int connection_count;
    int any; /* index of the connection that serves CLIENT_ANY_BROKER */
    struct client_retry settling;
    int32_t correlation_id;
    int16_t last_api;
    bool was_dropped;
    int dropped_level; /* the broker that dropped the request supports at least this feature level */
    int cluster_level; /* the highest feature level that any broker has reported for the cluster */
    bool creates;      /* Metadata requests may create topics */
    bool may_have_changed;
    /* The cluster id, if `weir cluster fork` made it; otherwise empty. Such a copy may still advertise the original's addresses, so
     * each broker must confirm the id. */
    char fork_id[FORK_ID_BYTES_MAX];
};

/* The deadline of a request that starts now, and that the broker may hold for `wait_ms`. */
uint64_t client_deadline_us(const struct client *c, int32_t wait_ms);
/* Whether the user has interrupted the command, or the relay has ended. */
bool client_is_stopped(const struct client *c);
/* Stores the error in options.refusal. */
void client_note_refusal(const struct client *c, enum kafka_error error);
/* Opens the connection if it is closed, and logs in if a login is due. */
enum err client_connect(struct client *c, struct client_connection *conn);
/* Remembers a broker's address. A bootstrap connection to the same address becomes that broker's connection. */
void client_note_broker(struct client *c, const struct metadata_response_broker *b);
/* client_do() without retries. */
enum err client_send_once(struct client *c, struct client_call *call, struct arena *arena);
