/* storage/recovery/opening_checkpoint.c: the last step of opening a log, which replaces an outdated checkpoint.
 *
 * Whatever else records the same facts, such as a journal or an empty segment, is deleted only after the checkpoint is durable.
 */
#include "base/durable_file.h"
#include "storage/recovery/opening.h"

#include <stdio.h>

/* A log with a corrupt end is left unchanged, but its note must outlive the journals. */
static bool has_note_to_keep(const struct plog *l)
{
    return plog_note(l).len > 0 && plog_end_is_hidden(l);
}

/* A node refuses to start if metadata is missing, and the next startup must detect the same loss. */
static bool lacks_metadata(const struct plog *l)
{
    return l->role == PLOG_METADATA && (l->end_lost || l->folder_lost);
}

static enum err remove_checkpoint(const struct opening *o)
{
    char path[ENV_PATH_BYTES];
    const enum err e = env_unlink(o->env, small_file_path(o->dir, "checkpoint", path));

    return e == OK || e == ERR_NOT_FOUND ? sync_once(env_sync_dir(o->env, o->dir)) : e;
}

/* The owner of such a log may call plog_save_lost_end(), and could not use the log until that succeeds. So the opening waits for disk space. */
static enum err check_room_for_loss(const struct opening *o)
{
    enum { FILES = 3 }; /* the topic's directory, the log's directory and the file */
    const struct plog *l = o->log;

    if (l->role == PLOG_METADATA || l->damage != OK || !(l->end_lost || plog_folder_was_lost(l))) {
        return OK;
    }
    return room_check(o->env, l->store->data_dir, 0,
                      (struct room){.bytes = FILES * ROOM_BLOCK_BYTES, .files = FILES});
}

/* The node cannot start without its metadata log, so that log stays open and owes the checkpoint (deferred.c). */
static enum err postpone_if_metadata(const struct opening *o, enum err e)
{
    struct store_recovery *r = o->recovery;

    if (e != ERR_NOSPACE || o->log->role != PLOG_METADATA || o->entries == NULL ||
        o->empty_file.base != 0) {
        return e;
    }
    o->entries->lacks_checkpoint = true;
    (void)snprintf(r->full_why, sizeof(r->full_why), "%s", err_cause(e));
    return recovery_redone(r, o->entries, -1, o->dir, o->log->store->files_max);
}

/* A new checkpoint records the journals' truncations and log starts before the journals are deleted. It is synced with the other
 * files of this startup, so that thousands of logs do not wait one by one. If the old checkpoint may hold the only copy
 * of a log start or a note, the new one must be durable before it is renamed. The metadata log does not wait for others,
 * because an I/O error in it must end the startup. The write itself never waits: only a log that is still being opened can wait for disk space.
 *
 * A checkpoint beyond a lost end must not survive a power failure: once the files have grown again, it would look valid. So it is
 * replaced here, because the log accepts entries even if a later rename finds no room. */
static enum err replace_checkpoint(struct opening *o)
{
    struct plog *l = o->log;
    int file = -1;

    TRY(opening_remember_lost_end(o));
    TRY(check_room_for_loss(o));
    if (l->end_lost && l->damage == OK && !lacks_metadata(l) && list_empty(&l->segments) &&
        l->raft == NULL) {
        return remove_checkpoint(o);
    }
    if ((l->damage != OK && !has_note_to_keep(l)) || lacks_metadata(l) ||
        (list_empty(&l->segments) && l->raft == NULL) ||
        (!o->control && (o->believed || !o->there))) {
        return OK;
    }
    TRY(l->dir_made ? OK : log_dirs_make(o->env, o->dir));
    l->dir_made = true;
    TRY(checkpoint_take(l));
    bool is_precious = (o->there && l->start > 0) || l->raft != NULL || l->end_lost;
    bool is_deferred = is_precious && !l->end_lost && o->entries != NULL &&
                       l->role != PLOG_METADATA && o->empty_file.base == 0;
    enum err e = checkpoint_prepare(o->env, o->dir, buf_view(&l->checkpoint), &file);

    buf_deinit(&l->checkpoint);
    buf_init(&l->checkpoint, CHECKPOINT_BYTES_MAX);
    if (e != OK) {
        return postpone_if_metadata(o, e);
    }
    if (is_deferred) {
        return recovery_checkpoint(o, file);
    }
    if (is_precious) {
        e = sync_once(env_sync(o->env, file));
    }
    if (e == OK) {
        e = checkpoint_publish(o->env, o->dir);
    }
    if (e != OK || o->entries == NULL) {
        (void)env_close(o->env, file);
        return e == OK && l->end_lost ? sync_once(env_sync_dir(o->env, o->dir))
                                      : postpone_if_metadata(o, e);
    }
    return recovery_redone(o->recovery, o->entries, file, o->dir, l->store->files_max);
}

enum err opening_replace_checkpoint(struct opening *o)
{
    char path[ENV_PATH_BYTES];

    TRY(replace_checkpoint(o));
    if (o->empty_file.base > 0) {
        TRY(sync_once(env_sync_dir(o->env, o->dir)));
        segment_path(o->dir, &o->empty_file, ".log", path);
        (void)env_unlink(o->env, path);
    }
    return OK;
}
