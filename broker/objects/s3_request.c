/* broker/objects/s3_request.c: builds and signs the HTTP requests of an attempt.
 *
 * CHECKSUM  The content of a put is not hashed for the signature, because SHA-256 is expensive. A signed
 *           checksum header protects it instead: CRC-32C, and MD5 as well until the server has shown that it knows CRC-32C.
 */
#include "broker/objects/s3_exchange.h"

#include "base/base64.h"
#include "base/crc32c.h"
#include "base/crypto.h"
#include "protocol/sigv4.h"

enum {
    HEADERS_MAX = 12,
    PARAMETERS_MAX = 6,
    ARENA_BYTES_MAX = 8 << 20,
    BODY_BYTES_MAX = 4 << 20,
    MD5_BYTES = 16
};

struct draft {
    struct s3_exchange *x;
    struct arena *arena;
    struct bytes key; /* null if the request is for the bucket */
    struct sigv4_field headers[HEADERS_MAX], parameters[PARAMETERS_MAX];
    uint32_t header_count, parameter_count;
};

void s3_exchange_init(struct s3_exchange *x, const struct s3_settings *settings,
                      struct s3_server *server, struct object_request *request)
{
    *x = (struct s3_exchange){.settings = settings, .server = server, .request = request};
    object_page_init(&x->page, request);
    arena_init(&x->arena, ARENA_BYTES_MAX);
    buf_init(&x->body, BODY_BYTES_MAX);
}

void s3_exchange_deinit(struct s3_exchange *x)
{
    object_page_deinit(&x->page);
    arena_deinit(&x->arena);
    buf_deinit(&x->body);
}

/* An empty value leaves the header out. */
static void add_header(struct draft *d, const char *name, struct bytes value)
{
    if (value.len > 0) {
        ASSERT(d->header_count < HEADERS_MAX);
        d->headers[d->header_count++] = (struct sigv4_field){bytes_of(name), value};
    }
}

static void add_parameter(struct draft *d, const char *name, struct bytes value)
{
    ASSERT(d->parameter_count < PARAMETERS_MAX);
    d->parameters[d->parameter_count++] = (struct sigv4_field){bytes_of(name), value};
}

static struct bytes with_prefix(const struct draft *d, struct bytes key)
{
    return key.len == 0 ? d->x->settings->prefix
                        : arena_format(d->arena, "%.*s%.*s", BYTES_ARG(d->x->settings->prefix),
                                       BYTES_ARG(key));
}

static void add_checksums(struct draft *d, bool with_md5, bool with_crc32c)
{
    const struct http_transfer *t = &d->x->transfer;
    uint8_t md5[MD5_BYTES];
    uint32_t crc = 0;

    if (with_md5 && crypto_md5_of_slices(t->slices, t->slice_count, md5) == OK) {
        add_header(d, "content-md5", base64_encode(d->arena, (struct bytes){md5, sizeof(md5)}));
    } else {
        with_crc32c = true; /* OpenSSL may forbid MD5 */
    }
    for (uint32_t i = 0; with_crc32c && i < t->slice_count; i++) {
        crc = crc32c(crc, t->slices[i]);
    }
    const uint8_t big_endian[] = {(uint8_t)(crc >> 24), (uint8_t)(crc >> 16), (uint8_t)(crc >> 8),
                                  (uint8_t)crc};
    if (with_crc32c) {
        add_header(d, "x-amz-checksum-crc32c",
                   base64_encode(d->arena, (struct bytes){big_endian, sizeof(big_endian)}));
    }
    d->x->sent_crc32c = with_crc32c;
}

static void draft_put(struct draft *d)
{
    static const struct bytes no_content = {NULL, 0};
    struct s3_exchange *x = d->x;

    x->transfer.method = "PUT";
    x->transfer.slices = x->request->put.slice_count == 0 ? &no_content : x->request->put.slices;
    x->transfer.slice_count = x->request->put.slice_count;
    add_checksums(d, !x->server->verifies_crc32c, !x->server->rejects_crc32c);
    add_header(d, "content-type", BYTES("application/octet-stream"));
    add_header(d, "x-amz-server-side-encryption", x->settings->encryption);
    add_header(d, "x-amz-server-side-encryption-aws-kms-key-id", x->settings->kms_key_id);
}

static void draft_get(struct draft *d)
{
    const struct object_get *get = &d->x->request->get;

    d->x->transfer.to = get->to;
    d->x->transfer.to_bytes = get->len;
    add_header(d, "range",
               arena_format(d->arena, "bytes=%" PRIu64 "-%" PRIu64, get->position,
                            get->position + get->len - 1));
}

/* Valid keys have no characters that XML would have to escape. */
static enum err draft_delete(struct draft *d)
{
    struct s3_exchange *x = d->x;
    const struct object_delete *remove = &x->request->remove;
    struct bytes *body = ARENA_NEW(d->arena, struct bytes);

