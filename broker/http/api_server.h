/* broker/http/api_server.h: the paths below /api/v1. Finds out who the client is and what it may do, then runs its request as a job.
 *
 * OWNER  Core 0.
 */
#pragma once

#include "broker/http/api_job.h"
#include "broker/http/http_server.h"
#include "broker/http/http_sessions.h"

/* Zeroed to begin with. */
struct api_server {
    struct api_jobs jobs;
    struct http_sessions cookies, headers; /* apart, or a cookie could test passwords at no cost */
};

/* B. After an error api_server_free() is still right. */
enum err api_server_open(struct core *zero, struct api_server *s);
/* B. After the HTTP server is closed, when no core runs any more. */
void api_server_free(struct api_server *s);

/* The path begins with API_PATH_PREFIX, and the request's host and origin have been checked. */
void api_server_serve(struct api_server *s, struct http_request *rq);
/* Responds with {"error": why}. `why` needs no escaping. */
void api_respond_error(struct http_request *rq, enum http_status status, const char *why);
