/* broker/http/static_files.c: sends embedded files, compressed if the client accepts that.
 *
 * Browsers revalidate at each use, so an upgraded broker never runs with old scripts.
 */
#include "broker/http/static_files.h"

#include "protocol/compression.h"

#define POLICY                                                                           \
    "Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; " \
    "connect-src 'self'; img-src 'self' data:; base-uri 'none'; form-action 'none'; "    \
    "frame-ancestors 'none'\r\n"                                                         \
    "Referrer-Policy: same-origin\r\n"                                                   \
    "Cross-Origin-Resource-Policy: same-origin\r\n"

static bool header_has(const struct http_message *m, const char *name, const char *part)
{
    struct bytes value = http_header(m, name);

    return value.len > 0 && memmem(value.at, value.len, part, strlen(part)) != NULL;
}

/* Decompresses the file into the arena. Returns null if out of memory. */
static struct bytes unpack(struct arena *arena, const struct static_file *file)
{
    struct compression *compression = NULL;
    struct buf plain;

    buf_init(&plain, 2 * file->size + HTTP_SEND_BYTES);
    bool is_whole = compression_new(&compression) == OK &&
                    compression_unpack(compression, CODEC_GZIP, file->gzip, &plain) == OK;
    struct bytes body = is_whole ? arena_copy(arena, buf_view(&plain)) : BYTES_NULL;
    compression_free(compression);
    buf_deinit(&plain);
    return body;
}

static void send_file(struct http_request *rq, const struct static_file *file)
{
    bool is_packed = header_has(rq->message, "Accept-Encoding", "gzip");
    bool is_known = header_has(rq->message, "If-None-Match", file->etag);
    struct bytes body = is_packed ? file->gzip : unpack(&rq->arena, file);
    struct bytes headers =
        arena_format(&rq->arena, POLICY "ETag: W/%s\r\nVary: Accept-Encoding\r\n%s%c", file->etag,
                     is_packed ? "Content-Encoding: gzip\r\n" : "", 0);

    if (body.at == NULL) {
        http_respond_text(rq, HTTP_UNAVAILABLE, "out of memory");
        return;
    }
    http_respond(rq, &(struct http_response){.status = is_known ? HTTP_NOT_MODIFIED : HTTP_OK,
                                             .type = file->type,
                                             .headers = (const char *)headers.at,
                                             .caching = "no-cache",
                                             .body = body});
}

void static_files_serve(struct http_request *rq)
{
    const struct http_message *m = rq->message;
    struct bytes path = bytes_equal(m->path, BYTES("/")) ? BYTES("/index.html") : m->path;

    if (!bytes_equal(m->method, BYTES("GET")) && !bytes_equal(m->method, BYTES("HEAD"))) {
        http_respond(rq, &(struct http_response){.status = HTTP_METHOD_NOT_ALLOWED,
                                                 .headers = "Allow: GET, HEAD\r\n",
                                                 .body = BYTES("only GET is supported\n")});
        return;
    }
    for (size_t i = 0; i < static_file_count; i++) {
        if (bytes_equal(path, bytes_of(static_files[i].path))) {
            send_file(rq, &static_files[i]);
            return;
        }
    }
    http_respond_text(rq, HTTP_NOT_FOUND, "not found: try /, /openapi.yaml or /metrics");
}
