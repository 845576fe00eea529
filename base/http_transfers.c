/* base/http_transfers.c: libcurl's multi interface.
 *
 * A build without libcurl cannot open a set, so nothing else can be called.
 */
#include "base/http_transfers.h"

#include "base/mem.h"

#ifdef WITH_CURL

#include "base/libcurl.h"

enum { HEADER_LINE_BYTES_MAX = 64 << 10, RECEIVE_BYTES = 128 << 10, STATUS_CLASS = 100 };
enum { SEND_BYTES = 256 << 10, LARGE_BODY_BYTES = 16 * SEND_BYTES };

struct http_transfers {
    struct libcurl curl;
    CURLM *multi;
};

struct http_transfer_state {
    struct http_transfers *set;
    CURL *handle;
    struct curl_slist *headers;
    uint32_t slice; /* the next byte to send is at this slice and position */
    size_t position;
    char error[CURL_ERROR_SIZE];
};

enum err http_transfers_open(uint32_t connections_max, struct http_transfers **out)
{
    struct http_transfers *set = mem_zalloc(1, sizeof(*set));

    if (set == NULL) {
        return fail(ERR_NOMEM, "no memory for an HTTP client");
    }
    enum err e = libcurl_load(&set->curl);

    set->multi = e == OK ? set->curl.multi_init() : NULL;
    if (set->multi == NULL) {
        mem_free(set);
        return e != OK ? e
                       : fail(ERR_UNSUPPORTED,
                              "libcurl could not be initialized; install version 7.85 or later");
    }
    (void)set->curl.multi_setopt(set->multi, CURLMOPT_MAXCONNECTS, (long)connections_max);
    *out = set;
    return OK;
}

void http_transfers_close(struct http_transfers *set)
{
    if (set != NULL) {
        (void)set->curl.multi_cleanup(set->multi);
        mem_free(set);
    }
}

/* ---- bodies ---- */

static size_t on_send(char *to, size_t size, size_t count, void *context)
{
    struct http_transfer *t = context;
    struct http_transfer_state *s = t->state;
    size_t len = 0;

    while (len < size * count && s->slice < t->slice_count) {
        struct bytes part = bytes_slice(t->slices[s->slice], s->position, size * count - len);
        if (part.len == 0) {
            s->slice++;
            s->position = 0;
            continue;
        }
        memcpy(to + len, part.at, part.len);
        len += part.len;
        s->position += part.len;
    }
    t->moved_bytes += len;
    return len;
}

/* libcurl sends a request again if a connection from the pool turns out to be closed. */
static int on_rewind(void *context, curl_off_t offset, int origin)
{
    struct http_transfer *t = context;

    t->state->slice = 0;
    t->state->position = 0;
    return offset == 0 && origin == SEEK_SET ? CURL_SEEKFUNC_OK : CURL_SEEKFUNC_FAIL;
}

static int status_of(const struct http_transfer_state *s)
{
    long status = 0;

    (void)s->set->curl.easy_getinfo(s->handle, CURLINFO_RESPONSE_CODE, &status);
    return (int)status;
}

static size_t on_receive(char *data, size_t size, size_t count, void *context)
{
    struct http_transfer *t = context;
    size_t len = size * count;

    t->moved_bytes += len;
    if (t->to != NULL && status_of(t->state) / STATUS_CLASS == 2) {
        size_t fits = MIN(len, t->to_bytes - t->got);
        memcpy((uint8_t *)t->to + t->got, data, fits);
        t->got += fits;
        t->is_truncated = fits < len;
    } else {
        t->is_truncated = buf_add(t->body, (struct bytes){(const uint8_t *)data, len}) != OK;
    }
    return t->is_truncated ? 0 : len;
}

/* ---- starting ---- */

static enum err add_headers(struct http_transfer *t)
{
    const struct libcurl *curl = &t->state->set->curl;
    struct buf line;
    enum err e = libcurl_add_header(curl, &t->state->headers,
                                    "Expect:"); /* do not wait for "100 Continue" */

