/* storage/recovery/recovery.c: a node's start: the journals of all earlier starts, and what goes when all logs are open.
 *
 * STEPS    1 lock the directory  2 read all journals (journal_scan.c)  3 plog_open() redoes each log; the files it
 *          writes stay open and are synced in portions (portion.h), each by that descriptor  4 sync the last portion, remove the
 *          old journals oldest first  5 in the background: remove stray directories. A crash before the end of 4
 *          finds the old journals again.
 * AGAIN    The first sync of a file may tell what the kernel lost for an earlier process, which died before it heard.
 *          So a log whose sync fails is opened once more, which writes all its entries anew, and is synced by new
 *          descriptors. The old news is spent then: what that sync says is of this start's own writes, and final.
 *          A directory's failure is final at once: nothing here writes its names anew.
 * FAILURE  A log whose file fails, at its opening or at that second sync, takes nothing until the next start. Its
 *          entries are set aside (quarantine.c), so that the old journals can go all the same: an old entry of another
 *          log, redone after that log has gone on, would write over what is newer. When they cannot go, no core takes
 *          anything.
 * FULL     A log whose entries find no room is deferred, and so is the end of step 4 (deferred.c). If only the rename of its
 *          checkpoint finds no room, the log is already open. It stays open, and step 4 waits until a flush has written a checkpoint.
 */
#include "storage/store.h"

#include "base/log.h"
#include "base/mem.h"
#include "storage/invariants.h"
#include "storage/journal/quarantine.h"
#include "storage/recovery/open_ahead.h"
#include "storage/recovery/opening.h"
#include "storage/recovery/portion.h"
#include "storage/recovery/witness.h"
#include "storage/storage_internal.h"

#include <stdio.h>

enum {
    NAMES_BYTES_MAX = 256 << 20,
    SPARE_FILES_MAX = 4096, /* larger portions gain little */
    LATE_FILES_MAX = 16,    /* clients have the other descriptors by then */
};

/* -- begin -- */

/* The directory that holds the data directory: a name is durable when its directory is synced, and that goes for
 * the data directory's own name, too. */
static void parent_of(const char *path, char out[ENV_PATH_BYTES])
{
    size_t len = strlen(path);

    while (len > 1 && path[len - 1] == '/') {
        len--;
    }
    while (len > 0 && path[len - 1] != '/') {
        len--;
    }
    while (len > 1 && path[len - 1] == '/') {
        len--;
    }
    (void)snprintf(out, ENV_PATH_BYTES, "%.*s", len == 0 ? 1 : (int)len, len == 0 ? "." : path);
}

/* A data directory whose parents are missing: all of them, each durable in its own. */
static enum err make_path(struct env *env, const char *path)
{
    char part[ENV_PATH_BYTES], parent[ENV_PATH_BYTES];

    for (size_t at = 1; path[at - 1] != 0; at++) {
        if (path[at] != '/' && path[at] != 0) {
            continue;
        }
        (void)snprintf(part, sizeof(part), "%.*s", (int)at, path);
        parent_of(part, parent);
        TRY(env_mkdir(env, part));
        TRY(env_sync_dir(env, parent));
    }
    return OK;
}

static enum err make_dirs(struct store_recovery *r)
{
    char topics[ENV_PATH_BYTES], parent[ENV_PATH_BYTES];

    (void)snprintf(topics, sizeof(topics), "%.900s/topics", r->data_dir);
    parent_of(r->data_dir, parent);
    enum err made = env_mkdir(r->env, r->data_dir);
    TRY(made == ERR_NOT_FOUND ? make_path(r->env, r->data_dir) : made);
    TRY(env_sync_dir(r->env, parent));
    char lock[ENV_PATH_BYTES];
    (void)snprintf(lock, sizeof(lock), "%.900s/lock", r->data_dir);
    TRY(env_lock(r->env, lock, &r->lock));
    headroom_release(r->env, r->data_dir);
    TRY(reserve_remove_all(r->env, r->data_dir));
    TRY(env_mkdir(r->env, r->journal_dir));
    TRY(env_mkdir(r->env, topics));
    return env_sync_dir(r->env, r->data_dir);
}

enum err store_recover(struct env *env, const char *data_dir, struct store_recovery **out)
{
    struct store_recovery *r = mem_zalloc(1, sizeof(*r));

