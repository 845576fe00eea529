/* storage/move/move_folder.c: names, renames and removes the folders of moves.
 *
 * SIGN     A process may die between a rename to FOLDER_LIVE and its sync. An empty FOLDER_DELETE exists for that time, so that the next
 *          startup syncs the name before it writes to the log, even if the other disk is missing.
 * MARKER   An empty file says that the log has left this disk. It is durable before the rename to FOLDER_LEFT, and means nothing while
 *          the live folder exists. So a log that has moved is never taken for a new one, even in copies from different moments.
 */
#include "storage/move/move_folder.h"

#include "base/log.h"
#include "base/mem.h"
#include "storage/storage_internal.h"

#include <stdio.h>

enum { NAMES_BYTES_MAX = 64 << 20, NAME_BYTES_MAX = 64 };

static const char *const suffixes[] = {
    [FOLDER_FUTURE] = "-future", [FOLDER_LEFT] = "-left", [FOLDER_DELETE] = "-delete"};

static void path_as(const struct move_folder *f, enum move_folder_kind kind,
                    char out[ENV_PATH_BYTES])
{
    char id[UUID_TEXT_BYTES + 1], ending[NAME_BYTES_MAX] = "";

    uuid_text(f->key.topic_id, id);
    if (kind != FOLDER_LIVE) {
        (void)snprintf(ending, sizeof(ending), ".%" PRId64 "%.8s", f->id, suffixes[kind]);
    }
    (void)snprintf(out, ENV_PATH_BYTES, "%.512s/topics/%s/%s-%" PRId32 "%s", f->store->data_dir,
                   f->topic, id, f->key.partition, ending);
}

void move_folder_path(const struct move_folder *f, char out[ENV_PATH_BYTES])
{
    path_as(f, f->kind, out);
}

static void topic_path(const struct move_folder *f, char out[ENV_PATH_BYTES])
{
    (void)snprintf(out, ENV_PATH_BYTES, "%.512s/topics/%s", f->store->data_dir, f->topic);
}

static void marker_path(const struct move_folder *f, char out[ENV_PATH_BYTES])
{
    char id[UUID_TEXT_BYTES + 1];

    uuid_text(f->key.topic_id, id);
    (void)snprintf(out, ENV_PATH_BYTES, "%.512s/replicas/%s-%" PRId32 ".moved", f->store->data_dir,
                   id, f->key.partition);
}

static enum err touch_marker(const struct move_folder *f, unsigned flags)
{
    char path[ENV_PATH_BYTES];
    int file;

    marker_path(f, path);
    TRY(env_open(f->store->env, path, flags, &file));
    (void)env_close(f->store->env, file);
    return OK;
}

/* ---- finding ---- */

static bool parse(const char *name, struct move_folder *out)
{
    const char *dot = strchr(name, '.'), *dash = dot == NULL ? NULL : strchr(dot, '-');
    char key[NAME_BYTES_MAX];

    for (int kind = FOLDER_FUTURE; dash != NULL && kind <= FOLDER_DELETE; kind++) {
        if (strcmp(dash, suffixes[kind]) == 0) {
            const struct bytes id = {(const uint8_t *)dot + 1, (size_t)(dash - dot - 1)};

            out->kind = (enum move_folder_kind)kind;
            (void)snprintf(key, sizeof(key), "%.*s", (int)(dot - name), name);
            return recovery_parse_dir(key, &out->key) && bytes_to_i64(id, &out->id) == OK;
        }
    }
    return false;
}

bool move_folder_may_be_partial(const char *name)
{
    struct move_folder f;

    return parse(name, &f) && f.kind != FOLDER_LEFT;
}

static enum err find_in_topic(struct move_folder *f, struct move_folders *out)
{
    char path[ENV_PATH_BYTES];
    struct buf names;

    topic_path(f, path);
    buf_init(&names, NAMES_BYTES_MAX);
    enum err e = env_list(f->store->env, path, &names);