    x->sent_batch = remove->key_count > 1 && !x->server->deletes_singly;
    if (!x->sent_batch) {
        x->transfer.method = "DELETE";
        d->key = remove->keys[x->deleted];
        return OK;
    }
    TRY(body == NULL ? ERR_NOMEM : buf_add(&x->body, BYTES("<Delete><Quiet>true</Quiet>")));
    for (uint32_t i = 0; i < remove->key_count; i++) {
        TRY(buf_add_format(&x->body, "<Object><Key>%.*s%.*s</Key></Object>",
                           BYTES_ARG(x->settings->prefix), BYTES_ARG(remove->keys[i])));
    }
    TRY(buf_add(&x->body, BYTES("</Delete>")));
    *body = arena_copy(d->arena, buf_view(&x->body));
    x->transfer.method = "POST";
    x->transfer.slices = body;
    x->transfer.slice_count = 1;
    d->key = BYTES_NULL;
    add_parameter(d, "delete", BYTES(""));
    add_header(d, "content-type", BYTES("application/xml"));
    add_checksums(d, true, false);
    return OK;
}

static void draft_list(struct draft *d)
{
    const struct object_request *r = d->x->request;

    d->key = BYTES_NULL;
    add_parameter(d, "list-type", BYTES("2"));
    add_parameter(d, "max-keys", arena_format(d->arena, "%" PRIu32, d->x->page.max));
    add_parameter(d, "prefix", with_prefix(d, r->key));
    if (r->list.is_shallow) {
        add_parameter(d, "delimiter", BYTES("/"));
    }
    if (d->x->continuation.len > 0) {
        add_parameter(d, "continuation-token", d->x->continuation);
    } else if (r->list.after.len > 0) {
        add_parameter(d, "start-after", with_prefix(d, r->list.after));
    }
}

static enum err sign(struct draft *d, const struct aws_credentials *credentials, int64_t wall_ms)
{
    const struct s3_settings *s = d->x->settings;
    struct http_transfer *t = &d->x->transfer;
    struct bytes name =
        d->key.at == NULL ? BYTES("") : sigv4_encode(d->arena, with_prefix(d, d->key), true);
    bool needs_slash = d->key.at != NULL || s->bucket_path.len == 0;
    struct sigv4_request r = {
        .method = bytes_of(t->method),
        .path = arena_format(d->arena, "%.*s%s%.*s", BYTES_ARG(s->bucket_path),
                             needs_slash ? "/" : "", BYTES_ARG(name)),
        .query = sigv4_query(d->arena, d->parameters, d->parameter_count),
        .headers = d->headers,
        .payload_hash = SIGV4_UNSIGNED_PAYLOAD,
        .time = sigv4_time(d->arena, wall_ms),
        .region = s->region,
        .service = BYTES("s3"),
    };
    struct bytes authorization;

    if (d->x->request->verb != OBJECT_PUT) {
        TRY(sigv4_hash(d->arena, t->slices == NULL ? BYTES("") : t->slices[0], &r.payload_hash));
    }
    add_header(d, "host", s->host);
    add_header(d, "x-amz-date", r.time);
    add_header(d, "x-amz-content-sha256", r.payload_hash);
    add_header(d, "x-amz-security-token", bytes_of(credentials->token));
    r.header_count = d->header_count;
    TRY(sigv4_authorization(d->arena, &r, bytes_of(credentials->key_id),
                            bytes_of(credentials->secret), &authorization));
    add_header(d, "authorization", authorization);

    struct http_client_header *headers =
        ARENA_ARRAY(d->arena, struct http_client_header, d->header_count);
    for (uint32_t i = 0; headers != NULL && i < d->header_count; i++) {
        headers[i] = (struct http_client_header){d->headers[i].name, d->headers[i].value};
    }
    t->headers = headers;
    t->header_count = d->header_count;
    t->url = (const char *)arena_format(d->arena, "%.*s%.*s%s%.*s", BYTES_ARG(s->origin),
                                        BYTES_ARG(r.path), r.query.len > 0 ? "?" : "",
                                        BYTES_ARG(r.query))
                 .at;
    return d->arena->exhausted ? ERR_NOMEM : OK;
}

enum err s3_exchange_prepare(struct s3_exchange *x, const struct aws_credentials *credentials,
                             int64_t wall_ms)
{
    struct draft d = {.x = x, .arena = &x->arena, .key = x->request->key};

    arena_reset(&x->arena);
    buf_reset(&x->body);
    x->request_count++;
    x->transfer =
        (struct http_transfer){.method = "GET", .ca_file = x->settings->ca_file, .body = &x->body};
    switch (x->request->verb) {
    case OBJECT_PUT:
        draft_put(&d);
        break;
    case OBJECT_GET:
        draft_get(&d);
        break;
    case OBJECT_DELETE:
        TRY(draft_delete(&d));
        break;
    case OBJECT_LIST:
        draft_list(&d);
        break;
    }
    buf_reset(&x->body);
    return sign(&d, credentials, wall_ms);
}
