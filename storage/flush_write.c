/* storage/flush_write.c: executes a batch of flushes on a helper thread.
 *
 * ORDER    Each step is taken for all logs before the next: prepare the files, write, sync, then indexes and checkpoints. So the
 *          disk gets the writes together, and the first sync does most of the work of the others.
 * FAILURE  A job that has failed skips its remaining steps. The other jobs continue.
 */
#include "storage/flush_job.h"
#include "storage/recovery/witness.h"

static struct flush_job *job_of(struct list_link *link)
{
    return CONTAINER_OF(link, struct flush_job, link);
}

static void log_path(const struct flush_job *f, int64_t base, char out[ENV_PATH_BYTES])
{
    segment_path(f->dir, &(struct segment_name){.base = base}, ".log", out);
}

/* -- before the writes -- */

/* Removes all segment files of a log that was reset. Syncs the directory, because the next startup may skip the RESET entry. */
static enum err remove_all(struct env *env, const char *dir)
{
    struct buf names;

    TRY(witness_lower_start(env, dir, 0));
    buf_init(&names, CHECKPOINT_BYTES_MAX);
    enum err e = segment_list(env, dir, &names, NULL);
    for (size_t at = 0; e == OK && at < names.len; at += sizeof(struct segment_name)) {
        e = segment_remove(env, dir, (const struct segment_name *)(const void *)(names.at + at));
    }
    buf_deinit(&names);
    return e == OK ? sync_once(env_sync_dir(env, dir)) : e;
}

static enum err cut_files(struct env *env, const struct flush_job *f)
{
    char path[ENV_PATH_BYTES];

    if (f->cut.all) {
        TRY(remove_all(env, f->dir));
    }
    for (size_t i = 0; i < f->cut.removed.len; i += sizeof(int64_t)) {
        int64_t base;

        memcpy(&base, f->cut.removed.at + i, sizeof(base));
        TRY(segment_remove(env, f->dir, &(struct segment_name){.base = base}));
    }
    if (!f->cut.shorten) {
        return OK;
    }
    TRY(segment_remove_index(env, f->dir, f->cut.base));
    log_path(f, f->cut.base, path);
    return segment_file_cut(env, path, f->cut.position);
}

/* Preallocates file space. That only saves time, so a full disk is not an error here, and the write will report it. The disk can be
 * full because the core chose the size from an earlier measurement, and another program may have taken the space since. */
static enum err grow(struct env *env, struct flush_job *f)
{
    enum { FREE_PART = 4 };
    struct env_disk_space space;

    if (env_space(env, f->dir, &space) != OK) {
        return OK;
    }
    f->free_bytes = MAX(space.free_bytes, UINT64_C(1));
    if (f->grow_to - f->position > space.free_bytes / FREE_PART) {
        return OK;
    }
    enum err e = env_allocate(env, f->file, f->position, f->grow_to - f->position);

    if (e == OK) {
        e = env_truncate(env, f->file, f->grow_to);
    }
    return e == ERR_NOSPACE ? OK : e;
}

/* Checks the disk space for new files. *promised is what earlier jobs of the batch need but have not written yet. */
static enum err check_room(const struct store_job *j, const struct flush_job *f, uint64_t *promised)
{
    if (f->need.files > 0) {
        TRY(room_check(j->env, j->store->data_dir, j->store->disk->count,
                       (struct room){*promised + f->need.bytes, f->need.files}));
        *promised += f->need.bytes;
    }
    return OK;
}

/* Prepares a job's files for writing. Truncation frees space, so the room for a new segment is checked after the truncation. */
static enum err prepare(const struct store_job *j, struct flush_job *f, uint64_t *promised)
{
    struct env *env = j->env;
    char path[ENV_PATH_BYTES];

    if (f->make_dirs) {
        TRY(check_room(j, f, promised));
        TRY(log_dirs_make(env, f->dir));
    }
    if (f->trim.exists) {
        log_path(f, f->trim.base, path);
        TRY(segment_file_cut(env, path, f->trim.from));
    }
    TRY(cut_files(env, f));
    TRY(f->make_dirs ? OK : check_room(j, f, promised));
    log_path(f, f->base, f->path);
    if (f->count > 0 && f->file < 0) {
        TRY(env_open(env, f->path, ENV_OPEN_WRITE | (f->create ? ENV_OPEN_CREATE : 0U), &f->file));
    }
    return f->grow_to > 0 ? grow(env, f) : OK;
}

/* -- writes -- */

