/* storage/unlinked_file.c: frees the space of a large file in steps.
 *
 * WHY      A file system mounted with `discard` reports all freed space to the disk, which may serve nothing else meanwhile. Freeing
 *          3 GB at once delayed fsyncs of other files by two seconds. With steps, those run in between.
 * ORDER    The unlink is durable before the first truncation. So readers, and a startup after a power failure, find the whole file
 *          or none. Some file systems would otherwise restore the name with the shortened content.
 * FAILURE  If the file cannot be shortened, its descriptor is closed, which frees the rest at once.
 */
#include "storage/unlinked_file.h"

#include "storage/store.h"

#include <stdio.h>

static enum err sync_parent(struct env *env, const char *path)
{
    char dir[ENV_PATH_BYTES];
    const char *slash = strrchr(path, '/');

    ASSERT(slash != NULL);
    (void)snprintf(dir, sizeof(dir), "%.*s", (int)(slash - path), path);
    return env_sync_dir(env, dir);
}

enum err unlinked_file_make(struct env *env, const char *path, uint64_t step,
                            struct unlinked_file *out)
{
    struct unlinked_file f = {.step = step};

    *out = (struct unlinked_file){.file = -1};
    if (env_open(env, path, ENV_OPEN_WRITE, &f.file) != OK) {
        return env_unlink(env, path);
    }
    enum err e = env_unlink(env, path);
    if (e != OK || env_size(env, f.file, &f.bytes) != OK || f.bytes <= step ||
        sync_parent(env, path) != OK) {
        (void)env_close(env, f.file);
        return e;
    }
    *out = f;
    return OK;
}

void unlinked_file_shrink(struct env *env, struct unlinked_file *f, uint64_t more)
{
    ASSERT(f->file >= 0 && f->bytes > f->step);
    f->bytes -= f->step + MIN(more, f->bytes - f->step);
    if (env_truncate(env, f->file, f->bytes) != OK || f->bytes <= f->step) {
        (void)env_close(env, f->file);
        f->file = -1;
    }
}

enum err unlink_in_steps(struct env *env, const char *path)
{
    struct unlinked_file f;

    TRY(unlinked_file_make(env, path, STORE_FREED_BYTES, &f));
    while (f.file >= 0) {
        unlinked_file_shrink(env, &f, UNLINKED_FILE_HURRY_BYTES);
    }
    return OK;
}
