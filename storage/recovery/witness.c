/* storage/recovery/witness.c: the witness of <data>/topics/<topic>/<name> is <data>/replicas/<name>.
 *
 * WHY      A file for each log means that no core has to know the logs of another one.
 * FORMAT   Empty, or a CRC-32C (4 bytes) of the log start offset (8 bytes, big-endian). It is overwritten in place.
 */
#include "storage/recovery/witness.h"

#include "base/crc32c.h"
#include "base/durable_file.h"
#include "protocol/wire.h"
#include "storage/storage_internal.h"

#include <stdio.h>

enum { LEVELS_BELOW_DATA = 3, START_AT = 4, FILE_BYTES = 12 };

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

int64_t witness_start_of(const struct plog *l, int64_t checkpoint_start)
{
    return l->store->config.witnesses_starts && l->role != PLOG_METADATA ? checkpoint_start : 0;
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

static uint32_t checksum(const uint8_t content[FILE_BYTES])
{
    return crc32c(0, (struct bytes){content + START_AT, FILE_BYTES - START_AT});
}

enum err witness_read_start(struct env *env, const char *dir, int64_t *out)
{
    uint8_t content[FILE_BYTES];
    struct witness w;
    size_t len;

    witness_of(dir, &w);
    const enum err e =
        small_file_read(env, w.folder, strrchr(dir, '/') + 1, content, sizeof(content), &len);

    *out = e == OK && len == FILE_BYTES && wire_load_u32(content) == checksum(content)
               ? (int64_t)wire_load_u64(content + START_AT)
               : 0;
    return e == ERR_NOT_FOUND ? OK : e;
}

/* A start of 0 empties the file, which needs no disk space. */
static enum err write_start(struct env *env, const char *dir, int64_t start, bool syncs)
{
    uint8_t content[FILE_BYTES];
    struct witness w;
    int file;

    witness_of(dir, &w);
    wire_store_u64(content + START_AT, (uint64_t)start);
    wire_store_u32(content, checksum(content));
    TRY(env_open(env, w.path, ENV_OPEN_WRITE, &file));
    enum err e = start == 0 ? env_truncate(env, file, 0)
                            : env_write(env, file, &(struct env_slice){content, FILE_BYTES}, 1, 0);

    if (e == OK && syncs) {
        e = sync_once(env_sync(env, file));
    }
    (void)env_close(env, file);
    return e;
}

void witness_raise_start(struct env *env, const char *dir, int64_t start)
{
    int64_t saved;

    if (start > 0 && witness_read_start(env, dir, &saved) == OK && saved < start) {
        (void)write_start(env, dir, start, false);
    }
}

enum err witness_lower_start(struct env *env, const char *dir, int64_t start)
{
    int64_t saved;

    TRY(witness_read_start(env, dir, &saved));
    /* A process that was killed may have left a lower start unsynced. */
    const enum err e = write_start(env, dir, MIN(saved, start), true);

    return e == ERR_NOT_FOUND ? OK : e;
}

void witness_remove(struct env *env, const char *dir)
{
    struct witness w;
    int64_t saved;

    if (witness_read_start(env, dir, &saved) == OK && saved > 0) {
        (void)write_start(env, dir, 0, true); /* a power failure can undo the removal */
    }
    witness_of(dir, &w);
    (void)env_unlink(env, w.path);
}
