/* base/http_client.h: HTTP and HTTPS requests, made by libcurl.
 *
 * libcurl is loaded by the first http_client_open(), so a process that sends no request does not pay for it. Only http and
 * https URLs are accepted. Redirects and proxies are used only if the call enables them. The server's certificate and host name
 * are always verified.
 *
 * Every call blocks: make it from a job on a helper lane, or from the command line. A client serves one thread at a time and
 * keeps its connection open between requests. To send several requests at once, use one client for each job.
 * The simulator cannot simulate HTTP, because libcurl opens its own sockets.
 */
#pragma once

#include "base/bytes.h"

enum { HTTP_REDIRECTS_MAX = 20 }; /* as in Java */

struct http_client;

struct http_client_header {
    struct bytes name, value;
};

struct http_call {
    const char *url;
    struct bytes
        body; /* BYTES_NULL sends a GET. Any other body is POSTed, with no default Content-Type. */
    const char *method; /* replaces GET or POST, also in redirects; may be NULL */
    const struct http_client_header *headers;
    uint32_t header_count;
    uint32_t connect_timeout_ms; /* 0: only timeout_ms applies */
    uint32_t timeout_ms;  /* limit for the whole request, including redirects; must be above 0 */
    const char *ca_file;  /* PEM file of trusted certificates; NULL uses the system's trust store */
    struct bytes ca_text; /* if not empty, PEM text that is used instead of ca_file */

    /* Follows up to HTTP_REDIRECTS_MAX redirects, but none from https to http. Once the scheme, host or port has changed, the
     * Authorization header is left out. A POST becomes a GET, except after the statuses 307 and 308. */
    bool follows_redirects;
    /* Uses the proxy that `java_options` name (base/java_options.h). If they name none, libcurl reads http_proxy, https_proxy,
     * all_proxy and no_proxy from the environment. */
    bool uses_proxy;
    struct bytes java_options;
};

struct http_client_response {
    int status; /* 0 unless a status line arrived */
    bool
        sent; /* the request was written, so the server may have acted on it even if the call failed */
    uint32_t retry_after_s; /* the Retry-After header; 0 without one */
    struct buf *
        body; /* set by the caller. The body is appended, up to the buffer's limit. NULL discards it. */
};

/* Returns ERR_UNSUPPORTED, with advice in err_reason(), if libcurl is not installed or this build leaves it out. */
enum err http_client_open(struct http_client **out);
/* `client` may be NULL. */
void http_client_close(struct http_client *client);

/* Returns ERR_USAGE unless this is a well-formed http or https URL. */
enum err http_client_check_url(struct http_client *client, const char *url);

/* Sends one request. Returns OK for every complete response, whatever its status. err_reason() explains a failure and never
 * quotes the URL, which may hold a secret.
 *   ERR_USAGE   the URL, a header, the proxy or the CA file is invalid; repeating the call will not help
 *   ERR_AGAIN   the time limit passed
 *   ERR_LIMIT   the body exceeds the limit of response->body
 *   ERR_IO      the name did not resolve, the connection or the TLS handshake failed, the response was malformed, or a
 *               redirect was refused */
enum err http_client_send(struct http_client *client, const struct http_call *call,
                          struct http_client_response *response);

/* Like http_client_send(), with a temporary client. */
enum err http_send(const struct http_call *call, struct http_client_response *response);

/* Whether `name` is a token and `value` has no control characters other than tab (RFC 9110, section 5). */
bool http_header_is_valid(struct http_client_header header);
