/* storage/reserve.h: disk space that each core reserves, so that a full disk can be emptied again.
 *
 * WHAT     <data>/reserve-<core> is a preallocated file without content. It is removed when a write finds the disk full. Then the
 *          journal can be flushed, topics can be deleted, and a restart can replay the journals. User topics refuse appends until
 *          there is room for the file again.
 * SIZE     The limit on unflushed bytes, plus RESERVE_OWN_BYTES for the node's internal logs. All cores together reserve at most
 *          1/RESERVE_SHARE of the file system; on a small one the limit on unflushed bytes is lowered.
 * LIMITS   On a file system that cannot preallocate, the file reserves nothing.
 * OWNER    The core of the store.
 */
#pragma once

#include "base/env.h"
#include "storage/plog.h"

enum { RESERVE_SHARE = 20, RESERVE_OWN_BYTES = 1 << 20 };

/* True if the log can write its note and Raft's internal entries (storage/plog_raft.h). That is allowed even on a full disk, because they
 * are small, and elections and DeleteRecords need them. */
bool plog_takes_internal_entries(const struct plog *l);
/* Returns true if a replica whose disk is full may write this many bytes. The bytes are then charged to the space that removing
 * the reserve file has freed. After false, retry later: the store tries to free its journal files meanwhile. */
bool plog_borrow_reserve(struct plog *l, size_t bytes);

/* -- internal to storage -- */

struct reserve {
    char path[ENV_PATH_BYTES];
    uint64_t share_bytes; /* the most this core may reserve; UINT64_MAX: not known yet */
    uint64_t free_bytes;  /* free disk space at the last measurement */
    uint64_t
        scarce_bytes; /* with less free space, flushes may soon fail to create files (room.h) */
    uint64_t due_us;  /* next attempt to create the file */
    bool there;
    bool was_made;     /* at least once since startup */
    bool lent;         /* the disk was full, and there is no room for the file yet */
    bool wanted;       /* the disk is full, and the file must still be removed */
    bool has_headroom; /* core 0 has created the headroom files (room.h) */
    bool busy;         /* a job is creating or removing the file */
};

void reserve_init(struct store *s);
/* Blocks. At startup: removes the reserve files of earlier runs, because the replay may need their space. */
enum err reserve_remove_all(struct env *env, const char *data_dir);
/* Blocks. At shutdown: removes the file, because the last flushes may need its space. */
void reserve_close(const struct store *s);

/* The most unflushed bytes that the reserve can cover. */
uint64_t reserve_dirty_max(const struct store *s);

/* Releases the reserve. Call it when a write has found the disk full. */
void reserve_lend(struct store *s);
/* Call once per turn of the event loop. Starts a job that creates or removes the file, if one is due. */
void reserve_run(struct store *s);
/* Returns when reserve_run() next has work, or UINT64_MAX for never. */
uint64_t reserve_deadline_us(const struct store *s);
/* The error with which a log of this role refuses appends now, or OK. */
enum err reserve_refusal(const struct store *s, enum plog_role role);
