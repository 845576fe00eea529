/* broker/cluster/copied_directory.h: prepares a copy of a data directory for its first startup.
 *
 * Offline, for `weir cluster restore` and `weir cluster fork`. Both mark the directory as restored (broker/cluster/history_file.h). A
 * fork also changes the cluster id (broker/image/cluster_identity.h). No log is read or changed.
 *
 * BLOCKS   Every function.
 */
#pragma once

#include "broker/cluster/copy_check.h"
#include "broker/core/directories.h"

struct copied_directory {
    struct identity found, planned;
    /* Private. */
    struct env *env;
    const char *path;
    int lock;
    enum copy_kind kind;
    int member_count;
    struct copied_member {
        const char *path;
        struct identity id;
        int lock;
        enum copy_kind kind;
    } members[DIRECTORY_COUNT_MAX];
};

enum directory_role {
    DIRECTORY_ROLE_NONE,
    DIRECTORY_ROLE_ONLY,
    DIRECTORY_ROLE_HOME,
    DIRECTORY_ROLE_FURTHER
};

/* Returns what the directory is to its node. NONE means that it is unreadable, or no data directory. */
enum directory_role copied_directory_role(struct env *env, const char *path);
/* Checks and syncs a copied data directory, with the errors of broker/cluster/copy_check.h. Any other path is OK. */
enum err copied_directory_verify(struct env *env, const char *path);
/* Locks the directory and fills `out`. `fork_name` is empty for a restore. `path` must outlive `out`. Returns ERR_EXISTS if a broker is
 * using the directory, ERR_NOT_FOUND if it is not a data directory, or an error of identity_read() or copy_check(). */
enum err copied_directory_open(struct env *env, const char *path, struct bytes fork_name,
                               struct copied_directory *out);
/* Locks a further directory of the same node, and includes it in the commit. Afterwards the node refuses those that were not included.
 * `path` must outlive `d`. Returns ERR_USAGE if it is another node's, or the errors of copied_directory_open(). */
enum err copied_directory_add(struct copied_directory *d, const char *path);
/* True if the commit changes the cluster id. */
bool copied_directory_gets_new_id(const struct copied_directory *d);
/* Makes the change durable. After an error or a crash, repeat it. Returns disk errors and ERR_NOMEM. */
enum err copied_directory_commit(const struct copied_directory *d);
/* Unlocks the directory. Call it after each successful copied_directory_open(). */
void copied_directory_close(const struct copied_directory *d);
