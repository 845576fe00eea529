/* broker/objects/directory_store.c: each attempt is a job that makes blocking file calls.
 *
 * SAFETY   A put writes a new file beside its target, syncs and renames it, and syncs every folder up to the root: another thread
 *          or broker may have created one of them without syncing it yet. A delete syncs the folder before it reports success.
 * FOLDERS  A delete removes the folders that it leaves empty. A put that loses its folder to it fails with ERR_AGAIN and is retried.
 * ROOT     A missing root directory is an error, not an empty store, because a network file system may have gone away.
 */
#include "broker/objects/directory_store.h"

#include "base/durable_file.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/text.h"
#include "broker/core/core.h"

#include <stdio.h>

enum {
    LANE_WIDTH = 4,
    ROOT_BYTES_MAX = ENV_PATH_BYTES - OBJECT_KEY_BYTES_MAX - OBJECT_PARTIAL_SUFFIX_BYTES - 8,
    NAMES_BYTES_MAX = 256 << 20,
};

struct directory {
    struct object_driver driver;
    struct core *core;
    struct env_lane *lane;
    struct list attempts;
    char root[ROOT_BYTES_MAX + 1]; /* without a final '/' */
};

struct attempt {
    struct core_job job;
    struct list_link link;
    struct directory *directory;
    struct env *env;
    const char *root;
    struct object_request *request;
    struct object_page page;
    char path[ENV_PATH_BYTES];
    enum err err;
    char why[OBJECT_WHY_BYTES];
};

static void set_path(struct attempt *a, struct bytes key)
{
    (void)snprintf(a->path, sizeof(a->path), "%s/%.*s", a->root, (int)key.len,
                   key.len == 0 ? "" : (const char *)key.at);
}

/* Shortens a->path to its folder. Returns false if it is the root already. */
static bool to_parent(struct attempt *a)
{
    char *slash = strrchr(a->path + strlen(a->root), '/');

    if (slash != NULL) {
        *slash = 0;
    }
    return slash != NULL;
}

static bool is_missing(struct env *env, const char *folder)
{
    struct buf names;

    buf_init(&names, NAMES_BYTES_MAX);
    enum err e = env_list(env, folder, &names);
    buf_deinit(&names);
    return e == ERR_NOT_FOUND;
}

static enum err check_root(const struct attempt *a)
{
    return is_missing(a->env, a->root)
               ? fail(ERR_USAGE,
                      "the directory of weir.remote.url does not exist: create or mount it")
               : OK;
}

/* Creates the folders of `path` that end after position `from`. */
static enum err make_folders(struct env *env, char *path, size_t from)
{
    enum err e = OK;

    for (char *at = strchr(path + from + 1, '/'); at != NULL && e == OK; at = strchr(at + 1, '/')) {
        *at = 0;
        e = env_mkdir(env, path);
        *at = '/';
    }
    return e;
}

/* ---- put, get, delete ---- */

static enum err fill(void *context, int file)
{
    const struct attempt *a = context;
    const struct object_put *put = &a->request->put;
    uint64_t position = 0;

    for (uint32_t i = 0; i < put->slice_count; i++) {
        struct env_slice slice = {(void *)(uintptr_t)put->slices[i].at, put->slices[i].len};
        TRY(slice.len == 0 ? OK : env_write(a->env, file, &slice, 1, position));
        position += slice.len;
    }
    return OK;
}

static enum err write_object(struct attempt *a)
{
    char partial[ENV_PATH_BYTES + OBJECT_PARTIAL_SUFFIX_BYTES];

    set_path(a, a->request->key);
    (void)snprintf(partial, sizeof(partial), "%s.%016" PRIx64 ".partial", a->path,
                   env_random(a->env));
    TRY(make_folders(a->env, a->path, strlen(a->root)));
    TRY(durable_file_write(a->env, partial, fill, a));
    enum err e = env_rename(a->env, partial, a->path);
    if (e != OK) {
        (void)env_unlink(a->env, partial);
    }
    while (e == OK && to_parent(a)) {
        e = env_sync_dir(a->env, a->path);
    }
    return e;
}

static enum err read_object(struct attempt *a)
{
    struct object_get *get = &a->request->get;
    int file;

    set_path(a, a->request->key);
    TRY(env_open(a->env, a->path, ENV_OPEN_READ, &file));
    enum err e = env_read(a->env, file, get->to, get->len, get->position, &get->got);
    (void)env_close(a->env, file);
    get->is_copy = get->position == 0 && env_is_copy(a->env, a->path);
    return e;
}

static struct bytes folder_of(struct bytes key)
{
    while (key.len > 0 && key.at[key.len - 1] != '/') {
        key.len--;
    }
    return key;
}

