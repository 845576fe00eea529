/* broker/http/api_server.h: serves /api/v1. Authenticates the client, determines its rights, and runs its request as a job.
 *
 * OWNER  Core 0.
 */
#pragma once

#include "broker/http/api_job.h"
#include "broker/http/http_identity.h"
#include "broker/http/http_server.h"
#include "broker/http/http_sessions.h"

/* Must be zero-initialized. */
struct api_server {
    struct http_login_queue logins; /* the queue's helper threads also run API requests */
    struct http_identities identities;
    struct http_sessions cookies;
};

static inline struct http_scope api_scope(bool is_local)
{
    return (struct http_scope){CONFIG_WEIR_HTTP_TLS_LISTENER, is_local};
}

/* Blocks. api_server_free() is safe to call after an error. */
enum err api_server_open(struct core *zero, struct api_server *s);
/* Blocks. Call after the HTTP server is closed and all cores have stopped. */
void api_server_free(struct api_server *s);

/* The path must begin with API_PATH_PREFIX, and the caller must have checked the request's host and origin. */
void api_server_serve(struct api_server *s, struct http_request *rq);
/* Responds with {"error": why}. */
void api_respond_error(struct http_request *rq, enum http_status status, const char *why);
