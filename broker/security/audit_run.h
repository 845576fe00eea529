/* broker/security/audit_run.h: remembers how the node's last run ended, so that the next startup record can mark a gap in the trail.
 *
 * At startup, the node writes "running" to the file audit.state in the data directory. A clean shutdown replaces that text with the
 * number of events that were not written. Both functions block. They only log a failure, because a full disk must not keep a node from
 * starting.
 */
#pragma once

#include "broker/core/node.h"

enum audit_shutdown {
    AUDIT_SHUTDOWN_UNKNOWN, /* the directory is new, or the last run kept no such file */
    AUDIT_SHUTDOWN_CLEAN,
    AUDIT_SHUTDOWN_UNCLEAN,
};

struct audit_last_run {
    enum audit_shutdown shutdown;
    int64_t unwritten; /* number of unwritten events; valid after a clean shutdown */
};

/* Returns how the last run ended, and marks this one as running. Call while n->recovery is set. */
struct audit_last_run audit_run_begin(const struct node *n);
/* Records a clean shutdown. Call when no core runs, while the data directory is still locked. */
void audit_run_end(const struct node *n, uint64_t unwritten);
