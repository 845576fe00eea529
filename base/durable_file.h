/* base/durable_file.h: files that appear complete or not at all, even after a power failure. */
#pragma once

#include "base/env.h"

/* Blocks. Step 1: creates the file `temporary`, replacing any old one, calls fill(), and syncs and closes the file.
 * On an error the file is removed. */
enum err durable_file_write(struct env *env, const char *temporary,
                            enum err (*fill)(void *context, int file), void *context);
/* Blocks. Step 2: renames the file to `path`, and syncs `dir`, which holds both names. If the rename fails, the file is removed. */
enum err durable_file_publish(struct env *env, const char *temporary, const char *path,
                              const char *dir);

/* Blocks. Replaces the file atomically. The new content is durable on success; an error never leaves a partial file. */
enum err small_file_write(struct env *env, const char *dir, const char *name, struct bytes content);
/* Blocks. Like small_file_write(), but if there is no space for a new file, overwrites the existing one. That needs no space unless the
 * file system is copy-on-write, and is tried only if the old and the new content fit in a sector of 512 bytes.
 * The file's readers must ignore what follows the content: the shorter of the two is padded, also after an error. */
enum err small_file_update(struct env *env, const char *dir, const char *name,
                           struct bytes content);
/* Blocks. Reads at most `max` bytes and sets *len to their number. Returns ERR_NOT_FOUND if the file does not exist. */
enum err small_file_read(struct env *env, const char *dir, const char *name, void *at, size_t max,
                         size_t *len);
/* Blocks. True if the file exists and can be read. */
bool small_file_exists(struct env *env, const char *dir, const char *name);
/* Returns `out`, filled with the file's path. If that is too long, returns "", which no file has. */
const char *small_file_path(const char *dir, const char *name, char out[ENV_PATH_BYTES]);