    if (r == NULL) {
        return fail(ERR_NOMEM, "out of memory for the recovery state");
    }
    r->env = env;
    r->lock = r->open_file = -1;
    r->incarnation = 1;
    r->filling = portion_new(env);
    r->syncing = portion_new(env);
    enum err e = strlen(data_dir) < ENV_PATH_BYTES / 2
                     ? OK
                     : fail(ERR_USAGE, "the path of the data directory is too long");
    if (r->filling == NULL || r->syncing == NULL) {
        e = fail(ERR_NOMEM, "out of memory for the recovery state");
    }
    if (e == OK) {
        (void)snprintf(r->data_dir, sizeof(r->data_dir), "%s", data_dir);
        (void)snprintf(r->journal_dir, sizeof(r->journal_dir), "%.900s/journal", data_dir);
        e = make_dirs(r);
    }
    if (e == OK) {
        e = recovery_scan(r);
    }
    if (e != OK) {
        store_recover_free(r);
        return e;
    }
    recovery_check(r);
    recovery_room_prepare(r);
    *out = r;
    return OK;
}

bool store_recover_unclean(const struct store_recovery *r)
{
    return r->file_count > 0;
}

void store_recover_lend_files(struct store_recovery *r, size_t count)
{
    r->spare_files = MIN(count, (size_t)SPARE_FILES_MAX);
}

enum err recovery_join(struct store_recovery *r, struct store *s)
{
    TRY(disk_join(s, r->store_count == 0 ? NULL : r->stores[0]));
    if (r->store_count == 0) {
        s->disk->lock = r->lock;
        r->lock = -1;
    }
    r->stores[r->store_count++] = s;
    return OK;
}

void recovery_leave(struct store_recovery *r, struct store *s)
{
    for (int i = 0; r != NULL && i < r->store_count; i++) {
        if (r->stores[i] == s) {
            r->stores[i] = r->stores[--r->store_count];
        }
    }
}

void store_recover_free(struct store_recovery *r)
{
    if (r == NULL) {
        return;
    }
    portion_free(r->syncing);
    portion_free(r->filling);
    open_ahead_drop(r);
    for (int i = 0; i < r->store_count; i++) {
        ASSERT(r->stores[i] != NULL);
        r->stores[i]->recovery = NULL;
    }
    recovery_close_journal(r);
    if (r->lock >= 0) {
        (void)env_close(r->env, r->lock);
    }
    recovery_maps_free(r);
    mem_free(r);
}

/* -- what was written from the journals -- */

static void give_up(struct recovered_log *l, const char *why)
{
    l->failed = true;
    if (l->log != NULL) {
        plog_fail(l->log, why);
    } else { /* it is being opened, and hears of it then */
        log_error("records replayed from the journal could not be written to disk", "cause=\"%s\"",
                  why == NULL ? "" : why);
    }
}

static void redo_failed(struct recovered_log *l, const struct sync_file *f)
{
    if (l->rewrite_begun || f->name_failed) {
        give_up(l, f->why);
    } else if (!l->needs_rewrite) {
        l->needs_rewrite = true;
        log_warn("an fsync failed, possibly before this startup; rewriting the log", "cause=\"%s\"",
                 f->why == NULL ? "" : f->why);
    }
}

/* Waits for the portion that is being synced, and empties it. */
static void take_results(struct store_recovery *r)
{
    struct portion *p = r->syncing;

    portion_wait(p);
    for (uint32_t i = 0; i < p->files.count; i++) {
        struct recovered_log *l = p->files.files[i].owner;

        if (p->files.files[i].err != OK) {
            redo_failed(l, &p->files.files[i]);
        } else if (l->log != NULL) {
            l->log->dir_synced = true;
        }
    }
    list_for_each (&p->checkpoints, link) {
        const struct portion_checkpoint *c = CONTAINER_OF(link, struct portion_checkpoint, link);
        struct recovered_log *l = c->owner;

        if (store_refusal_of(c->err) == ERR_NOSPACE) {
            l->lacks_checkpoint = true;
            (void)snprintf(r->full_why, sizeof(r->full_why), "%s", c->why);
        } else if (c->err != OK) {
            give_up(l, c->why);
        }
    }
    portion_reset(p);
}

static void next_portion(struct store_recovery *r)
{
    struct portion *full = r->filling;

    take_results(r);
    ASSERT(r->syncing->files.count == 0 && list_empty(&r->syncing->checkpoints));
    r->filling = r->syncing;
    r->syncing = full;
}

void recovery_sync(struct store_recovery *r)
{
    next_portion(r);
    portion_sync(r->syncing);
    take_results(r);
}

