/* broker/http/http_parser.c: collects what llhttp reports into one message.
 *
 * HOW      llhttp reports each element in pieces. The target, the header names and the header values are appended to one array of
 *          fixed size, so they never move.
 * LIMITS   The header limit applies to bytes received, not bytes stored, because llhttp skips any amount of whitespace.
 *          Likewise, chunk sizes and trailers count towards the body's limit.
 */
#include "broker/http/http_parser.h"

#include "base/mem.h"

#include <llhttp.h>

struct http_parser {
    llhttp_t llhttp;
    llhttp_settings_t settings;
    struct http_message message;
    enum http_status refusal;
    bool has_head, expects_continue;
    size_t fed; /* bytes of this request that were parsed so far */
    struct bytes target;
    struct buf body;
    size_t body_bytes_max;
    size_t text_len;
    uint8_t text[HTTP_HEAD_BYTES_MAX];
};

static int refuse(struct http_parser *p, enum http_status status)
{
    p->refusal = status;
    return -1;
}

/* Appends to `to`, which must be empty or the last element in p->text. */
static int extend(struct http_parser *p, struct bytes *to, const char *at, size_t len)
{
    ASSERT(len <= sizeof(p->text) - p->text_len);
    to->at = to->at == NULL ? p->text + p->text_len : to->at;
    to->len += len;
    memcpy(p->text + p->text_len, at, len);
    p->text_len += len;
    return 0;
}

static int on_target(llhttp_t *h, const char *at, size_t len)
{
    struct http_parser *p = h->data;

    return extend(p, &p->target, at, len);
}

static int on_name(llhttp_t *h, const char *at, size_t len)
{
    struct http_parser *p = h->data;

    if (p->has_head) {
        return 0; /* ignore trailer fields */
    }
    if (p->message.header_count == HTTP_HEADERS_MAX) {
        return refuse(p, HTTP_HEADERS_TOO_LARGE);
    }
    return extend(p, &p->message.headers[p->message.header_count].name, at, len);
}

static int on_value(llhttp_t *h, const char *at, size_t len)
{
    struct http_parser *p = h->data;

    if (p->has_head || p->message.header_count == HTTP_HEADERS_MAX) {
        return 0;
    }
    return extend(p, &p->message.headers[p->message.header_count].value, at, len);
}

static int on_header_end(llhttp_t *h)
{
    struct http_parser *p = h->data;

    if (!p->has_head && p->message.header_count < HTTP_HEADERS_MAX) {
        struct http_header *header = &p->message.headers[p->message.header_count++];

        header->value = header->value.len == 0 ? BYTES("") : bytes_trim(header->value);
    }
    return 0;
}

/* Splits the target into path and query. Proxies send an absolute URL. */
static void split_target(struct bytes target, struct http_message *m)
{
    const struct bytes scheme = BYTES("http://");

    if (bytes_starts_with(target, scheme)) {
        target = bytes_slice(target, scheme.len, target.len);
        ptrdiff_t slash = bytes_find(target, '/');

        target = slash < 0 ? BYTES("/") : bytes_slice(target, (size_t)slash, target.len);
    }
    ptrdiff_t mark = bytes_find(target, '?');

    m->path = mark < 0 ? target : bytes_slice(target, 0, (size_t)mark);
    m->query = mark < 0 ? BYTES("") : bytes_slice(target, (size_t)mark + 1, target.len);
}

static int on_head_end(llhttp_t *h)
{
    struct http_parser *p = h->data;

    p->has_head = true;
    if (h->http_major != 1) {
        return refuse(p, HTTP_BAD_REQUEST);
    }
    if ((h->flags & F_CONTENT_LENGTH) != 0 && h->content_length > p->body_bytes_max) {
        return refuse(p, HTTP_CONTENT_TOO_LARGE);
    }
    p->message.method = bytes_of(llhttp_method_name((llhttp_method_t)h->method));
    split_target(p->target, &p->message);
    p->expects_continue =
        h->http_minor > 0 &&
        bytes_equal_ignoring_case(http_header(&p->message, "Expect"), BYTES("100-continue"));
    return 0;
}

static int on_body(llhttp_t *h, const char *at, size_t len)
{
    struct http_parser *p = h->data;

    if (len > p->body_bytes_max - p->body.len) {
        return refuse(p, HTTP_CONTENT_TOO_LARGE);
    }
    return buf_add(&p->body, (struct bytes){(const uint8_t *)at, len}) == OK
               ? 0
               : refuse(p, HTTP_UNAVAILABLE);
}

static int on_end(llhttp_t *h)
{
    struct http_parser *p = h->data;

    p->message.body = p->body.len == 0 ? BYTES("") : buf_view(&p->body);
    p->message.keep_alive = llhttp_should_keep_alive(h) != 0 && h->upgrade == 0;
    return HPE_PAUSED;
}

