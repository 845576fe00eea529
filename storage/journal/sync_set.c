/* storage/journal/sync_set.c: syncs many files, with a separate result for each.
 *
 * WHY      The kernel reports a failed background write once to each descriptor that was open at the time, in its next
 *          fdatasync(2). A descriptor opened later may get no error. syncfs(2) reports only failures since its own descriptor was
 *          opened, and on some file systems not even those. So the only proof is to sync each file through the descriptor that
 *          wrote it.
 * SPEED    Synced one by one, hundreds of files would each wait for a file system commit. So they are synced concurrently, and
 *          share commits and disk flushes. Writeback is started for all of them first, so that few syncs have to wait for data. At
 *          startup and shutdown, one syncfs() does that and more; its result is ignored. A running store never calls it, because it
 *          also waits for the data of other programs.
 * NAMES    A new file survives a power failure only if the directories on its path were synced. Each directory is synced once. If
 *          that fails, all of its files fail.
 */
#include "storage/journal/sync_set.h"

#include "base/array.h"
#include "base/mem.h"

#include <stdlib.h>

enum { TOGETHER_MIN = 16, PATHS_BYTES_MAX = 256 << 20, LEVELS = 3 };

void sync_set_init(struct sync_set *y)
{
    *y = (struct sync_set){0};
    buf_init(&y->paths, PATHS_BYTES_MAX);
}

void sync_set_reset(struct sync_set *y)
{
    for (uint32_t i = 0; i < y->count; i++) {
        mem_free(y->files[i].why);
    }
    y->count = y->name_count = 0;
    buf_reset(&y->paths);
}

void sync_set_deinit(struct sync_set *y)
{
    sync_set_reset(y);
    mem_free(y->files);
    mem_free(y->names);
    buf_deinit(&y->paths);
    *y = (struct sync_set){0};
}

static enum err reserve(struct sync_set *y)
{
    if (!ARRAY_RESERVE(ARRAY_HEAP, y->files, y->cap, y->count + 1, INT32_MAX)) {
        return fail(ERR_NOMEM, "out of memory for files to sync");
    }
    if (!ARRAY_RESERVE(ARRAY_HEAP, y->names, y->name_cap, y->name_count + LEVELS, INT32_MAX)) {
        return fail(ERR_NOMEM, "out of memory for directories to sync");
    }
    return OK;
}

/* Adds up to three directories: the log's, the topic's and <data>/topics. */
static enum err names_add(struct sync_set *y, const char *dir, int levels)
{
    size_t at = y->paths.len, len = strlen(dir);

    TRY(buf_add(&y->paths, (struct bytes){(const uint8_t *)dir, len}));
    for (int i = 0; i < levels; i++) {
        y->names[y->name_count++] = (struct sync_name){at, len, y->count};
        while (len > 0 && dir[len - 1] != '/') {
            len--;
        }
        ASSERT(len > 1);
        len--;
    }
    return OK;
}

enum err sync_set_add(struct sync_set *y, int file, void *owner, const char *dir, bool dir_is_new)
{
    ASSERT(file >= 0 || dir != NULL);
    TRY(reserve(y));
    if (dir != NULL) {
        TRY(names_add(y, dir, dir_is_new ? LEVELS : 1));
    }
    y->files[y->count++] = (struct sync_file){.file = file, .owner = owner};
    return OK;
}

static char *copy(const char *text)
{
    size_t len = strlen(text) + 1;
    char *at = mem_alloc(len);

    return at == NULL ? NULL : memcpy(at, text, len);
}

/* Keeps only the first error of a file. */
static void note(struct sync_file *f, enum err e, const char *why)
{
    if (e != OK && f->err == OK) {
        f->err = e;
        f->why = why == NULL ? NULL : copy(why);
    }
}

static void note_name(struct sync_file *f, enum err e, const char *why)
{
    f->name_failed = f->name_failed || e != OK;
    note(f, e, why);
}

