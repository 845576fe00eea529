/* storage/recovery/witness.h: a witness is an empty file outside a log's directory that proves that the directory once existed.
 *
 * Operators remove the directory of a partition to have it copied again. Without a witness, its replica would look like a new one:
 * it could vote twice, and would report its log as complete. A sole replica would reuse its offsets without a recovery.
 *
 * Internal to storage. Most functions block, and take the path of the log's directory.
 */
#pragma once

#include "base/env.h"

struct plog;

/* True for a log with a vote, and for one with records in its files. It does not block. */
bool witness_is_needed(const struct plog *l);
/* Call only after the directory and a checkpoint or segment in it are durable. The witness is not synced and errors are ignored, because the
 * next startup creates it again. */
void witness_make(struct env *env, const char *dir);
/* True if the log has a witness. Call it for a log that has no files. A witness that is found is synced, because no later startup could
 * create it again. */
bool witness_is_there(struct env *env, const char *dir);
/* Errors are ignored. A leftover witness is harmless, because no later replica has the same directory. */
void witness_remove(struct env *env, const char *dir);
