/* base/env_linux_memory_file.c: memfd_create(2).
 *
 * The content never reaches a file system, and child processes do not inherit the descriptor.
 */
#include "base/env_linux_memory_file.h"

#include <errno.h>
#include <sys/mman.h>
#include <unistd.h>

enum err env_linux_memory_file(struct bytes content, int *file)
{
    *file = memfd_create("weir", MFD_CLOEXEC);
    if (*file >= 0 && write(*file, content.at, content.len) == (ssize_t)content.len) {
        return OK;
    }
    enum err e = fail(ERR_IO, "cannot create a file in memory: %s", strerror(errno));
    env_linux_memory_file_close(*file);
    *file = -1;
    return e;
}

void env_linux_memory_file_close(int file)
{
    if (file >= 0) {
        (void)close(file);
    }
}
