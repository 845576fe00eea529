/* broker/cluster/copy_check.c: decides when an inventory is saved, compared and removed.
 *
 * FULL     If there is no room to remove the tag from meta.properties, the inventory is renamed, which marks the tag as outdated.
 * TIMES    File times cannot prove that a copy was finished: rsync dates a folder before it has filled it.
 * SYNC     The descriptors that wrote the copy are closed, so syncing each file would prove no more than one syncfs() does.
 */
#include "broker/cluster/copy_check.h"

#include "base/durable_file.h"
#include "base/log.h"
#include "broker/cluster/copy_detection.h"
#include "broker/cluster/directory_roster.h"
#include "broker/cluster/inventory.h"
#include "broker/core/feature_level.h"

#define OUTDATED_FILE INVENTORY_FILE ".old"

static bool lacks_folder(struct env *env, const char *dir, const char *name)
{
    char path[ENV_PATH_BYTES];
    struct buf names;

    buf_init(&names, ENV_PATH_BYTES);
    const enum err e = env_list(env, small_file_path(dir, name, path), &names);

    buf_deinit(&names);
    return e == ERR_NOT_FOUND;
}

static enum err sync_file_system(struct env *env, const char *dir)
{
    char path[ENV_PATH_BYTES];
    int file;

    TRY(env_open(env, small_file_path(dir, "meta.properties", path), ENV_OPEN_READ, &file));
    const enum err e = env_sync_all(env, file);

    (void)env_close(env, file);
    return e == ERR_UNSUPPORTED ? OK : e;
}

/* ---- checking ---- */

static enum err fail_incomplete(const char *path, const char *name)
{
    return fail(ERR_USAGE,
                "%s is an incomplete copy: copy it again, or touch the file "
                "'" COPY_CHECK_OVERRIDE "' in it. It lacks all or part of %s",
                path, name);
}

/* An override that was copied with the directory was meant for an earlier copy. */
static bool has_override(struct env *env, const char *path)
{
    char name[ENV_PATH_BYTES];

    return small_file_exists(env, path, COPY_CHECK_OVERRIDE) &&
           (!env_is_copy(env, small_file_path(path, COPY_CHECK_OVERRIDE, name)) ||
            copy_signs_are_meaningless(env, path));
}

static bool has_inventory(struct env *env, const char *path, const struct identity *id)
{
    return id->inventory > 0 && (small_file_exists(env, path, INVENTORY_FILE) ||
                                 !small_file_exists(env, path, OUTDATED_FILE));
}

static bool is_one_of_several(const struct identity *id)
{
    return id->has_roster || !uuid_is_zero(id->home);
}

static enum err compare(struct env *env, const char *path, const struct identity *id,
                        enum copy_kind kind)
{
    struct inventory_row wrong;

    if (has_inventory(env, path, id)) {
        const enum err e = inventory_compare(env, path, id->inventory, &wrong);

        return e == ERR_CORRUPT ? fail_incomplete(path, wrong.name) : e;
    }
    if ((is_one_of_several(id) || id->starts > 0) && lacks_folder(env, path, "topics")) {
        return fail_incomplete(path, "topics/");
    }
    /* Some backup tools omit empty folders, and older releases accept any copy without an inventory. */
    if (!is_one_of_several(id)) {
        return OK;
    }
    if (lacks_folder(env, path, "journal")) {
        return fail_incomplete(path, "journal/");
    }
    if (kind == COPY_NONE || copy_is_marked(env, path) || copy_signs_are_meaningless(env, path)) {
        return OK;
    }
    return fail(ERR_USAGE,
                "%s may be an incomplete copy: if it is the original, or 'diff -r' shows no "
                "difference, touch "
                "the file '" COPY_CHECK_OVERRIDE
                "' in it. Without a clean shutdown it has no inventory",
                path);
}

static enum copy_kind kind_of(struct env *env, const char *path, const struct identity *id)
{
    if (has_override(env, path)) {
        return COPY_MAY_LACK_LOGS;
    }
    if (!copy_has_signs(env, path, id->inventory > 0 || id->has_roster || id->step > 0)) {
        return COPY_NONE;
    }
    return has_inventory(env, path, id) ? COPY_COMPLETE : COPY_MAY_LACK_LOGS;
}

static enum err compare_and_sync(struct env *env, const char *path, const struct identity *id,
                                 enum copy_kind kind)
{
    TRY(has_override(env, path) ? OK : compare(env, path, id, kind));
    const enum err e = sync_file_system(env, path);

    return e == OK ? OK
                   : fail(e, "cannot sync the copy %s (%s): check its disk, and copy it again",
                          path, err_text(e));
}

