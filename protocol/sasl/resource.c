/* protocol/sasl/resource.c: whole files through env, and requests to OAuth endpoints.
 *
 * A file is read to its end without asking for its size, so that it may be replaced or grow meanwhile.
 */
#include "protocol/sasl/resource.h"

#include "base/crypto.h"
#include "base/percent.h"
#include "base/text.h"

#include <stdlib.h>

enum { CHUNK_BYTES = 4096 };

enum err sasl_file_read(struct env *env, struct bytes path, struct buf *out)
{
    char name[ENV_PATH_BYTES];
    uint8_t chunk[CHUNK_BYTES];
    size_t got = sizeof(chunk);
    enum err e = OK;
    int file;

    TRY(bytes_to_cstr(path, name, sizeof(name)));
    TRY(env_open(env, name, ENV_OPEN_READ, &file));
    for (uint64_t at = 0; e == OK && got == sizeof(chunk); at += got) {
        e = env_read(env, file, chunk, sizeof(chunk), at, &got);
        e = e != OK ? e : buf_add(out, (struct bytes){chunk, got});
    }
    crypto_wipe(chunk, sizeof(chunk));
    (void)env_close(env, file);
    return e == ERR_LIMIT ? fail(e, "%s is larger than %zu bytes", name, out->max) : e;
}

bool sasl_url_is_file(struct bytes url)
{
    return text_starts_ignoring_case(url, BYTES("file:"));
}

bool sasl_url_is_http(struct bytes url)
{
    return text_starts_ignoring_case(url, BYTES("http://")) ||
           text_starts_ignoring_case(url, BYTES("https://"));
}

enum err sasl_http_send(struct http_call call, struct http_client_response *response)
{
    call.follows_redirects = call.uses_proxy = true;
    call.java_options = bytes_of(getenv("KAFKA_OPTS"));
    return http_send(&call, response);
}

enum err sasl_url_read_file(struct env *env, struct bytes url, struct buf *out)
{
    struct arena arena;

    ASSERT(sasl_url_is_file(url));
    url = bytes_slice(url, strlen("file:"), url.len);
    if (bytes_starts_with(url, BYTES("///"))) {
        url = bytes_slice(url, 2, url.len);
    }
    arena_init(&arena, url.len + ENV_PATH_BYTES);
    struct bytes path = percent_decode(&arena, url, PERCENT_PLUS_IS_LITERAL);
    enum err e = path.at == NULL ? fail(ERR_NOMEM, "out of memory for a path")
                                 : sasl_file_read(env, bytes_slice(path, 0, ENV_PATH_BYTES), out);

    arena_deinit(&arena);
    return e;
}
