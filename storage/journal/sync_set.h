/* storage/journal/sync_set.h: syncs many files together, each through the descriptor that wrote it.
 *
 * Internal to storage. The owner fills the set and checks the results. sync_set_run() blocks and touches nothing but the set.
 */
#pragma once

#include "base/env.h"

struct sync_file {
    int file;     /* open since before the first unsynced write; -1: sync only the directories */
    void *owner;  /* for the caller's use */
    enum err err; /* result of syncing the file and its directories */
    char *why;    /* text of that error; may be NULL */
    bool name_failed;   /* the sync of a directory failed, whatever the file's own result */
    bool needs_witness; /* for the caller's use */
};

struct sync_name {
    size_t at, len; /* a directory's path, in sync_set.paths */
    uint32_t file;  /* index of the file that needs this directory synced */
};

struct sync_set {
    struct sync_file *files;
    uint32_t count, cap;
    struct sync_name *names;
    uint32_t name_count, name_cap;
    struct buf paths;
};

void sync_set_init(struct sync_set *y);
void sync_set_deinit(struct sync_set *y);

/* Adds a file. If the file is new, pass its log's directory as `dir`, which is then synced too. Pass NULL if the directory entry is
 * already durable. With `dir_is_new`, the two parent directories are also synced. On ERR_NOMEM the set is unchanged. */
enum err sync_set_add(struct sync_set *y, int file, void *owner, const char *dir, bool dir_is_new);

/* Syncs everything, and sets the result of each file. */
void sync_set_run(struct sync_set *y, struct env *env);
/* Like sync_set_run(), for startup and shutdown, when no log takes appends. It is faster for many files, but syncs the whole file
 * system. */
void sync_set_run_offline(struct sync_set *y, struct env *env);

/* Empties the set. The caller closes the descriptors. */
void sync_set_reset(struct sync_set *y);
