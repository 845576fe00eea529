/* storage/move/move_folder.h: the folders of a log that moves between disks. storage/README.md describes the steps.
 *
 * They are beside the log's own folder, and are named "<its name>.<id of the move>-future", "-left" or "-delete".
 * Functions block, unless they say otherwise. They use only the constant fields of a store, so any thread may call them.
 */
#pragma once

#include "base/array.h"
#include "storage/store.h"

struct store_job;

enum move_folder_kind {
    FOLDER_LIVE,   /* the log's own folder */
    FOLDER_FUTURE, /* the copy; complete if a FOLDER_LEFT has the same id */
    FOLDER_LEFT,   /* the source after the commit; opened again only if the copy never was */
    FOLDER_DELETE, /* may be removed at any time */
};

struct move_folder {
    struct store *store;
    char topic[256];
    struct plog_key key;
    int64_t id; /* not negative */
    enum move_folder_kind kind;
};

struct move_folders {
    ARRAY_OF(struct move_folder) all; /* on the heap */
};

/* Does not block. */
void move_folder_path(const struct move_folder *f, char out[ENV_PATH_BYTES]);
/* Does not block. True for the name of a FOLDER_FUTURE or FOLDER_DELETE, whose files may end anywhere. */
bool move_folder_may_be_partial(const char *name);
/* Creates the folder of the markers early, because a full disk would refuse that. Errors are ignored. */
void move_folders_prepare(const struct store *s);
/* Adds the disk's folders of all kinds but FOLDER_LIVE. After a disk error the list may be incomplete. Can fail with ERR_NOMEM. */
enum err move_folders_find(struct store *s, struct move_folders *out);
/* True only if the folder is known to exist. */
bool move_folder_exists(const struct move_folder *f);
/* True only if the folder is known to exist without files. */
bool move_folder_is_empty(const struct move_folder *f);
/* True only if a move is known to have taken the log from this disk. Any journal entries that it has there are then void. */
bool move_folder_has_left(struct store *s, const struct plog_config *log);
/* Creates the folder durably, unless it exists. */
enum err move_folder_make(const struct move_folder *f);
/* Makes the names of this folder and its siblings durable. */
enum err move_folder_sync_name(const struct move_folder *f);
/* Renames the folder durably. After ERR_NOSPACE nothing has changed. After ERR_IO it may have either name. */
enum err move_folder_rename(const struct move_folder *f, enum move_folder_kind to);
/* Renames the folder to FOLDER_DELETE, unless it has that kind or does not exist. Updates f->kind only on success. */
enum err move_folder_retire(struct move_folder *f);
/* Removes the folder and its files. That takes long for a large one. */
enum err move_folder_remove(const struct move_folder *f);

/* ---- these do not block, and run on the store's core ---- */

/* False if the store is offline or closed. */
bool move_folder_is_reachable(const struct move_folder *f);
/* Removes the folder in the background. A folder that cannot be removed stays until the next startup. If it cannot be
 * renamed either, the store gives up, because the folder would keep records that are trimmed later. */
void move_folder_discard(const struct move_folder *f);
/* Returns the folder, as it was given, if this is a job of move_folder_discard(). Otherwise returns NULL. */
const struct move_folder *move_folder_discarded_by(const struct store_job *j);
