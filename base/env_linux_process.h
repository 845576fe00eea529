/* base/env_linux_process.h: runs another program, with given bytes as its standard input. No shell is involved.
 *
 * The child inherits the parent's standard output and standard error. It has its own process group, so Ctrl-C on a terminal does
 * not reach it. The kernel kills the child when the thread that started it ends.
 */
#pragma once

#include "base/bytes.h"

struct env_program {
    const char *const *arguments;   /* NULL-terminated; arguments[0] is looked up in PATH */
    const char *const *environment; /* "NAME=VALUE"; NULL at the end */
    struct bytes input;
};

/* Blocks. Returns ERR_NOT_FOUND unless `name` is an executable file, or the name of one in PATH. */
enum err env_linux_program_check(const char *name);

/* Returns once the program runs. An error means that it did not start. */
enum err env_linux_process_start(const struct env_program *program, int *process);
/* Blocks until the process exits; any thread may call it. The process id stays reserved until env_linux_process_reap(). */
void env_linux_process_await(int process);
/* Sends SIGTERM, or SIGKILL with `force`, to the process and its group. */
void env_linux_process_stop(int process, bool force);
/* Returns the exit status, or minus the number of the signal that killed the process. */
int env_linux_process_reap(int process);