    for (size_t at = 0; e == OK && at < names.len; at += strlen((const char *)names.at + at) + 1) {
        if (parse((const char *)names.at + at, f) &&
            !ARRAY_APPEND(ARRAY_HEAP, out->all.at, out->all.len, out->all.capacity, *f)) {
            e = fail(ERR_NOMEM, "out of memory for the folders of interrupted moves");
        }
    }
    buf_deinit(&names);
    return e == ERR_USAGE || e == ERR_NOT_FOUND ? OK : e;
}

enum err move_folders_find(struct store *s, struct move_folders *out)
{
    struct move_folder f = {.store = s};
    char path[ENV_PATH_BYTES];
    struct buf topics;

    (void)snprintf(path, sizeof(path), "%.512s/topics", s->data_dir);
    buf_init(&topics, NAMES_BYTES_MAX);
    enum err first = env_list(s->env, path, &topics);
    const size_t len = first == OK ? topics.len : 0;

    for (size_t at = 0; at < len; at += strlen((const char *)topics.at + at) + 1) {
        (void)snprintf(f.topic, sizeof(f.topic), "%.255s", (const char *)topics.at + at);
        const enum err e = find_in_topic(&f, out);

        first = first == OK ? e : first;
    }
    buf_deinit(&topics);
    return first;
}

static enum err look_up(const struct move_folder *f, bool *is_empty)
{
    char path[ENV_PATH_BYTES];
    struct buf names;

    move_folder_path(f, path);
    buf_init(&names, NAMES_BYTES_MAX);
    const enum err e = env_list(f->store->env, path, &names);

    *is_empty = e == OK && names.len == 0;
    buf_deinit(&names);
    return e;
}

bool move_folder_exists(const struct move_folder *f)
{
    bool is_empty;

    return look_up(f, &is_empty) == OK;
}

bool move_folder_is_empty(const struct move_folder *f)
{
    bool is_empty;

    return look_up(f, &is_empty) == OK && is_empty;
}

bool move_folder_has_left(struct store *s, const struct plog_config *log)
{
    struct move_folder f = {.store = s, .key = log->key, .kind = FOLDER_LIVE};
    bool is_empty;

    (void)snprintf(f.topic, sizeof(f.topic), "%.*s", BYTES_ARG(log->topic));
    return touch_marker(&f, ENV_OPEN_READ) == OK && look_up(&f, &is_empty) == ERR_NOT_FOUND;
}

/* ---- changing ---- */

enum err move_folder_sync_name(const struct move_folder *f)
{
    char path[ENV_PATH_BYTES];

    topic_path(f, path);
    return sync_once(env_sync_dir(f->store->env, path));
}

enum err move_folder_make(const struct move_folder *f)
{
    char path[ENV_PATH_BYTES];

    move_folder_path(f, path);
    TRY(log_dirs_make(f->store->env, path));
    TRY(move_folder_sync_name(f));
    (void)snprintf(path, sizeof(path), "%.512s/topics", f->store->data_dir);
    return sync_once(env_sync_dir(f->store->env, path));
}

static const char *markers_path(const struct store *s, char out[ENV_PATH_BYTES])
{
    (void)snprintf(out, ENV_PATH_BYTES, "%.512s/replicas", s->data_dir);
    return out;
}

void move_folders_prepare(const struct store *s)
{
    char folder[ENV_PATH_BYTES];

    (void)env_mkdir(s->env, markers_path(s, folder));
}

static enum err make_marker(const struct move_folder *f)
{
    char folder[ENV_PATH_BYTES];
    struct env *env = f->store->env;

    move_folders_prepare(f->store);
    TRY(touch_marker(f, ENV_OPEN_WRITE | ENV_OPEN_CREATE));
    TRY(env_sync_dir(env, markers_path(f->store, folder)));
    return env_sync_dir(env, f->store->data_dir);
}

