/* broker/cluster/copy_detection.c: has one check for each kind of copy.
 *
 * KEPT TIMES  After `cp -a`, `rsync -a` or `tar`, the clock file was created later than it was modified.
 * NEW TIMES   After `cp -r` or `scp`, the lock file has a new modification time. The broker never writes to the lock file, and keeps
 *             its time in <data>/lock-time, as a decimal number of nanoseconds.
 * ORDER       A run removes both signs, so the finding is saved first.
 */
#include "broker/cluster/copy_detection.h"

#include "base/durable_file.h"
#include "base/log.h"

#include <stdio.h>

enum { TIME_TEXT_BYTES = 24 };

static const char time_file[] = "lock-time", mark_file[] = "copy-accepted",
                  probe_file[] = "time-probe";

/* Returns 0 if no time is saved or the file is unreadable. */
static uint64_t load_time(struct env *env, const char *data_dir, const char *name)
{
    uint8_t text[TIME_TEXT_BYTES];
    size_t len = 0;
    int64_t ns = 0;

    return small_file_read(env, data_dir, name, text, sizeof(text), &len) == OK &&
                   bytes_to_i64((struct bytes){text, len}, &ns) == OK
               ? (uint64_t)ns
               : 0;
}

static enum err save_time(struct env *env, const char *data_dir, const char *name, uint64_t ns)
{
    char text[TIME_TEXT_BYTES];

    (void)snprintf(text, sizeof(text), "%" PRId64, (int64_t)ns);
    return small_file_write(env, data_dir, name, bytes_of(text));
}

static uint64_t lock_time(struct env *env, const char *data_dir)
{
    char path[ENV_PATH_BYTES];

    return env_modified_ns(env, small_file_path(data_dir, "lock", path));
}

bool copy_detect(struct env *env, const char *data_dir, struct history_file *history)
{
    char path[ENV_PATH_BYTES];
    const uint64_t lock_ns = lock_time(env, data_dir);
    const uint64_t saved_ns = lock_ns == 0 ? 0 : load_time(env, data_dir, time_file);
    const bool has_new_times = saved_ns != 0 && saved_ns != lock_ns;
    const bool has_sign =
        has_new_times || env_is_copy(env, small_file_path(data_dir, "clock", path));
    enum err e = OK;

    if (has_sign) {
        const bool is_certain = has_new_times || history->is_copied;

        history->is_copied = true;
        e = history_file_write(env, data_dir, history);
        /* If a file that was just written looks copied too, this file system's creation times mean nothing. */
        history->is_copied =
            is_certain || e != OK || !env_is_copy(env, small_file_path(data_dir, "history", path));
    }
    if (has_sign && history->is_copied) {
        log_info("the data directory was copied, so new schema ids and producer ids may skip ahead",
                 "path=%s", data_dir);
    }
    if (e == OK && saved_ns != lock_ns) {
        (void)save_time(env, data_dir, time_file, lock_ns); /* the next startup tries again */
    }
    return has_sign;
}

bool copy_has_signs(struct env *env, const char *path, bool had_time)
{
    char name[ENV_PATH_BYTES];

    if (env_is_copy(env, small_file_path(path, "meta.properties", name)) ||
        small_file_exists(env, path, mark_file)) {
        return true;
    }
    if (env_modified_ns(env, name) == 0) { /* the file system has no times */
        return false;
    }
    const uint64_t saved_ns = load_time(env, path, time_file);

    return saved_ns == 0 ? had_time : saved_ns != lock_time(env, path);
}

void copy_save_lock_time(struct env *env, const char *path)
{
    const uint64_t lock_ns = lock_time(env, path);

    if (lock_ns != 0 && lock_ns != load_time(env, path, time_file)) {
        (void)save_time(env, path, time_file, lock_ns);
    }
}

bool copy_signs_are_meaningless(struct env *env, const char *dir)
{
    char path[ENV_PATH_BYTES];

    if (small_file_write(env, dir, probe_file, BYTES("\n")) != OK) {
        return false;
    }
    const bool looks_copied = env_is_copy(env, small_file_path(dir, probe_file, path));

    (void)env_unlink(env, path);
    return looks_copied;
}

bool copy_is_marked(struct env *env, const char *dir)
{
    char path[ENV_PATH_BYTES];

    return small_file_exists(env, dir, mark_file) &&
           !env_is_copy(env, small_file_path(dir, mark_file, path)) &&
           load_time(env, dir, mark_file) == lock_time(env, dir);
}

enum err copy_mark(struct env *env, const char *path, bool is_verified)
{
    return save_time(env, path, mark_file, is_verified ? lock_time(env, path) : UINT64_MAX);
}

void copy_unmark(struct env *env, const char *path)
{
    char name[ENV_PATH_BYTES];

    (void)env_unlink(env, small_file_path(path, mark_file, name));
}
