/* storage/plog_task.h: blocking work on files that another module keeps in a log's directory.
 *
 * Such files are deleted with the log, and storage ignores them otherwise. The directory exists only once the log has been
 * flushed. Tasks may run at the same time and end in any order.
 */
#pragma once

#include "base/env.h"
#include "storage/plog.h"

struct plog_task {
    /* Runs on a helper thread, and may touch only the task's own data. */
    enum err (*work)(struct plog_task *t, struct env *env, const char *dir);
    /* Called once on the log's core, never inside plog_task_start(), and even if the log was freed meanwhile. `e` is the result of
     * work(), or ERR_CLOSED if the store was freed first. */
    void (*done)(struct plog_task *t, enum err e);
};

/* Starts the task. If this returns ERR_NOMEM, done() will not be called. */
enum err plog_task_start(struct plog *l, struct plog_task *t);
/* Like plog_task_start(), but creates the directory first if it does not exist. */
enum err plog_task_start_writing(struct plog *l, struct plog_task *t);
/* For work(): makes the names of the files in `dir` durable. It also syncs the two parent directories, because storage does that only
 * when the journal can no longer rebuild the log. */
enum err plog_task_sync_names(struct env *env, const char *dir);
