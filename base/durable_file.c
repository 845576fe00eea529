/* base/durable_file.c: files that are replaced as a whole.
 *
 * SAFETY   Write a temporary file, fsync it, rename it, fsync the directory. A crash after any step leaves the old or the new file.
 *          Each attempt creates a new temporary file, because a file's contents cannot be trusted after a failed fsync.
 */
#include "base/durable_file.h"

#include <stdio.h>

enum err durable_file_write(struct env *env, const char *temporary,
                            enum err (*fill)(void *context, int file), void *context)
{
    const unsigned flags = ENV_OPEN_WRITE | ENV_OPEN_CREATE | ENV_OPEN_EXCLUSIVE;
    int file;
    enum err e = env_open(env, temporary, flags, &file);

    if (e == ERR_EXISTS) {
        TRY(env_unlink(env, temporary));
        e = env_open(env, temporary, flags, &file);
    }
    TRY(e);
    e = fill(context, file);
    e = e == OK ? env_sync(env, file) : e;
    enum err closed = env_close(env, file);
    e = e == OK ? closed : e;
    if (e != OK) {
        (void)env_unlink(env, temporary); /* the disk may be full, so free the space */
    }
    return e;
}

enum err durable_file_publish(struct env *env, const char *temporary, const char *path,
                              const char *dir)
{
    enum err e = env_rename(env, temporary, path);

    if (e != OK) {
        (void)env_unlink(env, temporary);
        return e;
    }
    return env_sync_dir(env, dir);
}

/* ---- small files ---- */

struct small_content {
    struct env *env;
    struct env_slice slice;
};

static enum err fill_small(void *context, int file)
{
    const struct small_content *c = context;

    return env_write(c->env, file, &c->slice, 1, 0);
}

static enum err path_of(const char *dir, const char *name, const char *suffix,
                        char out[ENV_PATH_BYTES])
{
    return snprintf(out, ENV_PATH_BYTES, "%s/%s%s", dir, name, suffix) < ENV_PATH_BYTES
               ? OK
               : fail(ERR_USAGE, "the path of the data directory is too long");
}

enum err small_file_write(struct env *env, const char *dir, const char *name, struct bytes content)
{
    char path[ENV_PATH_BYTES], fresh[ENV_PATH_BYTES];
    struct small_content c = {env, {(void *)(uintptr_t)content.at, content.len}};

    TRY(path_of(dir, name, "", path));
    TRY(path_of(dir, name, ".new", fresh));
    TRY(durable_file_write(env, fresh, fill_small, &c));
    return durable_file_publish(env, fresh, path, dir);
}

enum err small_file_read(struct env *env, const char *dir, const char *name, void *at, size_t max,
                         size_t *len)
{
    char path[ENV_PATH_BYTES];
    int file;

    *len = 0;
    TRY(path_of(dir, name, "", path));
    TRY(env_open(env, path, ENV_OPEN_READ, &file));
    enum err e = env_read(env, file, at, max, 0, len);
    (void)env_close(env, file);
    return e;
}

bool small_file_exists(struct env *env, const char *dir, const char *name)
{
    uint8_t byte;
    size_t len;

    return small_file_read(env, dir, name, &byte, sizeof(byte), &len) == OK;
}

const char *small_file_path(const char *dir, const char *name, char out[ENV_PATH_BYTES])
{
    return path_of(dir, name, "", out) == OK ? out : "";
}
