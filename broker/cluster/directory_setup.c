/* broker/cluster/directory_setup.c: decides at startup what each configured directory is.
 *
 * ORDER    The home gets an empty roster, and then the meta.properties that older builds refuse. A new directory gets its identity
 *          at step 0, then its row in the roster, and only then replicas. So a crash at any point needs no operator.
 * NEW HOME A home that replaces a lost one first runs without the other directories, until the controller has accepted it. Then the lost
 *          home gets a row in the roster. That row admits its directories, and keeps its own replicas offline like those of any missing disk.
 */
#include "broker/cluster/directory_setup.h"

#include "base/durable_file.h"
#include "base/err_explain.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/cluster/copy_detection.h"
#include "broker/cluster/directory_check.h"
#include "broker/cluster/directory_roster.h"
#include "broker/cluster/directory_watch.h"
#include "broker/cluster/replaced_logs.h"
#include "broker/config/log_dirs.h"

#include <stdio.h>

enum { READ_LANE_WIDTH_MIN = 4, FOLDER_BYTES = 32 };

/* ---- the list ---- */

struct bytes directories_listed(const struct node *n)
{
    const struct bytes list = log_dirs_of(n->config), home = bytes_of(n->data_dir);

    return log_dirs_has(list, home) ||
                   log_dirs_has(config_text(n->config, CONFIG_METADATA_LOG_DIR), home)
               ? list
               : BYTES("");
}

static enum err allocate(struct node *n, const struct identity *home)
{
    struct bytes list = directories_listed(n);
    const bool is_listed = log_dirs_has(list, bytes_of(n->data_dir));
    const int count = log_dirs_count(list) + !is_listed;

    if (count == 1 && !home->has_roster) {
        return OK;
    }
    if (count > DIRECTORY_COUNT_MAX) {
        return fail(ERR_USAGE, "a node can have at most %d directories", DIRECTORY_COUNT_MAX);
    }
    struct directories *all =
        mem_zalloc(1, sizeof(*all) + (size_t)n->core_count * sizeof(all->cores[0]));

    n->directories = all;
    if (all == NULL || (all->roster = mem_zalloc(1, sizeof(*all->roster))) == NULL) {
        return fail(ERR_NOMEM, "out of memory for the log directories");
    }
    mutex_init(&all->lock);
    all->at[all->count++].takes_replicas = is_listed || count == 1;
    for (struct bytes one; log_dirs_next(&list, &one);) {
        if (!log_dirs_has(one, bytes_of(n->data_dir)) && !log_dirs_has(list, one)) {
            all->at[all->count].takes_replicas = true;
            TRY(bytes_to_cstr(one, all->at[all->count++].path, ENV_PATH_BYTES));
        }
    }
    return OK;
}

static void set_offline(struct directory *d, const char *why)
{
    log_error("a log directory is offline", "path=%s reason=\"%s\"", d->path, why);
    d->status.is_offline = true;
}

/* Returns the directory that was accepted with this id, or DIRECTORY_NONE. */
static int member_with(const struct directories *all, struct uuid id)
{
    for (int i = 1; i < all->count; i++) {
        if (uuid_equal(all->roster->members[i].directory_id, id)) {
            return i;
        }
    }
    return DIRECTORY_NONE;
}

static bool lacks_member(const struct directories *all)
{
    for (int i = 0; i < all->roster->saved.count; i++) {
        const int at = member_with(all, all->roster->saved.rows[i].id);

        if (at == DIRECTORY_NONE || all->at[at].status.is_offline) {
            return true;
        }
    }
    return false;
}

/* ---- one directory ---- */

static enum err add_row(const struct node *n, struct uuid id, int32_t step)
{
    struct roster_file *saved = &n->directories->roster->saved;

    if (saved->count == ROSTER_ROWS_MAX) {
        return fail(
            ERR_USAGE,
            "too many directories are missing: recover or delete their offline topics first");
    }
    saved->rows[saved->count++] = (struct roster_row){id, step};
    return roster_write(n->env, n->data_dir, saved);
}

