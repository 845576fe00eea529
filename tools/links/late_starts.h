/* tools/links/late_starts.h: warns about mirrors that have deleted records which their source still has, or the reverse. */
#pragma once

#include "tools/links/link_view.h"

/* Prints one warning for each such topic of the link in the command's arguments, and for each whose start is not known. If the
 * arguments name topics, it checks only those. */
void link_warn_late_starts(struct cli *c);