/* Makes the removal of a->path durable, and removes the folders that are empty now. */
static enum err settle_folders(struct attempt *a)
{
    while (to_parent(a)) {
        enum err e = env_sync_dir(a->env, a->path);
        if (e != OK && e != ERR_NOT_FOUND) {
            return e;
        }
        if (e == OK && (strcmp(a->path, a->root) == 0 || env_rmdir(a->env, a->path) != OK)) {
            break;
        }
    }
    return OK;
}

static enum err delete_objects(struct attempt *a)
{
    const struct object_delete *d = &a->request->remove;

    for (uint32_t i = 0; i < d->key_count; i++) {
        set_path(a, d->keys[i]);
        enum err e = env_unlink(a->env, a->path);
        TRY(e == ERR_NOT_FOUND ? check_root(a) : e);
        if (i + 1 == d->key_count ||
            !bytes_equal(folder_of(d->keys[i]), folder_of(d->keys[i + 1]))) {
            TRY(settle_folders(a));
        }
    }
    return OK;
}

/* ---- list ---- */

static struct bytes key_of_path(const struct attempt *a)
{
    return bytes_of(a->path + strlen(a->root) + 1);
}

static enum err list_file(struct attempt *a)
{
    struct object_entry entry = {.key = key_of_path(a)};
    int file;

    TRY(env_open(a->env, a->path, ENV_OPEN_READ, &file));
    enum err e = env_size(a->env, file, &entry.bytes);
    (void)env_close(a->env, file);
    return e == OK ? object_page_add(&a->page, a->request, entry) : e;
}

/* Can the key, or a key in the folder of that name, sort after `after`? */
static bool may_follow(struct bytes key, struct bytes after)
{
    return bytes_compare(key, after) > 0 ||
           (bytes_starts_with(after, key) && (after.len == key.len || after.at[key.len] <= '/'));
}

static enum err list_name(struct attempt *a, size_t folder_len, struct bytes *names);

static enum err list_names(struct attempt *a, struct bytes names)
{
    size_t folder_len = strlen(a->path);

    while (names.len > 0) {
        TRY(list_name(a, folder_len, &names));
    }
    return OK;
}

/* Lists the folder `name`. As keys, "name-1" and "name.x" sort before "name/", so those are taken from `names` first. */
static enum err list_folder(struct attempt *a, size_t folder_len, struct bytes name,
                            struct bytes *names, struct bytes content)
{
    while (bytes_starts_with(*names, name) && names->at[name.len] < '/') {
        TRY(list_name(a, folder_len, names));
    }
    (void)snprintf(a->path + folder_len, sizeof(a->path) - folder_len, "%.*s/", BYTES_ARG(name));
    if (!a->request->list.is_shallow) {
        return list_names(a, content);
    }
    return content.len == 0 ? OK
                            : object_page_add(&a->page, a->request,
                                              (struct object_entry){.key = key_of_path(a)});
}

/* Takes the first of the sorted names, which are in the folder that is the first folder_len bytes of a->path. */
static enum err list_name(struct attempt *a, size_t folder_len, struct bytes *names)
{
    struct bytes name = bytes_of((const char *)names->at);
    struct buf content;

    *names = bytes_slice(*names, name.len + 1, names->len);
    if (bytes_to_cstr(name, a->path + folder_len, sizeof(a->path) - folder_len) != OK ||
        !object_key_is_listable(key_of_path(a)) ||
        !may_follow(key_of_path(a), a->request->list.after)) {
        return OK;
    }
    buf_init(&content, NAMES_BYTES_MAX);
    enum err e = env_list(a->env, a->path, &content);
    if (e == OK) {
        e = list_folder(a, folder_len, name, names, buf_view(&content));
    } else if (e == ERR_USAGE) {
        e = list_file(a);
    } else if (e == ERR_LIMIT) { /* the caller would take ERR_LIMIT to mean a full page */
        e = fail(ERR_IO, "%s", err_reason());
    }
    buf_deinit(&content);
    return e == ERR_NOT_FOUND ? OK : e; /* the entry was deleted meanwhile */
}

static enum err list_objects(struct attempt *a)
{
    struct buf names;

    buf_init(&names, NAMES_BYTES_MAX);
    set_path(a, bytes_slice(a->request->key, 0, MAX(a->request->key.len, 1u) - 1));
    enum err e = env_list(a->env, a->request->key.len == 0 ? a->root : a->path, &names);
    if (e == OK) {
        set_path(a, a->request->key);
        e = list_names(a, buf_view(&names));
    }
    buf_deinit(&names);
    if (e == ERR_LIMIT && a->page.count == a->page.max) {
        a->page.next = a->page.entries[a->page.count - 1].key;
        return OK;
    }
    return e == ERR_NOT_FOUND ? check_root(a) : e;
}

/* ---- attempts ---- */

static enum err perform(struct attempt *a)
{
    switch (a->request->verb) {
    case OBJECT_PUT:
        return write_object(a);
    case OBJECT_GET:
        return read_object(a);
    case OBJECT_DELETE:
        return delete_objects(a);
    case OBJECT_LIST:
        return list_objects(a);
    }
    UNREACHABLE();
}

