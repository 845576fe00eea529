/* tools/cli/password.h: reads a secret from standard input, so that it never appears in a command line. */
#pragma once

#include "tools/cli/cli.h"

/* Reads one line into c->arena. On a terminal it prompts with "`what`: " and hides the typing. An empty line is an error.
 * Prints its errors and returns an exit code. */
int password_read(struct cli *c, const char *what, struct bytes *out);
