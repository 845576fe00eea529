/* storage/recovery/salvage.h: replays a directory's journals without the node's metadata, so that its segments have all records. */
#pragma once

#include "base/env.h"

/* Takes the logs that had no folder yet, because journals have no topic names. */
#define SALVAGE_FOLDER "topics/unknown"

/* Blocks. Removes no log, and keeps the entries that it cannot replay. Returns ERR_EXISTS if the directory is in use, ERR_NOT_FOUND if a
 * log has records but no folder, ERR_CORRUPT, or a disk error. It can be repeated.
 * Adds the number of logs that it puts in SALVAGE_FOLDER to *new_folders. NULL forbids that; pass it if a node may still start from the
 * directory, because it would not find them there. */
enum err salvage_directory(struct env *env, const char *path, size_t *new_folders);
