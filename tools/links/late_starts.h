/* tools/links/late_starts.h: warns about mirrors that have deleted records which their source still has, or the reverse. */
#pragma once

#include "tools/links/link_view.h"

/* Prints a warning for each mirror whose log start differs from the source's or is unknown. The command's
 * arguments name the link, and may select topics. */
void link_warn_late_starts(struct cli *c);
