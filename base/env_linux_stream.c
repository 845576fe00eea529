/* base/env_linux_stream.c: sequential reading.
 *
 * env_read() cannot be used: it reads at a position, which a pipe does not have, and env_size() returns 0 for a pipe.
 */
#include "base/env_linux_stream.h"

#include "base/env_linux_internal.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

enum { PIECE_BYTES = 4096 };

static enum err read_all(int file, const char *path, struct buf *out)
{
    uint8_t piece[PIECE_BYTES];
    ssize_t n;

    while ((n = read(file, piece, sizeof(piece))) != 0) {
        if (n < 0 && errno != EINTR) {
            return fail_errno(errno, "read", path);
        }
        enum err e = buf_add(out, (struct bytes){piece, (size_t)MAX(n, 0)});
        if (e != OK) {
            return e == ERR_LIMIT ? fail(e, "%s is larger than %zu bytes", path, out->max) : e;
        }
    }
    return OK;
}

enum err env_linux_read_stream(const char *path, struct buf *out)
{
    int file = open(path, O_RDONLY | O_CLOEXEC);

    if (file < 0) {
        return fail_errno(errno, "open", path);
    }
    enum err e = read_all(file, path, out);
    (void)close(file);
    return e;
}