void recovery_opened(const struct store_recovery *r, struct plog *l)
{
    struct recovered_log *found = recovery_log(r, &l->key);

    if (found != NULL) {
        found->log = l;
        if (found->failed) {
            plog_fail(l, "records replayed from the journal could not be written to disk");
        }
    }
}

enum err recovery_proved(struct store_recovery *r, const struct recovered_log *log)
{
    recovery_sync(r);
    return log->failed || log->needs_rewrite ? ERR_IO : OK;
}

bool recovery_again(struct store_recovery *r, struct recovered_log *log)
{
    if (log == NULL || !log->needs_rewrite) {
        return false;
    }
    recovery_sync(r); /* descriptors of the first time must not speak for the second */
    log->needs_rewrite = false;
    log->rewrite_begun = true;
    return !log->failed;
}

/* Two portions have open files at a time. After startup this runs on a helper already, which syncs them itself. */
static void sync_if_full(struct store_recovery *r, size_t files_max)
{
    size_t open = 2 * (r->filling->descriptors + 1) + PORTION_DESCRIPTORS_BESIDE + FILES_BESIDE_MAX;

    if (r->is_late) {
        if (r->filling->descriptors >= LATE_FILES_MAX) {
            recovery_sync(r);
        }
    } else if (open > files_max + r->spare_files) {
        next_portion(r);
        portion_sync_begin(r->syncing);
    }
}

enum err recovery_redone(struct store_recovery *r, struct recovered_log *log, int file,
                         const char *dir, size_t files_max)
{
    TRY(portion_add_file(r->filling, file, log, dir));
    sync_if_full(r, files_max);
    return OK;
}

enum err recovery_checkpoint(const struct opening *o, int file)
{
    TRY(portion_add_checkpoint(o->recovery->filling, file, o->entries, o->dir));
    sync_if_full(o->recovery, o->log->store->files_max);
    return OK;
}

/* -- end -- */

static enum err name_add(struct buf *b, const char *name)
{
    return buf_add(b, (struct bytes){(const uint8_t *)name, strlen(name) + 1});
}

/* "<topic id>-<partition>" */
bool recovery_parse_dir(const char *name, struct plog_key *key)
{
    struct bytes n = bytes_of(name);
    int64_t partition;

    if (n.len < UUID_TEXT_BYTES + 2 || name[UUID_TEXT_BYTES] != '-' ||
        uuid_parse(bytes_slice(n, 0, UUID_TEXT_BYTES), &key->topic_id) != OK ||
        bytes_to_i64(bytes_slice(n, UUID_TEXT_BYTES + 1, SIZE_MAX), &partition) != OK ||
        partition < 0 || partition > INT32_MAX) {
        return false;
    }
    key->partition = (int32_t)partition;
    return true;
}

static enum err find_strays_of(const struct store_recovery *r, const char *topic,
                               struct buf *strays)
{
    char path[ENV_PATH_BYTES];
    struct plog_key key;
    struct buf names;

    buf_init(&names, NAMES_BYTES_MAX);
    (void)snprintf(path, sizeof(path), "%.600s/topics/%.300s", r->data_dir, topic);
    enum err e = env_list(r->env, path, &names);
    for (size_t at = 0; e == OK && at < names.len; at += strlen((const char *)names.at + at) + 1) {
        const char *name = (const char *)names.at + at;

        if (recovery_parse_dir(name, &key) && !recovery_is_known(r, &key)) {
            (void)snprintf(path, sizeof(path), "%.600s/topics/%.250s/%.100s", r->data_dir, topic,
                           name);
            e = name_add(strays, path);
        }
    }
    buf_deinit(&names);
    /* The entry may just have been removed with the folder of a move, or be a file. */
    return e == ERR_NOT_FOUND || e == ERR_USAGE ? OK : e;
}

enum err recovery_find_strays(const struct store_recovery *r, struct buf *strays)
{
    char path[ENV_PATH_BYTES];
    struct buf topics;

    buf_init(&topics, NAMES_BYTES_MAX);
    (void)snprintf(path, sizeof(path), "%.900s/topics", r->data_dir);
    enum err e = env_list(r->env, path, &topics);
    for (size_t at = 0; e == OK && at < topics.len;
         at += strlen((const char *)topics.at + at) + 1) {
        e = find_strays_of(r, (const char *)topics.at + at, strays);
    }
    buf_deinit(&topics);
    return e;
}

static enum err journals_go(const struct store_recovery *r)
{
    char path[ENV_PATH_BYTES], kept[ENV_PATH_BYTES];