/* Adds a row that no further directory matches, so that one counts as missing. It has the home's id. */
static enum err keep_missing_logs_offline(const struct node *n)
{
    return roster_step(&n->directories->roster->saved, n->directory_id) >= 0
               ? OK
               : add_row(n, n->directory_id, 0);
}

/* For a directory that names another home. Changes id->home if it is admitted now. */
static enum err adopt(const struct node *n, const struct directory *d, struct identity *id)
{
    struct directories *all = n->directories;
    const struct roster_file *saved = &all->roster->saved;
    const bool has_row = roster_step(saved, id->directory_id) >= 0;

    if (!uuid_is_zero(id->home) && strcmp(id->cluster_id, n->cluster_id) == 0 &&
        (has_row || roster_step(saved, id->home) >= 0)) {
        id->home = n->directory_id;
        return has_row ? OK : add_row(n, id->directory_id, id->step);
    }
    if (!all->replaces_any_home || saved->count > 0 || uuid_is_zero(id->home) ||
        id->node_id != n->broker_id ||
        (directories_await_adoption(n) && !uuid_equal(all->former_home, id->home))) {
        return fail(ERR_USAGE,
                    "%s belongs to another node (node.id %d): mount the right disk, or empty it",
                    d->path, id->node_id);
    }
    if (!n->options.clustered) {
        return fail(ERR_USAGE,
                    "a single node cannot use %s without its lost metadata: save the records with "
                    "'weir log replay' and 'weir log dump', and empty it",
                    d->path);
    }
    all->former_home = id->home;
    return OK;
}

/* Accepts the directory's identity, or sets it offline. Does neither if it has no identity. */
static enum err identify(const struct node *n, int at)
{
    struct directories *all = n->directories;
    struct directory *d = &all->at[at];
    const struct directory_check *k = &all->checks->at[at];

    if (k->is_running) {
        set_offline(d, "it does not respond");
        return OK;
    }
    if (k->err != OK) {
        if (k->err != ERR_NOT_FOUND) {
            set_offline(d, k->why);
        }
        return k->err == ERR_USAGE ? fail(ERR_USAGE, "%s", k->why) : OK;
    }
    struct identity id = k->id;

    /* A home that replaces a lost one does not know its copy id. */
    if (!uuid_equal(id.copy_id, all->roster->copy_id) &&
        (uuid_equal(id.home, n->directory_id) || !uuid_is_zero(all->roster->copy_id))) {
        return fail(ERR_USAGE,
                    "%s was not restored or forked together with the metadata: list the right "
                    "copy, or repeat that command with --data for each directory",
                    d->path);
    }
    TRY(uuid_equal(id.home, n->directory_id) ? OK : adopt(n, d, &id));
    id.copy_id = all->roster->copy_id;
    if (directories_await_adoption(n)) {
        return OK;
    }
    const int32_t step = roster_step(&all->roster->saved, id.directory_id);
    const int twin = member_with(all, id.directory_id);

    if (twin != DIRECTORY_NONE) {
        return fail(ERR_USAGE, "%s and %s are the same directory, or copies: list only one",
                    all->at[twin].path, d->path);
    }
    if (step < 0 && id.step > 0) {
        all->is_incomplete = true; /* the home may be from before it was added */
        set_offline(d, "it is no longer part of this node: empty it, and restart");
    } else if (id.step > step + 1 && !n->is_restoring) {
        return fail(ERR_USAGE,
                    "%s is an older copy than %s: mount the right disk, or see 'weir cluster "
                    "restore --help'",
                    n->data_dir, d->path);
    } else if (id.step < step && !n->is_restoring) {
        set_offline(
            d, "it is an older copy: mount the right disk, or see 'weir cluster restore --help'");
    } else {
        /* A replica may be in none of the copies if they are from different moments. */
        TRY(id.step < step || id.step > step + 1 ? keep_missing_logs_offline(n) : OK);
        all->roster->members[at] = id;
    }
    return OK;
}

