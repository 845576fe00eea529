/* storage/unlinked_file.h: a large file goes in steps: first its name, then its bytes, some at a time. Storage's own. */
#pragma once

#include "base/env.h"

enum { UNLINKED_FILE_HURRY_BYTES = 3 << 20 }; /* more for each step, where space is wanted soon */

struct unlinked_file {
    int file; /* -1: none */
    uint64_t bytes;
    uint64_t step; /* freed at a time */
};

/* B. Takes its name from a file that no other descriptor needs any more. What is left of it is in `out`, perhaps nothing.
 * Errors as env_unlink(). */
enum err unlinked_file_make(struct env *env, const char *path, uint64_t step,
                            struct unlinked_file *out);
/* B. Frees the bytes of a step, and `more`. The last ones go with the descriptor. */
void unlinked_file_shrink(struct env *env, struct unlinked_file *f, uint64_t more);
/* B. All of it, without rests between the steps. */
enum err unlink_in_steps(struct env *env, const char *path);
