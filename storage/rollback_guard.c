/* storage/rollback_guard.c: creates and removes the guard.
 *
 * An empty file in the guard records that the guard is durable, so that only the first spill pays for a sync.
 */
#include "storage/rollback_guard.h"

#include <stdio.h>

#define GUARD  "journal/" ROLLBACK_GUARD_NAME
#define SYNCED GUARD "/synced"

static const char *path_of(const char *data_dir, const char *name, char out[ENV_PATH_BYTES])
{
    (void)snprintf(out, ENV_PATH_BYTES, "%.900s/%.100s", data_dir, name);
    return out;
}

enum err rollback_guard_set(struct env *env, const char *data_dir)
{
    char path[ENV_PATH_BYTES];
    int file;

    if (env_open(env, path_of(data_dir, SYNCED, path), ENV_OPEN_READ, &file) != OK) {
        TRY(env_mkdir(env, path_of(data_dir, GUARD, path)));
        TRY(env_sync_dir(env, path_of(data_dir, "journal", path)));
        TRY(env_open(env, path_of(data_dir, SYNCED, path), ENV_OPEN_WRITE | ENV_OPEN_CREATE,
                     &file));
    }
    return env_close(env, file);
}

bool rollback_guard_exists(struct env *env, const char *data_dir)
{
    char path[ENV_PATH_BYTES];
    struct buf names;

    buf_init(&names, ENV_PATH_BYTES);
    const enum err e = env_list(env, path_of(data_dir, GUARD, path), &names);

    buf_deinit(&names);
    return e != ERR_NOT_FOUND;
}

enum err rollback_guard_remove(struct env *env, const char *data_dir)
{
    char path[ENV_PATH_BYTES];
    int file;

    TRY(env_open(env, path_of(data_dir, "lock", path), ENV_OPEN_READ, &file));
    const enum err e = env_sync_all(env, file); /* the renames of the checkpoints */

    (void)env_close(env, file);
    TRY(e);
    (void)env_unlink(env, path_of(data_dir, SYNCED, path));
    TRY(env_rmdir(env, path_of(data_dir, GUARD, path)));
    return env_sync_dir(env, path_of(data_dir, "journal", path));
}