/* Returns OK if a directory without an identity may get one. */
static enum err check_new(const struct node *n, const struct directory *d)
{
    char path[ENV_PATH_BYTES];
    struct buf names;

    buf_init(&names, ENV_PATH_BYTES);
    const enum err e = env_list(n->env, small_file_path(d->path, "topics", path), &names);
    const bool is_empty = e == ERR_NOT_FOUND || (e == OK && names.len == 0);

    buf_deinit(&names);
    if (!is_empty) {
        return fail(ERR_CORRUPT,
                    "it has topics but no meta.properties: copy it again or empty it, and restart");
    }
    return lacks_member(n->directories) && !directory_is_confirmed(n->env, d->path)
               ? fail(ERR_NOT_FOUND,
                      "it is empty, and a disk of this node is missing. Mount that disk and "
                      "restart; if this is a new one, first create the file '" DIRECTORY_NEW_DISK
                      "' in it")
               : OK;
}

static enum err lock_and_format(const struct node *n, int at, enum copy_kind kind)
{
    struct directory *d = &n->directories->at[at];
    struct identity *member = &n->directories->roster->members[at];
    char path[ENV_PATH_BYTES];

    TRY(uuid_is_zero(member->directory_id) ? check_new(n, d) : OK);
    TRY(copy_check_accept(n->env, d->path, member, kind));
    TRY(store_recover(n->env, d->path, &d->recovery));
    TRY(copy_check_end(n->env, d->path, member, kind));
    copy_save_lock_time(n->env, d->path);
    store_recover_expendable(d->recovery);
    memcpy(member->cluster_id, n->cluster_id, sizeof(member->cluster_id));
    if (uuid_is_zero(member->directory_id)) {
        member->node_id = n->broker_id;
        member->directory_id = uuid_draw(n->env);
        member->home = n->directory_id;
        member->copy_id = n->directories->roster->copy_id;
        member->set_aside_term = n->quorum_term;
        TRY(identity_write(n->env, d->path, member));
        log_info("added a log directory", "path=%s", d->path);
    }
    if (!n->directories->roster->is_home_confirmed) {
        (void)env_unlink(n->env, small_file_path(d->path, DIRECTORY_NEW_DISK, path));
    }
    return OK;
}

static enum err open_one(const struct node *n, int at, enum copy_kind kind)
{
    struct directory *d = &n->directories->at[at];
    struct directory_roster *r = n->directories->roster;
    const enum err e = lock_and_format(n, at, kind);

    if (e == ERR_EXISTS) {
        return fail(e, "another broker uses %s, or log.dirs has two names for it", d->path);
    }
    if (e == ERR_NOMEM || e == ERR_LIMIT || e == ERR_USAGE) {
        return e;
    }
    if (e != OK) {
        set_offline(d, err_cause(e));
        store_recover_free(d->recovery);
        d->recovery = NULL;
        return OK;
    }
    if (roster_step(&r->saved, r->members[at].directory_id) < 0) {
        TRY(add_row(n, r->members[at].directory_id, 0));
    }
    TRY(env_lane_new(n->env, "read", MAX(n->core_count, (int)READ_LANE_WIDTH_MIN), &d->read_lane));
    return env_lane_new(n->env, "slow", 1, &d->slow_lane);
}

/* ---- all directories ---- */

static enum err identify_all(const struct node *n)
{
    struct directories *all = n->directories;

