/* base/http_client.c: the only file that calls libcurl.
 *
 * Each client looks up its own table of functions, so there is no shared state. The library is never unloaded, and
 * curl_global_init() is thread-safe from version 7.84 on. CURLOPT_PROTOCOLS_STR makes older versions fail in words.
 */
#include "base/http_client.h"

#include "base/mem.h"

static bool is_token_character(uint8_t c)
{
    bool letter = (c | 0x20) >= 'a' && (c | 0x20) <= 'z';
    return letter || (c >= '0' && c <= '9') || (c != 0 && strchr("!#$%&'*+-.^_`|~", c) != NULL);
}

bool http_header_is_valid(struct http_header header)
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

enum err http_send(const struct http_call *call, struct http_response *response)
{
    struct http_client *client = NULL;
    *response = (struct http_response){.body = response->body};
    TRY(http_client_open(&client));
    enum err e = http_client_send(client, call, response);
    http_client_close(client);
    return e;
}

#ifdef WITH_CURL

#define CURL_DISABLE_TYPECHECK
#include <curl/curl.h>
#include <dlfcn.h>

enum { HEADER_LINE_BYTES_MAX = 1 << 20 };

#define CURL_FUNCTIONS(X) \
    X(curl_global_init)   \
    X(curl_easy_init)     \
    X(curl_easy_cleanup)  \
    X(curl_easy_reset)    \
    X(curl_easy_setopt)   \
    X(curl_easy_perform)  \
    X(curl_easy_getinfo)  \
    X(curl_easy_strerror) \
    X(curl_url)           \
    X(curl_url_set)       \
    X(curl_url_cleanup)   \
    X(curl_slist_append)  \
    X(curl_slist_free_all)

struct http_client {
#define X(name) __typeof__(name) *name;
    CURL_FUNCTIONS(X)
#undef X
    CURL *handle;
    struct curl_slist *headers; /* of the current request */
    struct buf *body;
    enum err body_error;
    char error[CURL_ERROR_SIZE];
};

static enum err load_library(struct http_client *client)
{
    void *library = dlopen("libcurl.so.4", RTLD_NOW | RTLD_LOCAL | RTLD_NODELETE);
    if (library == NULL) {
        return fail(ERR_UNSUPPORTED,
                    "HTTP requests need libcurl; install the package libcurl4 (%s)", dlerror());
    }
    bool complete = true;
#define X(name) complete &= (client->name = (__typeof__(name) *)dlsym(library, #name)) != NULL;
    CURL_FUNCTIONS(X)
#undef X
    (void)dlclose(library);
    return complete ? OK
                    : fail(ERR_UNSUPPORTED,
                           "the installed libcurl lacks functions; install version 7.85 or later");
}

enum err http_client_open(struct http_client **out)
{
    struct http_client *client = mem_zalloc(1, sizeof *client);
    if (client == NULL) {
        return fail(ERR_NOMEM, "no memory for an HTTP client");
    }
    enum err e = load_library(client);
    if (e == OK && client->curl_global_init(CURL_GLOBAL_DEFAULT) == CURLE_OK) {
        client->handle = client->curl_easy_init();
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
        client->curl_easy_cleanup(client->handle);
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

static enum err add_header_line(struct http_client *client, const char *line)
{
    struct curl_slist *longer = client->curl_slist_append(client->headers, line);
    if (longer == NULL) {
        return fail(ERR_NOMEM, "no memory for an HTTP header");
    }
    client->headers = longer;
    return OK;
}

static enum err add_header(struct http_client *client, struct http_header header, struct buf *line)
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
    return add_header_line(client, (const char *)line->at);
}

static enum err add_headers(struct http_client *client, const struct http_call *call)
{
    struct buf line;
    buf_init(&line, HEADER_LINE_BYTES_MAX);
    bool has_type = false;
    enum err e = add_header_line(client, "Expect:"); /* do not wait for "100 Continue" */
    for (uint32_t i = 0; i < call->header_count && e == OK; i++) {
        has_type |= bytes_equal_ignoring_case(call->headers[i].name, BYTES("Content-Type"));
        e = add_header(client, call->headers[i], &line);
    }
    buf_deinit(&line);
    return e == OK && !has_type ? add_header_line(client, "Content-Type:") : e;
}

static enum err set_options(struct http_client *client, const struct http_call *call)
{
    bool ok = true;
#define SET(option, value) \
    (ok &= client->curl_easy_setopt(client->handle, option, value) == CURLE_OK)
    SET(CURLOPT_PROTOCOLS_STR, "http,https");
    SET(CURLOPT_URL, call->url);
    SET(CURLOPT_PROXY, "");
    SET(CURLOPT_NOSIGNAL, 1L);
    SET(CURLOPT_USERAGENT, "weir");
    SET(CURLOPT_ERRORBUFFER, client->error);
    SET(CURLOPT_HTTPHEADER, client->headers);
    SET(CURLOPT_WRITEFUNCTION, on_body);
    SET(CURLOPT_WRITEDATA, client);
    SET(CURLOPT_TIMEOUT_MS, (long)call->timeout_ms);
    SET(CURLOPT_CONNECTTIMEOUT_MS, (long)call->connect_timeout_ms);
    if (call->ca_file != NULL) {
        SET(CURLOPT_CAINFO, call->ca_file);
        SET(CURLOPT_CAPATH, (const char *)NULL);
    }
    if (call->body.at != NULL) {
        SET(CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)call->body.len);
        SET(CURLOPT_POSTFIELDS, call->body.at);
    }
#undef SET
    return ok ? OK
              : fail(ERR_UNSUPPORTED,
                     "libcurl refused an option; install version 7.85 or later, built with TLS");
}

