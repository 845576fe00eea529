/* broker/core/directories.h: the log directories of a node, and which of them has each replica.
 *
 * storage/README.md describes the design. Directory 0 is the home: node.data_dir, whose stores are core.store. On a node that has only
 * ever had one directory, node.directories is NULL; every function here allows that. Indexes are valid for one run, and never stored.
 */
#pragma once

#include "base/hash_map.h"
#include "base/mutex.h"
#include "broker/core/node.h"
#include "storage/several_disks.h"

enum { DIRECTORY_COUNT_MAX = 32, DIRECTORY_HOME = 0, DIRECTORY_NONE = -1 };

struct directory_status {
    bool is_offline; /* until the next startup */
    bool is_stalled; /* it hangs, and its replicas pause (broker/cluster/directory_watch.h) */
    bool is_cordoned, is_full;
    struct env_disk_space space; /* recently measured; all 0 if unknown */
    size_t logs;
};

/* Constant while the cores run, except for `status`. */
struct directory {
    char path[ENV_PATH_BYTES];
    bool takes_replicas;                    /* false for a home that is not in log.dirs */
    struct env_lane *read_lane, *slow_lane; /* the home uses those of the node */
    struct store_recovery *recovery;        /* during startup; the home uses that of the node */
    struct directory_status status;         /* under directories.lock */
};

/* Belongs to one core. */
struct core_directories {
    struct store *stores[DIRECTORY_COUNT_MAX]; /* NULL if offline since startup */
    uint32_t abandoned;                        /* a bit for each store that has been given up */
    struct map
        offline_logs; /* keys of the logs on offline directories, which are never created again */
    struct directory_moves *moves; /* broker/partition/directory_moves.h */
    struct move_folders
        *kept_folders; /* of moves whose replicas were offline at startup; core 0 only, or NULL */
    struct directory_move_stats {
        uint64_t pending;                        /* running or queued now */
        uint64_t finished, failed, copied_bytes; /* since startup */
    } move_stats;
};

struct directories {
    struct mutex lock;
    int count;
    bool
        is_incomplete; /* at startup, a directory that may have replicas was offline or not listed */
    bool misses_logs;  /* and some replica was in no other directory */
    struct directory at[DIRECTORY_COUNT_MAX];
    struct directory_roster *roster; /* broker/cluster/directory_roster.h */
    struct directory_checks *checks; /* broker/cluster/directory_check.h */
    /* The home that this one replaces, if an operator has allowed that: any one, or the one that the other directories name. With
     * `former_home`, the node only registers, and then restarts with those directories (broker/cluster/directory_setup.h). */
    bool replaces_any_home;
    struct uuid former_home;
    /* A random positive number if the home has adopted such directories, or else 0. Replicas save it with their vote, so that
     * those from before can be recognized (ADOPTED in broker/replica/raft_group_begin.c). */
    int32_t adoption;
    struct directory_watch *watch;     /* broker/cluster/directory_watch.h */
    struct disk_balance *balance;      /* broker/balancer/disk_balance.h */
    struct stale_cordon *stale_cordon; /* broker/cluster/stale_cordon.h */
    struct map wishes;                 /* broker/core/directory_wishes.h; under `lock` */
    struct move_debt {
        uint64_t bytes, at_us; /* copied ahead of the throttle at that time; under `lock` */
    } move_debt;
    struct core_directories cores[];
};

static inline int directory_count(const struct node *n)
{
    return n->directories == NULL ? 1 : n->directories->count;
}

static inline const char *directory_path(const struct node *n, int directory)
{
    return directory == DIRECTORY_HOME ? n->data_dir : n->directories->at[directory].path;
}

static inline bool directory_takes_replicas(const struct node *n, int directory)
{
    return n->directories == NULL || n->directories->at[directory].takes_replicas;
}

static inline bool directories_await_adoption(const struct node *n)
{
    return n->directories != NULL && !uuid_is_zero(n->directories->former_home);
}

/* The value of image_broker.log_dir_count. */
static inline uint8_t directory_count_to_register(const struct node *n)
{
    const int count = directory_count(n) - !directory_takes_replicas(n, DIRECTORY_HOME);

    return (uint8_t)(directory_count(n) > 1 ? count : 0);
}

/* Returns NULL after startup, and if the directory is offline. */
static inline struct store_recovery *directory_recovery(const struct node *n, int directory)
{
    return directory == DIRECTORY_HOME ? n->recovery : n->directories->at[directory].recovery;
}

/* Returns the core's store in that directory, or NULL if it is offline. */
static inline struct store *directory_store(const struct core *c, int directory)
{
    if (directory == DIRECTORY_HOME) {
        return c->store;
    }
    const struct core_directories *own = &c->node->directories->cores[c->index];

    return (own->abandoned >> directory & 1) != 0 ? NULL : own->stores[directory];
}

/* Runs the next statement for each store of the core that is online. Do not use `break` in it. */
#define core_for_each_store(core_, store_)                                                    \
    for (int store_##_at = 0; store_##_at < directory_count((core_)->node); store_##_at++)    \
        for (struct store * (store_) = directory_store(core_, store_##_at); (store_) != NULL; \
             (store_) = NULL)

static inline bool core_any_store(const struct core *c, bool (*test)(const struct store *s))
{
    bool any = false;

    core_for_each_store (c, s) {
        any = any || test(s);
    }
    return any;
}

/* Any thread. With node.directories NULL, the status is all 0. */
struct directory_status directory_status(const struct node *n, int directory);
/* Any thread. Adds up the space of the online directories that take replicas. Returns false if none is known. */
bool directories_space(const struct node *n, struct env_disk_space *out);
/* Returns the directory of log.dirs with exactly this path, or DIRECTORY_NONE. */
int directory_by_path(const struct node *n, struct bytes path);

/* ---- on the log's core ---- */

/* Returns DIRECTORY_NONE for the placeholder of an offline log. */
int directory_of_log(const struct core *c, const struct plog *log);
/* Blocks; only at startup. Sets *out to the directory that has the log, or to DIRECTORY_NONE. Fails if two may have it. */
enum err directories_find_log(const struct core *c, const struct plog_config *config, int *out);
/* Opens a log where it is, or places it where there is most room. A log that may be on an offline directory gets a placeholder
 * (plog_is_offline()). Blocks unless `is_new`. Returns the errors of plog_open() and directories_find_log(). */
enum err directories_open_log(struct core *c, const struct plog_config *config, bool is_new,
                              struct plog **out);
/* Like plog_delete(), but leaves the files on an offline directory alone. */
void directories_delete_log(const struct core *c, struct plog *log);
/* Makes directories_open_log() return a placeholder for this key from now on. Can fail with ERR_NOMEM. */
enum err directories_note_offline_log(const struct core *c, const struct plog_key *key);
/* store_job_done() for all stores of the core, including the abandoned ones. */
bool directories_job_done(const struct core *c, struct env_job *job);
