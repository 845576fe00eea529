/* storage/recovery/witness.h: a witness is a small file outside a log's directory that proves that the directory once existed.
 *
 * Operators remove the directory of a partition to have it copied again. Without a witness, its replica would look like a new one:
 * it could vote twice, and would report its log as complete. A sole replica would reuse its offsets without a recovery.
 *
 * It also holds a copy of the checkpoint's log start, so that deleted records stay deleted if the checkpoint is lost along with the
 * entry that has the start. A copy above the real start would hide records. So it is raised after the checkpoint is durable, and lowered
 * before the log accepts records below it.
 *
 * Internal to storage. Most functions block, and take the path of the log's directory.
 */
#pragma once

#include "base/env.h"

struct plog;

/* True for a log with a vote, and for one with records in its files. It does not block. */
bool witness_is_needed(const struct plog *l);
/* Returns the start that the log's witness may get, given that of its newest checkpoint; 0: none. It does not block. */
int64_t witness_start_of(const struct plog *l, int64_t checkpoint_start);
/* Call only after the directory and a checkpoint or segment in it are durable. The witness is not synced and errors are ignored, because the
 * next startup creates it again. */
void witness_make(struct env *env, const char *dir);
/* True if the log has a witness. Call it for a log that has no files. A witness that is found is synced, because no later startup could
 * create it again. */
bool witness_is_there(struct env *env, const char *dir);
/* Sets *out to the saved log start, or to 0 if the witness is missing, empty or corrupt. Returns the errors of reading. */
enum err witness_read_start(struct env *env, const char *dir, int64_t *out);
/* Saves `start` if the log has a witness with a lower one. It is not synced and errors are ignored, because every checkpoint and
 * startup saves it again. */
void witness_raise_start(struct env *env, const char *dir, int64_t start);
/* Makes it durable that the saved start is at most `start`. Does nothing if the log has no witness. */
enum err witness_lower_start(struct env *env, const char *dir, int64_t start);
/* Errors are ignored. A leftover witness is harmless, because a new directory clears its start (log_dirs_make()). */
void witness_remove(struct env *env, const char *dir);
