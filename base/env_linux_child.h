/* base/env_linux_child.h: starts more copies of this program as child processes, to run several brokers from one command.
 *
 * A child is stopped when its parent exits, even if the parent is killed.
 */
#pragma once

#include "base/base.h"

struct env_child {
    int process; /* process id; 0: none */
    int output;  /* pipe from the child's standard output; stays readable after the child exits */
};

/* Runs this program with `arguments` (its name first, NULL last). Standard input is /dev/null. Standard error is appended to
 * the file `log`. Call it before this process starts threads. Fails with ERR_IO or ERR_LIMIT. */
enum err env_linux_child_start(const char *const *arguments, const char *log,
                               struct env_child *out);
/* Blocks. Reads up to `len` bytes of the child's output. *got is 0 once the child has exited. Fails with ERR_IO. */
enum err env_linux_child_read(const struct env_child *c, void *to, size_t len, size_t *got);
/* Sends SIGTERM to the child. */
void env_linux_child_stop(const struct env_child *c);
/* Blocks until the child exits. Returns its exit status, or 128 plus the number of the signal that killed it. */
int env_linux_child_wait(struct env_child *c);
