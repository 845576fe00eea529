/* storage/room.c: computes the space that must stay free (the floor), and keeps the headroom files.
 *
 * SIZE     The floor has room for a small journal file for each core, and one more for the metadata.
 */
#include "storage/room.h"

#include "storage/storage_internal.h"

#include <stdio.h>

enum {
    FLOOR_FILES = 64, /* a batch of flushes creates up to 32 more files after it was checked */
    FLOOR_FILES_PER_CORE = 2,
    FLOOR_BYTES_MIN = 2 * JOURNAL_SMALL_FILE_BYTES,
    FLOOR_PART_MAX =
        2 *
        RESERVE_SHARE, /* the floor is at most this fraction of the disk; the reserves free at least that */
    HEADROOM_FILES = 12,
    HEADROOM_BYTES = 2 * JOURNAL_SMALL_FILE_BYTES,
    NEARLY_FULL_BYTES = 16 << 20,
    NEARLY_FULL_FILES = 256,
};

uint64_t room_floor_bytes(uint32_t cores, uint64_t total_bytes)
{
    const uint64_t bytes =
        MIN((uint64_t)(cores + 1) * JOURNAL_SMALL_FILE_BYTES, total_bytes / FLOOR_PART_MAX);

    return MAX(bytes, (uint64_t)FLOOR_BYTES_MIN);
}

enum err room_check(struct env *env, const char *data_dir, uint32_t cores, struct room need)
{
    struct env_disk_space space;

    if (env_space(env, data_dir, &space) != OK) {
        return OK;
    }
    if (cores > 0) {
        need.bytes += room_floor_bytes(cores, space.total_bytes);
        need.files += FLOOR_FILES + (uint64_t)cores * FLOOR_FILES_PER_CORE;
    }
    if (space.free_bytes < need.bytes) {
        return fail(ERR_NOSPACE, "%" PRIu64 " bytes are free, and %" PRIu64 " are needed",
                    space.free_bytes, need.bytes);
    }
    if (space.free_files < need.files) {
        return fail(ERR_NOSPACE, "%" PRIu64 " inodes are free, and %" PRIu64 " are needed",
                    space.free_files, need.files);
    }
    return OK;
}

static void headroom_path(const char *data_dir, int number, char out[ENV_PATH_BYTES])
{
    (void)snprintf(out, ENV_PATH_BYTES, "%.900s/headroom/%d", data_dir, number);
}

static void headroom_dir(const char *data_dir, char out[ENV_PATH_BYTES])
{
    (void)snprintf(out, ENV_PATH_BYTES, "%.900s/headroom", data_dir);
}

static enum err make_file(struct env *env, const char *path, uint64_t bytes)
{
    int file;

    TRY(env_open(env, path, ENV_OPEN_WRITE | ENV_OPEN_CREATE, &file));
    enum err e = bytes == 0 ? OK : env_allocate(env, file, 0, bytes);
    e = e == OK && bytes > 0 ? env_sync(env, file) : e;
    (void)env_close(env, file);
    if (e != OK) {
        (void)env_unlink(env, path);
    }
    return e;
}

/* Only the last file has blocks. It is created last and removed first, so if it exists, all of them do. */
enum err headroom_make(struct env *env, const char *data_dir, uint32_t cores)
{
    char dir[ENV_PATH_BYTES], path[ENV_PATH_BYTES];
    int file;

    headroom_path(data_dir, HEADROOM_FILES - 1, path);
    if (env_open(env, path, ENV_OPEN_READ, &file) == OK) {
        return env_close(env, file);
    }
    TRY(room_check(env, data_dir, cores, (struct room){HEADROOM_BYTES, HEADROOM_FILES + 1}));
    headroom_dir(data_dir, dir);
    TRY(env_mkdir(env, dir));
    for (int i = 0; i < HEADROOM_FILES; i++) {
        headroom_path(data_dir, i, path);
        TRY(make_file(env, path, i + 1 == HEADROOM_FILES ? HEADROOM_BYTES : 0));
    }
    TRY(env_sync_dir(env, dir));
    return env_sync_dir(env, data_dir);
}

void headroom_release(struct env *env, const char *data_dir)
{
    char path[ENV_PATH_BYTES];

    if (room_check(env, data_dir, 0, (struct room){NEARLY_FULL_BYTES, NEARLY_FULL_FILES}) == OK) {
        return;
    }
    for (int i = HEADROOM_FILES - 1; i >= 0; i--) {
        headroom_path(data_dir, i, path);
        (void)env_unlink(env, path);
    }
    headroom_dir(data_dir, path);
    (void)env_rmdir(env, path);
}
