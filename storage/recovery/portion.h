/* storage/recovery/portion.h: a portion is a batch of files that startup has written for several logs. They are synced together,
 * on a helper thread while the next logs are opened.
 *
 * Internal to storage. The owner of every file is a struct recovered_log. Blocking functions say so.
 */
#pragma once

#include "base/list.h"
#include "storage/journal/sync_set.h"

/* A checkpoint that is written under its temporary name. */
struct portion_checkpoint {
    struct list_link link;
    void *owner;
    int file;     /* -1 once it is closed */
    enum err err; /* result of its fsync and rename; a failed fsync is always ERR_IO */
    char why[160];
    char dir[ENV_PATH_BYTES];
};

struct portion {
    struct env *env;
    struct sync_set files;   /* segments, checkpoints that are already renamed, and directories */
    struct list checkpoints; /* struct portion_checkpoint */
    size_t descriptors;      /* descriptors that the files and checkpoints need */
    struct env_job job;
    struct env_lane *lane; /* NULL unless the job runs */
};

/* The extra file descriptors that each running job needs for its poller. */
enum { PORTION_DESCRIPTORS_BESIDE = 2 };

/* Returns an empty portion, or NULL if out of memory. */
struct portion *portion_new(struct env *env);
/* Blocks. Waits for the job, and closes the files. NULL is allowed. */
void portion_free(struct portion *p);

/* Adds a file to sync, and the log's directory `dir`. Takes ownership of the descriptor, and closes it on ERR_NOMEM. Pass -1 to sync only
 * the directory. */
enum err portion_add_file(struct portion *p, int file, void *owner, const char *dir);
/* Adds a checkpoint from checkpoint_prepare(), to sync and rename. Takes ownership of the descriptor. Can fail with ERR_NOMEM. */
enum err portion_add_checkpoint(struct portion *p, int file, void *owner, const char *dir);

/* Blocks. Syncs everything. Afterwards each file and checkpoint has its result. */
void portion_sync(struct portion *p);
/* Starts portion_sync() on a helper thread, or runs it inline if none can be created. Do not touch `p` before portion_wait(). */
void portion_sync_begin(struct portion *p);
/* Blocks. Waits for the job. Returns at once if none runs. */
void portion_wait(struct portion *p);
/* Closes the files and empties the portion. */
void portion_reset(struct portion *p);
