/* storage/rollback_guard.h: keeps release 0.2.0 from starting while it would miss spilled producers or aborted transactions.
 *
 * The guard is a directory with the name of a journal file. That release fails to read it, and exits before it opens a log. The guard is
 * durable before a log depends on a spill file, and is removed by a shutdown that has saved all spilled state (plog_rollback.c).
 * All functions block, and return the errors of the disk.
 */
#pragma once

#include "base/env.h"

#define ROLLBACK_GUARD_NAME "0-start-and-stop-the-newer-weir-first.journal"

struct store;

/* Any thread may call this. */
enum err rollback_guard_set(struct env *env, const char *data_dir);
bool rollback_guard_exists(struct env *env, const char *data_dir);
/* Like store_close(). Clears *is_saved unless store_prepare_rollback() was called and all spilled state is saved. */
enum err store_close_saving(struct store *s, bool *is_saved);
/* Call when every store has saved its spilled state. */
enum err rollback_guard_remove(struct env *env, const char *data_dir);
