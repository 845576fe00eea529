/* base/durable_file.c: files that are replaced as a whole.
 *
 * SAFETY   Write a temporary file, fsync it, rename it, fsync the directory. A crash after any step leaves the old or the new file.
 *          Each attempt creates a new temporary file, because a file's contents cannot be trusted after a failed fsync.
 * IN PLACE A write of one sector is atomic, but not together with a change of the file's size. So the size is made durable first.
 */
#include "base/durable_file.h"

#include <stdio.h>

enum { SECTOR_BYTES = 512 };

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

static enum err write_padded(struct env *env, int file, struct bytes content, size_t len)
{
    uint8_t sector[SECTOR_BYTES];

    memset(sector, '\n', sizeof(sector));
    memcpy(sector, content.at, content.len);
    TRY(env_write(env, file, &(struct env_slice){sector, len}, 1, 0));
    return env_sync(env, file);
}

static enum err overwrite(struct env *env, const char *dir, const char *name, struct bytes old,
                          struct bytes content)
{
    const size_t len = MAX(old.len, content.len);
    char path[ENV_PATH_BYTES];
    int file;

    TRY(env_open(env, small_file_path(dir, name, path), ENV_OPEN_WRITE, &file));
    enum err e = write_padded(env, file, old, len);

    e = e == OK ? write_padded(env, file, content, len) : e;
    const enum err closed = env_close(env, file);

    TRY(e == OK ? closed : e);
    return env_sync_dir(env, dir); /* the rename that created the file may not be durable yet */
}

enum err small_file_update(struct env *env, const char *dir, const char *name, struct bytes content)
{
    uint8_t old[SECTOR_BYTES + 1];
    size_t len;
    const enum err e = small_file_write(env, dir, name, content);

    if (e != ERR_NOSPACE || content.len > SECTOR_BYTES) {
        return e;
    }
    const enum err read = small_file_read(env, dir, name, old, sizeof(old), &len);

    if (read == ERR_NOT_FOUND || len > SECTOR_BYTES) {
        return fail(e, "no space for %s/%s", dir, name);
    }
    TRY(read);
    return overwrite(env, dir, name, (struct bytes){old, len}, content);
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