    all->replaces_any_home = directory_is_confirmed(n->env, n->data_dir);
    all->roster->is_home_confirmed = all->replaces_any_home;
    TRY(directory_checks_new(n->env, n->broker_id, &all->checks));
    for (int i = 1; i < all->count; i++) {
        TRY(directory_check_start(all->checks, i, bytes_of(all->at[i].path)));
    }
    (void)directory_checks_wait(all->checks, UINT32_MAX, directory_checks_patience_us(n->config));
    for (int i = 1; i < all->count; i++) {
        all->at[i].status.is_stalled = all->checks->at[i].is_running;
    }
    for (int i = 1; i < all->count; i++) {
        TRY(identify(n, i));
    }
    for (int i = 1; i < all->count; i++) {
        if (directories_await_adoption(n)) {
            all->at[i].status.is_offline = true;
        } else if (all->replaces_any_home && all->roster->saved.count == 0 &&
                   all->at[i].status.is_offline) {
            return fail(
                ERR_USAGE,
                "%s may have replicas, but cannot be read: repair it, or take it out of log.dirs",
                all->at[i].path);
        }
    }
    return OK;
}

/* A new home has no roster, so it cannot tell whether the other disks are lost too, or only not mounted.
 * A roster may be from a startup that the cluster refused. The node then starts, but only the home that the cluster knows can register. */
static enum err check_all_confirmed(const struct node *n, bool has_roster)
{
    struct directories *all = n->directories;

    for (int i = 1; i < all->count && all->replaces_any_home && !directories_await_adoption(n);
         i++) {
        all->replaces_any_home = !all->checks->at[i].is_running && all->checks->at[i].is_confirmed;
        if (!all->replaces_any_home && !has_roster) {
            return fail(ERR_USAGE,
                        "%s is empty too: mount its disk, or if it is new, create the file "
                        "'" DIRECTORY_NEW_DISK "' in it",
                        all->at[i].path);
        }
    }
    return OK;
}

/* All copies are checked first, so that a refusal changes no directory. */
static enum err open_all(const struct node *n, const struct identity *home, bool may_lack_logs)
{
    struct directories *all = n->directories;
    enum copy_kind kinds[DIRECTORY_COUNT_MAX] = {COPY_NONE};
    bool has_place = false;

    for (int i = 1; i < all->count; i++) {
        const struct identity *member = &all->roster->members[i];
        const enum err e = uuid_is_zero(member->directory_id)
                               ? OK
                               : copy_check_if_copied(n->env, all->at[i].path, member, &kinds[i]);

        TRY(e == ERR_USAGE || e == ERR_NOMEM ? e : OK);
        if (e != OK) {
            set_offline(&all->at[i], err_cause(e));
        }
        may_lack_logs = may_lack_logs || kinds[i] == COPY_MAY_LACK_LOGS;
    }
    TRY(replaced_logs_mark(n, home->inventory, set_offline));
    for (int i = 0; i < all->count; i++) {
        struct directory *d = &all->at[i];

        TRY(i == DIRECTORY_HOME || d->status.is_offline ? OK : open_one(n, i, kinds[i]));
        if (!d->status.is_offline) {
            (void)env_space(n->env, directory_path(n, i), &d->status.space);
            has_place = has_place || d->takes_replicas;
        }
    }
    TRY(may_lack_logs ? keep_missing_logs_offline(n) : OK);
    for (int i = 1; i < all->count; i++) {
        if (!all->at[i].status.is_offline) {
            copy_check_forget(n->env, all->at[i].path, kinds[i]);
        }
    }
    all->is_incomplete = all->is_incomplete || lacks_member(all);
    return has_place ? OK : fail(ERR_IO, "all log directories are offline");
}

enum err directories_open(struct node *n, struct identity *home, enum copy_kind home_kind)
{
    TRY(allocate(n, home));
    struct directories *all = n->directories;
    const bool may_lack_logs = home->has_roster && home_kind == COPY_MAY_LACK_LOGS;

    if (all == NULL) {
        return replaced_logs_mark(n, home->inventory, NULL);
    }
    TRY(home->has_roster ? roster_read(n->env, n->data_dir, &all->roster->saved) : OK);
    all->roster->copy_id = home->copy_id;
    TRY(identify_all(n));
    TRY(check_all_confirmed(n, home->has_roster));
    if (!home->has_roster) {
        TRY(roster_write(n->env, n->data_dir, &all->roster->saved));
        home->has_roster = true;
        TRY(identity_write(n->env, n->data_dir, home));
    }
    all->adoption = home->adoption;
    if (directories_await_adoption(n)) {
        home->adoption = (int32_t)(env_random(n->env) % INT32_MAX) + 1;
        TRY(identity_write(n->env, n->data_dir, home));
        log_warn(
            "the disk with the metadata was replaced; fetching the metadata before opening any "
            "replica",
            "path=%s needs_feature_level=8", n->data_dir);
        return OK;
    }
    return open_all(n, home, may_lack_logs);
}

