/* tools/links/seek_advice.h: prints a `weir group seek` command that an operator can paste into a shell. */
#pragma once

#include "tools/cli/cli.h"

/* Prints one line to cli_err(). The command moves the group to the start of `partitions`, such as "0,2", on the cluster that `c` uses. */
void link_print_seek(struct cli *c, struct bytes group, struct bytes topic, const char *partitions);
