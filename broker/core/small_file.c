/* broker/core/small_file.c: files that are replaced as a whole.
 *
 * SAFETY   Write a temporary file, fsync it, rename it, fsync the directory. A crash after any step leaves the old or the new file.
 */
#include "broker/core/small_file.h"

#include <stdio.h>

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
    struct env_slice slice = {(void *)(uintptr_t)content.at, content.len};
    int file;

    TRY(path_of(dir, name, "", path));
    TRY(path_of(dir, name, ".new", fresh));
    TRY(env_open(env, fresh, ENV_OPEN_WRITE | ENV_OPEN_CREATE, &file));
    enum err e = env_truncate(env, file, 0);
    e = e == OK ? env_write(env, file, &slice, 1, 0) : e;
    e = e == OK ? env_sync(env, file) : e;
    (void)env_close(env, file);
    e = e == OK ? env_rename(env, fresh, path) : e;
    return e == OK ? env_sync_dir(env, dir) : e;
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
