/* base/env_linux_memory_file.h: a file that exists only in memory, for libraries that take a secret only by its path. */
#pragma once

#include "base/bytes.h"

/* Creates the file. Its path is /proc/self/fd/<*file> until it is closed. On failure, sets *file to -1 and returns ERR_IO. */
enum err env_linux_memory_file(struct bytes content, int *file);
/* Does nothing if `file` is -1. */
void env_linux_memory_file_close(int file);