static enum err explain(const struct http_client *client, CURLcode code)
{
    const char *text = client->error[0] != 0 ? client->error : client->curl_easy_strerror(code);
    if (client->body_error == ERR_LIMIT) {
        return fail(ERR_LIMIT, "the HTTP response is larger than %zu bytes", client->body->max);
    }
    if (client->body_error != OK || code == CURLE_OUT_OF_MEMORY) {
        return fail(ERR_NOMEM, "no memory for an HTTP request");
    }
    if (code == CURLE_SSL_CACERT_BADFILE) {
        return fail(ERR_USAGE, "the trusted certificates cannot be read: %s", text);
    }
    return fail(code == CURLE_OPERATION_TIMEDOUT ? ERR_AGAIN : ERR_IO, "%s", text);
}

static enum err perform(struct http_client *client, struct http_response *response)
{
    CURLcode code = client->curl_easy_perform(client->handle);
    long status = 0;
    long sent_bytes = 0;
    curl_off_t retry_after_s = 0;
    (void)client->curl_easy_getinfo(client->handle, CURLINFO_RESPONSE_CODE, &status);
    (void)client->curl_easy_getinfo(client->handle, CURLINFO_REQUEST_SIZE, &sent_bytes);
    (void)client->curl_easy_getinfo(client->handle, CURLINFO_RETRY_AFTER, &retry_after_s);
    response->status = (int)status;
    response->sent = sent_bytes > 0;
    response->retry_after_s = (uint32_t)MIN(MAX(retry_after_s, 0), INT32_MAX);
    return code == CURLE_OK ? OK : explain(client, code);
}

static bool has_scheme(const char *url, struct bytes scheme)
{
    return bytes_equal_ignoring_case(bytes_slice(bytes_of(url), 0, scheme.len), scheme);
}

enum err http_client_check_url(struct http_client *client, const char *url)
{
    if (!has_scheme(url, BYTES("http://")) && !has_scheme(url, BYTES("https://"))) {
        return fail(ERR_USAGE, "the URL must begin with http:// or https://");
    }
    CURLU *parsed = client->curl_url();
    if (parsed == NULL) {
        return fail(ERR_NOMEM, "no memory for a URL");
    }
    CURLUcode code = client->curl_url_set(parsed, CURLUPART_URL, url, 0);
    client->curl_url_cleanup(parsed);
    return code == CURLUE_OK ? OK : fail(ERR_USAGE, "the URL is malformed");
}

enum err http_client_send(struct http_client *client, const struct http_call *call,
                          struct http_response *response)
{
    ASSERT(call->timeout_ms > 0);
    *response = (struct http_response){.body = response->body};
    TRY(http_client_check_url(client, call->url));
    client->body = response->body;
    client->body_error = OK;
    client->error[0] = 0;
    enum err e = add_headers(client, call);
    if (e == OK) {
        e = set_options(client, call);
    }
    if (e == OK) {
        e = perform(client, response);
    }
    client->curl_easy_reset(client->handle); /* keeps the open connection */
    client->curl_slist_free_all(client->headers);
    client->headers = NULL;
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
                          struct http_response *response)
{
    (void)client;
    (void)call;
    (void)response;
    UNREACHABLE(); /* no client can be opened */
}

#endif
