/* broker/cluster/replaced_logs.h: finds the logs whose files were replaced or added after a clean shutdown.
 *
 * An older copy of a log matches its own checkpoint, so only the inventories show that it lacks records.
 *
 * OWNER    The thread that starts the node.
 */
#pragma once

#include "broker/core/directories.h"

/* Blocks. Makes such logs open with a lost end (plog_mark_replaced()). Call it before copy_check_end() of any directory.
 * `home_tag` is that of the home's inventory. Returns ERR_NOMEM and the disk errors of the home. Those of another directory go to
 * set_offline(), which may be NULL if there is none. A directory without an inventory is skipped, with a warning if it
 * should have one. */
enum err replaced_logs_mark(const struct node *n, int32_t home_tag,
                            void (*set_offline)(struct directory *d, const char *why));
