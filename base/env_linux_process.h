/* base/env_linux_process.h: runs another program, with given bytes as its standard input. No shell is involved.
 *
 * The process writes to this one's standard output and error. It leads a process group of its own, so Ctrl-C on a terminal does
 * not reach it. The kernel kills it if the thread that started it ends.
 */
#pragma once

#include "base/bytes.h"

struct env_program {
    const char *const *arguments;   /* the first is looked up in PATH; NULL at the end */
    const char *const *environment; /* "NAME=VALUE"; NULL at the end */
    struct bytes input;
};

/* Blocks. ERR_NOT_FOUND unless `name` is an executable file, or the name of one in PATH. */
enum err env_linux_program_check(const char *name);

/* Returns once the program runs. An error means that it did not start. */
enum err env_linux_process_start(const struct env_program *program, int *process);
/* Blocks until the process exits; any thread may call it. The process id stays reserved until env_linux_process_reap(). */
void env_linux_process_await(int process);
/* Sends SIGTERM, or SIGKILL with `force`, to the process and its group. */
void env_linux_process_stop(int process, bool force);
/* Returns the exit status, or minus the number of the signal that killed the process. */
int env_linux_process_reap(int process);
