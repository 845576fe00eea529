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

static const char time_file[] = "lock-time";

static const char *path_of(const char *data_dir, const char *name, char out[ENV_PATH_BYTES])
{
    return snprintf(out, ENV_PATH_BYTES, "%s/%s", data_dir, name) < ENV_PATH_BYTES ? out : "";
}

/* Returns 0 if no time is saved or the file is unreadable. */
static uint64_t load_time(struct env *env, const char *data_dir)
{
    uint8_t text[TIME_TEXT_BYTES];
    size_t len = 0;
    int64_t ns = 0;

    return small_file_read(env, data_dir, time_file, text, sizeof(text), &len) == OK &&
                   bytes_to_i64((struct bytes){text, len}, &ns) == OK
               ? (uint64_t)ns
               : 0;
}

/* A full disk must not prevent the startup. The next startup tries again. */
static void save_time(struct env *env, const char *data_dir, uint64_t ns)
{
    char text[TIME_TEXT_BYTES];

    (void)snprintf(text, sizeof(text), "%" PRId64, (int64_t)ns);
    (void)small_file_write(env, data_dir, time_file, bytes_of(text));
}

bool copy_detect(struct env *env, const char *data_dir, struct history_file *history)
{
    char path[ENV_PATH_BYTES];
    const uint64_t lock_ns = env_modified_ns(env, path_of(data_dir, "lock", path));
    const uint64_t saved_ns = lock_ns == 0 ? 0 : load_time(env, data_dir);
    const bool has_new_times = saved_ns != 0 && saved_ns != lock_ns;
    const bool has_sign = has_new_times || env_is_copy(env, path_of(data_dir, "clock", path));
    enum err e = OK;

    if (has_sign) {
        const bool is_certain = has_new_times || history->is_copied;

        history->is_copied = true;
        e = history_file_write(env, data_dir, history);
        /* If a file that was just written looks copied too, this file system's creation times mean nothing. */
        history->is_copied =
            is_certain || e != OK || !env_is_copy(env, path_of(data_dir, "history", path));
    }
    if (has_sign && history->is_copied) {
        log_info("the data directory was copied, so new schema ids and producer ids may skip ahead",
                 "path=%s", data_dir);
    }
    if (e == OK && saved_ns != lock_ns) {
        save_time(env, data_dir, lock_ns);
    }
    return has_sign;
}

bool copy_has_signs(struct env *env, const char *path, bool had_time)
{
    char name[ENV_PATH_BYTES];

    if (env_is_copy(env, path_of(path, "meta.properties", name))) {
        return true;
    }
    if (env_modified_ns(env, name) == 0) { /* the file system has no times */
        return false;
    }
    const uint64_t saved_ns = load_time(env, path);

    return saved_ns == 0 ? had_time : saved_ns != env_modified_ns(env, path_of(path, "lock", name));
}

void copy_save_lock_time(struct env *env, const char *path)
{
    char name[ENV_PATH_BYTES];
    const uint64_t lock_ns = env_modified_ns(env, path_of(path, "lock", name));

    if (lock_ns != 0 && lock_ns != load_time(env, path)) {
        save_time(env, path, lock_ns);
    }
}