/* As rejoin_set_aside() does for the home. A directory may be offline at the first startup with a rebuilt quorum. */
static void set_aside(const struct node *n, int at)
{
    struct identity *member = &n->directories->roster->members[at];
    char folder[FOLDER_BYTES];

    (void)snprintf(folder, sizeof(folder), "set-aside-%" PRIu32, n->quorum_term);
    if (member->set_aside_term != n->quorum_term &&
        store_recover_set_aside(n->directories->at[at].recovery, folder) == OK) {
        member->set_aside_term = n->quorum_term;
    }
}

/* Drops the directories that are no longer listed from the roster, if no replica can be in them. */
static enum err forget_unlisted(const struct node *n)
{
    const struct directories *all = n->directories;
    struct roster_file *saved = &all->roster->saved, kept = {0};

    for (int i = 0; i < all->count; i++) {
        if (all->at[i].status.is_offline) {
            return OK; /* any of them may belong there */
        }
    }
    for (int i = 0; i < saved->count; i++) {
        if (member_with(all, saved->rows[i].id) != DIRECTORY_NONE) {
            kept.rows[kept.count++] = saved->rows[i];
        }
    }
    if (kept.count == saved->count) {
        return OK;
    }
    if (all->misses_logs) {
        log_error(
            "replicas are missing, because a directory is not in log.dirs, was replaced, or is an "
            "incomplete copy",
            "directories=%d: the replicas are rebuilt from other nodes, or else stay offline",
            saved->count - kept.count);
        return OK;
    }
    TRY(roster_write(n->env, n->data_dir, &kept));
    *saved = kept;
    return OK;
}

enum err directories_end_recovery(struct node *n)
{
    for (int i = 1; i < directory_count(n); i++) {
        struct directory *d = &n->directories->at[i];

        if (d->recovery == NULL) {
            continue;
        }
        store_recover_follow(d->recovery, n->recovery);
        if (n->repairs) {
            store_recover_keep_others(d->recovery);
        } else {
            set_aside(n, i);
        }
        const enum err e = store_recover_end(d->recovery);

        d->recovery = NULL;
        if (e != OK) { /* its logs are open, and may show records that are not durable */
            return fail(e, "cannot recover %s (%s): repair it, or take it out of log.dirs", d->path,
                        err_explain(e));
        }
    }
    if (n->directories != NULL && !n->repairs) {
        (void)forget_unlisted(n); /* the next startup tries again */
    }
    directories_stamp(n);
    return OK;
}

static void save_roster(const struct node *n)
{
    struct directory_roster *r = n->directories->roster;
    struct roster_file next;

    if (roster_next(r, &next) && roster_write(n->env, n->data_dir, &next) == OK) {
        r->saved = next;
    }
}

void directories_stamp(struct node *n)
{
    if (n->directories == NULL) {
        return;
    }
    struct directory_roster *r = n->directories->roster;

    save_roster(n);
    for (int i = 1; i < directory_count(n); i++) {
        struct identity next = r->members[i];

        next.step = roster_step(&r->saved, next.directory_id) + 1;
        if (!directory_status(n, i).is_offline && !directory_status(n, i).is_stalled &&
            roster_stamp(n->env, directory_path(n, i), &next) == OK) {
            r->members[i] = next;
        }
    }
    save_roster(n);
}

enum err directories_save_adoption(const struct node *n)
{
    return directories_await_adoption(n) && directory_watch_is_accepted(n)
               ? add_row(n, n->directories->former_home, 0)
               : OK;
}
