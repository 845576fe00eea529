/* base/http_client.c: single requests with libcurl.
 *
 * Redirects are followed here and not by libcurl, because the proxy and the allowed schemes depend on each step's URL.
 */
#include "base/http_client.h"

#include "base/java_options.h"
#include "base/mem.h"

static bool is_token_character(uint8_t c)
{
    bool letter = (c | 0x20) >= 'a' && (c | 0x20) <= 'z';
    return letter || (c >= '0' && c <= '9') || (c != 0 && strchr("!#$%&'*+-.^_`|~", c) != NULL);
}

bool http_header_is_valid(struct http_client_header header)
{
    for (size_t i = 0; i < header.name.len; i++) {
        if (!is_token_character(header.name.at[i])) {
            return false;
        }
    }
    for (size_t i = 0; i < header.value.len; i++) {
        uint8_t c = header.value.at[i];
        if ((c < ' ' && c != '\t') || c == 0x7f) {
            return false;
        }
    }
    return header.name.len > 0;
}

enum err http_send(const struct http_call *call, struct http_client_response *response)
{
    struct http_client *client = NULL;
    *response = (struct http_client_response){.body = response->body};
    TRY(http_client_open(&client));
    enum err e = http_client_send(client, call, response);
    http_client_close(client);
    return e;
}

#ifdef WITH_CURL

#include "base/libcurl.h"

enum { HEADER_LINE_BYTES_MAX = 1 << 20, URL_BYTES_MAX = 64 << 10, HOST_BYTES = 256 };
enum {
    MOVED = 301,
    FOUND = 302,
    SEE_OTHER = 303,
    TEMPORARY_REDIRECT = 307,
    PERMANENT_REDIRECT = 308
};

struct http_client {
    struct libcurl curl;
    CURL *handle;
    struct curl_slist *headers; /* the headers of the current request */
    struct buf *body;
    enum err body_error;
    char error[CURL_ERROR_SIZE];
};

/* The scheme, host and port of a URL. */
struct origin {
    bool is_https;
    char host[HOST_BYTES], port[sizeof("65535")];
};

/* One request of a call. There are several if the call is redirected. */
struct step {
    struct http_call call;
    struct origin origin;
    bool omits_credentials;
    struct buf
        location; /* NUL-terminated URL of the redirect; empty if the response was no redirect */
    uint32_t elapsed_ms;
};

enum err http_client_open(struct http_client **out)
{
    struct http_client *client = mem_zalloc(1, sizeof *client);
    if (client == NULL) {
        return fail(ERR_NOMEM, "no memory for an HTTP client");
    }
    enum err e = libcurl_load(&client->curl);
    if (e == OK) {
        client->handle = client->curl.easy_init();
    }
    if (client->handle == NULL) {
        mem_free(client);
        return e != OK ? e : fail(ERR_NOMEM, "libcurl could not be initialized");
    }
    *out = client;
    return OK;
}

void http_client_close(struct http_client *client)
{
    if (client != NULL) {
        client->curl.easy_cleanup(client->handle);
        mem_free(client);
    }
}

static size_t on_body(char *data, size_t size, size_t count, void *context)
{
    struct http_client *client = context;
    if (client->body != NULL) {
        client->body_error =
            buf_add(client->body, (struct bytes){(const uint8_t *)data, size * count});
    }
    return client->body_error == OK ? size * count : 0;
}

static enum err add_header(struct http_client *client, struct http_client_header header,
                           struct buf *line)
{
    if (!http_header_is_valid(header)) {
        return fail(ERR_USAGE,
                    "an HTTP header has an invalid name, or a control character in its value");
    }
    struct bytes value = bytes_trim(header.value);
    buf_reset(line);
    TRY(buf_add(line, header.name));
    /* To libcurl, "Name:" removes a header and "Name;" sends an empty one. */
    TRY(buf_add(line, bytes_of(value.len == 0 ? ";" : ": ")));
    TRY(buf_add(line, value));
    TRY(buf_add_u8(line, 0));
    return libcurl_add_header(&client->curl, &client->headers, (const char *)line->at);
}

static enum err add_headers(struct http_client *client, const struct step *step)
{
    const struct http_call *call = &step->call;
    struct buf line;
    buf_init(&line, HEADER_LINE_BYTES_MAX);
    bool has_type = false;
    enum err e = libcurl_add_header(&client->curl, &client->headers,
                                    "Expect:"); /* do not wait for "100 Continue" */
    for (uint32_t i = 0; i < call->header_count && e == OK; i++) {
        struct bytes name = call->headers[i].name;
        has_type |= bytes_equal_ignoring_case(name, BYTES("Content-Type"));
        if (!step->omits_credentials || !bytes_equal_ignoring_case(name, BYTES("Authorization"))) {
            e = add_header(client, call->headers[i], &line);
        }
    }
    buf_deinit(&line);
    return e == OK && !has_type
               ? libcurl_add_header(&client->curl, &client->headers, "Content-Type:")
               : e;
}