static void remove_marker(const struct move_folder *f)
{
    char path[ENV_PATH_BYTES];

    marker_path(f, path);
    (void)env_unlink(f->store->env, path);
}

enum err move_folder_rename(const struct move_folder *f, enum move_folder_kind to)
{
    char before[ENV_PATH_BYTES], after[ENV_PATH_BYTES], sign[ENV_PATH_BYTES];
    struct env *env = f->store->env;

    move_folder_path(f, before);
    path_as(f, to, after);
    path_as(f, FOLDER_DELETE, sign);
    if ((to == FOLDER_LIVE && env_mkdir(env, sign) != OK) ||
        (to == FOLDER_LEFT && make_marker(f) != OK)) {
        return ERR_NOSPACE;
    }
    enum err e = env_rename(env, before, after);

    e = e == OK ? move_folder_sync_name(f) : store_refusal_of(e);
    if (to == FOLDER_LIVE && e == OK) {
        remove_marker(f);
    }
    if (to == FOLDER_LIVE && e != ERR_IO) {
        (void)env_rmdir(env, sign);
    }
    return e;
}

/* ---- removing ---- */

struct discard_job {
    struct store_job job;
    struct move_folder folder;
    bool has_kept_name;
};

enum err move_folder_retire(struct move_folder *f)
{
    bool is_empty;
    const enum err e = f->kind == FOLDER_DELETE ? ERR_NOT_FOUND : look_up(f, &is_empty);

    if (e != ERR_NOT_FOUND && e != ERR_USAGE) { /* ERR_USAGE: a file is in the way of the folder */
        TRY(move_folder_rename(f, FOLDER_DELETE));
    }
    f->kind = FOLDER_DELETE;
    return OK;
}

enum err move_folder_remove(const struct move_folder *f)
{
    char path[ENV_PATH_BYTES];

    move_folder_path(f, path);
    const enum err e = remove_dir(f->store->env, path, true);

    return e == ERR_USAGE ? OK : e; /* a file is in the way, so the folder does not exist */
}

static void discard_work(struct store_job *j)
{
    struct discard_job *x = CONTAINER_OF(j, struct discard_job, job);
    struct move_folder f = x->folder;

    /* A folder that has lost files should not keep its name, but a full disk may refuse the rename. */
    x->has_kept_name = move_folder_retire(&f) != OK;
    j->err = move_folder_remove(&f);
}

static void discard_drop(struct store_job *j)
{
    mem_free(CONTAINER_OF(j, struct discard_job, job));
}

static void discard_done(struct store *s, struct store_job *j)
{
    const struct discard_job *x = CONTAINER_OF(j, struct discard_job, job);
    char path[ENV_PATH_BYTES];

    if (j->err != OK && x->has_kept_name) {
        s->has_stuck_copy = true;
        move_folder_path(&x->folder, path);
        log_error(
            "cannot rename or remove an unused copy of a replica; repair the disk, and remove the "
            "folder",
            "folder=%s cause=\"%s\"", path, j->why);
    } else if (j->err != OK) {
        log_warn("cannot remove an unused copy of a replica; will retry at the next startup",
                 "cause=\"%s\"", j->why);
    }
    discard_drop(j);
}

bool move_folder_is_reachable(const struct move_folder *f)
{
    return f->store->flush_lane != NULL && f->store->flush_err != ERR_IO;
}

void move_folder_discard(const struct move_folder *f)
{
    struct store *s = f->store;
    struct discard_job *x = move_folder_is_reachable(f) ? mem_alloc(sizeof(*x)) : NULL;

    if (x != NULL) {
        *x = (struct discard_job){
            .job = {.work = discard_work, .done = discard_done, .drop = discard_drop},
            .folder = *f};
        store_submit(s, s->config.slow_lane, &x->job);
    }
}

const struct move_folder *move_folder_discarded_by(const struct store_job *j)
{
    return j->work == discard_work ? &CONTAINER_OF(j, const struct discard_job, job)->folder : NULL;
}
