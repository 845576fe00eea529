/* storage/recovery/portion.h: the files that startup has written for some logs. They become durable together, on a helper
 * thread while the next logs are opened.
 *
 * Storage's own. The owner of every file is a struct recovered_log.
 */
#pragma once

#include "base/list.h"
#include "storage/journal/sync_set.h"

/* A checkpoint that is still to be written. */
struct portion_checkpoint {
    struct list_link link;
    void *owner;
    enum err err; /* after the sync: of its write, sync or rename */
    char why[160];
    char dir[ENV_PATH_BYTES];
    size_t len;
    uint8_t content[];
};

struct portion {
    struct env *env;
    struct sync_set files;   /* segments, checkpoints that have their name, and directories */
    struct list checkpoints; /* struct portion_checkpoint */
    size_t checkpoint_bytes;
    size_t descriptors; /* that the files and checkpoints need */
    struct env_job job;
    struct env_pool *pool; /* while the job runs */
};

enum { PORTION_DESCRIPTORS_BESIDE = 2 }; /* of a running job's poller */

/* NULL: no memory. */
struct portion *portion_new(struct env *env);
/* B. Waits for the job, and closes the files. NULL is allowed. */
void portion_free(struct portion *p);

/* `dir` is the log's directory, which is synced too. Takes the descriptor (-1: none), and closes it after ERR_NOMEM. */
enum err portion_add_file(struct portion *p, int file, void *owner, const char *dir);
/* Copies the content. ERR_NOMEM. */
enum err portion_add_checkpoint(struct portion *p, struct bytes content, void *owner,
                                const char *dir);

/* B. Syncs everything. Afterwards each file and checkpoint has its result. */
void portion_sync(struct portion *p);
/* The same on a helper thread; without one, here and now. Do not touch the portion before portion_wait(). */
void portion_sync_begin(struct portion *p);
/* B. Returns at once if no job runs. */
void portion_wait(struct portion *p);
/* Empty again. */
void portion_reset(struct portion *p);
