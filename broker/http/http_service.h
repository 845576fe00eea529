/* broker/http/http_service.h: an HTTP listener for applications, which is served on the event loop of all cores.
 *
 * A struct http_service describes a protocol. This module opens its listener, rejects requests that a foreign web page may have
 * caused, identifies the client, and then calls the protocol. Dedicated controllers open no such listener.
 *
 * OWNER  Core 0 opens and frees the listener. Requests run on any core.
 */
#pragma once

#include "broker/core/caller.h"
#include "broker/http/http_identity.h"

struct node;

/* A request that has passed the checks. It is in the request's arena. */
struct http_call {
    struct http_request *rq;
    struct caller caller; /* not classified for ACLs yet */
    /* The service sets these instead of the request's fields of the same names. */
    void (*release)(struct http_call *call);
    void *state;
};

struct http_service {
    const char *name; /* for the log */
    enum config_key listener, connections_max;
    struct http_identity_settings logins;
    size_t body_bytes_max;
    /* the service reserves few descriptors, and borrows the others from the lender */
    bool borrows_descriptors;
    /* May be NULL. Fails with ERR_USAGE if the service's other settings are wrong. */
    enum err (*check_settings)(const struct config *config);
    /* A service sets one of these. serve() takes passwords and tokens. serve_signed() gets a call without a principal, and identifies
     * the client itself with broker/http/key_login.h. */
    void (*serve)(struct http_call *call);
    void (*serve_signed)(struct http_call *call, struct http_identities *ids);
    /* Responds with an error in the protocol's format. `headers` is as in struct http_response. */
    void (*refuse)(struct http_request *rq, enum http_status status, const char *headers,
                   const char *why);
    /* As in struct http_server_options. */
    void (*count_response)(struct core *c, enum http_status status);
    void (*count_connection)(struct core *c, int change);
};

struct http_service_listener;

/* Returns how many file descriptors are reserved for the service's connections, or 0 if this node does not offer it. The setting is
 * reduced to a share of the node's file descriptors and, with TLS, of its memory. */
size_t http_service_descriptors(const struct node *n, const struct http_service *service);

/* Blocks. Sets *out to NULL if this node does not offer the service. Fails with ERR_USAGE if the settings are wrong or would send
 * passwords without TLS, or as http_server_open(). http_service_free() is safe to call after an error. */
enum err http_service_open(struct core *zero, const struct http_service *service,
                           const struct descriptor_lender *lender,
                           struct http_service_listener **out);
/* Returns the URL for a client on this machine. */
const char *http_service_url(const struct http_service_listener *l);

/* The hooks of broker/core/module.h. http_service_stop() serves as both stop() and release(). Only http_service_free() takes NULL. */
void http_service_image_changed(struct http_service_listener *l, struct core *c);
void http_service_stop_accepting(struct http_service_listener *l);
void http_service_stop(struct http_service_listener *l, struct core *c);
void http_service_free(struct http_service_listener *l);
