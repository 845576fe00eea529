/* storage/reserve.h: space that a core keeps back, so that a full disk can be emptied again.
 *
 * WHAT     A file <data>/reserve-<core> with blocks and no content. When a write finds the disk full, the file is removed:
 *          what the journal holds can be flushed then, topics can be deleted, and a restart can redo its journals.
 *          Logs of users take nothing from then on, until there is room for the file again.
 * SIZE     What may wait in memory for its segment file, and RESERVE_OWN_BYTES for the logs of the node. All cores together
 *          take one part in RESERVE_SHARE of the file system at most; on a small one less may wait.
 * LIMITS   Where a file system cannot reserve blocks, the file reserves nothing.
 * OWNER    The core of the store; the functions marked B block.
 */
#pragma once

#include "base/env.h"
#include "storage/plog.h"

enum { RESERVE_SHARE = 20, RESERVE_OWN_BYTES = 1 << 20 };

/* Can the log write its note and internal entries (storage/plog_raft.h)? It can on a full disk: elections and DeleteRecords need
 * them, and they are small. */
bool plog_takes_internal_entries(const struct plog *l);
/* May a follower whose disk is full copy so many bytes of records? True: they are charged to the space that the reserve has
 * freed. False: ask again later; the store tries to free its journal files meanwhile. */
bool plog_borrow_reserve(struct plog *l, size_t bytes);

/* -- internal to storage -- */

struct reserve {
    char path[ENV_PATH_BYTES];
    uint64_t share_bytes; /* the most this core may keep; UINT64_MAX: not known yet */
    uint64_t free_bytes;  /* of the file system, when it was last asked */
    uint64_t due_us;      /* when to try and make the file */
    bool there;
    bool lent;         /* the disk was full, and there is no room for the file yet */
    bool wanted;       /* the disk is full, and the file is still there */
    bool has_headroom; /* storage/room.h: core 0 has made it */
    bool busy;         /* a job makes or removes it */
};

void reserve_init(struct store *s);
/* B. Removes what earlier starts kept back, for this one needs it. */
enum err reserve_remove_all(struct env *env, const char *data_dir);
/* B. At the end: the last flushes may need it, and the next start makes its own. */
void reserve_close(const struct store *s);

/* The most that may wait in memory for its segment file. */
uint64_t reserve_dirty_max(const struct store *s);

/* A write found the disk full. */
void reserve_lend(struct store *s);
/* Once per turn: makes the file or removes it, in the background. */
void reserve_run(struct store *s);
/* When reserve_run() has something to do; UINT64_MAX for never. */
uint64_t reserve_deadline_us(const struct store *s);
/* Why a log of that role takes no append; OK: it does. */
enum err reserve_refusal(const struct store *s, enum plog_role role);
