/* base/env_linux_process.c: fork, exec and wait for another program.
 *
 * Standard input is a memory file, not a pipe, so the parent never blocks on a program that does not read its input.
 * Between fork() and exec the child calls only functions that take no lock, because the parent has other threads.
 */
#include "base/env_linux_process.h"

#include "base/env_linux_internal.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

enum { CANNOT_START = 127 };

static bool is_executable(const char *path)
{
    struct stat info;

    return stat(path, &info) == 0 && S_ISREG(info.st_mode) && access(path, X_OK) == 0;
}

static enum err find_program(const char *name, char path[PATH_MAX])
{
    const char *folders = getenv("PATH");

    if (strchr(name, '/') != NULL) {
        (void)snprintf(path, PATH_MAX, "%s", name);
        return is_executable(path) ? OK : fail(ERR_NOT_FOUND, "%s is not an executable file", name);
    }
    for (folders = folders != NULL ? folders : "/bin:/usr/bin";; folders++) {
        int len = (int)strcspn(folders, ":");
        (void)snprintf(path, PATH_MAX, "%.*s%s%s", len, folders, len == 0 ? "" : "/", name);
        if (is_executable(path)) {
            return OK;
        }
        folders += len;
        if (*folders == 0) {
            return fail(ERR_NOT_FOUND, "there is no program '%s' in PATH", name);
        }
    }
}

enum err env_linux_program_check(const char *name)
{
    char path[PATH_MAX];

    return find_program(name, path);
}

static enum err make_input(struct bytes content, int *out)
{
    int file = memfd_create("input", MFD_CLOEXEC);

    for (size_t at = 0; file >= 0 && at < content.len;) {
        ssize_t n = pwrite(file, content.at + at, content.len - at, (off_t)at);
        if (n < 0 && errno != EINTR) {
            int cause = errno;
            (void)close(file);
            return fail_errno(cause, "write", "the input of a program");
        }
        at += (size_t)MAX(n, 0);
    }
    *out = file;
    return file >= 0 ? OK : fail_errno(errno, "create", "the input of a program");
}

/* Runs in the child. If exec fails, writes errno to the pipe `report`. */
_Noreturn static void exec_program(const struct env_program *program, const char *path, int input,
                                   int report, pid_t parent)
{
    (void)signal(SIGPIPE, SIG_DFL);
    if (setpgid(0, 0) == 0 && prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent &&
        dup2(input, STDIN_FILENO) >= 0 && fcntl(STDIN_FILENO, F_SETFD, 0) == 0) {
        (void)execve(path, (char *const *)(uintptr_t)program->arguments,
                     (char *const *)(uintptr_t)program->environment);
    }
    int cause = errno;
    (void)!write(report, &cause, sizeof(cause));
    _exit(CANNOT_START);
}

/* Returns errno, or 0. */
static int start_with(const struct env_program *program, const char *path, int input, int *process)
{
    pid_t parent = getpid();
    int report[2], cause = 0;

    if (pipe2(report, O_CLOEXEC) != 0) {
        return errno;
    }
    (void)signal(SIGCHLD,
                 SIG_DFL); /* an inherited SIG_IGN would discard the children's exit statuses */
    *process = fork();
    if (*process == 0) {
        exec_program(program, path, input, report[1], parent);
    }
    cause = *process < 0 ? errno : 0;
    (void)close(report[1]);
    while (*process > 0 && read(report[0], &cause, sizeof(cause)) < 0 && errno == EINTR) {
    }
    (void)close(report[0]);
    if (*process > 0 && cause != 0) {
        (void)env_linux_process_reap(*process);
    }
    return cause;
}

enum err env_linux_process_start(const struct env_program *program, int *process)
{
    char path[PATH_MAX];
    int input = -1;

    TRY(find_program(program->arguments[0], path));
    TRY(make_input(program->input, &input));
    int cause = start_with(program, path, input, process);
    (void)close(input);
    if (cause == ENOEXEC) {
        return fail(ERR_USAGE, "%s is not a program; a script needs a first line such as #!/bin/sh",
                    path);
    }
    return cause == 0 ? OK : fail_errno(cause, "run", path);
}

void env_linux_process_await(int process)
{
    siginfo_t info;

    while (waitid(P_PID, (id_t)process, &info, WEXITED | WNOWAIT) < 0 && errno == EINTR) {
    }
}

void env_linux_process_stop(int process, bool force)
{
    ASSERT(process > 1);
    (void)kill(-process, force ? SIGKILL : SIGTERM);
}

int env_linux_process_reap(int process)
{
    int status = 0;
    pid_t got;

    while ((got = waitpid(process, &status, 0)) < 0 && errno == EINTR) {
    }
    if (got < 0) {
        return CANNOT_START; /* an unknown result must not look like success */
    }
    return WIFSIGNALED(status) ? -WTERMSIG(status) : WEXITSTATUS(status);
}