/* Copies the error text without the root directory, which clients must not learn. */
static void explain(struct attempt *a, const char *text)
{
    size_t len = 0, root_len = strlen(a->root);

    while (*text != 0 && len + sizeof("STORE") < sizeof(a->why)) {
        if (strncmp(text, a->root, root_len) == 0) {
            memcpy(a->why + len, "STORE", strlen("STORE"));
            len += strlen("STORE");
            text += root_len;
        } else {
            a->why[len++] = *text++;
        }
    }
    a->why[len] = 0;
}

static void run(struct env_job *job)
{
    struct attempt *a = CONTAINER_OF(job, struct attempt, job.job);

    err_event_begin();
    a->err = perform(a);
    if (a->err == OK) {
        return;
    }
    explain(a, err_reason()[0] != 0 ? err_reason() : err_text(a->err));
    if (a->err == ERR_NOT_FOUND && check_root(a) != OK) {
        a->err = ERR_USAGE;
        explain(a, err_reason());
    } else if (a->err == ERR_LIMIT || a->err == ERR_CLOSED ||
               (a->err == ERR_NOT_FOUND && a->request->verb != OBJECT_GET)) {
        a->err = ERR_AGAIN;
    } else if (a->err == ERR_EXISTS) {
        a->err = ERR_IO;
    }
}

static void attempt_free(struct attempt *a)
{
    list_remove(&a->directory->attempts, &a->link);
    object_page_deinit(&a->page);
    mem_free(a);
}

static void done(struct core *c, struct core_job *job)
{
    struct attempt *a = CONTAINER_OF(job, struct attempt, job);

    (void)c;
    if (a->err == OK && a->request->verb == OBJECT_LIST) {
        object_page_publish(&a->page, a->request);
    }
    object_attempt_end(a->request, a->err, a->why);
    attempt_free(a);
}

/* A blocking call cannot be interrupted, so there is no timeout and no cancel(). */
static enum err start(struct object_driver *driver, struct object_request *r, uint64_t timeout_us)
{
    struct directory *d = CONTAINER_OF(driver, struct directory, driver);
    struct attempt *a = mem_zalloc(1, sizeof(*a));

    (void)timeout_us;
    if (a == NULL) {
        return ERR_NOMEM;
    }
    a->job = (struct core_job){.job = {.run = run, .home = d->core->poller}, .done = done};
    a->directory = d;
    a->env = d->core->env;
    a->root = d->root;
    a->request = r;
    object_page_init(&a->page, r);
    list_add_last(&d->attempts, &a->link);
    env_job_submit(a->env, d->lane, &a->job.job);
    return OK;
}

static void release(struct object_driver *driver)
{
    struct directory *d = CONTAINER_OF(driver, struct directory, driver);

    env_lane_free(d->core->env, d->lane);
}

static void directory_free(struct object_driver *driver)
{
    struct directory *d = CONTAINER_OF(driver, struct directory, driver);

    list_for_each (&d->attempts, link) {
        attempt_free(CONTAINER_OF(link, struct attempt, link));
    }
    mem_free(d);
}

static enum err make_root(struct env *env, const char *root)
{
    char path[ENV_PATH_BYTES];

    if (!is_missing(env, root)) {
        return OK;
    }
    (void)snprintf(path, sizeof(path), "%s/", root);
    TRY(make_folders(env, path, 0));
    for (char *slash = strrchr(path, '/'); slash != NULL; slash = strrchr(path, '/')) {
        *slash = 0;
        /* Errors are ignored, because an existing parent directory may be unreadable. */
        (void)env_sync_dir(env, slash == path ? "/" : path);
    }
    return OK;
}

enum err directory_store_check_path(struct bytes path)
{
    path = text_without_final_slashes(path);
    if (path.len == 0 || path.len > ROOT_BYTES_MAX) {
        return fail(
            ERR_USAGE,
            "weir.remote.url must name a directory other than /, with a path of at most %d bytes",
            ROOT_BYTES_MAX);
    }
    return OK;
}

enum err directory_store_open(struct core *c, struct bytes path, struct object_driver **out)
{
    static const struct object_store_ops ops = {
        .start = start, .release = release, .free = directory_free};

    TRY(directory_store_check_path(path));
    path = text_without_final_slashes(path);
    struct directory *d = mem_zalloc(1, sizeof(*d));
    enum err e = d == NULL ? fail(ERR_NOMEM, "out of memory for the object store")
                           : env_lane_new(c->env, "objects", LANE_WIDTH, &d->lane);
    if (e != OK) {
        mem_free(d);
        return e;
    }
    d->driver.ops = &ops;
    d->core = c;
    memcpy(d->root, path.at, path.len);
    if (c->index == 0 && make_root(c->env, d->root) != OK) {
        log_error("cannot create the directory of weir.remote.url", "reason=\"%s\"", err_reason());
    }
    *out = &d->driver;
    return OK;
}
