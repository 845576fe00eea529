/* base/env_linux_stream.h: reads a file that may be a pipe, such as the shell's <(command). */
#pragma once

#include "base/bytes.h"

/* Blocks. Appends the whole file to `out`. Fails with ERR_LIMIT if the file does not fit, or with an error of env_open(). */
enum err env_linux_read_stream(const char *path, struct buf *out);