    buf_init(&line, HEADER_LINE_BYTES_MAX);
    for (uint32_t i = 0; i < t->header_count && e == OK; i++) {
        struct http_client_header h = t->headers[i];
        buf_reset(&line);
        e = http_header_is_valid(h)
                ? buf_add_format(&line, "%.*s: %.*s", BYTES_ARG(h.name), BYTES_ARG(h.value))
                : fail(ERR_USAGE, "the HTTP header %.*s has a control character",
                       BYTES_ARG(h.name));
        e = e == OK ? buf_add_u8(&line, 0) : e;
        e = e == OK ? libcurl_add_header(curl, &t->state->headers, (const char *)line.at) : e;
    }
    buf_deinit(&line);
    return e;
}

static enum err set_options(struct http_transfers *set, struct http_transfer *t)
{
    struct http_transfer_state *s = t->state;
    const char *ca_file = t->ca_file;
    curl_off_t body_bytes = 0;
    bool ok = true;

#define SET(option, value) (ok &= set->curl.easy_setopt(s->handle, option, value) == CURLE_OK)
    SET(CURLOPT_PROTOCOLS_STR, "http,https");
    SET(CURLOPT_URL, t->url);
    SET(CURLOPT_CUSTOMREQUEST, t->method);
    /* One connection per transfer is faster than HTTP/2. */
    SET(CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    SET(CURLOPT_NOSIGNAL, 1L);
    SET(CURLOPT_USERAGENT, "weir");
    SET(CURLOPT_PRIVATE, t);
    SET(CURLOPT_ERRORBUFFER, s->error);
    SET(CURLOPT_HTTPHEADER, s->headers);
    SET(CURLOPT_WRITEFUNCTION, on_receive);
    SET(CURLOPT_WRITEDATA, t);
    if (t->to_bytes > RECEIVE_BYTES) {
        SET(CURLOPT_BUFFERSIZE, (long)RECEIVE_BYTES);
    }
    if (ca_file == NULL) {
        (void)set->curl.easy_getinfo(s->handle, CURLINFO_CAINFO, &ca_file);
    }
    /* With CAPATH set too, libcurl would parse the CA file for each connection. */
    if (ca_file != NULL) {
        SET(CURLOPT_CAINFO, ca_file);
        SET(CURLOPT_CAPATH, (const char *)NULL);
    }
    for (uint32_t i = 0; i < t->slice_count; i++) {
        body_bytes += (curl_off_t)t->slices[i].len;
    }
    if (t->slices != NULL) {
        SET(CURLOPT_UPLOAD, 1L);
        SET(CURLOPT_INFILESIZE_LARGE, body_bytes);
        SET(CURLOPT_READFUNCTION, on_send);
        SET(CURLOPT_READDATA, t);
        SET(CURLOPT_SEEKFUNCTION, on_rewind);
        SET(CURLOPT_SEEKDATA, t);
    }
    if (body_bytes >= LARGE_BODY_BYTES) {
        SET(CURLOPT_UPLOAD_BUFFERSIZE, (long)SEND_BYTES);
    }
#undef SET
    return ok ? OK
              : fail(ERR_UNSUPPORTED,
                     "libcurl refused an option; install version 7.85 or later, built with TLS");
}

enum err http_transfers_add(struct http_transfers *set, struct http_transfer *t)
{
    ASSERT(t->state == NULL);
    t->state = mem_zalloc(1, sizeof(*t->state));
    if (t->state == NULL) {
        return fail(ERR_NOMEM, "no memory for an HTTP request");
    }
    t->state->set = set;
    t->state->handle = set->curl.easy_init();
    enum err e = t->state->handle == NULL ? fail(ERR_NOMEM, "no memory for an HTTP request")
                                          : add_headers(t);
    e = e == OK ? set_options(set, t) : e;
    if (e == OK && set->curl.multi_add_handle(set->multi, t->state->handle) != CURLM_OK) {
        e = fail(ERR_NOMEM, "no memory for an HTTP request");
    }
    if (e != OK) {
        http_transfers_remove(set, t);
    }
    return e;
}

void http_transfers_remove(struct http_transfers *set, struct http_transfer *t)
{
    if (t->state == NULL) {
        return;
    }
    if (t->state->handle != NULL) {
        (void)set->curl.multi_remove_handle(set->multi, t->state->handle);
        set->curl.easy_cleanup(t->state->handle);
    }
    set->curl.slist_free_all(t->state->headers);
    mem_free(t->state);
    t->state = NULL;
}

/* ---- running ---- */

void http_transfers_work(struct http_transfers *set)
{
    int running;

    (void)set->curl.multi_perform(set->multi, &running);
}

struct http_transfer *http_transfers_ended(struct http_transfers *set)
{
    int left;
    const CURLMsg *message = set->curl.multi_info_read(set->multi, &left);
    char *owner = NULL;