/* -- files -- */

struct run {
    struct sync_set *set;
    struct env *env;
    struct sorted_name *names;
};

static void sync_file(void *context, uint32_t i)
{
    const struct run *r = context;
    struct sync_file *f = &r->set->files[i];

    if (f->file >= 0 && f->err == OK) {
        enum err e = env_sync(r->env, f->file);

        note(f, e, e == OK ? NULL : err_crumb());
    }
}

static void start_writeback(struct sync_set *y, struct env *env)
{
    for (uint32_t i = 0; i < y->count; i++) {
        struct sync_file *f = &y->files[i];
        enum err e = f->file < 0 ? OK : env_start_writeback(env, f->file);

        note(f, e, e == OK ? NULL : err_crumb());
    }
}

/* -- directories -- */

struct sorted_name {
    struct bytes path;
    uint32_t file;
    enum err err; /* set only in the first of equal paths */
    char *why;
};

static int by_path(const void *a, const void *b)
{
    return bytes_compare(((const struct sorted_name *)a)->path,
                         ((const struct sorted_name *)b)->path);
}

static bool repeats(const struct sorted_name *names, uint32_t i)
{
    return i > 0 && bytes_equal(names[i].path, names[i - 1].path);
}

static enum err sync_dir(struct env *env, struct bytes path)
{
    char dir[ENV_PATH_BYTES];

    TRY(bytes_to_cstr(path, dir, sizeof(dir)));
    return env_sync_dir(env, dir);
}

static void sync_name(void *context, uint32_t i)
{
    const struct run *r = context;
    struct sorted_name *n = &r->names[i];

    if (!repeats(r->names, i)) {
        n->err = sync_dir(r->env, n->path);
        n->why = n->err == OK ? NULL : copy(err_crumb());
    }
}

/* Copies each directory's result to all files that depend on it. */
static void spread_results(struct run *r, uint32_t count)
{
    const struct sorted_name *first = r->names;

    for (uint32_t i = 0; i < count; i++) {
        first = repeats(r->names, i) ? first : &r->names[i];
        note_name(&r->set->files[r->names[i].file], first->err, first->why);
    }
    for (uint32_t i = 0; i < count; i++) {
        mem_free(r->names[i].why);
    }
}

static void sync_names(struct run *r)
{
    struct sync_set *y = r->set;

    r->names = mem_zalloc(y->name_count, sizeof(*r->names));
    for (uint32_t i = 0; i < y->name_count; i++) {
        const struct sync_name *n = &y->names[i];
        struct bytes path = bytes_slice(buf_view(&y->paths), n->at, n->len);

        if (r->names != NULL) {
            r->names[i] = (struct sorted_name){.path = path, .file = n->file};
            continue;
        } /* Without memory for sorting, some directories are synced more than once. */
        enum err e = sync_dir(r->env, path);
        note_name(&y->files[n->file], e, e == OK ? NULL : err_crumb());
    }
    if (r->names != NULL) {
        qsort(r->names, y->name_count, sizeof(*r->names), by_path);
        env_each(r->env, y->name_count, sync_name, r);
        spread_results(r, y->name_count);
        mem_free(r->names);
    }
}

static void sync_files_and_names(struct sync_set *y, struct env *env)
{
    struct run r = {.set = y, .env = env};

    env_each(env, y->count, sync_file, &r);
    if (y->name_count > 0) {
        sync_names(&r);
    }
}

void sync_set_run(struct sync_set *y, struct env *env)
{
    if (y->count > TOGETHER_MIN) {
        start_writeback(y, env);
    }
    sync_files_and_names(y, env);
}

void sync_set_run_offline(struct sync_set *y, struct env *env)
{
    for (uint32_t i = 0; y->count > TOGETHER_MIN && i < y->count; i++) {
        if (y->files[i].file >= 0) {
            (void)env_sync_all(env, y->files[i].file);
            break;
        }
    }
    sync_files_and_names(y, env);
}