    map_for_each(&r->logs, link)
    {
        const struct recovered_log *l = CONTAINER_OF(link, const struct recovered_log, link);

        ASSERT(!l->needs_rewrite); /* its files are synced, or its entries are in quarantine */
    }
    for (uint32_t i = 0; i < r->file_count; i++) {
        (void)snprintf(path, sizeof(path), "%.900s/%.100s", r->journal_dir, r->files[i].name);
        if (r->files[i].damaged) {
            (void)snprintf(kept, sizeof(kept), "%.1000s.damaged", path);
            enum err e = env_rename(r->env, path, kept);
            TRY(e == ERR_NOT_FOUND ? OK : e); /* an earlier attempt has renamed it */
            TRY(sync_once(env_sync_dir(r->env, r->journal_dir)));
        } else {
            TRY(journal_remove(r->env, r->journal_dir, path));
        }
    }
    return OK;
}

static bool any_failed(const struct store_recovery *r)
{
    map_for_each(&r->logs, link)
    {
        if (CONTAINER_OF(link, struct recovered_log, link)->failed) {
            return true;
        }
    }
    return false;
}

void recovery_prove_all(struct store_recovery *r)
{
    recovery_sync(r);
    map_for_each(&r->logs, link)
    {
        struct recovered_log *l = CONTAINER_OF(link, struct recovered_log, link);

        if (recovery_again(r, l) && !(l->is_deferred && l->log == NULL)) {
            enum err e = l->log == NULL ? fail(ERR_IO, "the log was closed during recovery")
                                        : plog_renew(l->log);
            if (e != OK) {
                give_up(l, err_cause(e));
            }
        }
    }
    recovery_sync(r);
}

/* All segments, and the checkpoints with notes, are durable by now. */
void recovery_make_witnesses(const struct store_recovery *r, const struct store *s)
{
    char dir[ENV_PATH_BYTES];

    list_for_each (&s->logs, link) {
        const struct plog *l = CONTAINER_OF(link, const struct plog, link);

        if (!witness_is_needed(l) || l->failure != OK) {
            continue;
        }
        if (r->lacks_room &&
            room_check(r->env, r->data_dir, s->disk->count, (struct room){.files = 1}) != OK) {
            return;
        }
        plog_dir(l, dir);
        witness_make(s->env, dir);
        witness_raise_start(s->env, dir, witness_start_of(l, l->start));
    }
}

/* Everything stands in synced files, or in a journal file of this start. */
enum err recovery_remove_journals(struct store_recovery *r)
{
    struct quarantine_order order;

    ASSERT(r->stores_waiting == 0 && r->filling->files.count + r->syncing->files.count == 0);
    if (r->file_count > 0 && r->quarantine_number != 0 && any_failed(r)) {
        quarantine_order_init(&order, r->journal_dir);
        order.incarnation = r->incarnation;
        order.core = r->quarantine_core;
        order.number = r->quarantine_number;
        order.bytes_max = UINT64_MAX; /* no more than there was */
        enum err e = quarantine_write(r, &order);
        quarantine_order_deinit(&order);
        TRY(e);
    }
    r->quarantine_number = 0;
    return journals_go(r);
}

static size_t deferred_count(const struct store_recovery *r)
{
    size_t count = 0;

    for (int i = 0; i < r->store_count; i++) {
        count += r->stores[i]->deferred.unopened;
    }
    return count;
}

/* Leaves the checkpoints that found no room to the flushes of their logs. Returns true if there are any. */
static bool postpone_checkpoints(struct store_recovery *r)
{
    bool any = false;

    map_for_each(&r->logs, link)
    {
        struct recovered_log *l = CONTAINER_OF(link, struct recovered_log, link);

        if (!l->lacks_checkpoint) {
            continue;
        }
        if (l->log == NULL || l->log->failure != OK) {
            l->failed = true; /* no flush will come, so its entries are quarantined */
        } else {
            deferred_checkpoint_add(l->log);
            any = true;
        }
    }
    return any;
}

/* ERR_NOSPACE: the journals must stay until there is room. */
static enum err settle(struct store_recovery *r, struct store *home)
{
    open_ahead_drop(r);
    recovery_prove_all(r);
    r->quarantine_core = (uint32_t)home->config.core;
    r->quarantine_number = ++home->quarantine_count;
    if (postpone_checkpoints(r) || deferred_count(r) > 0) {
        return fail(ERR_NOSPACE, "%s", r->full_why);
    }
    TRY(recovery_remove_journals(r));
    for (int i = 0; i < r->store_count; i++) {
        recovery_make_witnesses(r, r->stores[i]);
    }
    return OK;
}

