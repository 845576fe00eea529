/* broker/cluster/directory_shutdown.h: closes the log directories beside the home, even if a disk hangs.
 *
 * Every function blocks, and is called while no core runs. They are in the order of their use.
 */
#pragma once

#include "broker/core/node.h"

/* Sets is_stalled for the directories that do not respond in time. Only directories_free() then waits for them. */
void directories_check_for_hangs(struct node *n);
/* True if directories_free() may block for ever. */
bool directories_hang(const struct node *n);
/* Closes the core's stores, except that of the home. Keeps the first error of an online directory in `first`. */
void directories_close_stores(struct core *c, struct err_kept *first);
void directories_free(struct node *n);
