/* base/env_linux_child.c: fork, exec and wait for copies of this program.
 *
 * WHY      Each node of a local test cluster is a separate process, so that it can be killed with `kill -9` like a real one.
 * SIGNALS  Ctrl-C signals the terminal's whole process group. Each child has its own group, so only the parent gets the signal
 *          and stops the children in order. If the parent dies first, the kernel sends them SIGTERM.
 * FAILURE  A child that cannot start exits with status 127, as in a shell.
 */
#include "base/env_linux_child.h"

#include "base/env_linux_internal.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

enum { CANNOT_START = 127, SIGNAL_BASE = 128, LOG_MODE = 0644 };

/* Executes this program by its path, so that ps shows its name. Falls back to /proc/self/exe if the file was deleted. */
static void exec_self(const char *const *arguments)
{
    char path[PATH_MAX] = "";

    if (readlink("/proc/self/exe", path, sizeof(path) - 1) > 0) {
        (void)execv(path, (char *const *)(uintptr_t)arguments);
    }
    (void)execv("/proc/self/exe", (char *const *)(uintptr_t)arguments);
}

_Noreturn static void be_child(const char *const *arguments, int output, const char *log)
{
    int nothing = open("/dev/null", O_RDONLY | O_CLOEXEC);
    int errors = open(log, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, LOG_MODE);

    if (nothing >= 0 && errors >= 0 && setpgid(0, 0) == 0 &&
        prctl(PR_SET_PDEATHSIG, SIGTERM) == 0 && dup2(nothing, STDIN_FILENO) >= 0 &&
        dup2(output, STDOUT_FILENO) >= 0 && dup2(errors, STDERR_FILENO) >= 0) {
        exec_self(arguments);
    }
    _exit(CANNOT_START);
}

enum err env_linux_child_start(const char *const *arguments, const char *log, struct env_child *out)
{
    int ends[2];

    if (pipe2(ends, O_CLOEXEC) != 0) {
        return fail_errno(errno, "make", "a pipe");
    }
    pid_t process = fork();
    if (process == 0) {
        be_child(arguments, ends[1], log);
    }
    int cause = errno;
    (void)close(ends[1]);
    if (process < 0) {
        (void)close(ends[0]);
        return fail_errno(cause, "start", "a process");
    }
    *out = (struct env_child){.process = process, .output = ends[0]};
    return OK;
}

enum err env_linux_child_read(const struct env_child *c, void *to, size_t len, size_t *got)
{
    ssize_t n;

    do {
        n = read(c->output, to, len);
    } while (n < 0 && errno == EINTR);
    if (n < 0) {
        return fail_errno(errno, "read", "the output of a child process");
    }
    *got = (size_t)n;
    return OK;
}

void env_linux_child_stop(const struct env_child *c)
{
    if (c->process > 0) {
        (void)kill(c->process, SIGTERM);
    }
}

int env_linux_child_wait(struct env_child *c)
{
    int status = 0;

    while (waitpid(c->process, &status, 0) < 0 && errno == EINTR) {
    }
    (void)close(c->output);
    *c = (struct env_child){0};
    return WIFSIGNALED(status) ? SIGNAL_BASE + WTERMSIG(status) : WEXITSTATUS(status);
}