static enum err set_options(struct http_client *client, const struct step *step)
{
    const struct http_call *call = &step->call;
    char proxy[JAVA_PROXY_BYTES] = "";
    enum err chosen = !call->uses_proxy ? OK
                                        : java_proxy(call->java_options, step->origin.is_https,
                                                     bytes_of(step->origin.host), proxy);
    bool ok = true;
    TRY(chosen == ERR_NOT_FOUND ? OK : chosen);
#define SET(option, value) \
    (ok &= client->curl.easy_setopt(client->handle, option, value) == CURLE_OK)
    SET(CURLOPT_PROTOCOLS_STR, "http,https");
    SET(CURLOPT_URL, call->url);
    if (chosen == OK) { /* Java's proxy options override the environment */
        SET(CURLOPT_PROXY, proxy);
        SET(CURLOPT_NOPROXY, "");
    }
    SET(CURLOPT_NOSIGNAL, 1L);
    SET(CURLOPT_USERAGENT, "weir");
    SET(CURLOPT_ERRORBUFFER, client->error);
    SET(CURLOPT_HTTPHEADER, client->headers);
    SET(CURLOPT_WRITEFUNCTION, on_body);
    SET(CURLOPT_WRITEDATA, client);
    SET(CURLOPT_TIMEOUT_MS, (long)call->timeout_ms);
    SET(CURLOPT_CONNECTTIMEOUT_MS, (long)call->connect_timeout_ms);
    if (call->ca_text.len > 0) {
        struct curl_blob text = {(void *)(uintptr_t)call->ca_text.at, call->ca_text.len,
                                 CURL_BLOB_COPY};
        SET(CURLOPT_CAINFO_BLOB, &text);
        SET(CURLOPT_CAPATH, (const char *)NULL);
    } else if (call->ca_file != NULL) {
        SET(CURLOPT_CAINFO, call->ca_file);
        SET(CURLOPT_CAPATH, (const char *)NULL);
    }
    if (call->body.at != NULL) {
        SET(CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)call->body.len);
        SET(CURLOPT_POSTFIELDS, call->body.at);
    }
    if (call->method != NULL) {
        SET(CURLOPT_CUSTOMREQUEST, call->method);
    }
#undef SET
    return ok ? OK
              : fail(ERR_UNSUPPORTED,
                     "libcurl refused an option; install version 7.85 or later, built with TLS");
}

static enum err explain(const struct http_client *client, CURLcode code)
{
    const char *text = client->error[0] != 0 ? client->error : client->curl.easy_strerror(code);
    if (client->body_error == ERR_LIMIT) {
        return fail(ERR_LIMIT, "the HTTP response is larger than %zu bytes", client->body->max);
    }
    if (client->body_error != OK || code == CURLE_OUT_OF_MEMORY) {
        return fail(ERR_NOMEM, "no memory for an HTTP request");
    }
    if (code == CURLE_COULDNT_RESOLVE_PROXY || strstr(text, "Unsupported proxy") != NULL) {
        /* Do not pass on libcurl's error text: it may quote the proxy's URL, including the password. */
        return fail(ERR_IO, "the proxy's URL is invalid, or its host name does not resolve");
    }
    if (code == CURLE_SSL_CACERT_BADFILE) {
        return fail(ERR_USAGE, "the trusted certificates cannot be read: %s", text);
    }
    return fail(code == CURLE_OPERATION_TIMEDOUT ? ERR_AGAIN : ERR_IO, "%s", text);
}

static enum err perform(struct http_client *client, struct http_client_response *response)
{
    CURLcode code = client->curl.easy_perform(client->handle);
    long status = 0;
    long sent_bytes = 0;
    curl_off_t retry_after_s = 0;
    (void)client->curl.easy_getinfo(client->handle, CURLINFO_RESPONSE_CODE, &status);
    (void)client->curl.easy_getinfo(client->handle, CURLINFO_REQUEST_SIZE, &sent_bytes);
    (void)client->curl.easy_getinfo(client->handle, CURLINFO_RETRY_AFTER, &retry_after_s);
    response->status = (int)status;
    response->sent = sent_bytes > 0;
    response->retry_after_s = (uint32_t)MIN(MAX(retry_after_s, 0), INT32_MAX);
    return code == CURLE_OK ? OK : explain(client, code);
}

static bool has_scheme(const char *url, struct bytes scheme)
{
    return bytes_equal_ignoring_case(bytes_slice(bytes_of(url), 0, scheme.len), scheme);
}

static bool read_url_part(struct http_client *client, CURLU *url, CURLUPart part, char *to,
                          size_t size)
{
    char *text = NULL;
    bool ok = client->curl.url_get(url, part, &text, CURLU_DEFAULT_PORT) == CURLUE_OK &&
              bytes_to_cstr(bytes_of(text), to, size) == OK;
    client->curl.free(text);
    return ok;
}

