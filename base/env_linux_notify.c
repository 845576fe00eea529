/* base/env_linux_notify.c: systemd integration: readiness notification and detection of the journal.
 *
 * WHY      Dependent services should start when this one serves clients, not as soon as its process exists. The sd_notify
 *          protocol is one text datagram to the socket named by NOTIFY_SOCKET, so no library is needed.
 * FAILURE  Errors are ignored: without systemd there is no socket, and losing it is no reason to stop.
 */
#include "base/env_linux.h"

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

void env_linux_notify(const char *state)
{
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    const char *path = getenv("NOTIFY_SOCKET");
    size_t len = path == NULL ? 0 : strlen(path);

    if (len == 0 || len >= sizeof(to.sun_path)) {
        return;
    }
    memcpy(to.sun_path, path, len);
    if (to.sun_path[0] == '@') { /* an abstract socket */
        to.sun_path[0] = 0;
    }
    int file = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (file >= 0) {
        (void)sendto(file, state, strlen(state), MSG_NOSIGNAL, (const struct sockaddr *)&to,
                     (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len));
        (void)close(file);
    }
}

/* JOURNAL_STREAM has the device and inode of the journal's stream (systemd.exec(5)). They must be compared, because a child
 * whose standard error is redirected still inherits the variable. */
bool env_linux_logs_to_journal(void)
{
    const char *stream = getenv("JOURNAL_STREAM");
    struct stat s;
    char own[64];

    if (stream == NULL || fstat(STDERR_FILENO, &s) != 0) {
        return false;
    }
    (void)snprintf(own, sizeof(own), "%ju:%ju", (uintmax_t)s.st_dev, (uintmax_t)s.st_ino);
    return strcmp(stream, own) == 0;
}
