/* broker/outbound/outbound_tls.c: loads a TLS context from embedded files.
 *
 * base/tls.h reads its stores through an env. It gets one whose only files are the embedded ones, so no path can reach the disk.
 */
#include "broker/outbound/outbound_security.h"

struct embedded_env {
    struct env env;
    struct env *real;
    const struct outbound_security *security;
};

static const struct embedded_env *embedded_of(struct env *e)
{
    return CONTAINER_OF(e, struct embedded_env, env);
}

static int64_t embedded_wall_ms(struct env *e)
{
    return env_wall_ms(embedded_of(e)->real);
}

static enum err embedded_open(struct env *e, const char *path, uint32_t flags, int *out)
{
    ASSERT(flags == ENV_OPEN_READ);
    for (*out = 0; *out < OUTBOUND_FILE_COUNT; ++*out) {
        if (bytes_equal(embedded_of(e)->security->files[*out].path, bytes_of(path))) {
            return OK;
        }
    }
    return fail(ERR_NOT_FOUND, "the file was not sent with the client settings");
}

static enum err embedded_close(struct env *e, int file)
{
    (void)e;
    (void)file;
    return OK;
}

static enum err embedded_size(struct env *e, int file, uint64_t *out)
{
    *out = embedded_of(e)->security->files[file].content.len;
    return OK;
}

static enum err embedded_read(struct env *e, int file, void *to, size_t len, uint64_t position,
                              size_t *got)
{
    struct bytes part = bytes_slice(embedded_of(e)->security->files[file].content, position, len);

    if (part.len > 0) {
        memcpy(to, part.at, part.len);
    }
    *got = part.len;
    return OK;
}

enum err outbound_security_load_tls(const struct outbound_security *s, struct env *env,
                                    struct tls_context **out)
{
    static const struct env_vtable calls = {.wall_ms = embedded_wall_ms,
                                            .open = embedded_open,
                                            .close = embedded_close,
                                            .size = embedded_size,
                                            .read = embedded_read};
    struct embedded_env embedded = {{&calls}, env, s};

    return tls_client_new(&embedded.env, &s->tls, out);
}
