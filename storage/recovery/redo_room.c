/* storage/recovery/redo_room.c: decides whether the disk has room to replay a log, and frees unused space in old journal files.
 *
 * PLAN     If all logs fit, nothing more is checked: the old journal files are removed afterwards, which frees space.
 *          Otherwise each log is measured before its first write, and must leave the floor (room.h) free. So a log is replayed
 *          completely or not at all, and the metadata can still be written.
 * SHRINK   Journal files are preallocated. On a full disk they are truncated after their last group.
 */
#include "storage/recovery/portion.h"
#include "storage/storage_internal.h"

#include <stdio.h>

enum {
    NAMES_BYTES_MAX = 256 << 20,
    DIRECTORIES = 2,   /* the topic's directory and the log's directory */
    FILES_PER_LOG = 4, /* the two directories, a checkpoint and a witness file */
    NODE_FILES = 16,   /* meta.properties, the clock and the like */
};

static void add_files(struct room *to, uint64_t count)
{
    to->files += count;
    to->bytes += count * ROOM_BLOCK_BYTES;
}

static void add_estimate(const struct recovered_log *l, struct room *to)
{
    add_files(to, FILES_PER_LOG);
    for (size_t i = 0; i < l->count; i++) {
        to->bytes += l->entries[i].len;
        add_files(to, i == 0 || l->entries[i].segment_base != l->entries[i - 1].segment_base);
    }
}

void recovery_room_plan(struct store_recovery *r)
{
    struct room need = {0};

    add_files(&need, NODE_FILES);
    map_for_each(&r->logs, link)
    {
        const struct recovered_log *l = CONTAINER_OF(link, const struct recovered_log, link);

        if (!r->is_late || l->is_deferred) {
            need.bytes += l->need.bytes;
            need.files += l->need.files;
        }
    }
    r->lacks_room = room_check(r->env, r->data_dir, 0, need) != OK;
}

/* -- the old journal files -- */

static void shorten(const struct store_recovery *r, const char *path, uint64_t bytes)
{
    int file;

    if (env_open(r->env, path, ENV_OPEN_WRITE, &file) == OK) {
        (void)env_truncate(r->env, file, bytes);
        (void)env_close(r->env, file);
    }
}

static void shrink_journals(struct store_recovery *r)
{
    char path[ENV_PATH_BYTES];

    for (uint32_t i = 0; r->damaged_count == 0 && i < r->file_count; i++) {
        const struct recovered_file *f = &r->files[i];

        (void)snprintf(path, sizeof(path), "%.900s/%.100s", r->journal_dir, f->name);
        if (f->generation != 0) {
            shorten(r, path, MAX(f->groups_end, (uint64_t)JOURNAL_BLOCK_BYTES));
        } else if (journal_remove(r->env, r->journal_dir, path) != OK) {
            return; /* no newer file may be removed before this one */
        }
    }
}

/* -- one log -- */

/* Adds what a segment file grows by when it is written from `from` to `to`. */
static void add_growth(struct env *env, const char *dir, int64_t base, uint64_t from, uint64_t to,
                       struct room *need)
{
    char path[ENV_PATH_BYTES];
    uint64_t size = 0;
    int file;

    segment_path(dir, &(struct segment_name){.base = base}, ".log", path);
    if (env_open(env, path, ENV_OPEN_READ, &file) == OK) {
        (void)env_size(env, file, &size);
        (void)env_close(env, file);
    } else {
        add_files(need, 1);
    }
    need->bytes += journal_padded(to) - MIN(journal_padded(to), journal_padded(MAX(size, from)));
}

static struct room growth_of(struct env *env, const struct recovered_log *log, const char *dir,
                             bool has_dir)
{
    const struct recovered_entry *first = NULL; /* first append to the current segment */
    struct room need = {0};
    uint64_t end = 0;

    add_files(&need, has_dir ? 0 : DIRECTORIES);
    for (size_t i = 0; i <= log->count; i++) {
        const struct recovered_entry *e = i == log->count ? NULL : &log->entries[i];

        if (e != NULL && (e->done || e->kind != JOURNAL_APPEND)) {
            continue;
        }
        if (first != NULL && (e == NULL || e->segment_base != first->segment_base)) {
            add_growth(env, dir, first->segment_base, first->position, end, &need);
            first = NULL;
        }
        if (e != NULL) {
            end = MAX(first == NULL ? 0 : end, e->position + e->len);
            first = first == NULL ? e : first;
        }
    }
    return need;
}

static bool needs_checkpoint(const struct recovered_log *log)
{
    for (size_t i = 0; i < log->count; i++) {
        if (log->entries[i].kind != JOURNAL_APPEND) {
            return true;
        }
    }
    return false;
}

/* A log whose files do not grow may use the space that is kept free (the floor in room.h), because its new checkpoint replaces the old. */
enum err recovery_room_for(const struct plog *l, struct recovered_log *log, const char *dir)
{
    struct store_recovery *r = l->store->recovery;

    if (!r->lacks_room || l->role == PLOG_METADATA) {
        return OK;
    }
    struct room need = growth_of(r->env, log, dir, l->dir_made);
    uint32_t cores = need.bytes == 0 ? 0 : l->store->disk->count;
    add_files(&need, needs_checkpoint(log));
    log->need = need;
    enum err e = need.bytes == 0 ? OK : room_check(r->env, r->data_dir, cores, need);
    if (e != OK && r->filling->checkpoints.len + r->syncing->checkpoints.len > 0) {
        recovery_sync(r); /* frees the old checkpoints */
        e = room_check(r->env, r->data_dir, cores, need);
    }
    return e;
}

/* -- all logs -- */

/* Measures the disk space that each log's replay needs. No log is open yet, so recovery_find_strays() lists all log directories. A log
 * whose directory is not found keeps its estimate. */
static void measure_all(struct store_recovery *r)
{
    struct plog_key key;
    struct buf dirs;

    buf_init(&dirs, NAMES_BYTES_MAX);
    (void)recovery_find_strays(r, &dirs);
    for (size_t at = 0; at < dirs.len; at += strlen((const char *)dirs.at + at) + 1) {
        const char *dir = (const char *)dirs.at + at, *slash = strrchr(dir, '/');
        struct recovered_log *log =
            slash != NULL && recovery_parse_dir(slash + 1, &key) ? recovery_log(r, &key) : NULL;

        if (log != NULL) {
            log->need = growth_of(r->env, log, dir, true);
            add_files(&log->need, needs_checkpoint(log));
        }
    }
    buf_deinit(&dirs);
}

void recovery_room_prepare(struct store_recovery *r)
{
    map_for_each(&r->logs, link)
    {
        struct recovered_log *l = CONTAINER_OF(link, struct recovered_log, link);

        add_estimate(l, &l->need);
    }
    recovery_room_plan(r);
    if (r->lacks_room) {
        shrink_journals(r);
        measure_all(r);
        recovery_room_plan(r);
    }
}