    if (message == NULL ||
        set->curl.easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, &owner) != CURLE_OK) {
        return NULL;
    }
    struct http_transfer *t = (void *)owner;
    CURLcode code = t->is_truncated ? CURLE_OK : message->data.result;
    bool is_permanent = code == CURLE_PEER_FAILED_VERIFICATION ||
                        code == CURLE_SSL_CACERT_BADFILE || code == CURLE_URL_MALFORMAT ||
                        code == CURLE_UNSUPPORTED_PROTOCOL;
    t->status = status_of(t->state);
    t->err = code == CURLE_OK ? OK : is_permanent ? ERR_USAGE : ERR_AGAIN;
    t->why = code == CURLE_PEER_FAILED_VERIFICATION
                 ? "its TLS certificate is not trusted, or is for another name"
                 : set->curl.easy_strerror(code);
    /* libcurl's text may quote the proxy's URL, including the password. */
    t->detail = strstr(t->state->error, "roxy") != NULL ? "the proxy failed" : t->state->error;
    return t;
}

struct bytes http_transfer_header(struct http_transfers *set, const struct http_transfer *t,
                                  const char *name)
{
    struct curl_header *header = NULL;

    return set->curl.easy_header(t->state->handle, name, 0, CURLH_HEADER, -1, &header) == CURLHE_OK
               ? bytes_of(header->value)
               : BYTES_NULL;
}

bool http_transfers_wait(struct http_transfers *set, uint32_t timeout_ms)
{
    int ready = 0;

    (void)set->curl.multi_poll(set->multi, NULL, 0, (int)timeout_ms, &ready);
    return ready > 0;
}

void http_transfers_wake(struct http_transfers *set)
{
    (void)set->curl.multi_wakeup(set->multi);
}

#else

#define UNUSED __attribute__((unused))

enum err http_transfers_open(UNUSED uint32_t connections_max, struct http_transfers **out)
{
    struct http_client *client = NULL;

    *out = NULL;
    return http_client_open(&client); /* fails, and explains why */
}

void http_transfers_close(struct http_transfers *set)
{
    ASSERT(set == NULL);
}

enum err http_transfers_add(UNUSED struct http_transfers *set, UNUSED struct http_transfer *t)
{
    UNREACHABLE();
}

void http_transfers_remove(UNUSED struct http_transfers *set, UNUSED struct http_transfer *t)
{
    UNREACHABLE();
}

void http_transfers_work(UNUSED struct http_transfers *set)
{
    UNREACHABLE();
}

struct http_transfer *http_transfers_ended(UNUSED struct http_transfers *set)
{
    UNREACHABLE();
}

struct bytes http_transfer_header(UNUSED struct http_transfers *set,
                                  UNUSED const struct http_transfer *t, UNUSED const char *name)
{
    UNREACHABLE();
}

bool http_transfers_wait(UNUSED struct http_transfers *set, UNUSED uint32_t timeout_ms)
{
    UNREACHABLE();
}

void http_transfers_wake(UNUSED struct http_transfers *set)
{
    UNREACHABLE();
}

#endif
