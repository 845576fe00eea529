/* storage/recovery/witness.h: an empty file outside of a log's directory says that the directory has been there.
 *
 * Operators remove the folder of a partition to have it copied again. Without a witness, its replica would look like a new one:
 * it would vote again, and call its log complete.
 *
 * Storage's own. All functions block, and take the path of the log's directory.
 */
#pragma once

#include "base/env.h"

/* Only after the directory and a checkpoint in it are durable. The witness is not synced, and a failure is not told: the next
 * start makes it again. */
void witness_make(struct env *env, const char *dir);
/* For a log without files. A witness that is found is synced, because no start can make it again. */
bool witness_is_there(struct env *env, const char *dir);
/* One that stays does no harm, since no later replica has the same directory. */
void witness_remove(struct env *env, const char *dir);