void http_parser_reset(struct http_parser *p)
{
    llhttp_init(&p->llhttp, HTTP_REQUEST, &p->settings);
    p->llhttp.data = p;
    p->message = (struct http_message){0};
    p->refusal = HTTP_BAD_REQUEST;
    p->has_head = p->expects_continue = false;
    p->fed = p->text_len = 0;
    p->target = BYTES_NULL;
    buf_deinit(&p->body);
    buf_init(&p->body, p->body_bytes_max);
}

struct http_parser *http_parser_new(size_t body_bytes_max)
{
    struct http_parser *p = mem_alloc(sizeof(*p));

    if (p != NULL) {
        memset(p, 0, offsetof(struct http_parser, text)); /* most of `text` is never touched */
        p->settings = (llhttp_settings_t){.on_url = on_target,
                                          .on_header_field = on_name,
                                          .on_header_value = on_value,
                                          .on_header_value_complete = on_header_end,
                                          .on_headers_complete = on_head_end,
                                          .on_body = on_body,
                                          .on_message_complete = on_end};
        p->body_bytes_max = body_bytes_max;
        http_parser_reset(p);
    }
    return p;
}

void http_parser_free(struct http_parser *p)
{
    if (p != NULL) {
        buf_deinit(&p->body);
        mem_free(p);
    }
}

/* Returns how many more bytes the request may have. Chunk framing may add as many bytes as the body limit. */
static size_t allowance(const struct http_parser *p)
{
    return HTTP_HEAD_BYTES_MAX + (p->has_head ? 2 * p->body_bytes_max : 0) - p->fed;
}

enum http_status http_parser_feed(struct http_parser *p, struct bytes *input)
{
    while (input->len > 0) {
        const char *at = (const char *)input->at;
        size_t len = MIN(input->len, allowance(p));
        llhttp_errno_t e = llhttp_execute(&p->llhttp, at, len);

        if (e != HPE_OK && e != HPE_PAUSED) {
            return p->refusal;
        }
        len = e == HPE_OK ? len : (size_t)(llhttp_get_error_pos(&p->llhttp) - at);
        *input = bytes_slice(*input, len, input->len);
        p->fed += len;
        if (e == HPE_PAUSED) {
            return HTTP_OK;
        }
        if (allowance(p) == 0) {
            return p->has_head ? HTTP_CONTENT_TOO_LARGE : HTTP_HEADERS_TOO_LARGE;
        }
    }
    return HTTP_NEEDS_MORE;
}

const struct http_message *http_parser_message(const struct http_parser *p)
{
    return &p->message;
}

bool http_parser_take_continue(struct http_parser *p)
{
    bool expects = p->expects_continue;

    p->expects_continue = false;
    return expects;
}

size_t http_parser_bytes(const struct http_parser *p)
{
    return sizeof(*p) + p->body.cap;
}

struct bytes http_header(const struct http_message *m, const char *name)
{
    for (int i = 0; i < m->header_count; i++) {
        if (bytes_equal_ignoring_case(m->headers[i].name, bytes_of(name))) {
            return m->headers[i].value;
        }
    }
    return BYTES_NULL;
}

const char *http_status_text(enum http_status status)
{
    static const struct {
        enum http_status status;
        const char *text;
    } texts[] = {{HTTP_OK, "OK"},
                 {HTTP_CREATED, "Created"},
                 {HTTP_NO_CONTENT, "No Content"},
                 {HTTP_NOT_MODIFIED, "Not Modified"},
                 {HTTP_BAD_REQUEST, "Bad Request"},
                 {HTTP_UNAUTHORIZED, "Unauthorized"},
                 {HTTP_FORBIDDEN, "Forbidden"},
                 {HTTP_NOT_FOUND, "Not Found"},
                 {HTTP_METHOD_NOT_ALLOWED, "Method Not Allowed"},
                 {HTTP_NOT_ACCEPTABLE, "Not Acceptable"},
                 {HTTP_CONFLICT, "Conflict"},
                 {HTTP_CONTENT_TOO_LARGE, "Content Too Large"},
                 {HTTP_UNSUPPORTED_MEDIA_TYPE, "Unsupported Media Type"},
                 {HTTP_UNPROCESSABLE, "Unprocessable Content"},
                 {HTTP_TOO_MANY_REQUESTS, "Too Many Requests"},
                 {HTTP_HEADERS_TOO_LARGE, "Request Header Fields Too Large"},
                 {HTTP_UNAVAILABLE, "Service Unavailable"}};

    for (size_t i = 0; i < COUNT_OF(texts); i++) {
        if (texts[i].status == status) {
            return texts[i].text;
        }
    }
    return "Internal Server Error";
}