enum err copy_check(struct env *env, const char *path, const struct identity *id,
                    enum copy_kind *out)
{
    *out = kind_of(env, path, id);
    return compare_and_sync(env, path, id, *out);
}

enum err copy_check_if_copied(struct env *env, const char *path, const struct identity *id,
                              enum copy_kind *out)
{
    bool has_logs = false;

    *out = COPY_NONE;
    if (uuid_is_zero(id->directory_id)) {
        TRY(inventory_finds_logs(env, path, &has_logs));
        *out = has_logs ? COPY_MAY_LACK_LOGS : COPY_NONE;
        return !has_logs || has_override(env, path) ? OK : fail_incomplete(path, "meta.properties");
    }
    *out = kind_of(env, path, id);
    return *out == COPY_NONE ? OK : compare_and_sync(env, path, id, *out);
}

enum err copy_check_accept(struct env *env, const char *path, const struct identity *id,
                           enum copy_kind kind)
{
    const enum err e = kind != COPY_NONE && is_one_of_several(id)
                           ? copy_mark(env, path, !has_override(env, path))
                           : OK;

    return e == ERR_NOSPACE ? OK : e;
}

enum err copy_check_end(struct env *env, const char *path, struct identity *id, enum copy_kind kind)
{
    char name[ENV_PATH_BYTES], outdated[ENV_PATH_BYTES];

    if (kind == COPY_NONE && id->inventory == 0) {
        return OK;
    }
    id->inventory = 0;
    const enum err e = identity_write(env, path, id);

    if (e == ERR_NOSPACE) {
        (void)env_rename(env, small_file_path(path, INVENTORY_FILE, name),
                         small_file_path(path, OUTDATED_FILE, outdated));
        (void)env_sync_dir(env, path);
    } else {
        TRY(e);
        (void)env_unlink(env, small_file_path(path, INVENTORY_FILE, name));
    }
    return OK;
}

void copy_check_forget(struct env *env, const char *path, enum copy_kind kind)
{
    char name[ENV_PATH_BYTES];

    if (kind == COPY_NONE) {
        return;
    }
    if (has_override(env, path)) {
        log_warn(
            "using a copy that may be incomplete, because it has the file " COPY_CHECK_OVERRIDE,
            "path=%s", path);
    }
    copy_unmark(env, path);
    (void)env_sync_dir(env, path); /* a mark without its override would be refused */
    (void)env_unlink(env, small_file_path(path, COPY_CHECK_OVERRIDE, name));
}

enum err copy_check_metadata(const struct node *n)
{
    for (int i = 0; i < directory_count(n); i++) {
        const struct store_recovery *r = directory_recovery(n, i);

        if (r != NULL && store_recover_has_orphans(r, n->recovery)) {
            return fail(ERR_USAGE,
                        "the node has replicas, but its metadata log is missing from %s: copy the "
                        "directory again, or replace its disk (docs/disks.md)",
                        n->data_dir);
        }
    }
    return OK;
}

/* ---- saving ---- */

static enum err save_locked(struct env *env, const char *path, struct uuid directory_id)
{
    struct identity id;
    char name[ENV_PATH_BYTES];

    TRY(identity_read_any(env, path, &id));
    if (!uuid_equal(id.directory_id, directory_id)) {
        return fail(ERR_NOT_FOUND, "another disk is mounted there now");
    }
    /* A power loss could otherwise bring back an older checkpoint. */
    TRY(sync_file_system(env, path));
    TRY(inventory_save(env, path, &id.inventory));
    (void)env_unlink(env, small_file_path(path, OUTDATED_FILE, name));
    return identity_write(env, path, &id);
}

/* The stores have released the lock. */
static enum err save(struct env *env, const char *path, struct uuid directory_id)
{
    char name[ENV_PATH_BYTES];
    int lock;

    TRY(env_lock(env, small_file_path(path, "lock", name), &lock));
    const enum err e = save_locked(env, path, directory_id);

    (void)env_close(env, lock);
    return e;
}

void copy_check_save_inventories(const struct node *n)
{
    /* After a rollback, an older release would change the files and keep the inventory. */
    if (n->directories == NULL && n->cores[0]->feature_level < FEATURE_LEVEL_8) {
        return;
    }
    for (int i = 0; i < directory_count(n); i++) {
        const struct directory_status status = directory_status(n, i);
        const struct uuid id =
            i == DIRECTORY_HOME ? n->directory_id : n->directories->roster->members[i].directory_id;

        if (!status.is_offline && !status.is_stalled &&
            save(n->env, directory_path(n, i), id) != OK) {
            log_warn("cannot save the inventory, so a copy of this directory will not be checked",
                     "path=%s reason=\"%s\"", directory_path(n, i), err_reason());
        }
    }
}
