/* broker/config/descriptors.h: divides the process's file descriptors between files and connections.
 *
 * Files have priority, because a log that cannot open its segment rejects writes. Clients get the rest; further clients wait until a
 * connection closes (broker/clients/listener.h).
 */
#pragma once

#include "base/base.h"

/* For messages: the setting that raises the descriptor limit. */
#define FILES_SETTING "ulimit -n (systemd: LimitNOFILE, docker: --ulimit nofile)"

struct descriptors {
    int segments;       /* open segment files per core: store_config.files_max */
    size_t connections; /* connections of the whole node */
    uint64_t lacking;   /* how far the limit is below the required minimum; 0 if it is enough */
};

/* `limit` is the process's descriptor limit, or 0 for no limit, as in the simulator. `journal_bytes` is the size of one core's
 * journal, or 0 for the default. */
struct descriptors descriptors_share(uint64_t limit, int cores, uint64_t journal_bytes);
