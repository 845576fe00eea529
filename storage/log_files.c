/* storage/log_files.c: blocking operations on the directory and the small files of a log.
 *
 * OWNER    No state. Helpers call them, and so do startup and shutdown.
 */
#include "storage/recovery/witness.h"
#include "storage/storage_internal.h"

#include <stdio.h>

enum { MAKE_TRIES_MAX = 100 };

/* Creates the log's directory, and the topic's directory if it is missing. Another core may remove the topic's directory between those two
 * steps, when it deletes its last log of that topic (trash.c), so they are retried. Each retry means that another deletion has finished,
 * so the loop ends. */
enum err log_dirs_make(struct env *env, const char *dir)
{
    char path[ENV_PATH_BYTES];
    const char *slash = strrchr(dir, '/');

    ASSERT(slash != NULL);
    TRY(witness_lower_start(env, dir, 0)); /* it may have the start of a lost folder */
    enum err e = env_mkdir(env, dir);

    (void)snprintf(path, sizeof(path), "%.*s", (int)(slash - dir), dir);
    for (int tries = 0; e == ERR_NOT_FOUND && tries < MAKE_TRIES_MAX; tries++) {
        TRY(env_mkdir(env, path));
        e = env_mkdir(env, dir);
    }
    return e;
}

/* Truncates the file, but never extends it. The file is synced, because the journal's TRUNCATE entry is dropped once the checkpoint is
 * written. It is synced even if it already has this length, because an earlier process may have truncated it and failed to sync. */
enum err segment_file_cut(struct env *env, const char *path, uint64_t bytes)
{
    uint64_t size;
    int file;

    enum err e = env_open(env, path, ENV_OPEN_WRITE, &file);
    if (e != OK) {
        return e == ERR_NOT_FOUND ? OK : e;
    }
    e = env_size(env, file, &size);
    if (e == OK && size >= bytes) {
        e = env_truncate(env, file, bytes);
    }
    if (e == OK) {
        e = sync_once(env_sync(env, file));
    }
    enum err closed = env_close(env, file);
    return e != OK ? e : closed;
}

static enum err file_write_open(struct env *env, const char *path, struct bytes content, int *file)
{
    TRY(env_open(env, path, ENV_OPEN_WRITE | ENV_OPEN_CREATE, file));
    enum err e = env_truncate(env, *file, 0);
    if (e == OK) {
        e = env_write(env, *file,
                      &(struct env_slice){(uint8_t *)(uintptr_t)content.at, content.len}, 1, 0);
    }
    if (e != OK) {
        (void)env_close(env, *file);
    }
    return e;
}

enum err file_write_whole(struct env *env, const char *path, struct bytes content)
{
    int file;

    TRY(file_write_open(env, path, content, &file));
    return env_close(env, file);
}

enum err file_read_whole(struct env *env, const char *path, struct buf *out)
{
    uint64_t size;
    size_t got = 0;
    int file;

    TRY(env_open(env, path, ENV_OPEN_READ, &file));
    enum err e = env_size(env, file, &size);
    if (e == OK) {
        e = size > out->max ? fail(ERR_LIMIT, "%s is too large", path)
                            : buf_reserve(out, (size_t)size);
    }
    if (e == OK && size > 0) {
        e = env_read(env, file, out->at + out->len, (size_t)size, 0, &got);
    }
    enum err closed = env_close(env, file);
    out->len += e == OK ? got : 0;
    return e != OK ? e : closed;
}

static void checkpoint_paths(const char *dir, char path[ENV_PATH_BYTES],
                             char path_new[ENV_PATH_BYTES])
{
    (void)snprintf(path, ENV_PATH_BYTES, "%.1000s/checkpoint", dir);
    (void)snprintf(path_new, ENV_PATH_BYTES, "%.1000s/checkpoint.new", dir);
}

enum err checkpoint_prepare(struct env *env, const char *dir, struct bytes content, int *file)
{
    char path[ENV_PATH_BYTES], path_new[ENV_PATH_BYTES];

    checkpoint_paths(dir, path, path_new);
    return file_write_open(env, path_new, content, file);
}

enum err checkpoint_publish(struct env *env, const char *dir)
{
    char path[ENV_PATH_BYTES], path_new[ENV_PATH_BYTES];

    checkpoint_paths(dir, path, path_new);
    return env_rename(env, path_new, path);
}
