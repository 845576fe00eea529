/* broker/partition/directory_moves_recover.c: decides at startup what becomes of the folders of interrupted moves.
 *
 * A copy becomes the log only if its source says that it has left. Any other folder is removed only if the log has a live folder, or
 * if the node no longer has that replica. Otherwise everything stays, and the replica is offline. Such a folder is removed
 * when the replica is replaced or deleted.
 *
 * An unused folder loses its name before the node serves, because later trims do not reach it.
 */
#include "base/log.h"
#include "base/mem.h"
#include "broker/core/directories.h"
#include "broker/partition/directory_moves.h"
#include "broker/partition/partition_internal.h"
#include "broker/peers/peer_history.h"
#include "storage/move/move_folder.h"

static bool is_same_key(const struct plog_key *a, const struct plog_key *b)
{
    return a->partition == b->partition && uuid_equal(a->topic_id, b->topic_id);
}

/* Returns the store with the live folder of the same log, or NULL. */
static const struct store *live_store(const struct core *c, struct move_folder f)
{
    f.kind = FOLDER_LIVE;
    core_for_each_store (c, s) {
        f.store = s;
        if (move_folder_exists(&f)) {
            return s;
        }
    }
    return NULL;
}

static int directory_of(const struct core *c, const struct move_folder *f)
{
    int at = 0;

    while (directory_store(c, at) != f->store) {
        at++;
    }
    return at;
}

static enum err disk_failed(const struct core *c, const struct move_folder *f)
{
    return fail(ERR_IO, "cannot recover a move in %s: repair the disk, or take it out of log.dirs",
                directory_path(c->node, directory_of(c, f)));
}

static enum err complete(const struct core *c, const struct move_folders *found,
                         struct move_folder *left)
{
    const bool is_on_copy = c->node->history != NULL && c->node->history->is_on_copy;

    for (int32_t i = 0; i < found->all.len; i++) {
        struct move_folder *f = &found->all.at[i];

        if (f->kind == FOLDER_FUTURE && f->id == left->id && is_same_key(&f->key, &left->key) &&
            live_store(c, *f) == NULL) {
            f = is_on_copy ? left : f; /* the target may have been saved before it was complete */
            const enum err e = move_folder_rename(f, FOLDER_LIVE);

            f->kind = e == OK ? FOLDER_LIVE : f->kind;
            return e == ERR_IO ? disk_failed(c, f) : OK;
        }
    }
    return OK;
}

/* Returns the core of the replica that the folder belongs to, or NULL if the metadata gives the node no such replica. */
static struct core *owner_of(const struct core *c, const struct move_folder *f,
                             struct interrupted_move *out)
{
    const struct image_topic *topic = image_topic_by_name(c->image, bytes_of(f->topic));
    const int32_t partition = f->key.partition;

    if (topic == NULL || partition >= topic->partition_count) {
        return NULL;
    }
    struct core *owner = c->node->cores[core_of_partition(c->node, &topic->id, partition)];

    *out = (struct interrupted_move){.partition = {topic->id, partition},
                                     .replica_id = partition_own_replica(owner, topic, partition),
                                     .target = directory_of(c, f),
                                     .id = f->id};
    const struct plog_key key =
        replica_log_key(&(struct replica_config){.key = out->partition, .id = out->replica_id});

    return out->replica_id != 0 && is_same_key(&key, &f->key) ? owner : NULL;
}

static void discard(struct move_folder f)
{
    if (move_folder_retire(&f) == OK || move_folder_remove(&f) != OK) {
        move_folder_discard(&f);
    }
}

/* The move continues in an empty folder with another id. That is made first, so that a crash does not end the move. */
static void resume(struct core *owner, struct interrupted_move *move, const struct move_folder *f)
{
    struct move_folder next = *f;

    if (!move_folder_is_empty(f)) {
        next.id = move->id = directory_move_next_id(owner, f->id);
        (void)move_folder_make(&next); /* the move makes it again, or fails */
        discard(*f);
    }
    if (!directory_move_resume(owner, move)) {
        discard(next);
    }
}

static enum err keep(const struct core *c, const struct move_folder *f)
{
    struct move_folders **kept = &c->node->directories->cores[0].kept_folders;

    *kept = *kept == NULL ? mem_zalloc(1, sizeof(**kept)) : *kept;
    return *kept != NULL && ARRAY_APPEND(ARRAY_HEAP, (*kept)->all.at, (*kept)->all.len,
                                         (*kept)->all.capacity, *f)
               ? OK
               : fail(ERR_NOMEM, "out of memory for the folders of interrupted moves");
}

static enum err settle(const struct core *c, const struct move_folder *f)
{
    struct interrupted_move move;
    struct core *owner = f->kind == FOLDER_DELETE ? NULL : owner_of(c, f, &move);
    const struct store *live = owner == NULL ? NULL : live_store(c, *f);
    char path[ENV_PATH_BYTES];

    if (owner != NULL && live == NULL) {
        move_folder_path(f, path);
        log_error("a replica is offline, because a disk of its interrupted move is missing or full",
                  "folder=%s", path);
        TRY(keep(c, f));
        return directories_note_offline_log(owner, &f->key);
    }
    if (owner == NULL || f->kind != FOLDER_FUTURE || live == f->store ||
        !directory_takes_replicas(c->node, move.target)) {
        discard(*f);
    } else {
        resume(owner, &move, f);
    }
    return OK;
}

static enum err recover(const struct core *c, struct move_folders *found)
{
    core_for_each_store (c, s) {
        move_folders_prepare(s);
        const enum err e = move_folders_find(s, found);

        TRY(e == ERR_NOMEM ? e : OK);
        c->node->directories->is_incomplete |= e != OK;
    }
    /* The last process may not have synced the names that everything below relies on. */
    for (int32_t i = 0; i < found->all.len; i++) {
        const struct move_folder *f = &found->all.at[i];

        TRY(f->kind == FOLDER_FUTURE || move_folder_sync_name(f) == OK ? OK : disk_failed(c, f));
    }
    for (int32_t i = 0; i < found->all.len; i++) {
        TRY(found->all.at[i].kind == FOLDER_LEFT ? complete(c, found, &found->all.at[i]) : OK);
    }
    for (int32_t i = 0; i < found->all.len; i++) {
        TRY(found->all.at[i].kind == FOLDER_LIVE ? OK : settle(c, &found->all.at[i]));
    }
    return OK;
}

enum err directory_moves_recover(struct core *c)
{
    struct move_folders found = {0};
    const enum err e = c->node->directories == NULL || c->index != 0 ? OK : recover(c, &found);

    mem_free(found.all.at);
    return e;
}

static struct move_folders *kept_folders_of(const struct core *c)
{
    return c->node->directories == NULL ? NULL : c->node->directories->cores[c->index].kept_folders;
}

void directory_moves_recover_image_changed(struct core *c, const struct image *old)
{
    struct move_folders *kept = kept_folders_of(c);
    struct interrupted_move move;

    (void)old;
    for (int32_t i = kept == NULL ? 0 : kept->all.len; i > 0; i--) {
        if (owner_of(c, &kept->all.at[i - 1], &move) == NULL) {
            move_folder_discard(&kept->all.at[i - 1]);
            kept->all.at[i - 1] = kept->all.at[--kept->all.len];
        }
    }
}

void directory_moves_recover_release(struct core *c)
{
    struct move_folders *kept = kept_folders_of(c);

    if (kept != NULL) {
        mem_free(kept->all.at);
        mem_free(kept);
        c->node->directories->cores[c->index].kept_folders = NULL;
    }
}