/* The stores' group owns the recovery from now on. */
static void defer(struct store_recovery *r, const char *why)
{
    log_error(
        "the disk is too full to replay the journal; writes are refused, and partitions may stay "
        "offline, until there is room. Delete a topic, or free other space or inodes",
        "dir=%s offline_partitions=%zu cause=\"%s\"", r->data_dir, deferred_count(r), why);
    map_for_each(&r->logs, link)
    {
        CONTAINER_OF(link, struct recovered_log, link)->log = NULL;
    }
    r->is_late = true;
    r->unopened = deferred_count(r);
    r->removal = ERR_NOSPACE;
    r->stores_waiting = (uint32_t)r->store_count;
    r->stores[0]->disk->recovery = r;
    while (r->store_count > 0) {
        struct store *s = r->stores[--r->store_count];

        s->recovery = NULL;
        deferred_begin(s, why);
    }
    recovery_close_journal(r);
}

struct strays_job {
    struct store_job job;
    struct buf dirs; /* each with a NUL */
};

static void strays_work(struct store_job *j)
{
    const struct buf *dirs = &CONTAINER_OF(j, struct strays_job, job)->dirs;

    for (size_t at = 0; at < dirs->len; at += strlen((const char *)dirs->at + at) + 1) {
        const char *dir = (const char *)dirs->at + at;

        if (folder_is_marked_replaced(j->env, dir)) {
            log_warn(
                "a restored folder belongs to no replica of this node; remove it, or stop the "
                "node, move the partition's folder away and give this one its name "
                "(docs/recovery.md)",
                "path=%s", dir);
        } else {
            (void)remove_dir(j->env, dir, true); /* the next startup retries */
        }
    }
}

static void strays_drop(struct store_job *j)
{
    struct strays_job *x = CONTAINER_OF(j, struct strays_job, job);

    buf_deinit(&x->dirs);
    mem_free(x);
}

static void strays_done(struct store *s, struct store_job *j)
{
    (void)s;
    strays_drop(j);
}

static enum err strays_go(const struct store_recovery *r, struct store *home)
{
    if (!r->metadata_seen) {
        log_debug("no metadata was found; stray directories are kept", "dir=%s", r->data_dir);
        return OK;
    }
    struct strays_job *x = mem_zalloc(1, sizeof(*x));
    if (x == NULL) {
        return fail(ERR_NOMEM, "out of memory for finishing recovery");
    }
    x->job = (struct store_job){.work = strays_work, .done = strays_done, .drop = strays_drop};
    buf_init(&x->dirs, NAMES_BYTES_MAX);
    enum err e = recovery_find_strays(r, &x->dirs);
    if (e != OK || x->dirs.len == 0) {
        strays_drop(&x->job);
        return e;
    }
    store_submit(home, home->flush_lane, &x->job);
    return OK;
}

void store_recover_keep_others(struct store_recovery *r)
{
    r->metadata_seen = false;
    map_for_each(&r->logs, link)
    {
        struct recovered_log *l = CONTAINER_OF(link, struct recovered_log, link);

        l->failed = l->failed || l->log == NULL;
    }
}

enum err store_recover_end(struct store_recovery *r)
{
    struct store *home = r->store_count == 0 ? NULL : r->stores[0];
    enum err settled = home == NULL ? OK : settle(r, home), e = OK;
    char why[sizeof(home->cause)];

    (void)snprintf(why, sizeof(why), "%s", settled == OK ? "" : err_crumb());
    if (settled != OK && r->last_unsaved) {
        e = fail(settled, "cannot remove or fsync the journals of earlier runs: %s",
                 r->unsaved_why);
    } else if (settled == ERR_NOMEM) {
        e = settled;
    } else if (settled != OK && settled != ERR_NOSPACE) { /* what there is can be read */
        for (int i = 0; i < r->store_count; i++) {
            (void)snprintf(r->stores[i]->cause, sizeof(why), "%s", why);
            store_flush_failed(r->stores[i], ERR_IO, "journals of earlier runs");
        }
    }
    if (e == OK && home != NULL) {
        e = strays_go(r, home);
    }
    if (e == OK && settled == ERR_NOSPACE) {
        defer(r, why);
    } else {
        store_recover_free(r);
    }
    return e;
}