static enum err read_origin(struct http_client *client, const char *url, struct origin *out)
{
    out->is_https = has_scheme(url, BYTES("https://"));
    if (!out->is_https && !has_scheme(url, BYTES("http://"))) {
        return fail(ERR_USAGE, "the URL must begin with http:// or https://");
    }
    CURLU *parsed = client->curl.url();
    if (parsed == NULL) {
        return fail(ERR_NOMEM, "no memory for a URL");
    }
    bool ok = client->curl.url_set(parsed, CURLUPART_URL, url, 0) == CURLUE_OK &&
              read_url_part(client, parsed, CURLUPART_HOST, out->host, sizeof(out->host)) &&
              read_url_part(client, parsed, CURLUPART_PORT, out->port, sizeof(out->port));
    client->curl.url_cleanup(parsed);
    return ok ? OK : fail(ERR_USAGE, "the URL is malformed");
}

enum err http_client_check_url(struct http_client *client, const char *url)
{
    struct origin origin;
    return read_origin(client, url, &origin);
}

/* ---- redirects ---- */

static bool keeps_method(int status)
{
    return status == TEMPORARY_REDIRECT || status == PERMANENT_REDIRECT;
}

/* Stores the redirect's target in step->location. That may overwrite the current URL, which is safe because libcurl has copied it. */
static enum err note_redirect(struct http_client *client, struct step *step, int status)
{
    const char *location = NULL;
    curl_off_t elapsed_us = 0;
    (void)client->curl.easy_getinfo(client->handle, CURLINFO_REDIRECT_URL, &location);
    (void)client->curl.easy_getinfo(client->handle, CURLINFO_TOTAL_TIME_T, &elapsed_us);
    step->elapsed_ms = (uint32_t)MIN(elapsed_us / 1000, INT32_MAX);
    buf_reset(&step->location);
    if (location == NULL || !step->call.follows_redirects ||
        !(status == MOVED || status == FOUND || status == SEE_OTHER || keeps_method(status))) {
        return OK;
    }
    return buf_add(&step->location,
                   (struct bytes){(const uint8_t *)location, strlen(location) + 1});
}

/* Updates `step` to request the target of the redirect. */
static enum err follow(struct http_client *client, struct step *step, int status)
{
    const struct origin from = step->origin, *to = &step->origin;
    step->call.url = (const char *)step->location.at;
    if (read_origin(client, step->call.url, &step->origin) != OK) {
        return fail(ERR_IO, "the server redirects to a URL that is not a valid http or https URL");
    }
    if (from.is_https && !to->is_https) {
        return fail(ERR_IO, "the server redirects from https to http, which is not safe");
    }
    if (step->elapsed_ms >= step->call.timeout_ms) {
        return fail(ERR_AGAIN, "the time limit passed while following redirects");
    }
    step->call.timeout_ms -= step->elapsed_ms;
    step->call.body = keeps_method(status) ? step->call.body : BYTES_NULL;
    step->omits_credentials |= from.is_https != to->is_https || strcmp(from.port, to->port) != 0 ||
                               !bytes_equal_ignoring_case(bytes_of(from.host), bytes_of(to->host));
    return OK;
}

/* ---- requests ---- */

static enum err take_step(struct http_client *client, struct step *step,
                          struct http_client_response *response)
{
    client->body = response->body;
    client->body_error = OK;
    client->error[0] = 0;
    enum err e = add_headers(client, step);
    e = e == OK ? set_options(client, step) : e;
    e = e == OK ? perform(client, response) : e;
    e = e == OK ? note_redirect(client, step, response->status) : e;
    client->curl.easy_reset(client->handle); /* keeps the open connection */
    client->curl.slist_free_all(client->headers);
    client->headers = NULL;
    return e;
}

static enum err take_steps(struct http_client *client, struct step *step,
                           struct http_client_response *response)
{
    size_t body_start = response->body == NULL ? 0 : response->body->len;
    for (int redirects = 0; redirects <= HTTP_REDIRECTS_MAX; redirects++) {
        TRY(take_step(client, step, response));
        if (step->location.len == 0) {
            return OK;
        }
        if (response->body != NULL) {
            response->body->len = body_start;
        }
        TRY(follow(client, step, response->status));
    }
    return fail(ERR_IO, "the server redirects more than %d times", HTTP_REDIRECTS_MAX);
}

enum err http_client_send(struct http_client *client, const struct http_call *call,
                          struct http_client_response *response)
{
    struct step step = {.call = *call};
    ASSERT(call->timeout_ms > 0);
    *response = (struct http_client_response){.body = response->body};
    TRY(read_origin(client, call->url, &step.origin));
    buf_init(&step.location, URL_BYTES_MAX);
    enum err e = take_steps(client, &step, response);
    buf_deinit(&step.location);
    return e;
}

#else

enum err http_client_open(struct http_client **out)
{
    *out = NULL;
    return fail(ERR_UNSUPPORTED,
                "this build of weir cannot send HTTP requests; use one built with -DWEIR_CURL=ON");
}

void http_client_close(struct http_client *client)
{
    ASSERT(client == NULL);
}

enum err http_client_check_url(struct http_client *client, const char *url)
{
    (void)client;
    (void)url;
    UNREACHABLE();
}

enum err http_client_send(struct http_client *client, const struct http_call *call,
                          struct http_client_response *response)
{
    (void)client;
    (void)call;
    (void)response;
    UNREACHABLE(); /* no client can be opened */
}

#endif
