/* storage/recovery/witness.c: the witness of <data>/topics/<topic>/<name> is <data>/replicas/<name>.
 *
 * WHY      A file for each log needs no format, and no core has to know the logs of another one.
 */
#include "storage/recovery/witness.h"

#include "storage/storage_internal.h"

#include <stdio.h>

enum { LEVELS_BELOW_DATA = 3 };

struct witness {
    char data[ENV_PATH_BYTES], folder[ENV_PATH_BYTES], path[ENV_PATH_BYTES];
};

static void witness_of(const char *dir, struct witness *out)
{
    size_t len = strlen(dir);

    for (int levels = 0; levels < LEVELS_BELOW_DATA; levels += dir[len] == '/') {
        ASSERT(len > 0);
        len--;
    }
    (void)snprintf(out->data, sizeof(out->data), "%.*s", (int)len, dir);
    (void)snprintf(out->folder, sizeof(out->folder), "%.800s/replicas", out->data);
    (void)snprintf(out->path, sizeof(out->path), "%.900s%.100s", out->folder, strrchr(dir, '/'));
}

static enum err touch(struct env *env, const char *path, unsigned flags)
{
    int file;

    TRY(env_open(env, path, flags, &file));
    (void)env_close(env, file);
    return OK;
}

bool witness_is_needed(const struct plog *l)
{
    return plog_note(l).len > 0 || (l->role != PLOG_METADATA && l->flushed_at > LOG_AT_FIRST);
}

void witness_make(struct env *env, const char *dir)
{
    struct witness w;

    witness_of(dir, &w);
    if (touch(env, w.path, ENV_OPEN_WRITE | ENV_OPEN_CREATE) == ERR_NOT_FOUND &&
        env_mkdir(env, w.folder) == OK) {
        (void)touch(env, w.path, ENV_OPEN_WRITE | ENV_OPEN_CREATE);
    }
}

bool witness_is_there(struct env *env, const char *dir)
{
    struct witness w;

    witness_of(dir, &w);
    if (touch(env, w.path, ENV_OPEN_READ) != OK) {
        return false;
    }
    (void)env_sync_dir(env, w.folder);
    (void)env_sync_dir(env, w.data);
    return true;
}

void witness_remove(struct env *env, const char *dir)
{
    struct witness w;

    witness_of(dir, &w);
    (void)env_unlink(env, w.path);
}
