/* broker/core/small_file.h: reads and atomically replaces small files, such as meta.properties. */
#pragma once

#include "base/env.h"

/* Blocks. Replaces the file atomically. The new content is durable on success; an error never leaves a partial file. */
enum err small_file_write(struct env *env, const char *dir, const char *name, struct bytes content);
/* Blocks. Reads at most `max` bytes and sets *len to their number. ERR_NOT_FOUND: the file does not exist. */
enum err small_file_read(struct env *env, const char *dir, const char *name, void *at, size_t max,
                         size_t *len);
