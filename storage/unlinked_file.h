/* storage/unlinked_file.h: unlinks a large file, and then frees its space in steps. Internal to storage; all functions block. */
#pragma once

#include "base/env.h"

enum { UNLINKED_FILE_HURRY_BYTES = 3 << 20 }; /* added to each step when space is needed soon */

struct unlinked_file {
    int file; /* -1: none */
    uint64_t bytes;
    uint64_t step; /* bytes to free at a time */
};

/* Unlinks a file that no reader needs any more. out->file stays open if there is space left to free, and is -1 otherwise. Returns the
 * errors of env_unlink(). */
enum err unlinked_file_make(struct env *env, const char *path, uint64_t step,
                            struct unlinked_file *out);
/* Frees one step plus `more` bytes. Closes the file when at most one step is left. */
void unlinked_file_shrink(struct env *env, struct unlinked_file *f, uint64_t more);
/* Unlinks the file and frees all of its space, without pauses between the steps. */
enum err unlink_in_steps(struct env *env, const char *path);
