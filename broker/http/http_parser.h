/* broker/http/http_parser.h: turns the bytes of a connection into HTTP/1 requests. The only user of llhttp.
 *
 *     while (http_parser_feed(p, &input) == HTTP_NEEDS_MORE) { input = the next bytes; }
 *
 * Bodies may have a length or be chunked. No I/O; any thread, one owner.
 */
#pragma once

#include "base/bytes.h"

enum {
    HTTP_HEAD_BYTES_MAX = 8 << 10, /* request line and headers */
    HTTP_HEADERS_MAX = 64,
};

enum http_status {
    HTTP_NEEDS_MORE = 0, /* only from http_parser_feed() */
    HTTP_OK = 200,
    HTTP_CREATED = 201,
    HTTP_NO_CONTENT = 204,
    HTTP_NOT_MODIFIED = 304,
    HTTP_BAD_REQUEST = 400,
    HTTP_UNAUTHORIZED = 401,
    HTTP_FORBIDDEN = 403,
    HTTP_NOT_FOUND = 404,
    HTTP_METHOD_NOT_ALLOWED = 405,
    HTTP_NOT_ACCEPTABLE = 406,
    HTTP_CONFLICT = 409,
    HTTP_CONTENT_TOO_LARGE = 413,
    HTTP_UNSUPPORTED_MEDIA_TYPE = 415,
    HTTP_UNPROCESSABLE = 422,
    HTTP_TOO_MANY_REQUESTS = 429,
    HTTP_HEADERS_TOO_LARGE = 431,
    HTTP_INTERNAL_ERROR = 500,
    HTTP_UNAVAILABLE = 503,
};

struct http_header {
    struct bytes name, value;
};

/* Points into the parser's memory; valid until the parser is reset or freed. */
struct http_message {
    struct bytes method;
    struct bytes path, query; /* still percent-encoded; the query is without its "?" */
    struct bytes body;
    struct http_header headers[HTTP_HEADERS_MAX];
    int header_count;
    bool keep_alive;
};

struct http_parser;

/* Returns NULL if out of memory. */
struct http_parser *http_parser_new(size_t body_bytes_max);
/* `p` may be NULL. */
void http_parser_free(struct http_parser *p);
/* Discards the current request and frees its memory. */
void http_parser_reset(struct http_parser *p);

/* Consumes bytes from the front of *input. HTTP_OK: a request is complete, and *input holds the bytes after it. An error status
 * rejects the request, and the connection must be closed. In both cases, reset the parser before feeding it again. */
enum http_status http_parser_feed(struct http_parser *p, struct bytes *input);
const struct http_message *http_parser_message(const struct http_parser *p);
/* Returns true, once per request, if the headers are complete and the client waits for "100 Continue" before it sends the body. */
bool http_parser_take_continue(struct http_parser *p);
/* Returns the memory that the parser uses, including the body. */
size_t http_parser_bytes(const struct http_parser *p);

/* Returns the value of the first header with this name (case-insensitive), or null. */
struct bytes http_header(const struct http_message *m, const char *name);
/* The reason phrase, such as "Not Found". */
const char *http_status_text(enum http_status status);
