/* tools/cli/data_folder.h: where data goes when nothing says so. */
#pragma once

#include "tools/cli/cli.h"

/* The folder and those it stands in. Prints why not, and returns the exit code. */
int make_folders(struct cli *c, struct bytes path);
/* $XDG_DATA_HOME/weir/NAME, or the same below ~/.local/share; null without a home folder. */
struct bytes home_folder(struct cli *c, const char *name);