static void write_all(struct env *env, const struct flush_batch *b)
{
    struct direct_write writes[ENV_WRITES_MAX];
    int n = 0;

    list_for_each (&b->jobs, link) {
        struct flush_job *f = job_of(link);

        if (f->outcome.err != OK || f->count == 0) {
            continue;
        }
        if (!f->direct) {
            err_keep(&f->outcome, env_write(env, f->file, f->slices + 1, f->count, f->position));
            continue;
        }
        writes[n] = (struct direct_write){.path = f->path,
                                          .file = f->file,
                                          .slices = f->slices,
                                          .count = 1 + f->count,
                                          .position = f->position - f->slices[0].len,
                                          .aligned_slices = f->aligned_slices,
                                          .pads = f->pads,
                                          .outcome = &f->outcome};
        if (++n == b->width) {
            direct_write_all(env, b->stage, writes, n);
            n = 0;
        }
    }
    direct_write_all(env, b->stage, writes, n);
}

/* -- after the writes -- */

/* Syncs one file of each job. A failed fsync is final, whatever its error (sync_once()). */
static void sync_files(struct env *env, struct env_sync *files, int count)
{
    if (count > 0) {
        env_sync_each(env, files, count);
    }
    for (int i = 0; i < count; i++) {
        files[i].outcome->err = sync_once(files[i].outcome->err);
    }
}

static void sync_segments(struct env *env, const struct flush_batch *b)
{
    struct env_sync files[ENV_WRITES_MAX];
    int n = 0;

    list_for_each (&b->jobs, link) {
        struct flush_job *f = job_of(link);

        if (f->outcome.err == OK && f->syncs) {
            files[n++] = (struct env_sync){f->file, &f->outcome};
        }
        if (n == ENV_WRITES_MAX || link == list_last(&b->jobs)) {
            sync_files(env, files, n);
            n = 0;
        }
    }
}

static bool has_checkpoint(const struct flush_job *f)
{
    return f->outcome.err == OK && f->checkpoint.len > 0;
}

/* Syncs the new checkpoints, and renames each into place only when it is durable. */
static void publish(struct env *env, struct env_sync *files, int count)
{
    sync_files(env, files, count);
    for (int i = 0; i < count; i++) {
        struct flush_job *f = CONTAINER_OF(files[i].outcome, struct flush_job, outcome);

        err_keep(&f->outcome, env_close(env, files[i].file));
        if (f->outcome.err == OK) {
            err_keep(&f->outcome, checkpoint_publish(env, f->dir));
        }
    }
}

static void write_small_files(struct env *env, const struct flush_batch *b)
{
    struct env_sync files[ENV_WRITES_MAX];
    char path[ENV_PATH_BYTES];
    int n = 0;

    list_for_each (&b->jobs, link) {
        struct flush_job *f = job_of(link);
        int file = -1;

        if (f->outcome.err == OK && f->index.len > 0) {
            segment_path(f->dir, &(struct segment_name){.base = f->base}, ".idx", path);
            err_keep(&f->outcome, file_write_whole(env, path, buf_view(&f->index)));
        }
        if (has_checkpoint(f)) {
            err_keep(&f->outcome, checkpoint_prepare(env, f->dir, buf_view(&f->checkpoint), &file));
        }
        if (has_checkpoint(f)) {
            files[n++] = (struct env_sync){file, &f->outcome};
        }
        if (n == b->width || link == list_last(&b->jobs)) {
            publish(env, files, n);
            n = 0;
        }
    }
}

/* Syncs the directories, so that the renames of the checkpoints are durable. */
static void sync_directories(struct env *env, const struct flush_batch *b)
{
    struct sync_set set;

    sync_set_init(&set);
    list_for_each (&b->jobs, link) {
        struct flush_job *f = job_of(link);

        if (has_checkpoint(f)) {
            err_keep(&f->outcome, sync_set_add(&set, -1, f, f->dir, f->sync_names));
        }
    }
    if (set.count > 0) {
        sync_set_run(&set, env);
    }
    for (uint32_t i = 0; i < set.count; i++) {
        const struct sync_file *dir = &set.files[i];
        struct flush_job *f = dir->owner;

        if (dir->err != OK) {
            err_cause_restore(ERR_IO, dir->why == NULL ? err_text(dir->err) : dir->why);
            err_keep(&f->outcome, ERR_IO);
        } else if (f->witness) {
            witness_make(env, f->dir);
            witness_raise_start(env, f->dir, f->witness_start);
        }
    }
    sync_set_deinit(&set);
}

void flush_batch_work(struct store_job *j)
{
    const struct flush_batch *b = CONTAINER_OF(j, struct flush_batch, job);
    uint64_t promised = 0;

    list_for_each (&b->jobs, link) {
        err_keep(&job_of(link)->outcome, prepare(j, job_of(link), &promised));
    }
    write_all(j->env, b);
    sync_segments(j->env, b);
    write_small_files(j->env, b);
    sync_directories(j->env, b);
}
